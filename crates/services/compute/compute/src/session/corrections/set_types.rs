//! Gives each column of a set operation, and of `VALUES`, one type.
//!
//! DataFusion unites two branches at a time, so `'007'` becomes 7 beside numbers, and then `'7'` beside texts. It gives
//! `INTERSECT` and `EXCEPT` the types of their left side, and rounds floats to the decimals beside them in `VALUES`.

use std::mem::take;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{NullEquality, TableReference};
use datafusion::error::Result;
use datafusion::logical_expr::binary::type_union_coercion;
use datafusion::logical_expr::{
    Distinct, Expr, Join, JoinType, LogicalPlan, LogicalPlanBuilder, SubqueryAlias, Union, Values,
    cast,
};

use super::common_type::{column_type, types_of, with_types};
use super::plans::{owned, unaliased_mut};
use super::rewriter::Rewriter;
use super::times::text_of;
use super::untyped::{has_literal, is_quoted, literal_at, type_union_literals};
use crate::time::{self, is_point};

type Plan = Arc<LogicalPlan>;

/// Whether a node is a `UNION`, with or without `ALL`.
pub(super) fn is_union(node: &LogicalPlan) -> bool {
    match node {
        LogicalPlan::Distinct(Distinct::All(input)) => matches!(**input, LogicalPlan::Union(_)),
        other => matches!(other, LogicalPlan::Union(_)),
    }
}

/// Whether a set operation that depends on an outer query may have a quoted literal. Decorrelation would hide that it is one.
pub(super) fn has_correlated_literal(plan: &LogicalPlan) -> Result<bool> {
    let selects_literal = |node: &LogicalPlan| {
        Ok(matches!(node, LogicalPlan::Projection(select) if select.expr.iter().any(is_quoted)))
    };
    let has_branches = |node: &LogicalPlan| {
        Ok(is_union(node) || matches!(node, LogicalPlan::Join(join) if is_set_operation(join)))
    };
    let searched = plan.apply_with_subqueries(|node| {
        let is_correlated = matches!(node, LogicalPlan::Subquery(subquery) if !subquery.outer_ref_columns.is_empty());
        let is_found = is_correlated && node.exists(has_branches)? && node.exists(selects_literal)?;
        Ok(if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(searched == TreeNodeRecursion::Stop)
}

impl Rewriter<'_> {
    /// Takes no union that is a branch of another.
    pub(super) fn unify_branches(&self, node: LogicalPlan) -> Result<LogicalPlan> {
        match node {
            union if is_union(&union) => unify_union(union.into()).map(owned),
            LogicalPlan::Join(join) if is_set_operation(&join) => unify_sides(join),
            LogicalPlan::Values(values) => self.unify_rows(values),
            other => Ok(other),
        }
    }

    fn unify_rows(&self, Values { schema, values: mut rows }: Values) -> Result<LogicalPlan> {
        let mut is_stale = false;
        for (position, field) in schema.fields().iter().enumerate() {
            let mut column = Vec::from_iter(rows.iter_mut().map(|row| &mut row[position]));
            if field.data_type().is_numeric() {
                column.iter_mut().for_each(|value| self.remove_added_cast(value));
                self.combine(column.iter_mut().map(|value| &mut **value).collect())?;
            }
            is_stale |= column.iter().any(|value| self.type_of(value) != *field.data_type());
        }
        if is_stale {
            return LogicalPlanBuilder::values(rows)?.build();
        }
        Ok(LogicalPlan::Values(Values { schema, values: rows }))
    }

    /// Removes the cast with which DataFusion has given a value the type of its column.
    fn remove_added_cast(&self, value: &mut Expr) {
        let is_number = |operand: &Expr| self.type_of(operand).is_numeric() || is_quoted(operand);
        match value {
            Expr::Cast(cast) if cast.field.name().is_empty() && is_number(&cast.expr) => {
                *value = take(&mut cast.expr)
            }
            Expr::Literal(null, _) if null.is_null() => *value = Expr::default(),
            _ => {}
        }
    }
}

fn unify_union(union: Plan) -> Result<Plan> {
    let mut branches = Vec::new();
    collect_branches(&union, &mut branches);
    let mut branches = with_common_types(branches)?.into_iter();
    with_branches(union, &mut branches)
}

fn collect_branches(plan: &Plan, branches: &mut Vec<Plan>) {
    match &**plan {
        LogicalPlan::Union(union) => {
            union.inputs.iter().for_each(|input| collect_branches(input, branches))
        }
        LogicalPlan::Distinct(Distinct::All(input)) if is_union(plan) => {
            collect_branches(input, branches)
        }
        _ => branches.push(plan.clone()),
    }
}

fn with_branches(plan: Plan, branches: &mut impl Iterator<Item = Plan>) -> Result<Plan> {
    if !is_union(&plan) {
        return Ok(branches.next().expect("each branch was collected"));
    }
    let rebuilt = match owned(plan) {
        LogicalPlan::Union(union) => {
            let inputs = union.inputs.into_iter().map(|input| with_branches(input, branches));
            LogicalPlan::Union(Union::try_new_with_loose_types(inputs.collect::<Result<_>>()?)?)
        }
        LogicalPlan::Distinct(Distinct::All(input)) => {
            LogicalPlan::Distinct(Distinct::All(with_branches(input, branches)?))
        }
        _ => unreachable!("it is a union"),
    };
    Ok(rebuilt.into())
}

/// Leaves the branches as they are if a column has no common type, which DataFusion reports later.
fn with_common_types(mut branches: Vec<Plan>) -> Result<Vec<Plan>> {
    for position in 0..branches[0].schema().fields().len() {
        type_literal_times(&mut branches, position);
    }
    type_union_literals(&mut branches)?;
    let types = Vec::from_iter(branches.iter().map(|branch| Vec::from_iter(types_of(branch))));
    let common = (0..types[0].len())
        .map(|position| common_of(&Vec::from_iter(types.iter().map(|row| row[position].clone()))));
    match common.collect::<Option<Vec<_>>>() {
        Some(common) => branches.into_iter().map(|branch| with_types(branch, &common)).collect(),
        None => Ok(branches),
    }
}

/// In a column of times, a quoted literal has the type of the branches before it, or else of the next one.
fn type_literal_times(branches: &mut [Plan], position: usize) {
    let type_of = |branch: &Plan| branch.schema().field(position).data_type().clone();
    let typed = |branch: &Plan| {
        Some(type_of(branch)).filter(|it| !it.is_null() && !has_literal(branch, position))
    };
    let types = Vec::from_iter(branches.iter().map(typed));
    if !types.iter().flatten().all(is_point) {
        return;
    }
    let Some(mut common) = types.iter().flatten().next().cloned() else { return };
    for (branch, own) in branches.iter_mut().zip(types) {
        if let Some(own) = own {
            common = common_of(&[common.clone(), own]).unwrap_or(common);
        } else if has_literal(branch, position) {
            let literal = unaliased_mut(literal_at(branch, position));
            if text_of(literal).is_some_and(|text| time::parse(text).is_ok()) {
                *literal = cast(take(literal), common.clone());
            }
        }
    }
}

fn common_of(types: &[DataType]) -> Option<DataType> {
    let values = |data_type: &DataType| match data_type {
        DataType::Dictionary(_, values) => values.as_ref().clone(),
        plain => plain.clone(),
    };
    let wider = |common: DataType, next: &DataType| {
        column_type(&[common.clone(), next.clone()]).or_else(|| type_union_coercion(&common, next))
    };
    column_type(&Vec::from_iter(types.iter().map(values)))
        .or_else(|| types.iter().try_fold(types[0].clone(), wider))
}

/// Before optimization, only set operations are such joins on all columns.
fn is_set_operation(join: &Join) -> bool {
    let widths = [&join.left, &join.right].map(|side| side.schema().fields().len());
    matches!(join.join_type, JoinType::LeftSemi | JoinType::LeftAnti)
        && join.null_equality == NullEquality::NullEqualsNull
        && widths == [join.on.len(); 2]
}

fn unify_sides(mut join: Join) -> Result<LogicalPlan> {
    // Without `ALL`, the left side is distinct. Values can become equal in their new type.
    let (left, is_distinct) = match &*join.left {
        LogicalPlan::Distinct(Distinct::All(input)) => (input.clone(), true),
        _ => (join.left.clone(), false),
    };
    let (left, left_alias) = without_alias(left);
    let (right, right_alias) = without_alias(join.right);
    let mut sides = with_common_types(vec![left, right])?;
    join.right = with_alias(sides.remove(1), right_alias)?;
    join.left = with_alias(sides.remove(0), left_alias)?;
    if is_distinct {
        join.left = LogicalPlan::Distinct(Distinct::All(join.left)).into();
    }
    Ok(LogicalPlan::Join(join))
}

/// DataFusion gives the sides aliases if their columns have the same names. Those would hide the literals of a select list.
fn without_alias(side: Plan) -> (Plan, Option<TableReference>) {
    match &*side {
        LogicalPlan::SubqueryAlias(aliased) => (aliased.input.clone(), Some(aliased.alias.clone())),
        _ => (side, None),
    }
}

fn with_alias(side: Plan, alias: Option<TableReference>) -> Result<Plan> {
    let Some(alias) = alias else { return Ok(side) };
    Ok(LogicalPlan::SubqueryAlias(SubqueryAlias::try_new(side, alias)?).into())
}
