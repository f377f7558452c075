//! The function call that stands for a parameter while its type is sought.
//!
//! DataFusion would give its own placeholders the type of the other operand, which makes `now() + $1` an error.

use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::sql::sqlparser::ast;

use crate::sql::syntax::call;

const NAME: &str = "synod_parameter";

pub(super) const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

/// How the type of a parameter follows from that of the values beside it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Role {
    /// It has their type.
    Value,
    /// It is an array of them, as in `id = ANY($1)`.
    Array,
    /// It is a distance between two of them, as in `RANGE $1 PRECEDING`.
    Distance,
}

/// One use of a parameter.
#[derive(Clone, Copy, Debug)]
pub(super) struct Marker {
    pub(super) number: usize,
    pub(super) role: Role,
}

impl Marker {
    pub(super) fn to_syntax(self) -> ast::Expr {
        let number = |value: usize| ast::Expr::value(ast::Value::Number(value.to_string(), false));
        call(NAME, [number(self.number), number(self.role as usize)])
    }

    /// The marker that an expression is, apart from a name or a sign.
    pub(super) fn of(expression: &Expr) -> Option<Self> {
        match expression {
            Expr::Alias(alias) => Self::of(&alias.expr),
            Expr::Negative(operand) => Self::of(operand),
            Expr::ScalarFunction(call) if call.name() == NAME => {
                let [number, role] = &call.args[..] else { return None };
                let role = *[Role::Value, Role::Array, Role::Distance].get(index(role)?)?;
                Some(Self { number: index(number)?, role })
            }
            _ => None,
        }
    }

    /// The type of the parameter, if the values beside it have this one.
    pub(super) fn type_beside(self, values: &DataType) -> DataType {
        match self.role {
            Role::Array => DataType::new_list(values.clone(), true),
            Role::Distance if values.is_temporal() => INTERVAL,
            Role::Distance if values.is_floating() => DataType::Float64,
            Role::Distance | Role::Value => values.clone(),
        }
    }
}

fn index(literal: &Expr) -> Option<usize> {
    let ScalarValue::Int64(value) = literal.as_literal()? else { return None };
    usize::try_from((*value)?).ok()
}

pub(super) fn function() -> ScalarUDF {
    Definition(Signature::any(2, Volatility::Immutable)).into()
}

#[derive(PartialEq, Eq, Hash, Debug)]
struct Definition(Signature);

impl ScalarUDFImpl for Definition {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Null)
    }

    /// The arguments of `generate_series` are computed while the statement is planned.
    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        Ok(ScalarValue::Null.into())
    }
}
