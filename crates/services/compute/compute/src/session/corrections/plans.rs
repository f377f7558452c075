//! Builds the logical plans of corrections. Unlike DataFusion's builder, these functions never rename or resolve a column.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{DFSchema, NullEquality};
use datafusion::error::Result;
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Cast, Expr, ExprFunctionExt, Filter, Join, JoinConstraint, JoinType, LogicalPlan, Projection,
    Sort, SortExpr, Window,
};

use crate::session::complexity::{check_expansion, count_parts, is_link};
use crate::session::interruption::checkpoint;

/// Names the columns that corrections add to one plan.
#[derive(Default)]
pub(super) struct Names {
    count: usize,
}

impl Names {
    /// Returns a name that no other column of the plan has.
    pub(super) fn fresh(&mut self, stem: &str) -> String {
        self.count += 1;
        format!("__{stem}_{}", self.count)
    }
}

pub(super) fn owned(plan: Arc<LogicalPlan>) -> LogicalPlan {
    Arc::unwrap_or_clone(plan)
}

pub(super) fn columns_of(schema: &DFSchema) -> Vec<Expr> {
    schema.columns().into_iter().map(Expr::Column).collect()
}

pub(super) fn project(input: LogicalPlan, expressions: Vec<Expr>) -> Result<LogicalPlan> {
    Projection::try_new(expressions, input.into()).map(LogicalPlan::Projection)
}

/// Adds columns behind those that a plan has.
pub(super) fn extend(input: LogicalPlan, more: Vec<Expr>) -> Result<LogicalPlan> {
    let mut expressions = columns_of(input.schema());
    expressions.extend(more);
    project(input, expressions)
}

/// Leaves a plan the columns of `schema`, which it must have.
pub(super) fn restrict(input: LogicalPlan, schema: &DFSchema) -> Result<LogicalPlan> {
    if input.schema().columns() == schema.columns() {
        return Ok(input);
    }
    project(input, columns_of(schema))
}

/// Gives each expression the name of the column at its position in `schema`.
pub(super) fn named_like(expressions: Vec<Expr>, schema: &DFSchema) -> Vec<Expr> {
    let named = expressions.into_iter().zip(schema.columns());
    named.map(|(value, name)| value.unalias().alias_qualified(name.relation, name.name)).collect()
}

pub(super) fn filter(input: LogicalPlan, condition: Option<Expr>) -> Result<LogicalPlan> {
    match condition {
        Some(condition) => Filter::try_new(condition, input.into()).map(LogicalPlan::Filter),
        None => Ok(input),
    }
}

pub(super) fn sort(input: LogicalPlan, keys: Vec<SortExpr>) -> LogicalPlan {
    if keys.is_empty() {
        return input;
    }
    LogicalPlan::Sort(Sort { expr: keys, input: input.into(), fetch: None })
}

pub(super) fn join(
    left: LogicalPlan,
    kind: JoinType,
    right: LogicalPlan,
    condition: Option<Expr>,
) -> Result<LogicalPlan> {
    let join = Join::try_new(
        left.into(),
        right.into(),
        Vec::new(),
        condition,
        kind,
        JoinConstraint::On,
        NullEquality::NullEqualsNothing,
        false,
    );
    join.map(LogicalPlan::Join)
}

/// Adds the column `name`, which numbers the rows of each partition from 1.
pub(super) fn number_rows(
    input: LogicalPlan,
    partition: Vec<Expr>,
    order: Vec<SortExpr>,
    name: &str,
) -> Result<LogicalPlan> {
    let mut call = row_number().partition_by(partition);
    if !order.is_empty() {
        call = call.order_by(order);
    }
    Window::try_new(vec![call.build()?.alias(name)], input.into()).map(LogicalPlan::Window)
}

/// Replaces the only input of a node.
pub(super) fn with_input(node: LogicalPlan, input: LogicalPlan) -> Result<LogicalPlan> {
    let mut input = Some(input);
    let replaced = node.map_children(|_| {
        let input = input.take().expect("the node has one input");
        Ok(Transformed::yes(input))
    })?;
    replaced.data.recompute_schema()
}

/// Applies `change` to each part of a node's expressions, the innermost first. The node's columns keep their names. Fails if
/// copies of operands multiply an expression.
pub(super) fn change_expressions(
    node: LogicalPlan,
    mut change: impl FnMut(Expr) -> Result<Expr>,
) -> Result<LogicalPlan> {
    let names = NamePreserver::new(&node);
    let has_names = matches!(
        node,
        LogicalPlan::Projection(_)
            | LogicalPlan::Aggregate(_)
            | LogicalPlan::Window(_)
            | LogicalPlan::Distinct(_)
    );
    let mut change_whole = |expression: Expr| {
        let name = has_names.then(|| names.save(&expression));
        let written = count_parts(&expression);
        let changed = expression.transform_up(|part| {
            checkpoint()?;
            let may_be_copied = !is_link(&part);
            let changed = change(part)?;
            if may_be_copied {
                check_expansion(written, count_parts(&changed))?;
            }
            Ok(Transformed::yes(changed))
        })?;
        Ok(match name {
            Some(name) => changed.update_data(|expression| name.restore(expression)),
            None => changed,
        })
    };
    let changed = node.map_expressions(|expression| match expression {
        Expr::GroupingSet(_) => expression.map_children(&mut change_whole),
        _ => change_whole(expression),
    });
    Ok(changed?.data)
}

/// A cast whose field has a name, by which a later step knows it.
pub(super) fn named_cast(expression: Expr, name: &str, to: DataType) -> Expr {
    Expr::Cast(Cast::new_from_field(Box::new(expression), Field::new(name, to, true).into()))
}

/// Whether a part of an expression passes a test.
pub(super) fn has_part(expression: &Expr, test: impl Fn(&Expr) -> bool) -> bool {
    expression.exists(|part| Ok(test(part))).expect("the test cannot fail")
}

/// Whether a node of a plan passes a test. The plans of subqueries in expressions are not searched.
pub(super) fn has_node(plan: &LogicalPlan, test: impl Fn(&LogicalPlan) -> bool) -> bool {
    plan.exists(|node| Ok(test(node))).expect("the test cannot fail")
}

/// The expression below its aliases.
pub(super) fn unaliased(expression: &Expr) -> &Expr {
    match expression {
        Expr::Alias(alias) => unaliased(&alias.expr),
        other => other,
    }
}

/// The expression below its aliases, to change it under the same name.
pub(super) fn unaliased_mut(expression: &mut Expr) -> &mut Expr {
    match expression {
        Expr::Alias(alias) => unaliased_mut(&mut alias.expr),
        other => other,
    }
}

/// Gives an expression an alias with its present name, so that a change of it does not rename its column.
pub(super) fn pin_name(expression: &mut Expr) {
    if !matches!(expression, Expr::Alias(_)) {
        let (relation, name) = expression.qualified_name();
        *expression = std::mem::take(expression).alias_qualified(relation, name);
    }
}
