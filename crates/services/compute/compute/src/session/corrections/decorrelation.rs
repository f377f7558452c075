//! Turns subqueries into joins, wherever they stand and however they use the columns of outer queries.
//!
//! DataFusion does this by moving the conditions on outer columns up to a join. That is right for the forms in `simple.rs`, which
//! stay with it. For others it refuses the query, or moves a condition past an operator that it must not pass.
//!
//! Here, a subquery is computed for all values of its outer columns at once, and the outer rows are joined with the results for
//! their values (`domain.rs`). The method is from Neumann and Kemper, "Unnesting Arbitrary Queries" (2015). The innermost subquery
//! comes first, and treats the columns of queries further out as constants.

mod domain;
mod joins;
mod repeatable;
mod simple;
mod single_run;
mod with_queries;

use std::collections::HashMap;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema};
use datafusion::error::Result;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{Expr, Filter, Join, JoinType, LogicalPlan, Subquery};

use self::joins::OuterRows;
use super::plans::{self, Names, has_node, has_part, unaliased};
use crate::error::Error;
use crate::session::complexity::too_complex;
use crate::session::interruption::checkpoint;

/// The operators in all copies of queries that one plan may have. Each level of subqueries can multiply them, and the
/// optimizer visits each many times.
const COPIED_OPERATORS_MAX: usize = 20_000;

/// What the subqueries of one plan share.
struct Context<'a> {
    options: &'a ConfigOptions,
    names: &'a mut Names,
    /// The number of operators in all copies of queries.
    copied_operators: usize,
}

/// Leaves only the subqueries that DataFusion turns into joins correctly.
pub(super) fn decorrelate(
    plan: LogicalPlan,
    names: &mut Names,
    options: &ConfigOptions,
) -> Result<LogicalPlan> {
    plan.apply_with_subqueries(refuse_hidden_table)?;
    plan.apply_with_subqueries(refuse_outer_aggregate)?;
    let plan = with_queries::make_repeatable(plan, names)?;
    let mut context = Context { options, names, copied_operators: 0 };
    let joined = plan.transform_up_with_subqueries(|node| {
        checkpoint()?;
        let node = node.recompute_schema()?;
        context.correct(node).map(Transformed::yes)
    })?;
    // The optimizer moves these marks of `LATERAL` nowhere, and the joins no longer need them.
    Ok(joined.data.transform_up(without_lateral_mark)?.data)
}

impl Context<'_> {
    /// Notes that the plan has `copied` once more. Fails if the plan becomes too large.
    fn count_copy(&mut self, copied: &LogicalPlan) -> Result<()> {
        copied.apply_with_subqueries(|_| {
            self.copied_operators += 1;
            Ok(TreeNodeRecursion::Continue)
        })?;
        if self.copied_operators > COPIED_OPERATORS_MAX {
            let reason = format!("its subqueries need more than {COPIED_OPERATORS_MAX} operators");
            return Err(too_complex(reason, "write some as joins").into());
        }
        Ok(checkpoint()?)
    }

    fn correct(&mut self, node: LogicalPlan) -> Result<LogicalPlan> {
        match node {
            LogicalPlan::Join(join) => self.correct_join(join),
            _ if !node.expressions().iter().any(has_subquery) => Ok(node),
            LogicalPlan::Filter(filter) => self.correct_filter(filter),
            LogicalPlan::Sort(_) => self.correct_sort(node),
            LogicalPlan::Aggregate(_) | LogicalPlan::Projection(_) | LogicalPlan::Window(_) => {
                self.replace_subqueries(node)
            }
            _ => Ok(node),
        }
    }

    /// The conditions without subqueries come first, since they include those of the joins in `FROM a, b`.
    fn correct_filter(&mut self, filter: Filter) -> Result<LogicalPlan> {
        let conditions = split_conjunction_owned(filter.predicate.clone());
        let (later, first): (Vec<_>, Vec<_>) = conditions
            .into_iter()
            .partition(|condition| has_subquery(condition) || condition.is_volatile());
        let input = plans::filter(filter.input.as_ref().clone(), conjunction(first))?;
        self.replace_subqueries(plans::filter(input, conjunction(later))?)
    }

    /// A subquery in `ORDER BY` can use columns that the select list below the sort lacks.
    fn correct_sort(&mut self, mut node: LogicalPlan) -> Result<LogicalPlan> {
        let schema = node.schema().clone();
        if let LogicalPlan::Projection(projection) = node.inputs()[0] {
            let mut expressions = projection.expr.clone();
            for column in used_by_subqueries(&node.expressions()) {
                if !schema.has_column(&column) && projection.input.schema().has_column(&column) {
                    expressions.push(Expr::Column(column));
                }
            }
            let input = plans::project(projection.input.as_ref().clone(), expressions)?;
            node = plans::with_input(node, input)?;
        }
        plans::restrict(self.replace_subqueries(node)?, &schema)
    }

    /// Joins the input of a node with the results of its subqueries, and uses those in their place.
    fn replace_subqueries(&mut self, node: LogicalPlan) -> Result<LogicalPlan> {
        let schema = node.schema().clone();
        let input = node.inputs()[0].clone();
        let (node, input) = self.with_outer_rows(input, |context, outer| {
            plans::change_expressions(node.clone(), |expression| {
                let expression = simple::without_limit(expression)?;
                if simple::stays(context, &expression, &node)? {
                    return simple::prepared(expression, context.names);
                }
                outer.value_of(context, expression)
            })
        })?;
        plans::restrict(plans::with_input(node, input)?, &schema)
    }

    /// Runs `work`, which joins `rows` with subqueries. If it makes copies of the rows, these must all be equal.
    fn with_outer_rows<T>(
        &mut self,
        rows: LogicalPlan,
        work: impl Fn(&mut Self, &mut OuterRows) -> Result<T>,
    ) -> Result<(T, LogicalPlan)> {
        let mut outer = OuterRows::new(rows.clone());
        let mut result = work(self, &mut outer)?;
        if outer.is_copied() && repeatable::can_break_ties(&rows) {
            outer = OuterRows::new(repeatable::without_ties(rows, self.names)?);
            result = work(self, &mut outer)?;
        }
        Ok((result, outer.into_joined()))
    }

    fn correct_join(&mut self, mut join: Join) -> Result<LogicalPlan> {
        let schema = join.schema.clone();
        let mut later = Vec::new();
        if join.filter.as_ref().is_some_and(has_subquery) {
            if join.join_type == JoinType::Inner {
                let conditions = join.filter.take().map(split_conjunction_owned);
                let first: Vec<_>;
                (later, first) = conditions.unwrap_or_default().into_iter().partition(has_subquery);
                join.filter = conjunction(first);
            } else {
                join = self.replace_in_condition(join)?;
            }
        }
        let mut joined = if is_lateral(&join) {
            let left = join.left.as_ref().clone();
            self.with_outer_rows(left, |context, outer| outer.join_lateral(context, &join))?.1
        } else {
            LogicalPlan::Join(join).recompute_schema()?
        };
        if let Some(condition) = conjunction(later) {
            joined = self.correct_filter(Filter::try_new(condition, joined.into())?)?;
        }
        plans::restrict(joined, &schema)
    }

    /// Computes each subquery in the condition of an outer join on the side whose columns it uses.
    fn replace_in_condition(&mut self, mut join: Join) -> Result<Join> {
        let mut condition = join.filter.take().expect("the condition has subqueries");
        let sides = [join.left.schema().clone(), join.right.schema().clone()];
        for (side, other) in [(&mut join.right, &sides[0]), (&mut join.left, &sides[1])] {
            let (replaced, rows) =
                self.with_outer_rows(side.as_ref().clone(), |context, outer| {
                    let replaced = condition.clone().transform_up(|part| {
                        if subquery_of(&part).is_none() || uses_columns(&part, other) {
                            return Ok(Transformed::no(part));
                        }
                        outer.value_of(context, part).map(Transformed::yes)
                    });
                    Ok(replaced?.data)
                })?;
            condition = replaced;
            *side = rows.into();
        }
        if has_subquery(&condition) {
            return Err(unsupported(
                "a subquery in ON that uses both sides of an outer join",
                "move it to WHERE, or into a LATERAL subquery",
            ));
        }
        join.filter = Some(condition);
        Ok(join)
    }
}

fn unsupported(construct: &str, remedy: &str) -> datafusion::error::DataFusionError {
    Error::invalid(format!("{construct} is not supported: {remedy}")).into()
}

fn subquery_of(expression: &Expr) -> Option<&Subquery> {
    match expression {
        Expr::Exists(exists) => Some(&exists.subquery),
        Expr::InSubquery(membership) => Some(&membership.subquery),
        Expr::ScalarSubquery(subquery) => Some(subquery),
        Expr::SetComparison(comparison) => Some(&comparison.subquery),
        _ => None,
    }
}

fn has_subquery(expression: &Expr) -> bool {
    has_part(expression, |part| subquery_of(part).is_some())
}

/// The columns of outer queries that a plan uses, each once. The subqueries left within it use none but their own outer query's.
fn outer_columns(plan: &LogicalPlan) -> Vec<Column> {
    let mut columns = Vec::new();
    let mut collect = |part: &Expr| {
        if let Expr::OuterReferenceColumn(_, column) = part
            && !columns.contains(column)
        {
            columns.push(column.clone());
        }
        Ok(TreeNodeRecursion::Continue)
    };
    let mut pending = vec![plan];
    while let Some(node) = pending.pop() {
        let searched = node.apply_expressions(|expression| expression.apply(&mut collect));
        searched.expect("collecting cannot fail");
        pending.extend(node.inputs());
    }
    columns
}

/// The outer columns of the subqueries in some expressions.
fn used_by_subqueries(expressions: &[Expr]) -> Vec<Column> {
    let mut columns = Vec::new();
    for expression in expressions {
        let searched = expression.apply(|part| {
            let used = subquery_of(part).map(|subquery| outer_columns(&subquery.subquery));
            for column in used.unwrap_or_default() {
                if !columns.contains(&column) {
                    columns.push(column);
                }
            }
            Ok(TreeNodeRecursion::Continue)
        });
        searched.expect("collecting cannot fail");
    }
    columns
}

/// Whether an expression or one of its subqueries uses a column of `schema`.
fn uses_columns(expression: &Expr, schema: &DFSchema) -> bool {
    let mut columns = used_by_subqueries(std::slice::from_ref(expression));
    columns.extend(expression.column_refs().into_iter().cloned());
    columns.iter().any(|column| is_in(column, schema))
}

/// Unlike DataFusion's own test, this one takes an unqualified name for another than `t.name`.
fn is_in(column: &Column, schema: &DFSchema) -> bool {
    schema
        .iter()
        .any(|(table, field)| table == column.relation.as_ref() && *field.name() == column.name)
}

/// Whether an expression may be copied to each place that uses its value.
fn can_move(expression: &Expr) -> bool {
    !has_subquery(expression) && !expression.is_volatile()
}

/// Moves an expression of a subquery to the query whose rows have the schema `outer`. `inputs` has the values of its own columns.
fn inlined(value: &Expr, inputs: &HashMap<Column, Expr>, outer: &DFSchema) -> Result<Expr> {
    let inlined = unaliased(value).clone().transform_up(|part| {
        Ok(Transformed::yes(match part {
            Expr::Column(column) => inputs.get(&column).cloned().unwrap_or(Expr::Column(column)),
            Expr::OuterReferenceColumn(_, column) if is_in(&column, outer) => Expr::Column(column),
            other => other,
        }))
    });
    Ok(inlined?.data)
}

fn is_lateral(join: &Join) -> bool {
    outer_columns(&join.right).iter().any(|column| is_in(column, join.left.schema()))
}

/// A plan names an outer column by its table's alias, and not by its query. So without `LATERAL`, a table on the left of a join
/// must not have the alias by which the right side means an outer table.
fn refuse_hidden_table(node: &LogicalPlan) -> Result<TreeNodeRecursion> {
    if let LogicalPlan::Join(join) = node
        && is_lateral(join)
        && !has_node(&join.right, |node| matches!(node, LogicalPlan::Subquery(_)))
    {
        return Err(unsupported(
            "a subquery in FROM that uses an outer table with the name of a table beside it",
            "give the two tables different aliases",
        ));
    }
    Ok(TreeNodeRecursion::Continue)
}

/// An aggregate of outer columns alone belongs to the outer query, which DataFusion has planned without it.
fn refuse_outer_aggregate(node: &LogicalPlan) -> Result<TreeNodeRecursion> {
    let is_outer = |call: &Expr| call.contains_outer() && !call.any_column_refs();
    if matches!(node, LogicalPlan::Aggregate(aggregate) if aggregate.aggr_expr.iter().any(is_outer))
    {
        return Err(unsupported(
            "an aggregate of only an outer query's columns in a subquery",
            "compute it in the outer query",
        ));
    }
    Ok(TreeNodeRecursion::Continue)
}

/// DataFusion marks the right side of a lateral join by a node of the kind `Subquery`.
fn without_lateral_mark(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match node {
        LogicalPlan::Subquery(mark) => Ok(Transformed::yes(plans::owned(mark.subquery))),
        other => Ok(Transformed::no(other)),
    }
}
