//! Chooses the type in which values are compared or combined, where DataFusion's choice changes them.
//!
//! DataFusion takes nanoseconds for a date and a timestamp, which end in 2262, and drops the zone. It rounds floats to decimals,
//! and integers to `REAL`. It compares intervals field by field, so 25 hours are less than a day.

mod keys;

use std::mem::take;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, IntervalUnit, TimeUnit};
use datafusion::error::Result;
use datafusion::logical_expr::expr::{InSubquery, SetComparison, Sort};
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator, Projection, cast};

use super::numbers::{Purpose, common_number};
use super::rewriter::Rewriter;
use super::times::text_of;
use crate::session::functions::{Function, LENGTH, has_equal_forms};
use crate::time::{is_instant, is_point, is_span, unit_of};

/// `None` if DataFusion's choice is right.
pub(crate) fn common_type(types: &[DataType]) -> Option<DataType> {
    let typed = || types.iter().filter(|it| !it.is_null() && !it.is_string());
    if types.iter().all(|it| *it == types[0]) {
        None
    } else if typed().all(is_point) && typed().any(|it| matches!(it, DataType::Timestamp(..))) {
        Some(timestamp_for(types))
    } else {
        let is_mixed = typed().any(DataType::is_floating) && !typed().all(DataType::is_floating);
        (is_mixed && typed().all(DataType::is_numeric)).then_some(DataType::Float64)
    }
}

/// The type of a column with values of these types. `None` if DataFusion's choice is right.
pub(super) fn column_type(types: &[DataType]) -> Option<DataType> {
    common_number(types, Purpose::Column).or_else(|| common_type(types))
}

fn comparison_type(types: &[DataType]) -> Option<DataType> {
    common_number(types, Purpose::Comparison).or_else(|| common_type(types))
}

/// The timestamp that holds the values of all these types.
pub(super) fn timestamp_for(types: &[DataType]) -> DataType {
    let unit = if types.iter().any(has_nanoseconds) {
        TimeUnit::Nanosecond
    } else {
        TimeUnit::Microsecond
    };
    match types.iter().find(|it| is_instant(it)) {
        Some(DataType::Timestamp(_, label)) => DataType::Timestamp(unit, label.clone()),
        _ => DataType::Timestamp(unit, None),
    }
}

fn has_nanoseconds(data_type: &DataType) -> bool {
    is_point(data_type) && unit_of(data_type) == 1
}

pub(super) fn is_comparison(operator: Operator) -> bool {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    matches!(operator, Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom)
}

impl Rewriter<'_> {
    pub(super) fn unify_operands(&self, mut expression: Expr) -> Result<Expr> {
        // `length` of a dictionary gives a dictionary, which functions of numbers refuse.
        if let Expr::ScalarFunction(call) = &mut expression {
            for argument in call.args.iter_mut().filter(|it| self.type_of(it).is_integer()) {
                let values = self.type_of(argument);
                *argument = self.cast(take(argument), &values)?;
            }
        }
        match &mut expression {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) if is_comparison(*op) => {
                self.compare(vec![left, right])?
            }
            Expr::Between(between) => {
                self.compare(vec![&mut between.expr, &mut between.low, &mut between.high])?
            }
            Expr::InList(list) => {
                // PostgreSQL makes an array of several constants, so they become `REAL` beside one.
                let is_array = list.list.len() > 1 && !list.list.iter().any(Expr::any_column_refs);
                if is_array && self.type_of(&list.expr) == DataType::Float32 {
                    self.combine([&mut *list.expr].into_iter().chain(&mut list.list).collect())?;
                }
                self.compare([&mut *list.expr].into_iter().chain(&mut list.list).collect())?;
                [&mut *list.expr]
                    .into_iter()
                    .chain(&mut list.list)
                    .try_for_each(|it| self.as_single_key(it))?;
            }
            Expr::Case(case) => {
                let (conditions, results): (Vec<_>, Vec<_>) = case
                    .when_then_expr
                    .iter_mut()
                    .map(|(when, then)| (&mut **when, &mut **then))
                    .unzip();
                if let Some(subject) = &mut case.expr {
                    let mut compared =
                        Vec::from_iter([&mut **subject].into_iter().chain(conditions));
                    self.compare(compared.iter_mut().map(|it| &mut **it).collect())?;
                    compared.into_iter().try_for_each(|it| self.as_single_key(it))?;
                }
                self.combine(results.into_iter().chain(case.else_expr.as_deref_mut()).collect())?;
            }
            Expr::ScalarFunction(call)
                if ["coalesce", "greatest", "least", "make_array", "nullif", "nvl"]
                    .contains(&call.name()) =>
            {
                self.combine(call.args.iter_mut().collect())?;
                // It compares bits, and would tell -0.0 from 0.0.
                if call.name() == "nullif" {
                    call.args
                        .iter_mut()
                        .filter(|it| self.type_of(it).is_floating())
                        .try_for_each(|it| self.as_key(it))?;
                }
            }
            Expr::InSubquery(InSubquery { expr, subquery, .. })
            | Expr::SetComparison(SetComparison { expr, subquery, .. }) => {
                let types: Vec<_> =
                    types_of(&subquery.subquery).chain([self.type_of(expr)]).collect();
                // A cast has its column's name, and the join with the outer query may need that column too.
                if matches!(&types[..], [inner, outer] if inner != outer) {
                    let column = Expr::from(subquery.subquery.schema().qualified_field(0));
                    let named = Projection::try_new(
                        vec![column.alias("__converted")],
                        subquery.subquery.clone(),
                    )?;
                    subquery.subquery = Arc::new(LogicalPlan::Projection(named));
                }
                if let (Some(common), 2) = (comparison_type(&types), types.len()) {
                    **expr = self.cast(take(expr), &common)?;
                    subquery.subquery = with_types(subquery.subquery.clone(), &[common])?;
                }
                self.compare_keys_with(expr, subquery)?;
            }
            // DataFusion does not convert a dictionary to the type of the pattern.
            Expr::Like(like) if like.pattern.any_column_refs() => {
                let values = self.type_of(&like.expr);
                *like.expr = self.cast(take(&mut like.expr), &values)?;
            }
            Expr::WindowFunction(call) => {
                call.params.partition_by.iter_mut().try_for_each(|it| self.as_key(it))?;
                self.widen_range_key(&mut call.params)?;
                self.order(&mut call.params.order_by)?;
                if let ("lag" | "lead", [value, _, default]) =
                    (call.fun.name(), &mut call.params.args[..])
                {
                    self.combine(vec![value, default])?;
                }
            }
            Expr::AggregateFunction(call)
                if !call.params.distinct && !call.func.supports_within_group_clause() =>
            {
                self.order(&mut call.params.order_by)?
            }
            Expr::AggregateFunction(call)
                if call.params.distinct && call.func.name() == "count" =>
            {
                call.params.args.iter_mut().try_for_each(|it| self.as_key(it))?;
            }
            _ => {}
        }
        Ok(expression)
    }

    pub(super) fn unify_inputs(&self, mut node: LogicalPlan) -> Result<LogicalPlan> {
        match &mut node {
            LogicalPlan::Join(join) => {
                for (left, right) in &mut join.on {
                    // Both sides of a set operation may have the same names.
                    let type_in = |side: &LogicalPlan, key: &Expr| {
                        datafusion::logical_expr::ExprSchemable::get_type(key, side.schema())
                    };
                    if let Some(common) =
                        comparison_type(&[type_in(&join.left, left)?, type_in(&join.right, right)?])
                    {
                        (*left, *right) =
                            (cast(take(left), common.clone()), cast(take(right), common));
                    }
                    let types = [type_in(&join.left, left)?, type_in(&join.right, right)?];
                    if types.iter().any(has_equal_forms) {
                        *left = self.key_among(take(left), &types)?;
                        *right = self.key_among(take(right), &types)?;
                    }
                }
            }
            LogicalPlan::Sort(sort) => self.order(&mut sort.expr)?,
            _ => {}
        }
        Ok(node)
    }

    fn order(&self, keys: &mut [Sort]) -> Result<()> {
        for key in keys {
            // Arrow would apply `NULLS FIRST` to the fields too, where NULL is always the greatest value.
            let moves_nulls = key.asc == key.nulls_first;
            if moves_nulls && matches!(self.type_of(&key.expr), DataType::Struct(_)) {
                key.expr = self.list_key(take(&mut key.expr))?;
            }
            self.as_key(&mut key.expr)?;
        }
        Ok(())
    }

    /// Gives equal values the same bytes.
    pub(super) fn as_key(&self, key: &mut Expr) -> Result<()> {
        if self.type_of(key).is_list() {
            *key = self.list_key(take(key))?;
        }
        self.as_single_key(key)
    }

    /// Leaves lists as they are, because their keys can be compared only once they have the same type.
    fn as_single_key(&self, key: &mut Expr) -> Result<()> {
        match self.type_of(key) {
            DataType::Interval(_) => *key = self.call(Function::Convert, [take(key)], &LENGTH)?,
            float if float.is_floating() => {
                *key = self.call(Function::UnifyZeros, [take(key)], &float)?
            }
            _ => {}
        }
        Ok(())
    }

    /// Prepares the comparison of the first operand with each of the others.
    fn compare(&self, operands: Vec<&mut Expr>) -> Result<()> {
        let types: Vec<_> = operands.iter().map(|it| self.type_of(it)).collect();
        // Two values that are both clamped would be equal.
        let may_clamp = types.len() == 2 || has_nanoseconds(&types[0]);
        let (function, common) = match common_type(&types) {
            Some(common) if has_nanoseconds(&common) && may_clamp => (Function::Clamp, common),
            _ if types.iter().any(is_span)
                && types.iter().all(|it| is_span(it) || it.is_string() || it.is_null()) =>
            {
                (Function::Convert, LENGTH)
            }
            _ if types.iter().any(DataType::is_binary) => {
                for literal in operands.into_iter().filter(|operand| text_of(operand).is_some()) {
                    *literal = self.call(Function::Convert, [take(literal)], &DataType::Binary)?;
                }
                return Ok(());
            }
            _ => return self.unify(operands, comparison_type),
        };
        for (operand, found) in operands.into_iter().zip(&types).filter(|it| *it.1 != common) {
            if common == LENGTH && !is_span(found) {
                *operand = cast(take(operand), DataType::Interval(IntervalUnit::MonthDayNano));
            }
            *operand = self.call(function, [take(operand)], &common)?;
        }
        Ok(())
    }

    /// Gives the values of one column their common type.
    pub(super) fn combine(&self, operands: Vec<&mut Expr>) -> Result<()> {
        self.unify(operands, column_type)
    }

    fn unify(
        &self,
        mut operands: Vec<&mut Expr>,
        choose: fn(&[DataType]) -> Option<DataType>,
    ) -> Result<()> {
        self.type_literals(&mut operands);
        if let Some(common) = choose(&Vec::from_iter(operands.iter().map(|it| self.type_of(it)))) {
            for operand in operands {
                *operand = self.cast(take(operand), &common)?;
            }
        }
        Ok(())
    }
}

pub(super) fn types_of(plan: &LogicalPlan) -> impl Iterator<Item = DataType> {
    plan.schema().fields().iter().map(|it| it.data_type().clone())
}

pub(super) fn with_types(plan: Arc<LogicalPlan>, types: &[DataType]) -> Result<Arc<LogicalPlan>> {
    if types_of(&plan).eq(types.iter().cloned()) {
        return Ok(plan);
    }
    let columns = plan.schema().columns().into_iter().zip(types);
    let columns = columns.map(|(column, to)| {
        cast(Expr::Column(column.clone()), to.clone()).alias_qualified(column.relation, column.name)
    });
    Ok(Arc::new(LogicalPlan::Projection(Projection::try_new(columns.collect(), plan)?)))
}
