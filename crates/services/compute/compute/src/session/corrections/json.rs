//! DataFusion compares JSON by its text, in which 1.0 differs from 1, and 9 follows 10. This sorts, groups and joins it by keys that
//! compare as `jsonb` does.
//!
//! That happens before subqueries become joins: those must tell 1.0 from 1, whose texts a subquery may return.

use std::mem::take;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::functions_aggregate::expr_fn::{first_value, min};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::utils::{grouping_set_to_exprlist, merge_schema};
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, Distinct, Expr, GroupingSet, Join, JoinConstraint, LogicalPlan,
    SortExpr, Union, Window, cast, ident, when,
};
use datafusion::optimizer::AnalyzerRule;
use datafusion::optimizer::analyzer::resolve_grouping_function::ResolveGroupingFunction;

use super::plans::{self, Names, pin_name, unaliased_mut};
use crate::error::Error;
use crate::json::{Kind, has_json};
use crate::session::json::{Internal, Types, cast_to, kind_in, may_have_json};

fn involves_json(node: &LogicalPlan) -> bool {
    let mut columns = node.inputs().into_iter().flat_map(|input| input.schema().fields());
    let search = |expression: &Expr| match may_have_json(expression) {
        true => Ok(TreeNodeRecursion::Stop),
        false => Ok(TreeNodeRecursion::Continue),
    };
    columns.any(|field| has_json(field.data_type()))
        || matches!(node.apply_expressions(search), Ok(TreeNodeRecursion::Stop))
}

/// Replaces the casts of JSON in a node, and gives the branches of a union one type of it.
///
/// The node keeps its schema: DataFusion may find no type for its numbers until those are corrected too.
///
/// Values of one type are still compared by their text, as the joins for subqueries need it. [`compare_by_value`] comes before those.
pub(super) fn with_types(node: LogicalPlan) -> Result<LogicalPlan> {
    correct_expressions(node, |types, expression| match &expression {
        Expr::BinaryExpr(BinaryExpr { left, right, .. })
            if types.json_type(left).is_some_and(|own| Some(own) == types.json_type(right)) =>
        {
            Ok(expression)
        }
        _ => types.correct(expression),
    })
}

fn correct_expressions(
    node: LogicalPlan,
    correct: fn(&Types<'_>, Expr) -> Result<Expr>,
) -> Result<LogicalPlan> {
    if !involves_json(&node) {
        return Ok(node);
    }
    if let LogicalPlan::Union(union) = node {
        return unify_branches(union);
    }
    let schema = merge_schema(&node.inputs());
    let types = Types::of(&schema);
    plans::change_expressions(node, |expression| correct(&types, expression))
}

fn unify_branches(union: Union) -> Result<LogicalPlan> {
    let kind_at = |position| {
        kind_in(union.inputs.iter().map(|input| input.schema().field(position).data_type()))
    };
    let kinds = Vec::from_iter((0..union.schema.fields().len()).map(kind_at));
    let convert = |input: Arc<LogicalPlan>| {
        let mut columns = plans::columns_of(input.schema());
        for ((column, field), kind) in columns.iter_mut().zip(input.schema().fields()).zip(&kinds) {
            if let Some(kind) = kind.filter(|kind| Kind::of(field.data_type()) != Some(*kind)) {
                let converted = cast(take(column), kind.data_type());
                *column = Types::of(input.schema()).correct(converted)?;
            }
        }
        if columns.iter().all(|column| matches!(column, Expr::Column(_))) {
            return Ok(input);
        }
        let named = plans::named_like(columns, input.schema());
        plans::project(plans::owned(input), named).map(Arc::new)
    };
    let inputs = union.inputs.into_iter().map(convert).collect::<Result<_>>()?;
    Union::try_new_with_loose_types(inputs).map(LogicalPlan::Union)
}

/// Makes all operators of a plan compare JSON by value.
pub(super) fn compare_by_value(
    plan: LogicalPlan,
    names: &mut Names,
    options: &ConfigOptions,
) -> Result<LogicalPlan> {
    let search = |node: &LogicalPlan| match involves_json(node) {
        true => Ok(TreeNodeRecursion::Stop),
        false => Ok(TreeNodeRecursion::Continue),
    };
    if plan.apply_with_subqueries(search)? != TreeNodeRecursion::Stop {
        return Ok(plan);
    }
    // `grouping` names the keys as they were written.
    let plan = ResolveGroupingFunction::new().analyze(plan, options)?;
    let correct = |node: LogicalPlan| match involves_json(&node) {
        true => {
            let node = correct_expressions(node, |types, expression| types.correct(expression))?;
            with_keys(node.recompute_schema()?, names).map(Transformed::yes)
        }
        false => Ok(Transformed::no(node)),
    };
    plan.transform_up_with_subqueries(correct).data()
}

fn with_keys(mut node: LogicalPlan, names: &mut Names) -> Result<LogicalPlan> {
    let schema = merge_schema(&node.inputs());
    let types = Types::of(&schema);
    match node {
        LogicalPlan::Aggregate(aggregate) => return correct_groups(aggregate, &types, names),
        LogicalPlan::Window(window) => return correct_window(window, &types),
        LogicalPlan::Distinct(Distinct::All(input))
            if schema.fields().iter().any(|field| has_json(field.data_type())) =>
        {
            let groups = Aggregate::try_new(input, plans::columns_of(&schema), Vec::new())?;
            return correct_groups(groups, &types, names);
        }
        LogicalPlan::Distinct(Distinct::On(ref mut distinct)) => {
            distinct.on_expr.iter_mut().for_each(|key| types.as_key(key));
            order_by_value(distinct.sort_expr.as_deref_mut().unwrap_or_default(), &types);
        }
        LogicalPlan::Sort(ref mut sort) => order_by_value(&mut sort.expr, &types),
        LogicalPlan::Join(ref mut join) => correct_join(join)?,
        _ => {}
    }
    Ok(node)
}

fn order_by_value(keys: &mut [SortExpr], types: &Types<'_>) {
    keys.iter_mut().for_each(|key| types.as_key(&mut key.expr));
}

/// The keys are those of `USING` and of set operations. A condition of `ON` is a comparison like others.
fn correct_join(join: &mut Join) -> Result<()> {
    let (left, right) = (Types::of(join.left.schema()), Types::of(join.right.schema()));
    for (left_key, right_key) in &mut join.on {
        if left.match_by_value(left_key, &right, right_key)? {
            // The keys of `USING` must be columns.
            join.join_constraint = JoinConstraint::On;
        }
    }
    Ok(())
}

/// Groups by keys, and adds an aggregate for one value of each group.
fn correct_groups(
    aggregate: Aggregate,
    types: &Types<'_>,
    names: &mut Names,
) -> Result<LogicalPlan> {
    let Aggregate { input, group_expr: mut groups, aggr_expr: mut calls, schema, .. } = aggregate;
    let written = Vec::from_iter(grouping_set_to_exprlist(&groups)?.into_iter().cloned());
    let first_call = schema.fields().len() - calls.len();
    let encoded = calls.iter_mut().map(|call| correct_call(call, types));
    let encoded = encoded.collect::<Result<Vec<_>>>()?;

    let mut values = Vec::new();
    for (position, key) in written.into_iter().enumerate() {
        if let Some(json) = types.json_type(&key) {
            let name = names.fresh("json");
            let (call, value) = one_value(key.unalias(), &json, &name)?;
            calls.push(call.alias(name));
            values.push((position, value));
        }
    }
    groups.iter_mut().flat_map(keys_in).for_each(|key| types.as_key(key));
    let grouped = LogicalPlan::Aggregate(Aggregate::try_new(input, groups, calls)?);
    if values.is_empty() && encoded.iter().all(|is_encoded| !is_encoded) {
        return Ok(grouped);
    }

    let mut columns = plans::columns_of(grouped.schema());
    for (position, value) in values {
        // The key is NULL also in the grouping sets that lack it.
        columns[position] = when(take(&mut columns[position]).is_not_null(), value).end()?;
    }
    restore(&mut columns[first_call..], &encoded, &schema.fields()[first_call..])?;
    plans::project(grouped, plans::named_like(columns, &schema))
}

/// An aggregate that chooses one of equal values, and what reads that from the column `name`.
fn one_value(key: Expr, json: &DataType, name: &str) -> Result<(Expr, Expr)> {
    if Kind::of(json).is_none() {
        return Ok((first_value(key, Vec::new()), ident(name)));
    }
    Ok((min(cast_to(key, &DataType::LargeUtf8)?), Internal::Restore.call_for(ident(name), json)?))
}

fn keys_in(group: &mut Expr) -> Vec<&mut Expr> {
    match group {
        Expr::GroupingSet(GroupingSet::Rollup(keys) | GroupingSet::Cube(keys)) => {
            keys.iter_mut().collect()
        }
        Expr::GroupingSet(GroupingSet::GroupingSets(sets)) => sets.iter_mut().flatten().collect(),
        key => vec![key],
    }
}

fn correct_window(window: Window, types: &Types<'_>) -> Result<LogicalPlan> {
    let Window { input, window_expr: mut calls, schema } = window;
    let first_call = schema.fields().len() - calls.len();
    let encoded = calls.iter_mut().map(|call| correct_call(call, types));
    let encoded = encoded.collect::<Result<Vec<_>>>()?;
    let computed = LogicalPlan::Window(Window::try_new(calls, input)?);
    if !encoded.contains(&true) {
        return Ok(computed);
    }
    let mut columns = plans::columns_of(computed.schema());
    restore(&mut columns[first_call..], &encoded, &schema.fields()[first_call..])?;
    plans::project(computed, plans::named_like(columns, &schema))
}

/// Gives the results that are `encoded` the types of `fields` again.
fn restore(results: &mut [Expr], encoded: &[bool], fields: &[FieldRef]) -> Result<()> {
    for ((result, is_encoded), field) in results.iter_mut().zip(encoded).zip(fields) {
        if *is_encoded {
            *result = Internal::Restore.call_for(take(result), field.data_type())?;
        }
    }
    Ok(())
}

/// Corrects an aggregate or a window function. Returns whether its result must be restored.
fn correct_call(named: &mut Expr, types: &Types<'_>) -> Result<bool> {
    let mut changed = named.clone();
    pin_name(&mut changed);
    let before = changed.clone();
    let is_encoded = match unaliased_mut(&mut changed) {
        Expr::AggregateFunction(call) => correct_aggregate(call, types)?,
        Expr::WindowFunction(call) => {
            let parameters = &mut call.params;
            parameters.partition_by.iter_mut().for_each(|key| types.as_key(key));
            order_by_value(&mut parameters.order_by, types);
            correct_argument(call.fun.name(), &mut parameters.args, parameters.distinct, types)?
        }
        _ => false,
    };
    if changed != before {
        *named = changed;
    }
    Ok(is_encoded)
}

fn correct_aggregate(call: &mut AggregateFunction, types: &Types<'_>) -> Result<bool> {
    let (name, parameters) = (call.func.name(), &mut call.params);
    let written = parameters.args.first().cloned();
    let is_encoded = correct_argument(name, &mut parameters.args, parameters.distinct, types)?;
    for key in &mut parameters.order_by {
        // With `DISTINCT`, the sort key must be the argument.
        if is_encoded && written.as_ref() == Some(&key.expr) {
            key.expr = parameters.args[0].clone();
        }
    }
    // PostgreSQL sorts the values to find the distinct ones.
    if is_encoded && name == "array_agg" && parameters.order_by.is_empty() {
        parameters.order_by.push(parameters.args[0].clone().sort(true, false));
    }
    order_by_value(&mut parameters.order_by, types);
    Ok(is_encoded)
}

fn correct_argument(
    function: &str,
    arguments: &mut [Expr],
    is_distinct: bool,
    types: &Types<'_>,
) -> Result<bool> {
    let Some(argument) = arguments.first_mut() else { return Ok(false) };
    let Some(json) = types.json_type(argument) else { return Ok(false) };
    match (function, is_distinct) {
        ("count", true) | ("approx_distinct", _) => types.as_key(argument),
        ("max" | "min", _) | ("array_agg", true) if Kind::of(&json).is_some() => {
            *argument = Internal::Sortable.call([take(argument)]);
            return Ok(true);
        }
        ("max" | "min" | "mode" | "percentile_disc", _) | ("array_agg", true) => {
            let text = format!(
                "{function}() is not supported where it compares such values with JSON: cast them to text"
            );
            return Err(Error::invalid(text).into());
        }
        _ => {}
    }
    Ok(false)
}
