//! Defines the functions of PostgreSQL that DataFusion lacks, or has with other arguments.
//!
//! They do not depend on the session's zone: the casts to the types of their parameters do.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::{ScalarValue, plan_err};
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use super::{Kernel, invoke};
use crate::time::{INTERVAL, Zone, instant_type, is_point, is_span, is_time_of_day};

const LOCAL_TIME: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

/// What a function takes at one position. A text stands for a value of any type but a list.
#[derive(Clone, Copy, Debug)]
pub(super) enum Parameter {
    Text,
    Bytes,
    Integer,
    Float,
    /// A date or a timestamp, which keeps its type.
    Point,
    LocalTime,
    Instant,
    /// An interval, a duration or a time of day.
    Span,
    List,
}

/// The parameters of a function, and how many of them a call must give.
pub(super) type Overload = (&'static [Parameter], usize);

/// A function that returns NULL if an argument is NULL.
#[derive(Debug)]
pub(in crate::session) struct Builtin {
    /// Its name, and then its aliases.
    pub(super) names: &'static [&'static str],
    /// The first that fits counts.
    pub(super) overloads: &'static [Overload],
    pub(super) result: fn(&[DataType]) -> DataType,
    pub(super) kernel: Kernel,
}

pub(super) fn register(state: &mut SessionState, functions: &[&'static Builtin]) -> Result<()> {
    for function in functions {
        state.register_udf(Arc::new(function.definition()))?;
    }
    Ok(())
}

impl Builtin {
    pub(in crate::session) fn call(&'static self, arguments: impl Into<Vec<Expr>>) -> Expr {
        self.definition().call(arguments.into())
    }

    fn definition(&'static self) -> ScalarUDF {
        let aliases = self.names[1..].iter().map(|&alias| alias.to_owned()).collect();
        let signature = Signature::user_defined(Volatility::Immutable);
        Definition { function: self, aliases, signature }.into()
    }
}

impl PartialEq for Builtin {
    fn eq(&self, other: &Self) -> bool {
        self.names == other.names
    }
}

impl Eq for Builtin {}

impl Hash for Builtin {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.names.hash(state);
    }
}

impl Parameter {
    /// The type to which an argument is cast. `None` if it does not fit.
    fn type_for(self, argument: &DataType) -> Option<DataType> {
        use DataType::{Binary, Decimal128, Decimal256, Dictionary, Float64, Int64, Null, Utf8};
        if let Dictionary(_, values) = argument {
            return self.type_for(values);
        }
        let is_whole =
            argument.is_integer() || matches!(argument, Decimal128(_, 0) | Decimal256(_, 0));
        let (fits, wanted) = match self {
            Self::Text if argument.is_string() => return Some(argument.clone()),
            Self::Point if is_point(argument) => return Some(argument.clone()),
            Self::Span if is_span(argument) || is_time_of_day(argument) => {
                return Some(argument.clone());
            }
            Self::List => {
                return (argument.is_list() || *argument == Null).then(|| argument.clone());
            }
            Self::Text => (false, Utf8),
            Self::Point => (false, LOCAL_TIME),
            Self::Span => (false, INTERVAL),
            Self::Bytes => (argument.is_binary(), Binary),
            Self::Integer => (is_whole, Int64),
            Self::Float => (argument.is_numeric(), Float64),
            Self::LocalTime => (is_point(argument), LOCAL_TIME),
            Self::Instant => (is_point(argument), instant_type(TimeUnit::Microsecond)),
        };
        (fits || argument.is_string() || *argument == Null).then_some(wanted)
    }
}

#[derive(PartialEq, Eq, Hash, Debug)]
struct Definition {
    function: &'static Builtin,
    aliases: Vec<String>,
    signature: Signature,
}

impl ScalarUDFImpl for Definition {
    fn name(&self) -> &str {
        self.function.names[0]
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let fitted = |&(parameters, required): &Overload| {
            let given = parameters.get(..types.len()).filter(|given| given.len() >= required)?;
            given.iter().zip(types).map(|(parameter, found)| parameter.type_for(found)).collect()
        };
        match self.function.overloads.iter().find_map(fitted) {
            Some(types) => Ok(types),
            None => plan_err!("{}() takes {:?}", self.name(), self.function.overloads[0].0),
        }
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok((self.function.result)(&self.coerce_types(types)?))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if call.args.iter().any(|argument| argument.data_type().is_null()) {
            return Ok(ScalarValue::try_from(call.return_type())?.into());
        }
        invoke(self.function.kernel, &call.args, Zone::UTC, call.return_type())
    }
}
