//! Makes the runs of a `WITH` query equal if a statement names it more than once. PostgreSQL runs it once.
//!
//! `sql/syntax/with_queries.rs` marks such a query, and `corrections/decorrelation/with_queries.rs` breaks its ties. What is left
//! is rounding: a sum of floats depends on the order in which its rows and partial sums arrive, so `s = (SELECT max(s) FROM t)`
//! could find no row. This replaces such aggregates by ones that do not depend on that order.

mod exact_sum;
mod sorted;

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::{AggregateOrderSensitivity, format_state_name};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Expr, ExprSchemable, GroupsAccumulator,
    LogicalPlan, Signature, WindowFrameUnits, WindowFunctionDefinition,
};

use self::exact_sum::{ExactSums, Statistic};
use self::sorted::Sorted;

/// The alias that marks a `WITH` query with several runs.
pub(crate) const REPEATED_QUERY: &str = "__repeated";

const PREFIX: &str = "synod_repeatable_";

/// The aggregates that return a float without adding any.
const CHOOSING: [&str; 10] = [
    "any_value",
    "first_value",
    "last_value",
    "max",
    "median",
    "min",
    "mode",
    "nth_value",
    "percentile_cont",
    "percentile_disc",
];

/// Lets executors find the replacement of each aggregate by its name.
pub(super) fn register(state: &mut SessionState) -> Result<()> {
    let functions = Vec::from_iter(state.aggregate_functions().values().cloned());
    functions.into_iter().try_for_each(|inner| state.register_udaf(replacement(inner)).map(drop))
}

pub(super) fn is_repeated_query(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::SubqueryAlias(marked) if marked.alias.table() == REPEATED_QUERY)
}

/// Replaces the aggregates below a mark. The plan has its final types.
pub(super) fn fix_rounding(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !is_repeated_query(&node) {
        return Ok(Transformed::no(node));
    }
    node.transform_up_with_subqueries(|node| {
        if !matches!(node, LogicalPlan::Aggregate(_) | LogicalPlan::Window(_)) {
            return Ok(Transformed::no(node));
        }
        let (names, input) = (NamePreserver::new(&node), node.inputs()[0].schema().clone());
        node.map_expressions(|expression| {
            if matches!(expression, Expr::GroupingSet(_)) {
                return Ok(Transformed::no(expression));
            }
            let name = names.save(&expression);
            let replaced = expression.transform_up(|part| replace(part, &input))?;
            Ok(replaced.update_data(|expression| name.restore(expression)))
        })
    })
}

fn replace(mut call: Expr, input: &DFSchema) -> Result<Transformed<Expr>> {
    let Some(name) = aggregate_of(&mut call).map(|function| function.name().to_owned()) else {
        return Ok(Transformed::no(call));
    };
    let is_estimate = matches!(name.as_str(), "approx_median" | "approx_percentile_cont");
    let rounds = call.get_type(input)?.is_floating() && !CHOOSING.contains(&name.as_str());
    if name.starts_with(PREFIX) || !(rounds || is_estimate) {
        return Ok(Transformed::no(call));
    }
    if let Some(function) = aggregate_of(&mut call) {
        *function = replacement(function.clone());
    }
    Ok(Transformed::yes(call))
}

/// `None` also for a frame of `ROWS`, whose rows have a total order.
fn aggregate_of(call: &mut Expr) -> Option<&mut Arc<AggregateUDF>> {
    match call {
        Expr::AggregateFunction(call) => Some(&mut call.func),
        Expr::WindowFunction(call) if call.params.window_frame.units != WindowFrameUnits::Rows => {
            match &mut call.fun {
                WindowFunctionDefinition::AggregateUDF(function) => Some(function),
                WindowFunctionDefinition::WindowUDF(_) => None,
            }
        }
        _ => None,
    }
}

fn replacement(inner: Arc<AggregateUDF>) -> Arc<AggregateUDF> {
    Arc::new(Repeatable { name: format!("{PREFIX}{}", inner.name()), inner }.into())
}

#[derive(PartialEq, Eq, Hash, Debug)]
struct Repeatable {
    name: String,
    inner: Arc<AggregateUDF>,
}

impl Repeatable {
    /// `None` unless the result follows from an exact sum, for which no rows need to be kept.
    fn statistic(&self, arguments: &[FieldRef], is_distinct: bool) -> Option<Statistic> {
        let is_of_floats = matches!(arguments, [only] if *only.data_type() == DataType::Float64);
        match self.inner.name() {
            _ if is_distinct || !is_of_floats => None,
            "sum" => Some(Statistic::Sum),
            "avg" => Some(Statistic::Mean),
            _ => None,
        }
    }
}

impl AggregateUDFImpl for Repeatable {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        self.inner.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.inner.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.inner.return_type(types)
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        // An `ORDER BY` is then an argument, and must reach the executors.
        if self.inner.supports_within_group_clause() {
            return self.inner.order_sensitivity();
        }
        AggregateOrderSensitivity::Insensitive
    }

    fn state_fields(&self, call: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let list_of = |element: &DataType| DataType::new_list(element.clone(), true);
        let types = match self.statistic(call.input_fields, call.is_distinct) {
            Some(_) => vec![list_of(&DataType::Float64), DataType::Int64],
            None => call.input_fields.iter().map(|field| list_of(field.data_type())).collect(),
        };
        let field = |(position, state): (usize, DataType)| {
            Arc::new(Field::new(format_state_name(call.name, &position.to_string()), state, true))
        };
        Ok(types.into_iter().enumerate().map(field).collect())
    }

    fn accumulator(&self, call: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(match self.statistic(call.expr_fields, call.is_distinct) {
            Some(statistic) => Box::new(ExactSums::new(statistic)),
            None => Box::new(Sorted::new(self.inner.clone(), &call)),
        })
    }

    fn create_sliding_accumulator(&self, call: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Sorted::new(self.inner.clone(), &call)))
    }

    fn groups_accumulator_supported(&self, call: AccumulatorArgs) -> bool {
        self.statistic(call.expr_fields, call.is_distinct).is_some()
    }

    fn create_groups_accumulator(
        &self,
        call: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        let statistic = self.statistic(call.expr_fields, call.is_distinct);
        Ok(Box::new(ExactSums::new(
            statistic.expect("DataFusion has asked whether it is supported"),
        )))
    }
}
