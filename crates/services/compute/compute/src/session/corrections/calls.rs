//! Replaces the calls to which DataFusion gives another meaning than PostgreSQL, by calls of other functions of DataFusion.

mod texts;

use std::mem::take;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::functions::expr_fn::{character_length, coalesce, encode, substr};
use datafusion::functions_nested::expr_fn::{
    array_compact, array_position, array_remove_all, array_replace_all, cardinality,
};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Case, Expr, Operator, binary_expr, cast, lit, when};

use super::rewriter::Rewriter;
use crate::error::Error;
use crate::time::{INTERVAL, is_span};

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
            Expr::BinaryExpr(binary) if binary.op == Operator::StringConcat => {
                self.join_bytes_and_text(binary)?
            }
            Expr::BinaryExpr(binary)
                if matches!(
                    binary.op,
                    Operator::BitwiseShiftLeft | Operator::BitwiseShiftRight
                ) =>
            {
                return self.shift(take(&mut binary.left), binary.op, take(&mut binary.right));
            }
            Expr::ScalarFunction(call) => {
                self.check_texts(call.func.name(), &call.args)?;
                self.widen_arguments(call.func.name(), &mut call.args)?;
                if let Some(replacement) = self.replace_call(call)? {
                    return Ok(replacement);
                }
            }
            Expr::AggregateFunction(call) => {
                self.check_texts(call.func.name(), &call.params.args)?;
                self.widen_arguments(call.func.name(), &mut call.params.args)?
            }
            Expr::WindowFunction(call) => {
                self.check_texts(call.fun.name(), &call.params.args)?;
                self.widen_arguments(call.fun.name(), &mut call.params.args)?
            }
            _ => {}
        }
        Ok(expression)
    }

    fn widen_arguments(&self, function: &str, arguments: &mut [Expr]) -> Result<()> {
        // The hours of differences add up without becoming days.
        if let ("avg" | "sum", [span]) = (function, &mut *arguments)
            && is_span(&self.type_of(span))
        {
            *span = self.cast(take(span), &INTERVAL)?;
        }
        // With one argument, PostgreSQL has these only for `DOUBLE PRECISION` and `NUMERIC`.
        let is_rounding = arguments.len() == 1
            && ["ceil", "floor", "round", "signum", "trunc"].contains(&function);
        if !is_rounding && !ADDING_DIGITS.contains(&function) {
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

    /// Shifts in the type of the left operand. DataFusion takes the wider type of the two.
    fn shift(&self, value: Expr, operator: Operator, count: Expr) -> Result<Expr> {
        let int = |operand| self.cast(operand, &DataType::Int32);
        Ok(match self.type_of(&value) {
            DataType::Int32 => binary_expr(value, operator, int(count)?),
            DataType::Int16 => {
                let shifted = binary_expr(int(value)?, operator, int(count)?);
                cast((shifted << lit(16_i32)) >> lit(16_i32), DataType::Int16)
            }
            _ => binary_expr(value, operator, count),
        })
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
            ("synod_substring", [text, start]) if has_type(start, DataType::is_numeric) => {
                substr(take(text), cast(take(start), DataType::Int64))
            }
            ("to_hex", [number]) if self.type_of(number) == DataType::Int32 => {
                *number = cast(take(number), DataType::Int64) & lit(i64::from(u32::MAX));
                return Ok(None);
            }
            ("encode" | "decode" | "concat" | "concat_ws" | "array_to_string", _) => {
                return self.replace_text_call(call);
            }
            // The encoded form of a plan lacks the column that it reads.
            ("file_row_index", []) => {
                let text = "file_row_index() is not supported: use row_number() with an ORDER BY";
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
                let replace = |array, old| array_replace_all(array, old, new.clone());
                self.equal_elements(take(old)).into_iter().fold(take(array), replace)
            }
            ("array_remove", [array, element]) if self.is_nullable(element) => {
                let without_element = self
                    .equal_elements(element.clone())
                    .into_iter()
                    .fold(array.clone(), array_remove_all);
                choice(take(element).is_null(), array_compact(take(array)), without_element)
            }
            ("array_remove", [array, element]) => {
                self.equal_elements(take(element)).into_iter().fold(take(array), array_remove_all)
            }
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

    /// The element, and for a float also the other zero, which DataFusion tells from it.
    fn equal_elements(&self, element: Expr) -> Vec<Expr> {
        if !self.type_of(&element).is_floating() {
            return vec![element];
        }
        let twin = choice(element.clone().eq(lit(0.0)), -element.clone(), element.clone());
        vec![element, twin]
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
