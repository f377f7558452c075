//! DataFusion's `extract` returns an integer, and PostgreSQL's a `NUMERIC`. So DataFusion drops the fraction of the seconds, and
//! that of `extract(month FROM day) / 3`.
//!
//! The integer is right for all else: it is cheap to group by, prints as `2025`, and suits `make_date`. So only a division makes a
//! float of it. Where a function or an operator needs that quotient as an integer, PostgreSQL refuses the query, and the division
//! stays one of integers.

use std::mem::take;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::functions::expr_fn::date_part;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::type_coercion::binary::BinaryTypeCoercer;
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{BinaryExpr, Cast, Expr, LogicalPlan, Operator, cast, lit};

use super::common_type::LENGTH;
use super::numeric_origin::{WRITTEN_INTEGER, is_numeric_in_postgres};
use super::rewriter::Rewriter;
use super::times::field_name;
use crate::session::functions::Function;
use crate::time::{DAY, Nanos, SECOND, is_span};

/// The name of the field in the cast that makes a float of a dividend.
const DIVIDEND: &str = "dividend";

/// The fields of `extract` that count the seconds of a minute: the length of their unit, and their names.
const FIELDS_OF_SECONDS: [(Nanos, &[&str]); 4] = [
    (SECOND, &["second", "s", "sec"]),
    (1_000_000, &["millisecond", "ms", "msec", "msecond"]),
    (1_000, &["microsecond", "us", "usec", "usecond"]),
    (1, &["nanosecond"]),
];

/// The type of the quotients of `extract`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Quotients {
    /// Except in an argument that must be an integer.
    Floats,
    /// For a plan that is invalid with floats, because it passes one through a column to where an integer is needed.
    Integers,
}

impl Rewriter<'_> {
    /// Runs before DataFusion chooses types.
    pub(super) fn keep_fractions(
        &self,
        node: LogicalPlan,
        quotients: Quotients,
    ) -> Result<LogicalPlan> {
        if !may_drop_fraction(&node)? {
            return Ok(node);
        }
        let original = node.clone();
        self.rewrite(node, |rewriter, expression| {
            let mut expression = rewriter.with_fraction_of_second(expression)?;
            rewriter.divide_as_floats(&mut expression, &original)?;
            match quotients {
                Quotients::Floats => rewriter.restore_integers(&mut expression)?,
                Quotients::Integers => divide_as_integers(&mut expression)?,
            }
            rewriter.with_whole_result(expression)
        })
    }

    /// Makes an integer again of a quotient that is rounded, so that it prints without `.0`.
    fn with_whole_result(&self, expression: Expr) -> Result<Expr> {
        let Expr::ScalarFunction(call) = &expression else { return Ok(expression) };
        let ("ceil" | "floor" | "round" | "trunc", [number]) = (call.name(), &call.args[..]) else {
            return Ok(expression);
        };
        if !has_float_quotient(number)? {
            return Ok(expression);
        }
        // Another float may be too large for an integer.
        let mut without_quotients = number.clone();
        divide_as_integers(&mut without_quotients)?;
        let has_other_floats = !self.type_of(&without_quotients).is_integer();
        Ok(if has_other_floats { expression } else { cast(expression, DataType::Int64) })
    }

    fn with_fraction_of_second(&self, expression: Expr) -> Result<Expr> {
        let Some((unit, time)) = field_of_seconds(&expression) else { return Ok(expression) };
        let has_fraction = unit > 1_000;
        let nanos = match self.type_of(time) {
            span if is_span(&span) => self.nanos_of_span(time)?,
            DataType::Date32 | DataType::Date64 => return Ok(expression),
            _ if has_fraction => date_part(lit("nanosecond"), time.clone()),
            _ => return Ok(expression),
        };
        let unit = lit(unit as i64);
        if has_fraction {
            return Ok(named_cast(nanos, DIVIDEND, DataType::Float64) / unit);
        }
        Ok(cast(nanos / unit, self.type_of(&expression)))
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

    fn divide_as_floats(&self, expression: &mut Expr, node: &LogicalPlan) -> Result<()> {
        let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Divide, right }) = expression else {
            return Ok(());
        };
        let is_numeric =
            is_numeric_in_postgres(left, node)? || is_numeric_in_postgres(right, node)?;
        if is_numeric && self.type_of(left).is_integer() && self.type_of(right).is_integer() {
            **left = named_cast(take(left), DIVIDEND, DataType::Float64);
        }
        Ok(())
    }

    /// Takes the floats back from the operands that must be integers.
    fn restore_integers(&self, expression: &mut Expr) -> Result<()> {
        match expression {
            Expr::BinaryExpr(BinaryExpr { left, op, right })
                if has_float_quotient(left)? || has_float_quotient(right)? =>
            {
                let types = [self.type_of(left), self.type_of(right)];
                let taken = BinaryTypeCoercer::new(&types[0], op, &types[1]).get_input_types();
                let takes_floats = taken.is_ok_and(|(common, _)| !common.is_integer());
                for (operand, found) in [left, right].into_iter().zip(types) {
                    if found.is_floating() && !takes_floats {
                        divide_as_integers(operand)?;
                    }
                }
            }
            Expr::ScalarFunction(call) => self.restore_arguments(call)?,
            _ => {}
        }
        Ok(())
    }

    fn restore_arguments(&self, call: &mut ScalarFunction) -> Result<()> {
        let field_of = |argument| FieldRef::new(Field::new("", self.type_of(argument), true));
        let given = Vec::from_iter(call.args.iter().map(field_of));
        let taken = fields_with_udf(&given, call.func.as_ref()).ok();
        for (position, argument) in call.args.iter_mut().enumerate() {
            let takes_float = taken.as_ref().is_some_and(|taken| {
                taken.get(position).is_none_or(|field| !field.data_type().is_integer())
            });
            if given[position].data_type().is_floating() && !takes_float {
                divide_as_integers(argument)?;
            }
        }
        Ok(())
    }
}

fn may_drop_fraction(node: &LogicalPlan) -> Result<bool> {
    let is_candidate = |part: &Expr| {
        let is_division = matches!(part, Expr::BinaryExpr(BinaryExpr { op: Operator::Divide, .. }));
        Ok(is_division || field_of_seconds(part).is_some())
    };
    let searched = node.apply_expressions(|expression| {
        let is_found = expression.exists(is_candidate)?;
        Ok(if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(searched == TreeNodeRecursion::Stop)
}

/// The unit and the argument of an `extract` of seconds or of their parts.
fn field_of_seconds(expression: &Expr) -> Option<(Nanos, &Expr)> {
    let Expr::ScalarFunction(call) = expression else { return None };
    let ("date_part", [field, time]) = (call.name(), &call.args[..]) else { return None };
    let field = field_name(field)?;
    let is_named = |name: &&str| *name == field || field.strip_suffix('s') == Some(name);
    let (unit, _) = FIELDS_OF_SECONDS.iter().find(|(_, names)| names.iter().any(is_named))?;
    Some((*unit, time))
}

fn named_cast(expression: Expr, name: &str, to: DataType) -> Expr {
    Expr::Cast(Cast::new_from_field(Box::new(expression), Field::new(name, to, true).into()))
}

fn has_float_quotient(expression: &Expr) -> Result<bool> {
    expression.exists(|part| Ok(matches!(part, Expr::Cast(cast) if cast.field.name() == DIVIDEND)))
}

/// Undoes the divisions as floats that decide the type of an expression. The casts that it leaves keep a later pass from redoing
/// them.
fn divide_as_integers(expression: &mut Expr) -> Result<()> {
    let undone = take(expression).transform_down(|mut part| {
        match &mut part {
            Expr::Cast(cast) if cast.field.name() == WRITTEN_INTEGER => {
                return Ok(Transformed::new(part, false, TreeNodeRecursion::Jump));
            }
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Divide, right }) => {
                if let Expr::Cast(dividend) = &mut **left
                    && dividend.field.name() == DIVIDEND
                {
                    **left = named_cast(take(&mut dividend.expr), WRITTEN_INTEGER, DataType::Int64);
                    **right = named_cast(take(right), WRITTEN_INTEGER, DataType::Int64);
                }
            }
            _ => {}
        }
        Ok(Transformed::yes(part))
    });
    *expression = undone.data()?;
    Ok(())
}
