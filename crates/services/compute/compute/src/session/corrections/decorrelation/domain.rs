//! Computes a subquery for all values of its outer columns at once.
//!
//! These values are the *domain*. Each operator of the subquery gets them as further columns, the *keys*, and keeps the rows of
//! different keys apart: an aggregate groups by them, a join matches them, and a limit counts rows for each.
//!
//! # Invariants
//! For each value of the domain, the rows with these keys are those that the operator returns for that value. There may be rows with
//! other keys too; no outer row is joined with them.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, NullEquality};
use datafusion::error::Result;
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Aggregate, Distinct, Expr, ExprSchemable, Filter, Join, JoinType, Limit, LogicalPlan,
    LogicalPlanBuilder, Operator, Union, Values, binary_expr, cast, lit, try_cast,
};

use super::super::order::{Unsorted, limit_each_partition, unsorted};
use super::super::plans::{self, pin_name, unaliased, unaliased_mut};
use super::simple::{are_interchangeable, correlations, equated, final_type};
use super::{Context, outer_columns, repeatable, unsupported};

/// The rows of an operator for all values of the domain.
pub(super) struct Keyed {
    pub(super) rows: LogicalPlan,
    /// For each outer column, the name of the column that has its value.
    names: Vec<String>,
}

impl Keyed {
    fn keys(&self) -> Result<Vec<Expr>> {
        let schema = self.rows.schema();
        let key =
            |name: &String| schema.qualified_field_with_unqualified_name(name).map(Expr::from);
        self.names.iter().map(key).collect()
    }

    fn with_rows(&self, rows: LogicalPlan) -> Self {
        Self { rows, names: self.names.clone() }
    }
}

pub(super) struct Domain<'a, 'b> {
    context: &'a mut Context<'b>,
    outer: LogicalPlan,
    columns: Vec<Column>,
    /// Whether the outer rows themselves pass through the subquery, in place of their distinct values.
    has_whole_rows: bool,
    /// How often the subquery computes the outer rows.
    runs: usize,
}

impl<'a, 'b> Domain<'a, 'b> {
    pub(super) fn new(
        context: &'a mut Context<'b>,
        outer: LogicalPlan,
        columns: Vec<Column>,
    ) -> Self {
        Self { context, outer, columns, has_whole_rows: false, runs: 0 }
    }

    pub(super) fn of_all_columns(context: &'a mut Context<'b>, outer: &LogicalPlan) -> Self {
        let columns = outer.schema().columns();
        Self { has_whole_rows: true, ..Self::new(context, outer.clone(), columns) }
    }

    /// Whether a copy of the outer query computes the domain. Equalities with inner columns make that unnecessary.
    pub(super) fn is_computed(&self) -> bool {
        !self.has_whole_rows && self.runs > 0
    }

    /// Whether the subquery relies on two runs of the outer query whose values can differ. Its plan must not be used then.
    pub(super) fn may_differ(&self) -> bool {
        if self.has_whole_rows {
            return self.runs > 1;
        }
        self.runs > 0 && repeatable::may_differ(&self.outer, &self.columns)
    }

    /// The condition under which an outer row belongs to a row of the subquery. `None` if the subquery uses no outer columns.
    pub(super) fn matching(&self, results: &Keyed) -> Result<Option<Expr>> {
        // A key from an equality is never NULL.
        let operator = if self.is_computed() { Operator::IsNotDistinctFrom } else { Operator::Eq };
        let columns = self.columns.iter().cloned().map(Expr::Column).collect();
        Ok(all_pairs(self.exact(columns)?, operator, self.exact(results.keys()?)?))
    }

    /// Returns the outer rows, each beside the rows of the subquery for it. The domain must have all their columns.
    pub(super) fn carry_through(&mut self, subquery: LogicalPlan) -> Result<LogicalPlan> {
        assert!(self.has_whole_rows, "only whole rows need no join with the outer query");
        let own_columns = plans::columns_of(subquery.schema());
        let results = self.push(subquery)?;
        let mut columns = plans::named_like(results.keys()?, self.outer.schema());
        columns.extend(own_columns);
        plans::project(results.rows, columns)
    }

    /// Returns an operator's columns and the keys.
    pub(super) fn push(&mut self, node: LogicalPlan) -> Result<Keyed> {
        if !self.is_used_by(&node) {
            return self.beside_domain(node);
        }
        match node {
            LogicalPlan::Subquery(_) | LogicalPlan::Sort(_) => self.push(node.inputs()[0].clone()),
            LogicalPlan::Filter(filter) => self.push_filter(filter),
            LogicalPlan::Aggregate(aggregate) if aggregate.group_expr.is_empty() => {
                self.push_total(aggregate)
            }
            LogicalPlan::Limit(limit) => self.push_limit(limit),
            LogicalPlan::Join(join) => self.push_join(join),
            LogicalPlan::Union(union) => self.push_union(union),
            LogicalPlan::Values(values) => self.push(as_union(values)?),
            LogicalPlan::Aggregate(_)
            | LogicalPlan::Distinct(Distinct::All(_))
            | LogicalPlan::Projection(_)
            | LogicalPlan::SubqueryAlias(_)
            | LogicalPlan::Unnest(_)
            | LogicalPlan::Window(_) => {
                let input = self.push(node.inputs()[0].clone())?;
                self.above(node, input)
            }
            _ => Err(unsupported("this use of an outer query's columns", "write a join")),
        }
    }

    /// Computes aggregates without `GROUP BY`, which have a result even where the subquery has no rows. Returns the groups that
    /// exist, and the expressions that give each result after a left join with them.
    pub(super) fn totals(&mut self, aggregate: Aggregate) -> Result<(Keyed, Vec<Expr>)> {
        let mut values = Vec::new();
        for (call, column) in aggregate.aggr_expr.iter().zip(plans::columns_of(&aggregate.schema)) {
            let Expr::AggregateFunction(call) = unaliased(call) else {
                unreachable!("an aggregate has only calls");
            };
            let of_no_rows = call.func.default_value(&column.get_type(&aggregate.schema)?)?;
            values.push(if of_no_rows.is_null() {
                column
            } else {
                coalesce(vec![column, lit(of_no_rows)])
            });
        }
        let input = self.push(aggregate.input.as_ref().clone())?;
        Ok((self.above(LogicalPlan::Aggregate(aggregate), input)?, values))
    }

    fn type_of(&self, column: &Column) -> Result<DataType> {
        final_type(self.context, &self.outer, &Expr::Column(column.clone()))
    }

    /// Keys in a form that is equal only for the same value. SQL takes a day for equal to 24 hours, but groups keep them apart.
    fn exact(&self, mut keys: Vec<Expr>) -> Result<Vec<Expr>> {
        for (key, column) in keys.iter_mut().zip(&self.columns) {
            if matches!(self.type_of(column)?, DataType::Interval(_)) {
                *key = cast(std::mem::take(key), DataType::Utf8);
            }
        }
        Ok(keys)
    }

    fn is_used_by(&self, node: &LogicalPlan) -> bool {
        outer_columns(node).iter().any(|column| self.columns.contains(column))
    }

    fn fresh_names(&mut self) -> Vec<String> {
        self.columns.iter().map(|_| self.context.names.fresh("outer")).collect()
    }

    /// The values of the domain, from a copy of the outer query.
    fn values(&mut self) -> Result<Keyed> {
        let names = self.fresh_names();
        let columns = self.columns.iter().cloned().map(Expr::Column).collect();
        let rows = plans::project(self.outer.clone(), aliased(columns, &names))?;
        self.runs += 1;
        if self.has_whole_rows {
            return Ok(Keyed { rows, names });
        }
        self.context.count_copy(&self.outer)?;
        Ok(Keyed { rows: LogicalPlan::Distinct(Distinct::All(rows.into())), names })
    }

    /// Repeats the rows of an operator that uses no outer column for each value of the domain.
    fn beside_domain(&mut self, node: LogicalPlan) -> Result<Keyed> {
        if self.columns.is_empty() {
            return Ok(Keyed { rows: node, names: Vec::new() });
        }
        let values = self.values()?;
        match node {
            LogicalPlan::EmptyRelation(row)
                if row.produce_one_row && row.schema.fields().is_empty() =>
            {
                Ok(values)
            }
            _ => {
                Ok(values.with_rows(plans::join(node, JoinType::Inner, values.rows.clone(), None)?))
            }
        }
    }

    /// Replaces the outer columns in a node's expressions by the keys.
    fn with_keys(&self, node: LogicalPlan, keys: &[Expr]) -> Result<LogicalPlan> {
        plans::change_expressions(node, |part| {
            let Expr::OuterReferenceColumn(_, column) = &part else { return Ok(part) };
            let position = self.columns.iter().position(|outer| outer == column);
            Ok(position.map_or(part, |position| keys[position].clone()))
        })
    }

    /// Puts an operator with one input above the rows of that input.
    fn above(&self, node: LogicalPlan, input: Keyed) -> Result<Keyed> {
        if let LogicalPlan::Aggregate(aggregate) = &node {
            self.check_aggregate(aggregate)?;
        }
        let keys = input.keys()?;
        let mut node = self.with_keys(node, &keys)?;
        match &mut node {
            LogicalPlan::Projection(projection) => projection.expr.extend(keys),
            LogicalPlan::Aggregate(aggregate) => aggregate.group_expr.extend(keys),
            LogicalPlan::Window(window) => {
                for call in &mut window.window_expr {
                    pin_name(call);
                    if let Expr::WindowFunction(call) = unaliased_mut(call) {
                        call.params.partition_by.splice(..0, self.exact(keys.clone())?);
                    }
                }
            }
            _ => {}
        }
        Ok(Keyed { rows: plans::with_input(node, input.rows)?, names: input.names })
    }

    fn check_aggregate(&self, aggregate: &Aggregate) -> Result<()> {
        if !self.columns.is_empty() && matches!(aggregate.group_expr[..], [Expr::GroupingSet(_)]) {
            return Err(unsupported(
                "ROLLUP, CUBE or GROUPING SETS over rows that depend on an outer query",
                "write a UNION ALL",
            ));
        }
        Ok(())
    }

    fn push_filter(&mut self, filter: Filter) -> Result<Keyed> {
        let input = match self.keys_from_equalities(&filter)? {
            Some(keys) => {
                let names = self.fresh_names();
                let rows = plans::extend(filter.input.as_ref().clone(), aliased(keys, &names))?;
                Keyed { rows, names }
            }
            None => self.push(filter.input.as_ref().clone())?,
        };
        self.above(LogicalPlan::Filter(filter), input)
    }

    /// If a condition equates each outer column with an inner one, the inner columns can serve as keys.
    fn keys_from_equalities(&self, filter: &Filter) -> Result<Option<Vec<Expr>>> {
        if self.has_whole_rows || self.is_used_by(&filter.input) {
            return Ok(None);
        }
        let equalities = Vec::from_iter(correlations(filter).into_iter().filter_map(equated));
        let mut keys = Vec::new();
        for column in &self.columns {
            let is_column = |outer: &Expr| matches!(outer, Expr::OuterReferenceColumn(_, used) if used == column);
            let Some((inner, _)) = equalities.iter().find(|(_, outer)| is_column(outer)) else {
                return Ok(None);
            };
            let outer_type = self.type_of(column)?;
            if !are_interchangeable(&final_type(self.context, &filter.input, inner)?, &outer_type) {
                return Ok(None);
            }
            let key_type = match outer_type {
                DataType::Dictionary(_, values) => *values,
                other => other,
            };
            keys.push(try_cast((*inner).clone(), key_type));
        }
        Ok(Some(keys))
    }

    fn push_total(&mut self, aggregate: Aggregate) -> Result<Keyed> {
        let schema = aggregate.schema.clone();
        let (groups, results) = self.totals(aggregate)?;
        let values = self.values()?;
        let condition = all_pairs(
            self.exact(values.keys()?)?,
            Operator::IsNotDistinctFrom,
            self.exact(groups.keys()?)?,
        );
        let joined = plans::join(values.rows.clone(), JoinType::Left, groups.rows, condition)?;
        let mut columns = plans::named_like(results, &schema);
        columns.extend(values.keys()?);
        Ok(values.with_rows(plans::project(joined, columns)?))
    }

    fn push_limit(&mut self, limit: Limit) -> Result<Keyed> {
        let mut columns = plans::columns_of(limit.input.schema());
        let Unsorted { rows, keys: order } =
            unsorted(limit.input.as_ref().clone(), self.context.names)?;
        let input = self.push(rows)?;
        let keys = input.keys()?;
        let partition = self.exact(keys.clone())?;
        let ordered = Unsorted { rows: input.rows.clone(), keys: order };
        let kept = limit_each_partition(ordered, partition, &limit, self.context.names)?;
        let kept = self.with_keys(kept, &keys)?;
        columns.extend(keys);
        Ok(input.with_rows(plans::project(kept, columns)?))
    }

    fn push_union(&mut self, union: Union) -> Result<Keyed> {
        let names = self.fresh_names();
        let mut inputs = Vec::new();
        for input in union.inputs {
            let mut columns = plans::named_like(plans::columns_of(input.schema()), &union.schema);
            let pushed = self.push(plans::owned(input))?;
            columns.extend(aliased(pushed.keys()?, &names));
            inputs.push(Arc::new(plans::project(pushed.rows, columns)?));
        }
        Ok(Keyed { rows: LogicalPlan::Union(Union::try_new_with_loose_types(inputs)?), names })
    }

    /// A side needs the keys if it uses outer columns, or if the join returns its rows without a match.
    fn push_join(&mut self, mut join: Join) -> Result<Keyed> {
        let keeps_right = matches!(
            join.join_type,
            JoinType::Right | JoinType::Full | JoinType::RightSemi | JoinType::RightAnti
        );
        let keeps_left = matches!(
            join.join_type,
            JoinType::Left | JoinType::Full | JoinType::LeftSemi | JoinType::LeftAnti
        );
        let pushes_right = keeps_right || self.is_used_by(&join.right);
        let pushes_left = keeps_left || self.is_used_by(&join.left) || !pushes_right;
        let mut columns = plans::columns_of(&join.schema);
        let left_keys = self.push_side(&mut join.left, pushes_left)?;
        let right_keys = self.push_side(&mut join.right, pushes_right)?;

        let keys = match (left_keys, right_keys) {
            (Some(left), Some(right)) => {
                match_keys(&mut join, self.exact(left.clone())?, self.exact(right.clone())?);
                JoinKeys::of_both_sides(join.join_type, left, right)
            }
            (Some(keys), None) | (None, Some(keys)) => {
                JoinKeys { of_pair: keys.clone(), of_result: keys }
            }
            (None, None) => unreachable!("one side has the keys"),
        };
        let joined = self.with_keys(LogicalPlan::Join(join), &keys.of_pair)?.recompute_schema()?;
        let names = self.fresh_names();
        columns.extend(aliased(keys.of_result, &names));
        Ok(Keyed { rows: plans::project(joined, columns)?, names })
    }

    fn push_side(
        &mut self,
        side: &mut Arc<LogicalPlan>,
        is_needed: bool,
    ) -> Result<Option<Vec<Expr>>> {
        if !is_needed {
            return Ok(None);
        }
        // `set_operation.rs` tells `EXCEPT` from `EXCEPT ALL` by this operator.
        let is_distinct = matches!(**side, LogicalPlan::Distinct(_));
        let mut pushed = self.push(side.as_ref().clone())?;
        if is_distinct && !matches!(pushed.rows, LogicalPlan::Distinct(_)) {
            pushed.rows = LogicalPlan::Distinct(Distinct::All(pushed.rows.into()));
        }
        let keys = pushed.keys()?;
        *side = pushed.rows.into();
        Ok(Some(keys))
    }
}

/// Where a join has the keys.
struct JoinKeys {
    /// For its condition, which sees a row of each side.
    of_pair: Vec<Expr>,
    /// For its result, in which one side can be missing.
    of_result: Vec<Expr>,
}

impl JoinKeys {
    fn of_both_sides(kind: JoinType, left: Vec<Expr>, right: Vec<Expr>) -> Self {
        let of_result = match kind {
            JoinType::Full => {
                let pairs = left.iter().cloned().zip(right);
                pairs.map(|(left, right)| coalesce(vec![left, right])).collect()
            }
            JoinType::Right | JoinType::RightSemi | JoinType::RightAnti => right,
            _ => left.clone(),
        };
        Self { of_pair: left, of_result }
    }
}

/// Lets a join match only rows with equal keys.
fn match_keys(join: &mut Join, left: Vec<Expr>, right: Vec<Expr>) {
    if join.null_equality == NullEquality::NullEqualsNull {
        join.on.extend(left.into_iter().zip(right));
    } else {
        let are_equal = all_pairs(left, Operator::IsNotDistinctFrom, right);
        join.filter = conjunction(join.filter.take().into_iter().chain(are_equal));
    }
}

fn all_pairs(left: Vec<Expr>, operator: Operator, right: Vec<Expr>) -> Option<Expr> {
    conjunction(left.into_iter().zip(right).map(|(left, right)| binary_expr(left, operator, right)))
}

fn aliased(values: Vec<Expr>, names: &[String]) -> Vec<Expr> {
    values.into_iter().zip(names).map(|(value, name)| value.alias(name)).collect()
}

/// `VALUES` has no input that could bring the keys, but a select list has.
fn as_union(values: Values) -> Result<LogicalPlan> {
    let mut rows = Vec::new();
    for row in values.values {
        let one_row = LogicalPlanBuilder::empty(true).build()?;
        rows.push(Arc::new(plans::project(one_row, plans::named_like(row, &values.schema))?));
    }
    if rows.len() == 1 {
        return Ok(plans::owned(rows.remove(0)));
    }
    Union::try_new_with_loose_types(rows).map(LogicalPlan::Union)
}
