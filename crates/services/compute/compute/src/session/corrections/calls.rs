//! Replaces the calls to which DataFusion gives another meaning than PostgreSQL, by calls of other functions of DataFusion.

use std::mem::take;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::functions::expr_fn::{character_length, coalesce, encode};
use datafusion::functions_nested::expr_fn::{
    array_compact, array_position, array_remove_all, array_replace_all, cardinality,
};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Case, Expr, cast, lit, when};

use super::rewriter::Rewriter;
use super::times::text_of;
use crate::error::Error;

/// The functions whose result has more digits than their arguments. DataFusion gives it their type.
const ADDING_DIGITS: [&str; 26] = [
    "acos",
    "acosh",
    "asin",
    "asinh",
    "atan",
    "atan2",
    "atanh",
    "cbrt",
    "cos",
    "cosh",
    "cot",
    "degrees",
    "exp",
    "ln",
    "log",
    "log10",
    "log2",
    "median",
    "percentile_cont",
    "power",
    "radians",
    "sin",
    "sinh",
    "sqrt",
    "tan",
    "tanh",
];

impl Rewriter<'_> {
    /// Runs before DataFusion chooses types.
    pub(super) fn correct_call(&self, mut expression: Expr) -> Result<Expr> {
        match &mut expression {
            Expr::ScalarFunction(call) => {
                self.widen_arguments(call.func.name(), &mut call.args)?;
                if let Some(replacement) = self.replace_call(call)? {
                    return Ok(replacement);
                }
            }
            Expr::AggregateFunction(call) => {
                self.widen_arguments(call.func.name(), &mut call.params.args)?
            }
            Expr::WindowFunction(call) => {
                self.widen_arguments(call.fun.name(), &mut call.params.args)?
            }
            _ => {}
        }
        Ok(expression)
    }

    fn widen_arguments(&self, function: &str, arguments: &mut [Expr]) -> Result<()> {
        if !ADDING_DIGITS.contains(&function) {
            return Ok(());
        }
        for argument in arguments {
            let wider = match self.type_of(argument) {
                float if float.is_floating() => DataType::Float64,
                DataType::Decimal128(digits, scale) if function == "median" => {
                    // The mean of the two middle values needs one more place. The wider type shows a later pass that it has it.
                    DataType::Decimal256(digits + 1, scale + 1)
                }
                _ => continue,
            };
            *argument = self.cast(take(argument), &wider)?;
        }
        Ok(())
    }

    /// Returns what replaces a call, or only changes its arguments.
    fn replace_call(&self, call: &mut ScalarFunction) -> Result<Option<Expr>> {
        let has_type = |argument: &Expr, test: fn(&DataType) -> bool| test(&self.type_of(argument));
        let replacement = match (call.func.name(), &mut call.args[..]) {
            // These two make texts of dates, and a `REAL` of an integer.
            ("nvl", values) if !self.has_text(values) => coalesce(values.to_vec()),
            ("nvl2", [test, values @ ..]) if values.len() == 2 && !self.has_text(values) => {
                choice(take(test).is_not_null(), take(&mut values[0]), take(&mut values[1]))
            }
            ("character_length", [bytes]) if has_type(bytes, DataType::is_binary) => {
                character_length(encode(take(bytes), lit("hex"))) / lit(2_i32)
            }
            ("encode", [bytes, format]) if text_of(format) == Some("base64") => {
                encode(take(bytes), lit("base64pad"))
            }
            ("json_contains", [strict, ..]) | ("regexp_like", [_, _, strict])
                if self.is_nullable(strict) =>
            {
                let is_given = strict.clone().is_not_null();
                when(is_given, Expr::ScalarFunction(call.clone())).end()?
            }
            // The encoded form of a plan lacks the column that it reads.
            ("file_row_index", []) => {
                let text = "file_row_index() is not supported: use row_number() with an ORDER BY";
                return Err(Error::invalid(text).into());
            }
            // PostgreSQL has a position here, which DataFusion would read as flags.
            (name @ "regexp_replace", [_, _, _, flags])
            | (name @ "regexp_instr", [_, _, _, _, flags])
                if has_type(flags, DataType::is_integer) =>
            {
                let text = format!("{name}() is not supported with a number in place of its flags");
                return Err(Error::invalid(text).into());
            }
            _ => return self.replace_array_call(call),
        };
        Ok(Some(replacement))
    }

    fn replace_array_call(&self, call: &mut ScalarFunction) -> Result<Option<Expr>> {
        let needs_compacting = |array: &Expr| {
            let is_corrected =
                matches!(array, Expr::ScalarFunction(call) if call.name() == "array_compact");
            self.type_of(array).is_nested() && !is_corrected
        };
        let is_untyped_null = |array: &Expr| {
            matches!(array, Expr::Column(_) | Expr::Literal(..)) && self.type_of(array).is_null()
        };
        let replacement = match (call.func.name(), &mut call.args[..]) {
            // DataFusion refuses a NULL without a type here. `x = ANY (array)` calls both.
            ("array_position", [array, ..]) if is_untyped_null(array) => {
                lit(ScalarValue::UInt64(None))
            }
            ("array_empty" | "empty", [array]) if is_untyped_null(array) => {
                lit(ScalarValue::Boolean(None))
            }
            // DataFusion's change only the first occurrence.
            ("array_replace", [array, old, new]) => {
                array_replace_all(take(array), take(old), take(new))
            }
            ("array_remove", [array, element]) if self.is_nullable(element) => {
                let without_element = array_remove_all(array.clone(), element.clone());
                choice(take(element).is_null(), array_compact(take(array)), without_element)
            }
            ("array_remove", [array, element]) => array_remove_all(take(array), take(element)),
            // DataFusion takes two NULL elements for equal, and a batch of NULL arrays for empty ones.
            ("array_has_all" | "array_has_any", [array, other]) if needs_compacting(array) => {
                let are_given = array.clone().is_not_null().and(other.clone().is_not_null());
                *array = array_compact(take(array));
                when(are_given, Expr::ScalarFunction(call.clone())).end()?
            }
            // DataFusion makes an `IN` of a constant array, which is NULL where this is false.
            ("array_has", [array, element])
                if self.becomes_list(array) && needs_compacting(array) =>
            {
                *array = array_compact(take(array));
                if element.is_volatile() {
                    return Ok(None);
                }
                let is_given = element.clone().is_not_null();
                when(is_given, Expr::ScalarFunction(call.clone())).end()?
            }
            // DataFusion fails at a start outside of the array.
            ("array_position", [array, element, start]) if *start != lit(1_i64) => {
                let start = choice(start.clone().lt(lit(1)), lit(1), take(start));
                let length = cast(cardinality(array.clone()), DataType::Int64);
                let position = array_position(take(array), take(element), start.clone());
                when(start.lt_eq(length), position).end()?
            }
            _ => return Ok(None),
        };
        Ok(Some(replacement))
    }

    /// Whether DataFusion may make a list with NULL of an array. Literals do not count: `= ANY ($1)` relies on their lists.
    fn becomes_list(&self, array: &Expr) -> bool {
        match array {
            Expr::ScalarFunction(call) if call.name() == "make_array" => {
                call.args.iter().any(|element| self.is_nullable(element))
            }
            Expr::Cast(cast) => self.becomes_list(&cast.expr),
            Expr::Literal(..) | Expr::Placeholder(_) => false,
            other => !other.any_column_refs(),
        }
    }

    fn has_text(&self, values: &[Expr]) -> bool {
        values.iter().any(|value| self.type_of(value).is_string())
    }
}

/// A `CASE` whose results DataFusion has yet to give a common type.
fn choice(condition: Expr, then: Expr, otherwise: Expr) -> Expr {
    Expr::Case(Case::new(None, vec![(condition.into(), then.into())], Some(otherwise.into())))
}
