//! DataFusion's `extract` returns an integer, and PostgreSQL's a `NUMERIC`. So DataFusion drops the fraction of the seconds, and
//! that of `extract(month FROM day) / 3`.
//!
//! The integer is right for all else: it is cheap to group by, prints as `2025`, and suits `make_date`. So only a division, a root and the like make a
//! decimal of it, or a float of `date_part`. Where a function or an operator needs a quotient of whole numbers as an integer,
//! PostgreSQL refuses the query, and the division stays one of integers.

use std::mem::take;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::functions::expr_fn::date_part;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator, cast, lit};
use datafusion::sql::sqlparser::ast::BinaryOperator;

use super::numbers::{as_numeric, is_bitwise, needs_integer};
use super::numeric_origin::{EXTRACT, Origin, WRITTEN_INTEGER, origin_of};
use super::plans::{has_part, named_cast};
use super::rewriter::Rewriter;
use super::times::field_name;
use crate::numeric::{self, is_whole};
use crate::session::functions::{self, Function, LENGTH};
use crate::time::{DAY, Nanos, SECOND, is_span};

/// The name of the field in the cast that gives a quotient its fraction.
pub(super) const DIVIDEND: &str = "dividend";

/// The name of the field in the cast that gives seconds their decimal places.
const SECONDS: &str = "seconds";

/// The digits of the whole seconds in the longest interval.
const EPOCH_DIGITS: u8 = 16;

/// The fields of `extract` that count the seconds of a minute: the length of their unit, and their names.
const FIELDS_OF_SECONDS: [(Nanos, &[&str]); 4] = [
    (SECOND, &["second", "s", "sec"]),
    (1_000_000, &["millisecond", "ms", "msec", "msecond"]),
    (1_000, &["microsecond", "us", "usec", "usecond"]),
    (1, &["nanosecond"]),
];

/// The functions that compute with floats for integers, and exactly for `NUMERIC`.
const WITH_FRACTION: [&str; 6] = ["exp", "ln", "log", "log10", "power", "sqrt"];

/// Plans `extract` as a `date_part` that has another alias.
#[derive(Debug)]
pub(super) struct Planner;

impl ExprPlanner for Planner {
    /// DataFusion finds no type for a product of three columns of `NUMERIC`. It does for their casts, which change nothing.
    fn plan_binary_op(
        &self,
        mut raw: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        if matches!(raw.op, BinaryOperator::Multiply | BinaryOperator::Divide) {
            for operand in [&mut raw.left, &mut raw.right] {
                if matches!(operand.get_type(schema), Ok(DataType::Decimal256(..))) {
                    *operand = as_numeric(take(operand));
                }
            }
        }
        Ok(PlannerResult::Original(raw))
    }

    fn plan_extract(&self, arguments: Vec<Expr>) -> Result<PlannerResult<Vec<Expr>>> {
        let extract = functions::date_part().with_aliases([EXTRACT]);
        Ok(PlannerResult::Planned(extract.call(arguments)))
    }
}

impl Rewriter<'_> {
    /// Runs before DataFusion chooses types.
    pub(super) fn keep_fractions(&self, node: LogicalPlan) -> Result<LogicalPlan> {
        if !may_drop_fraction(&node)? {
            return Ok(node);
        }
        let original = node.clone();
        self.rewrite(node, |rewriter, expression| {
            let expression = rewriter.with_exact_epoch(expression)?;
            let mut expression = rewriter.with_fraction_of_second(expression)?;
            rewriter.widen_dividend(&mut expression, &original)?;
            rewriter.widen_fields(&mut expression, &original)?;
            rewriter.restore_integers(&mut expression)?;
            rewriter.with_whole_result(expression)
        })
    }

    /// Makes an integer again of a float quotient that is rounded, so that it prints without `.0`.
    fn with_whole_result(&self, expression: Expr) -> Result<Expr> {
        let Expr::ScalarFunction(call) = &expression else { return Ok(expression) };
        let ("ceil" | "floor" | "round" | "trunc", [number]) = (call.name(), &call.args[..]) else {
            return Ok(expression);
        };
        if !has_fraction(number) || !self.type_of(number).is_floating() {
            return Ok(expression);
        }
        // Another float may be too large for an integer.
        let mut without_quotients = number.clone();
        self.divide_as_integers(&mut without_quotients)?;
        let has_other_floats = !self.type_of(&without_quotients).is_integer();
        Ok(if has_other_floats { expression } else { cast(expression, DataType::Int64) })
    }

    fn with_exact_epoch(&self, expression: Expr) -> Result<Expr> {
        let Some(time) = epoch_of(&expression) else { return Ok(expression) };
        let places = match self.type_of(time) {
            DataType::Date32 | DataType::Date64 => 0,
            found if found.is_temporal() => places_of_seconds(&found),
            _ => return Ok(expression),
        };
        self.call(Function::Epoch, [time.clone()], &numeric::decimal(EPOCH_DIGITS, places))
    }

    fn with_fraction_of_second(&self, expression: Expr) -> Result<Expr> {
        let Some((unit, time, origin)) = field_of_seconds(&expression) else {
            return Ok(expression);
        };
        let has_fraction = unit > 1_000;
        let nanos = match self.type_of(time) {
            span if is_span(&span) => self.nanos_of_span(time)?,
            DataType::Date32 | DataType::Date64 => return Ok(expression),
            _ if has_fraction => date_part(lit("nanosecond"), time.clone()),
            _ => return Ok(expression),
        };
        let nanos = named_cast(nanos, WRITTEN_INTEGER, DataType::Int64);
        let divisor = lit(unit as i64);
        if !has_fraction {
            return Ok(cast(nanos / divisor, self.type_of(&expression)));
        }
        if origin == Origin::Float {
            return Ok(named_cast(nanos, DIVIDEND, DataType::Float64) / divisor);
        }
        let places = places_of_seconds(&self.type_of(time)) - (SECOND / unit).ilog10() as u8;
        let quotient = named_cast(nanos, DIVIDEND, numeric::WHOLE) / divisor;
        Ok(named_cast(quotient, SECONDS, numeric::decimal(5, places)))
    }

    /// The seconds of an interval, in nanoseconds. Arrow drops their fraction if that number does not fit into 32 bits.
    fn nanos_of_span(&self, span: &Expr) -> Result<Expr> {
        let field = |name: &str| date_part(lit(name), span.clone());
        let exact = |nanos: Nanos| lit(ScalarValue::Decimal128(Some(nanos), 38, 0));
        // The days may have another sign than the rest.
        let days = field("year") * lit(360_i64) + field("month") * lit(30_i64) + field("day");
        let length = self.call(Function::Convert, [span.clone()], &LENGTH)?;
        Ok((length - days * exact(DAY)) % exact(60 * SECOND))
    }

    fn widen_dividend(&self, expression: &mut Expr, node: &LogicalPlan) -> Result<()> {
        let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Divide, right }) = expression else {
            return Ok(());
        };
        if !self.type_of(left).is_integer() || !self.type_of(right).is_integer() {
            return Ok(());
        }
        let origin = origin_of(left, node)?.max(origin_of(right, node)?);
        widen(left, origin);
        Ok(())
    }

    fn widen_fields(&self, expression: &mut Expr, node: &LogicalPlan) -> Result<()> {
        let Expr::ScalarFunction(call) = expression else { return Ok(()) };
        if !WITH_FRACTION.contains(&call.name()) {
            return Ok(());
        }
        for argument in call.args.iter_mut().filter(|argument| self.type_of(argument).is_integer())
        {
            widen(argument, origin_of(argument, node)?);
        }
        Ok(())
    }

    /// Takes the fractions back from the operands that must be integers.
    fn restore_integers(&self, expression: &mut Expr) -> Result<()> {
        match expression {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                let is_date = |operand: &Expr| self.type_of(operand) == DataType::Date32;
                let is_sum = matches!(op, Operator::Plus | Operator::Minus);
                let may_have_fraction = is_sum && (has_fraction(right) || has_fraction(left));
                if is_bitwise(*op) || may_have_fraction && (is_date(left) || is_date(right)) {
                    self.restore_integer(left)?;
                    self.restore_integer(right)?;
                }
            }
            Expr::ScalarFunction(call) => self.restore_arguments(call)?,
            _ => {}
        }
        Ok(())
    }

    fn restore_arguments(&self, call: &mut ScalarFunction) -> Result<()> {
        if !call.args.iter().any(has_fraction) {
            return Ok(());
        }
        let types = Vec::from_iter(call.args.iter().map(|argument| self.type_of(argument)));
        for (position, argument) in call.args.iter_mut().enumerate() {
            if has_fraction(argument) && needs_integer(&call.func, &types, position) {
                self.restore_integer(argument)?;
            }
        }
        Ok(())
    }

    fn restore_integer(&self, operand: &mut Expr) -> Result<()> {
        let found = self.type_of(operand);
        if found.is_numeric() && !is_whole(&found) {
            self.divide_as_integers(operand)?;
        }
        Ok(())
    }

    /// Divides the whole numbers that decide the type of an expression as integers. The casts that it leaves keep a later pass from
    /// undoing that.
    fn divide_as_integers(&self, expression: &mut Expr) -> Result<()> {
        let as_integer = |operand| named_cast(operand, WRITTEN_INTEGER, DataType::Int64);
        let is_rounded = |part: &Expr| match part {
            Expr::Cast(cast) => ![DIVIDEND, SECONDS, ""].contains(&cast.field.name().as_str()),
            Expr::ScalarFunction(call) => {
                ["ceil", "floor", "round", "trunc"].contains(&call.name())
            }
            _ => false,
        };
        let skip_rounded = |part| {
            let next = if is_rounded(&part) {
                TreeNodeRecursion::Jump
            } else {
                TreeNodeRecursion::Continue
            };
            Ok(Transformed::new(part, false, next))
        };
        let divide = |part| {
            Ok(Transformed::yes(match part {
                Expr::Cast(cast) if [DIVIDEND, SECONDS].contains(&cast.field.name().as_str()) => {
                    *cast.expr
                }
                Expr::BinaryExpr(BinaryExpr { left, op: Operator::Divide, right })
                    if is_whole(&self.type_of(&left)) && is_whole(&self.type_of(&right)) =>
                {
                    as_integer(*left) / as_integer(*right)
                }
                other => other,
            }))
        };
        *expression = take(expression).transform_down_up(skip_rounded, divide).data()?;
        Ok(())
    }
}

/// Gives an integer the type that it has in PostgreSQL.
fn widen(integer: &mut Expr, origin: Origin) {
    let wider = match origin {
        Origin::Int | Origin::Bigint => return,
        Origin::Numeric => numeric::WHOLE,
        Origin::Float => DataType::Float64,
    };
    *integer = named_cast(take(integer), DIVIDEND, wider);
}

fn may_drop_fraction(node: &LogicalPlan) -> Result<bool> {
    let is_candidate = |part: &Expr| {
        let is_inexact =
            matches!(part, Expr::ScalarFunction(call) if WITH_FRACTION.contains(&call.name()));
        is_inexact
            || is_division(part)
            || field_of_seconds(part).is_some()
            || epoch_of(part).is_some()
    };
    let searched = node.apply_expressions(|expression| {
        let is_found = has_part(expression, is_candidate);
        Ok(if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(searched == TreeNodeRecursion::Stop)
}

fn is_division(expression: &Expr) -> bool {
    matches!(expression, Expr::BinaryExpr(BinaryExpr { op: Operator::Divide, .. }))
}

fn has_fraction(expression: &Expr) -> bool {
    has_part(expression, is_division)
}

fn places_of_seconds(time: &DataType) -> u8 {
    if matches!(time, DataType::Timestamp(TimeUnit::Nanosecond, _)) { 9 } else { 6 }
}

/// The field, the argument and the type of an `extract` or a `date_part`.
fn field_of(expression: &Expr) -> Option<(String, &Expr, Origin)> {
    let Expr::ScalarFunction(call) = expression else { return None };
    let ("date_part", [field, time]) = (call.name(), &call.args[..]) else { return None };
    Some((field_name(field)?, time, Origin::of_field(call)))
}

/// The argument of an `extract(epoch ...)`.
fn epoch_of(expression: &Expr) -> Option<&Expr> {
    let (field, time, origin) = field_of(expression)?;
    (field == "epoch" && origin == Origin::Numeric).then_some(time)
}

/// The unit, the argument and the type of a field of seconds or of their parts.
fn field_of_seconds(expression: &Expr) -> Option<(Nanos, &Expr, Origin)> {
    let (field, time, origin) = field_of(expression)?;
    let is_named = |name: &&str| *name == field || field.strip_suffix('s') == Some(name);
    let (unit, _) = FIELDS_OF_SECONDS.iter().find(|(_, names)| names.iter().any(is_named))?;
    Some((*unit, time, origin))
}
