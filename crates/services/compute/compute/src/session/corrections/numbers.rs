//! Gives operators, casts and functions of numbers PostgreSQL's types.
//!
//! DataFusion cuts a quotient off after four places, and computes roots and powers in floats. While it plans a statement, such an
//! expression still has DataFusion's type. It gets its own here, once those of its operands are final.

mod aggregates;
mod casts;
mod integers;
mod texts;

use std::mem::take;

use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator, cast, lit};

pub(crate) use self::casts::NumberCast;
pub(super) use self::casts::{as_numeric, exact_literal, written_type};
pub(super) use self::integers::{is_bitwise, needs_integer};
use super::fractions::DIVIDEND;
use super::rewriter::Rewriter;
use crate::numeric::{self, DIGITS_MAX, NUMERIC, digits_of};
use crate::session::functions::Function;

/// The most decimal places of a sum or a product that may not fit into 38 digits. With more, it becomes a `NUMERIC`, so that 18
/// digits always remain before the decimal point.
const FIXED_PLACES_MAX: u8 = 20;

/// Why numbers need a common type.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Comparison,
    /// They are the values of one column.
    Column,
}

/// The type that PostgreSQL chooses for these. `None` if they are not numbers, or DataFusion's choice is right.
pub(super) fn common_number(types: &[DataType], purpose: Purpose) -> Option<DataType> {
    let typed = Vec::from_iter(types.iter().filter(|it| !it.is_null()));
    let numbers = Vec::from_iter(typed.iter().copied().filter(|it| it.is_numeric()));
    let is_other = |data_type: &&DataType| !data_type.is_numeric() && !data_type.is_string();
    if numbers.is_empty() || typed.iter().any(is_other) || typed.iter().all(|it| *it == typed[0]) {
        return None;
    }
    let has_text = numbers.len() < typed.len();
    if has_text && purpose == Purpose::Column {
        return None;
    }
    if numbers.iter().any(|it| it.is_floating()) {
        let is_real = purpose == Purpose::Column && !numbers.contains(&&DataType::Float64);
        return Some(if is_real { DataType::Float32 } else { DataType::Float64 });
    }
    // In the type of the number, the text '50.04' would be rounded, and not be greater than 50.0.
    if has_text || numbers.iter().any(|it| matches!(it, DataType::Decimal256(..))) {
        return Some(NUMERIC);
    }
    if !numbers.iter().any(|it| it.is_decimal()) {
        return None;
    }
    let digits = numbers.into_iter().filter_map(digits_of);
    let (whole, places) = digits.fold((0, 0), |most, it| (most.0.max(it.0), most.1.max(it.1)));
    let may_overflow = whole + places > DIGITS_MAX;
    if may_overflow && (purpose == Purpose::Comparison || places > FIXED_PLACES_MAX) {
        return Some(NUMERIC);
    }
    Some(numeric::decimal(whole, places))
}

impl Rewriter<'_> {
    /// Runs before DataFusion chooses types.
    pub(super) fn correct_number(&self, expression: Expr) -> Result<Expr> {
        match expression {
            Expr::BinaryExpr(binary) if binary.op.is_numerical_operators() => self.compute(binary),
            Expr::BinaryExpr(mut binary) if is_bitwise(binary.op) => {
                self.as_integer(&mut binary.left)?;
                self.as_integer(&mut binary.right)?;
                Ok(Expr::BinaryExpr(binary))
            }
            // A `CASE` has passed for an integer, because its first branch is one.
            Expr::Cast(cast)
                if cast.field.name() == DIVIDEND
                    && cast.field.data_type().is_decimal()
                    && !self.type_of(&cast.expr).is_integer() =>
            {
                Ok(*cast.expr)
            }
            Expr::Cast(_) | Expr::TryCast(_) => self.correct_number_cast(expression),
            Expr::ScalarFunction(mut call) => match self.exact_function(&mut call)? {
                Some(exact) => Ok(exact),
                None => self.fit_arguments(call),
            },
            Expr::AggregateFunction(_) | Expr::WindowFunction(_) => {
                self.correct_number_aggregate(expression)
            }
            other => Ok(other),
        }
    }

    fn compute(&self, mut binary: BinaryExpr) -> Result<Expr> {
        let types = [self.type_of(&binary.left), self.type_of(&binary.right)];
        casts::check_huge_literals(&binary, &types)?;
        // DataFusion makes decimals of an unsigned and a signed integer.
        let is_mixed = types.contains(&DataType::UInt64) && types[0] != types[1];
        if !is_mixed && !types.iter().any(DataType::is_decimal) {
            return Ok(Expr::BinaryExpr(binary));
        }
        if let Some(function) = numeric_operator(binary.op, &types) {
            let (left, right) = (self.plain(*binary.left), self.plain(*binary.right));
            return function.chain(left, right, self.zone, &NUMERIC);
        }
        // DataFusion simplifies `x % 1` to 0.
        if let (Operator::Modulo, [Some(left), Some(right)]) =
            (binary.op, types.each_ref().map(digits_of))
        {
            let result = numeric::decimal(left.0, left.1.max(right.1));
            return self.call(Function::Remainder, [*binary.left, *binary.right], &result);
        }
        for operand in [&mut binary.left, &mut binary.right] {
            if types.iter().any(DataType::is_floating) {
                **operand = self.cast(take(operand), &DataType::Float64)?;
            } else if types.iter().any(DataType::is_temporal) {
                self.as_integer(operand)?;
            }
        }
        Ok(Expr::BinaryExpr(binary))
    }

    /// What replaces a function whose arguments are exact numbers.
    fn exact_function(&self, call: &mut ScalarFunction) -> Result<Option<Expr>> {
        const NAMES: [&str; 12] = [
            "ceil", "exp", "floor", "ln", "log", "log10", "power", "round", "signum", "sqrt",
            "to_char", "trunc",
        ];
        let Some(name) = NAMES.into_iter().find(|name| *name == call.name()) else {
            return Ok(None);
        };
        let types = Vec::from_iter(call.args.iter().map(|argument| self.type_of(argument)));
        if let ("to_char", [number, pattern]) = (name, &mut call.args[..])
            && types[0].is_numeric()
        {
            let arguments = [take(number), take(pattern)];
            return self.call(Function::FormatNumber, arguments, &DataType::Utf8).map(Some);
        }
        let are_exact = types.iter().all(|it| digits_of(it).is_some() || it.is_null());
        // With two arguments, these exist only for `NUMERIC`. Otherwise integers become floats.
        let takes_integers = types.len() == 2 && ["log", "round", "trunc"].contains(&name);
        if !are_exact || !takes_integers && !types.iter().any(DataType::is_decimal) {
            return Ok(None);
        }
        let replacement = match (name, &mut call.args[..]) {
            ("ceil" | "floor" | "round" | "trunc", [number]) => {
                self.round(name, take(number), lit(0_i64))
            }
            ("round" | "trunc", [number, places]) => self.round(name, take(number), take(places)),
            ("signum", [number]) => {
                self.call(Function::Sign, [take(number)], &numeric::decimal(1, 0))
            }
            ("sqrt", [number]) => self.call(Function::SquareRoot, [take(number)], &NUMERIC),
            ("exp", [number]) => self.call(Function::Exp, [take(number)], &NUMERIC),
            ("ln", [number]) => self.call(Function::Ln, [take(number)], &NUMERIC),
            ("log" | "log10", [number]) => {
                self.call(Function::Log, [lit(10), take(number)], &NUMERIC)
            }
            ("log", [base, number]) => {
                self.call(Function::Log, [take(base), take(number)], &NUMERIC)
            }
            ("power", [base, exponent]) => {
                self.call(Function::Power, [take(base), take(exponent)], &NUMERIC)
            }
            _ => return Ok(None),
        };
        replacement.map(Some)
    }

    fn round(&self, name: &str, number: Expr, places: Expr) -> Result<Expr> {
        let (whole, _) = digits_of(&self.type_of(&number)).unwrap_or_default();
        let result = match integers::constant(&places).map(|places| u8::try_from(places.max(0))) {
            // Rounding 9.5 up needs one more digit.
            Some(Ok(places))
                if places <= FIXED_PLACES_MAX || whole + places.min(DIGITS_MAX) < DIGITS_MAX =>
            {
                numeric::decimal(whole + 1, places)
            }
            _ => NUMERIC,
        };
        self.call(Function::Round, [number, cast(places, DataType::Int64), lit(name)], &result)
    }
}

/// The function that computes an operator as a `NUMERIC`. `None` if the result has a fixed scale, or is not exact.
fn numeric_operator(operator: Operator, types: &[DataType; 2]) -> Option<Function> {
    let digits =
        |data_type: &DataType| digits_of(data_type).or(data_type.is_null().then_some((1, 0)));
    let (left, right) = (digits(&types[0])?, digits(&types[1])?);
    let (whole, places) = match operator {
        Operator::Multiply => (left.0 + right.0, left.1 + right.1),
        _ => (left.0.max(right.0) + 1, left.1.max(right.1)),
    };
    let is_wide = types.iter().any(|it| matches!(it, DataType::Decimal256(..)));
    let is_fixed =
        !is_wide && (places <= FIXED_PLACES_MAX || whole.saturating_add(places) < DIGITS_MAX);
    match operator {
        Operator::Divide => Some(Function::Divide),
        _ if is_fixed => None,
        Operator::Plus => Some(Function::Add),
        Operator::Minus => Some(Function::Subtract),
        Operator::Multiply => Some(Function::Multiply),
        _ => Some(Function::Remainder),
    }
}
