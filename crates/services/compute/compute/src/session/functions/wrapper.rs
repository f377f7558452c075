//! Gives one of DataFusion's scalar functions another implementation, and keeps its name, its arguments and its type.

use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::sort_properties::{ExprProperties, SortProperties};
use datafusion::logical_expr::{
    ColumnarValue, Documentation, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature,
};

/// What runs in place of a function.
pub(in crate::session) trait Implementation:
    Eq + Hash + Debug + Send + Sync + 'static
{
    /// Computes a batch of rows. `inner` is DataFusion's function.
    fn invoke(&self, inner: &ScalarUDF, call: ScalarFunctionArgs) -> Result<ColumnarValue>;

    /// Whether both functions return this value for the same arguments. A condition on it can then skip parts of files.
    fn agrees_on(&self, _: &ScalarValue) -> bool {
        false
    }
}

/// Replaces the function with this name, and its aliases.
pub(in crate::session) fn wrap(
    state: &mut SessionState,
    name: &str,
    implementation: impl Implementation,
) -> Result<()> {
    state.register_udf(Arc::new(wrapped(state.udf(name)?, implementation)))?;
    Ok(())
}

pub(super) fn wrapped(inner: Arc<ScalarUDF>, implementation: impl Implementation) -> ScalarUDF {
    Wrapper { inner, implementation }.into()
}

#[derive(PartialEq, Eq, Hash, Debug)]
struct Wrapper<T> {
    inner: Arc<ScalarUDF>,
    implementation: T,
}

impl<T: Implementation> ScalarUDFImpl for Wrapper<T> {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn aliases(&self) -> &[String] {
        self.inner.aliases()
    }

    fn signature(&self) -> &Signature {
        self.inner.signature()
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.inner.documentation()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.inner.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.inner.return_type(types)
    }

    fn return_field_from_args(&self, arguments: ReturnFieldArgs) -> Result<FieldRef> {
        self.inner.return_field_from_args(arguments)
    }

    fn output_ordering(&self, arguments: &[ExprProperties]) -> Result<SortProperties> {
        self.inner.output_ordering(arguments)
    }

    fn preimage(
        &self,
        arguments: &[Expr],
        value: &Expr,
        context: &SimplifyContext,
    ) -> Result<PreimageResult> {
        if !value.as_literal().is_some_and(|value| self.implementation.agrees_on(value)) {
            return Ok(PreimageResult::None);
        }
        self.inner.preimage(arguments, value, context)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        self.implementation.invoke(&self.inner, call)
    }
}

/// Makes a constant of the one result of a call whose arguments are all constants.
pub(in crate::session) fn value_like(
    values: ArrayRef,
    arguments: &[ColumnarValue],
) -> Result<ColumnarValue> {
    if arguments.iter().all(|argument| matches!(argument, ColumnarValue::Scalar(_))) {
        return Ok(ScalarValue::try_from_array(&values, 0)?.into());
    }
    Ok(values.into())
}
