//! The domain of a subquery comes from a second run of the outer query, so both runs must return the same values.
//!
//! SQL leaves open which of several tied rows a `LIMIT` returns, or a `row_number()` counts first. Any rule for ties is right, so
//! this adds one. What differs from run to run for other reasons is left to `single_run.rs`.

use std::collections::HashSet;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Column;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, SortExpr, Window, WindowFrame, WindowFrameUnits,
};

use super::super::order::{ORDERED_AGGREGATES, RANKS, Unsorted, inherit, unsorted};
use super::super::plans::{self, Names, has_part, pin_name, unaliased, unaliased_mut};
use super::{subquery_of, unsupported};

/// The window functions that count rows, whatever their frame.
const BY_POSITION: [&str; 4] = ["lag", "lead", "ntile", "row_number"];

pub(super) fn can_break_ties(rows: &LogicalPlan) -> bool {
    has_node_in_any_query(rows, |node| match node {
        LogicalPlan::Limit(_) => true,
        LogicalPlan::Window(window) => window.window_expr.iter().any(depends_on_ties),
        _ => false,
    })
}

/// Orders tied rows by all their columns.
pub(super) fn without_ties(rows: LogicalPlan, names: &mut Names) -> Result<LogicalPlan> {
    let ordered = rows.transform_up_with_subqueries(|node| match node {
        LogicalPlan::Limit(ref limit) => {
            let schema = node.schema().clone();
            let Unsorted { rows, mut keys } = unsorted(limit.input.as_ref().clone(), names)?;
            break_ties(&mut keys, &rows);
            let limited = inherit(plans::with_input(node, plans::sort(rows, keys))?, names)?;
            plans::restrict(limited, &schema).map(Transformed::yes)
        }
        LogicalPlan::Window(window) => window_without_ties(window).map(Transformed::yes),
        other => Ok(Transformed::no(other)),
    });
    Ok(ordered?.data)
}

/// The calls of one operator share their order, so each call gets an operator of its own.
fn window_without_ties(window: Window) -> Result<LogicalPlan> {
    let mut rows = window.input.as_ref().clone();
    for mut call in window.window_expr {
        if depends_on_ties(&call) {
            pin_name(&mut call);
            if let Expr::WindowFunction(call) = unaliased_mut(&mut call) {
                // The frame of a function that counts rows has no effect, and one of `RANGE` allows only one key.
                if BY_POSITION.contains(&call.fun.name()) {
                    call.params.window_frame = WindowFrame::new(Some(true));
                }
                break_ties(&mut call.params.order_by, &window.input);
            }
        }
        rows = LogicalPlan::Window(Window::try_new(vec![call], rows.into())?);
    }
    Ok(rows)
}

fn depends_on_ties(call: &Expr) -> bool {
    let Expr::WindowFunction(call) = unaliased(call) else { return false };
    let counts_rows = call.params.window_frame.units == WindowFrameUnits::Rows;
    BY_POSITION.contains(&call.fun.name()) || counts_rows && !RANKS.contains(&call.fun.name())
}

fn break_ties(keys: &mut Vec<SortExpr>, rows: &LogicalPlan) {
    for (table, field) in rows.schema().iter() {
        let column = Expr::from((table, field));
        let has_order = !matches!(field.data_type(), DataType::Map(..) | DataType::Union(..));
        if has_order && !keys.iter().any(|key| key.expr == column) {
            keys.push(column.sort(true, false));
        }
    }
}

/// Whether two runs of `rows` can differ in these columns.
pub(super) fn may_differ(rows: &LogicalPlan, columns: &[Column]) -> bool {
    let mut varying = Varying::default();
    varying.search(rows);
    varying.has_random_rows || columns.iter().any(|column| varying.names.contains(&column.name))
}

/// The error for a subquery that needs a second run of such rows.
pub(super) fn refusal() -> DataFusionError {
    unsupported(
        "this subquery on outer values that differ from run to run, such as those of random(), a sum of floats or array_agg() without ORDER BY,",
        "tie it to the outer query by = alone, or store the outer rows with COPY first",
    )
}

/// What can differ between two runs of a plan.
#[derive(Default)]
struct Varying {
    /// The names of columns. They are not qualified, so some may stand for constant columns too.
    names: HashSet<String>,
    has_random_rows: bool,
}

impl Varying {
    fn search(&mut self, node: &LogicalPlan) {
        for input in node.inputs() {
            self.search(input);
        }
        let searched = node.apply_subqueries(|subquery| {
            self.search(subquery);
            Ok(TreeNodeRecursion::Continue)
        });
        searched.expect("searching cannot fail");
        let expressions = node.expressions();
        match node {
            LogicalPlan::Aggregate(_) | LogicalPlan::Projection(_) | LogicalPlan::Window(_) => {
                for expression in &expressions {
                    if self.varies(expression) || depends_on_row_order(expression, node.inputs()[0])
                    {
                        self.names.insert(expression.qualified_name().1);
                    }
                }
            }
            LogicalPlan::Values(_) if has_volatile_call(node) => {
                self.names.extend(node.schema().fields().iter().map(|field| field.name().clone()));
            }
            LogicalPlan::Unnest(unnest)
                if unnest.exec_columns.iter().any(|list| self.names.contains(&list.name)) =>
            {
                // A list that varies can have another length, too.
                self.has_random_rows |= has_node_in_any_query(node, has_volatile_call);
                let names = node.schema().fields().iter().map(|field| field.name().clone());
                let inputs = unnest.input.schema();
                self.names
                    .extend(names.filter(|name| !inputs.has_column_with_unqualified_name(name)));
            }
            LogicalPlan::Union(union) => {
                for input in &union.inputs {
                    for (field, merged) in input.schema().fields().iter().zip(union.schema.fields())
                    {
                        if self.names.contains(field.name()) {
                            self.names.insert(merged.name().clone());
                        }
                    }
                }
            }
            _ => {}
        }
        let choosing = match node {
            LogicalPlan::Aggregate(aggregate) => &aggregate.group_expr[..],
            LogicalPlan::Filter(_) | LogicalPlan::Join(_) | LogicalPlan::Sort(_) => &expressions,
            _ => &[],
        };
        if choosing.iter().any(|expression| self.varies(expression)) {
            self.has_random_rows |= has_node_in_any_query(node, has_volatile_call);
        }
    }

    fn varies(&self, expression: &Expr) -> bool {
        let has_varying_column = |rows: &LogicalPlan| {
            rows.schema().fields().iter().any(|field| self.names.contains(field.name()))
        };
        expression.is_volatile()
            || has_part(expression, |part| match part {
                Expr::Column(column) => self.names.contains(&column.name),
                _ => {
                    subquery_of(part).is_some_and(|subquery| has_varying_column(&subquery.subquery))
                }
            })
    }
}

fn has_node_in_any_query(plan: &LogicalPlan, test: impl Fn(&LogicalPlan) -> bool) -> bool {
    let mut is_found = false;
    let searched = plan.apply_with_subqueries(|node| {
        is_found |= test(node);
        Ok(TreeNodeRecursion::Continue)
    });
    searched.expect("searching cannot fail");
    is_found
}

pub(super) fn has_volatile_call(node: &LogicalPlan) -> bool {
    node.expressions().iter().any(Expr::is_volatile)
}

/// Whether the result of a call depends on the order in which its rows happen to arrive.
fn depends_on_row_order(call: &Expr, input: &LogicalPlan) -> bool {
    let (name, arguments, has_order) = match unaliased(call) {
        // The value of a subquery has no other row to choose from.
        Expr::AggregateFunction(aggregate)
            if is_generated(call) && aggregate.func.name() == "first_value" =>
        {
            return false;
        }
        Expr::AggregateFunction(call) => {
            (call.func.name(), &call.params.args, !call.params.order_by.is_empty())
        }
        Expr::WindowFunction(window)
            if depends_on_ties(call) || RANKS.contains(&window.fun.name()) =>
        {
            return false;
        }
        Expr::WindowFunction(call) => (call.fun.name(), &call.params.args, false),
        _ => return false,
    };
    if ORDERED_AGGREGATES.contains(&name) {
        return !has_order;
    }
    let is_float =
        |argument: &Expr| argument.get_type(input.schema()).is_ok_and(|found| found.is_floating());
    let is_exact = ["count", "grouping", "max", "median", "min"].contains(&name);
    let is_integral = ["avg", "sum"].contains(&name) && !arguments.iter().any(is_float);
    let is_logical = name.starts_with("bool_") || name.starts_with("bit_");
    !(is_exact || is_integral || is_logical)
}

fn is_generated(call: &Expr) -> bool {
    matches!(call, Expr::Alias(alias) if alias.name.starts_with("__total_"))
}
