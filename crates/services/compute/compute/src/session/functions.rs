//! The functions that corrected plans call in place of DataFusion's operators, casts and functions.
//!
//! A plan travels to the executors with only the names of its functions. So each call ends with two constants: the session's zone,
//! and a NULL of the result's type.
//!
//! [`builtin`] defines the functions that queries call by name, and [`wrapper`] and [`aggregate`] change those of DataFusion.

mod aggregate;
mod average;
mod builtin;
mod calendar;
mod conversion;
mod decimals;
mod floats;
mod keys;
mod lists;
mod numbers;
mod ordered_set;
mod percentile;
mod regular_expressions;
mod rounding;
mod sliding;
mod texts;
mod times;
mod variance;
mod wrapper;

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Datum};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Int64Type};
use datafusion::common::{ScalarValue, plan_err};
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility, lit,
};

pub(super) use self::aggregate::wrapped;
pub(super) use self::calendar::{date_part, truncated_type};
pub(super) use self::conversion::has_own_text;
pub(super) use self::decimals::converts;
pub(super) use self::keys::{LENGTH, comparable_type, has_equal_forms};
pub(super) use self::lists::{AT_LEAST, element_type, with_element_type};
pub(super) use self::regular_expressions::{REGEXP_LIKE, REGEXP_REPLACE};
pub(super) use self::sliding::sliding;
pub(super) use self::texts::lower;
pub(super) use self::variance::exact_variance;
pub(super) use self::wrapper::{Implementation, value_like, wrap};
use crate::error::Error;
use crate::time::Zone;

/// A function of corrected plans.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Function {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
    /// Several of those five, from left to right. Between two operands stands the name of a function.
    Chain,
    Negate,
    Sign,
    /// `round`, `trunc`, `ceil` and `floor` of exact numbers.
    Round,
    SquareRoot,
    Exp,
    Ln,
    Log,
    Power,
    FormatNumber,
    /// The most frequent element of an array.
    Mode,
    /// `percentile_disc` of an array.
    Percentile,
    /// Refuses a decimal with more digits than its type has.
    CheckPrecision,
    /// Gives every NaN the same bits. Arrow compares floats by them.
    UnifyNans,
    /// Turns -0 into 0, which Arrow would sort apart.
    UnifyZeros,
    /// A cast that the optimizer cannot remove.
    Convert,
    TryConvert,
    /// For comparisons: a time beyond the range of nanoseconds becomes the first or the last one.
    Clamp,
    /// Maps floats to integers of the same order, and spans to decimals with the same sum.
    Encode,
    Decode,
    /// The value of a subquery, given with the number of its rows.
    Single,
    AddTime,
    SubtractTime,
    ScaleInterval,
    Truncate,
    Bin,
    Epoch,
    AtZone,
    Format,
    Parse,
    /// Rounds a time to a number of decimal places.
    RoundTime,
    /// The text that `concat` makes of a value.
    Print,
    /// Gives equal intervals, and lists with equal elements, the same bytes.
    Comparable,
    /// Bytes with the order of lists or structs.
    ListKey,
    /// Maps intervals to decimals of the same order.
    PackSpan,
    UnpackSpan,
}

type Kernel = fn(&Call) -> Result<ArrayRef>;

/// Each function with its name, the number of its arguments, and its code.
const FUNCTIONS: &[(Function, &str, usize, Kernel)] = &[
    (Function::Add, "synod_add", 2, numbers::add),
    (Function::Subtract, "synod_subtract", 2, numbers::subtract),
    (Function::Multiply, "synod_multiply", 2, numbers::multiply),
    (Function::Divide, "synod_divide", 2, numbers::divide),
    (Function::Remainder, "synod_remainder", 2, decimals::remainder),
    (Function::Chain, "synod_chain", 0, chain),
    (Function::Negate, "synod_negate", 1, numbers::negate),
    (Function::Sign, "synod_sign", 1, decimals::sign),
    (Function::Round, "synod_round", 3, decimals::round),
    (Function::SquareRoot, "synod_sqrt", 1, decimals::square_root),
    (Function::Exp, "synod_exp", 1, decimals::exp),
    (Function::Ln, "synod_ln", 1, decimals::ln),
    (Function::Log, "synod_log", 2, decimals::log),
    (Function::Power, "synod_power", 2, decimals::power),
    (Function::FormatNumber, "synod_format_number", 2, decimals::format),
    (Function::Mode, "synod_mode", 2, ordered_set::mode),
    (Function::Percentile, "synod_percentile", 3, ordered_set::percentile),
    (Function::CheckPrecision, "synod_check_precision", 1, numbers::check_precision),
    (Function::UnifyNans, "synod_unify_nans", 1, numbers::unify_nans),
    (Function::UnifyZeros, "synod_unify_zeros", 1, numbers::unify_zeros),
    (Function::Convert, "synod_convert", 1, conversion::convert),
    (Function::TryConvert, "synod_try_convert", 1, conversion::try_convert),
    (Function::Clamp, "synod_clamp", 1, conversion::clamp),
    (Function::Encode, "synod_encode", 1, numbers::encode),
    (Function::Decode, "synod_decode", 1, numbers::decode),
    (Function::Single, "synod_single", 2, single),
    (Function::AddTime, "synod_add_time", 2, times::add),
    (Function::SubtractTime, "synod_subtract_time", 2, times::subtract),
    (Function::ScaleInterval, "synod_scale_interval", 3, times::scale),
    (Function::Truncate, "synod_date_trunc", 2, times::truncate),
    (Function::Bin, "synod_date_bin", 3, times::bin),
    (Function::Epoch, "synod_epoch", 1, times::epoch),
    (Function::AtZone, "synod_at_zone", 2, times::at_zone),
    (Function::Format, "synod_to_char", 2, times::format),
    (Function::Parse, "synod_to_timestamp", 2, times::parse),
    (Function::RoundTime, "synod_round_time", 2, times::round),
    (Function::Print, "synod_print", 1, texts::print),
    (Function::Comparable, "synod_comparable", 1, keys::comparable),
    (Function::ListKey, "synod_list_key", 1, keys::list_key),
    (Function::PackSpan, "synod_pack_interval", 1, keys::pack_span),
    (Function::UnpackSpan, "synod_unpack_interval", 1, keys::unpack_span),
];

/// The number of arithmetic operators at the start of [`FUNCTIONS`].
const OPERATORS: usize = 5;

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    for (function, ..) in FUNCTIONS {
        state.register_udf(Arc::new(function.definition(DataType::Null)))?;
    }
    aggregate::register(state)?;
    floats::register(state)?;
    ordered_set::register(state)?;
    variance::register(state)?;
    average::register(state)?;
    calendar::register(state)?;
    keys::register(state)?;
    lists::register(state)?;
    texts::register(state)?;
    regular_expressions::register(state)?;
    rounding::register(state)?;
    sliding::register(state)
}

impl Function {
    pub(super) fn call(
        self,
        arguments: impl IntoIterator<Item = Expr>,
        zone: &Zone,
        result: &DataType,
    ) -> Result<Expr> {
        let constants = [lit(zone.name()), lit(ScalarValue::try_from(result)?)];
        Ok(self.definition(result.clone()).call(arguments.into_iter().chain(constants).collect()))
    }

    /// The function that an expression calls.
    pub(super) fn of(expression: &Expr) -> Option<Self> {
        let Expr::ScalarFunction(call) = expression else { return None };
        Self::named(call.name())
    }

    pub(super) fn named(name: &str) -> Option<Self> {
        FUNCTIONS.iter().find(|it| it.1 == name).map(|it| it.0)
    }

    /// Calls an arithmetic function without nesting it in another one. DataFusion plans nested calls in cubic time, and cannot
    /// decode fifty of them.
    pub(super) fn chain(
        self,
        left: Expr,
        right: Expr,
        zone: &Zone,
        result: &DataType,
    ) -> Result<Expr> {
        let continues = Self::result_of(&left).as_ref() == Some(result);
        match (Self::of(&left), left) {
            (
                Some(
                    first @ (Self::Add
                    | Self::Subtract
                    | Self::Multiply
                    | Self::Divide
                    | Self::Remainder
                    | Self::Chain),
                ),
                Expr::ScalarFunction(mut call),
            ) if continues => {
                call.args.truncate(call.args.len() - 2);
                if first != Self::Chain {
                    call.args.insert(1, lit(call.name()));
                }
                call.args.extend([lit(self.definition(DataType::Null).name()), right]);
                Self::Chain.call(call.args, zone, result)
            }
            (_, left) => self.call([left, right], zone, result),
        }
    }

    /// The type of a call, without a look at its operands.
    pub(super) fn result_of(expression: &Expr) -> Option<DataType> {
        let (Some(_), Expr::ScalarFunction(call)) = (Self::of(expression), expression) else {
            return None;
        };
        let [_, _, .., result] = &call.args[..] else { return None };
        result.as_literal().map(ScalarValue::data_type)
    }

    fn definition(self, result: DataType) -> ScalarUDF {
        let index = FUNCTIONS.iter().position(|it| it.0 == self).expect("all are listed");
        Definition {
            index,
            result,
            signature: match self {
                Self::Chain => Signature::variadic_any(Volatility::Immutable),
                _ => Signature::any(FUNCTIONS[index].2 + 2, Volatility::Immutable),
            },
        }
        .into()
    }
}

#[derive(PartialEq, Eq, Hash, Debug)]
struct Definition {
    /// Into [`FUNCTIONS`].
    index: usize,
    /// Keeps the optimizer from merging calls whose constants differ only in a zone, which it ignores.
    result: DataType,
    signature: Signature,
}

impl ScalarUDFImpl for Definition {
    fn name(&self) -> &str {
        FUNCTIONS[self.index].1
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types.last().cloned().unwrap_or(DataType::Null))
    }

    fn return_field_from_args(&self, call: ReturnFieldArgs) -> Result<FieldRef> {
        let [arguments @ .., result] = call.arg_fields else {
            return plan_err!("the call has no arguments");
        };
        let is_nullable = FUNCTIONS[self.index].0 == Function::TryConvert
            || arguments.iter().any(|it| it.is_nullable());
        Ok(Field::new(self.name(), result.data_type().clone(), is_nullable).into())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let [arguments @ .., ColumnarValue::Scalar(zone), _] = &call.args[..] else {
            return plan_err!("the call has no zone");
        };
        if arguments.iter().any(|argument| argument.data_type().is_null()) {
            return Ok(ScalarValue::try_from(call.return_type())?.into());
        }
        let zone = Zone::named(zone.try_as_str().flatten().unwrap_or_default())?;
        invoke(FUNCTIONS[self.index].3, arguments, zone, call.return_type())
    }

    fn preimage(
        &self,
        arguments: &[Expr],
        value: &Expr,
        context: &SimplifyContext,
    ) -> Result<PreimageResult> {
        let (Function::Convert, [source, zone, _], Some(value)) =
            (FUNCTIONS[self.index].0, arguments, value.as_literal())
        else {
            return Ok(PreimageResult::None);
        };
        let range = conversion::preimage(
            &context.get_data_type(source)?,
            value,
            *zone == lit(Zone::UTC.name()),
        );
        Ok(range.map_or(PreimageResult::None, |it| PreimageResult::Range {
            expr: source.clone(),
            interval: Box::new(it),
        }))
    }
}

fn invoke(
    kernel: Kernel,
    values: &[ColumnarValue],
    zone: Zone,
    result: &DataType,
) -> Result<ColumnarValue> {
    let arguments: Vec<_> = values.iter().map(Argument::of).collect::<Result<_>>()?;
    let column = arguments.iter().find(|argument| !argument.is_constant);
    let rows = column.map_or(1, |column| column.values.len());
    let computed = kernel(&Call { arguments, rows, zone, result: result.clone() })?;
    // The scale of an argument shrinks if the optimizer finds the digits of a `round` to be constant.
    value_like(conversion::strictly(&computed, result)?, values)
}

/// One call for a batch of rows.
struct Call {
    arguments: Vec<Argument>,
    rows: usize,
    zone: Zone,
    result: DataType,
}

impl Call {
    /// Computes each row. `None` is NULL.
    fn each<T, All: FromIterator<Option<T>>>(
        &self,
        row: impl FnMut(usize) -> Option<Result<T, Error>>,
    ) -> Result<All> {
        Ok((0..self.rows).map(row).map(Option::transpose).collect::<Result<All, Error>>()?)
    }
}

#[derive(Clone)]
struct Argument {
    /// One value if it is constant.
    values: ArrayRef,
    is_constant: bool,
}

impl Argument {
    fn of(value: &ColumnarValue) -> Result<Self> {
        Ok(Self {
            values: value.to_array(1)?,
            is_constant: matches!(value, ColumnarValue::Scalar(_)),
        })
    }
}

fn chain(call: &Call) -> Result<ArrayRef> {
    let [first, steps @ ..] = &call.arguments[..] else {
        return plan_err!("the call has no arguments");
    };
    let mut left = first.clone();
    for step in steps.chunks_exact(2) {
        let name = ScalarValue::try_from_array(&step[0].values, 0)?;
        let Some(function) =
            FUNCTIONS[..OPERATORS].iter().find(|it| name.try_as_str() == Some(Some(it.1)))
        else {
            return plan_err!("{name} is not an arithmetic function");
        };
        let is_constant = left.is_constant && step[1].is_constant;
        let step = Call {
            arguments: vec![left, step[1].clone()],
            rows: if is_constant { 1 } else { call.rows },
            zone: call.zone.clone(),
            result: call.result.clone(),
        };
        left = Argument {
            values: conversion::strictly(&function.3(&step)?, &call.result)?,
            is_constant,
        };
    }
    Ok(left.values)
}

impl Datum for Argument {
    fn get(&self) -> (&dyn Array, bool) {
        (&self.values, self.is_constant)
    }
}

fn single(call: &Call) -> Result<ArrayRef> {
    let counts = conversion::strictly(&call.arguments[1].values, &DataType::Int64)?;
    if counts.as_primitive::<Int64Type>().iter().any(|it| it > Some(1)) {
        return Err(Error::invalid("a subquery that stands for a value has more than one row: use IN, an aggregate or LIMIT 1").into());
    }
    Ok(call.arguments[0].values.clone())
}

/// The value of an argument in a row.
fn at<T: Copy>(values: &[Option<T>], row: usize) -> Option<T> {
    values[row.min(values.len() - 1)]
}
