//! Replaces the operators and casts that change values without an error.
//!
//! DataFusion's integers wrap around. Its optimizer turns `CAST(price AS INT) = 1` into `price = 1`. It orders a NaN with the sign
//! bit, which is what processors compute, before all numbers.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::logical_expr::{
    BinaryExpr, Cast, Expr, LogicalPlan, Operator, Projection, TryCast, cast,
};

use super::rewriter::Rewriter;
use crate::session::functions::{Function, converts, has_own_text};
use crate::time::{is_point, is_span};

impl Rewriter<'_> {
    /// Before DataFusion chooses types: it would compute with an integer and a `REAL` in seven digits, and with short decimals in 9
    /// or 18.
    pub(super) fn widen_operands(&self, mut expression: Expr) -> Result<Expr> {
        if let Expr::BinaryExpr(BinaryExpr { left, op, right }) = &mut expression
            && op.is_numerical_operators()
        {
            let types = [self.type_of(left), self.type_of(right)];
            for (operand, found) in [left, right].into_iter().zip(&types) {
                let wider = match found {
                    DataType::Float16 | DataType::Float32 if types[0] != types[1] => {
                        DataType::Float64
                    }
                    DataType::Decimal32(digits, scale) | DataType::Decimal64(digits, scale) => {
                        DataType::Decimal128(*digits, *scale)
                    }
                    _ => continue,
                };
                **operand = self.cast(std::mem::take(operand), &wider)?;
            }
        }
        Ok(expression)
    }

    pub(super) fn correct_value(&self, expression: Expr) -> Result<Expr> {
        let expression = self.compare_lists(expression)?;
        let computes = match &expression {
            Expr::BinaryExpr(binary) => binary.op.is_numerical_operators(),
            Expr::Negative(_) | Expr::Cast(_) | Expr::TryCast(_) => true,
            Expr::ScalarFunction(_) => Function::of(&expression).is_none(),
            _ => false,
        };
        if !computes {
            return Ok(expression);
        }
        let result = self.type_of(&expression);
        let is_widest = matches!(result, DataType::Decimal128(38, _) | DataType::Decimal256(76, _));
        let may_overflow = |operand: &Expr| {
            (result.is_integer() || result.is_floating() || is_span(&result) || is_widest)
                && !matches!(self.type_of(operand), DataType::Date32 | DataType::Date64)
        };
        match expression {
            Expr::Cast(Cast { expr, field })
                if needs_own_cast(&self.type_of(&expr), field.data_type()) =>
            {
                self.call(Function::Convert, [*expr], &result)
            }
            Expr::TryCast(TryCast { expr, .. })
                if needs_own_cast(&self.type_of(&expr), &result) || result.is_numeric() =>
            {
                self.call(Function::TryConvert, [*expr], &result)
            }
            // The name of the field has served `fractions`, and would keep equal casts apart.
            Expr::Cast(Cast { expr, field }) if !field.name().is_empty() => {
                Ok(cast(*expr, field.data_type().clone()))
            }
            Expr::Cast(_) | Expr::TryCast(_) => Ok(expression),
            // DataFusion computes a number of days, but estimates its range as a duration.
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Minus, right })
                if [&left, &right].iter().all(|it| self.type_of(it) == DataType::Date32) =>
            {
                Ok(self.cast(*left, &result)? - self.cast(*right, &result)?)
            }
            Expr::Negative(operand) if may_overflow(&operand) => {
                self.call(Function::Negate, [*operand], &result)
            }
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Plus, right })
                if may_overflow(&left) =>
            {
                Function::Add.chain(self.plain(*left), self.plain(*right), self.zone, &result)
            }
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Minus, right })
                if may_overflow(&left) =>
            {
                Function::Subtract.chain(self.plain(*left), self.plain(*right), self.zone, &result)
            }
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Multiply, right })
                if may_overflow(&left) =>
            {
                Function::Multiply.chain(self.plain(*left), self.plain(*right), self.zone, &result)
            }
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Divide, right })
                if result.is_floating() =>
            {
                Function::Divide.chain(self.plain(*left), self.plain(*right), self.zone, &result)
            }
            _ if is_widest => self.call(Function::CheckPrecision, [expression], &result),
            _ if result.is_floating() => self.call(Function::UnifyNans, [expression], &result),
            _ => Ok(expression),
        }
    }

    /// Gives the NaNs of a table the same bits.
    pub(super) fn correct_scan(&self, scan: LogicalPlan) -> Result<LogicalPlan> {
        let fields = scan.schema().fields().iter();
        let calls = fields.map(|it| {
            it.data_type().is_floating().then(|| (Function::UnifyNans, it.data_type().clone()))
        });
        self.calls_above(calls.collect(), scan)
    }

    /// Passes the last columns of a plan through these functions, with these types of results.
    pub(super) fn calls_above(
        &self,
        calls: Vec<Option<(Function, DataType)>>,
        plan: LogicalPlan,
    ) -> Result<LogicalPlan> {
        if calls.iter().all(Option::is_none) {
            return Ok(plan);
        }
        let columns = plan.schema().columns();
        let calls = std::iter::repeat_n(None, columns.len() - calls.len()).chain(calls);
        let columns = columns.into_iter().zip(calls).map(|(column, call)| match call {
            Some((function, result)) => Ok(self
                .call(function, [column.clone().into()], &result)?
                .alias_qualified(column.relation, column.name)),
            None => Ok(column.into()),
        });
        Projection::try_new(columns.collect::<Result<_>>()?, Arc::new(plan))
            .map(LogicalPlan::Projection)
    }
}

/// Whether a cast depends on the session's zone, or maps several values to one.
fn needs_own_cast(from: &DataType, to: &DataType) -> bool {
    use DataType::{
        Decimal32, Decimal64, Decimal128, Decimal256, Duration, Interval, Time32, Time64, Timestamp,
    };
    let scale = |data_type: &DataType| match data_type {
        Decimal32(_, scale) | Decimal64(_, scale) | Decimal128(_, scale) | Decimal256(_, scale) => {
            Some(*scale)
        }
        other => other.is_integer().then_some(0),
    };
    match (from, to) {
        _ if from == to => false,
        _ if converts(from, to) => true,
        (DataType::Float64, DataType::Float32) => true,
        (DataType::List(from), DataType::List(to)) => {
            needs_own_cast(from.data_type(), to.data_type())
        }
        (Timestamp(unit, Some(_)), Timestamp(other, Some(_))) => unit != other,
        (Timestamp(..), Time32(_) | Time64(_)) | (Duration(_), Interval(_)) => true,
        (Interval(_), Duration(_) | Time64(_))
        | (Duration(_), Time64(_))
        | (Time32(_) | Time64(_), Interval(_)) => true,
        (text, Interval(_) | Time32(_) | Time64(_) | DataType::List(_)) if text.is_string() => true,
        _ if is_point(to) => is_point(from) || from.is_string(),
        // DataFusion also casts bytes for `LIKE`. Only a written cast prints them in hexadecimal form.
        _ if to.is_string() => has_own_text(from) && !from.is_binary(),
        _ => scale(to)
            .is_some_and(|to| from.is_floating() || scale(from).is_some_and(|from| from > to)),
    }
}
