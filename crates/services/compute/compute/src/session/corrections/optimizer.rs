//! DataFusion's logical rules, each behind the preparation that it needs to be right.

use std::sync::Arc;

use ballista_core::optimizer::ballista_default_optimizer_rules;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{BinaryExpr, Expr, Filter, LogicalPlan, binary_expr};
use datafusion::optimizer::extract_equijoin_predicate::ExtractEquijoinPredicate;
use datafusion::optimizer::push_down_filter::PushDownFilter;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

use super::{join_keys, plans, unique_keys};
use crate::session::complexity::{check_merging, is_cheap_below};
use crate::session::interruption::Interruptible;
use crate::session::{conditionals, repeatable};

type Rule = Arc<dyn OptimizerRule + Send + Sync>;

const FORGET_UNIQUE_KEYS: Preparation =
    Preparation { name: "forget_unique_keys", prepare: unique_keys::forget };
const BEFORE_EXTRACTION: Preparation =
    Preparation { name: "prepare_key_extraction", prepare: join_keys::before_extraction };
const BEFORE_REORDERING: Preparation =
    Preparation { name: "prepare_join_reordering", prepare: join_keys::before_reordering };
const BEFORE_SIMPLIFICATION: Preparation =
    Preparation { name: "prepare_simplification", prepare: conditionals::before_simplification };
const CHECK_MERGING: Preparation = Preparation { name: "check_merging", prepare: check_merging };
const FIX_ROUNDING: Preparation =
    Preparation { name: "fix_rounding", prepare: repeatable::fix_rounding };

pub(super) fn rules() -> Vec<Rule> {
    let mut rules = vec![FIX_ROUNDING.into_rule()];
    for rule in ballista_default_optimizer_rules() {
        match rule.name() {
            "optimize_projections" => {
                rules.extend([FORGET_UNIQUE_KEYS.into_rule(), CHECK_MERGING.into_rule(), rule])
            }
            "eliminate_duplicated_expr" | "eliminate_join" | "replace_distinct_aggregate" => {
                rules.extend([FORGET_UNIQUE_KEYS.into_rule(), rule])
            }
            "extract_equijoin_predicate" => rules.extend([BEFORE_EXTRACTION.into_rule(), rule]),
            "eliminate_cross_join" => rules.extend([BEFORE_REORDERING.into_rule(), rule]),
            "simplify_expressions" => rules.extend([BEFORE_SIMPLIFICATION.into_rule(), rule]),
            "push_down_filter" => {
                rules.push(Arc::new(CautiousPushdown));
                // The keys that were put back for the reordering have now reached their joins.
                rules.push(BEFORE_EXTRACTION.into_rule());
                rules.push(Arc::new(ExtractEquijoinPredicate::new()));
            }
            _ => rules.push(rule),
        }
    }
    rules.into_iter().map(|rule| Arc::new(Interruptible(rule)) as Rule).collect()
}

/// Changes each node of a plan before one of DataFusion's rules.
#[derive(Debug)]
struct Preparation {
    name: &'static str,
    prepare: fn(LogicalPlan) -> Result<Transformed<LogicalPlan>>,
}

impl Preparation {
    fn into_rule(self) -> Rule {
        Arc::new(self)
    }
}

impl OptimizerRule for Preparation {
    fn name(&self) -> &str {
        self.name
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        node: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        (self.prepare)(node)
    }
}

/// DataFusion's rule that moves conditions down, without its defects.
///
/// It moves a condition without columns below an aggregate that returns a row even for no input. And when it merges comparisons, it
/// takes `1 = x` to contradict `x = 1`, and `1 < x` for no stricter than `x >= 1`. It also draws `random()` for the
/// rows below a group or a window, in place of those above.
#[derive(Debug)]
struct CautiousPushdown;

impl OptimizerRule for CautiousPushdown {
    fn name(&self) -> &'static str {
        "push_down_filter"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::TopDown)
    }

    fn rewrite(
        &self,
        node: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let LogicalPlan::Filter(filter) = node else {
            return PushDownFilter::new().rewrite(node, config);
        };
        let filter = normalized(filter);
        let conditions = split_conjunction_owned(filter.predicate);
        let (staying, moving): (Vec<_>, Vec<_>) =
            conditions.into_iter().partition(|condition| must_stay(condition, &filter.input));
        let moved = match conjunction(moving) {
            Some(condition) => {
                let moving = LogicalPlan::Filter(Filter::new(condition, filter.input));
                PushDownFilter::new().rewrite(moving, config)?.data
            }
            None => plans::owned(filter.input),
        };
        plans::filter(moved, conjunction(staying)).map(Transformed::yes)
    }
}

/// Merges adjacent filters, and puts the constant of each comparison on the right.
fn normalized(mut filter: Filter) -> Filter {
    let mut conditions = split_conjunction_owned(filter.predicate);
    while matches!(*filter.input, LogicalPlan::Filter(_)) {
        let LogicalPlan::Filter(inner) = plans::owned(filter.input) else { unreachable!() };
        conditions.splice(..0, split_conjunction_owned(inner.predicate));
        filter.input = inner.input;
    }
    let mut unique = Vec::new();
    for condition in conditions.into_iter().map(with_constant_last) {
        if condition.is_volatile() || !unique.contains(&condition) {
            unique.push(condition);
        }
    }
    filter.predicate = conjunction(unique).expect("a filter has a condition");
    filter
}

fn with_constant_last(condition: Expr) -> Expr {
    if let Expr::BinaryExpr(BinaryExpr { left, op, right }) = &condition
        && left.as_literal().is_some()
        && right.try_as_col().is_some()
        && let Some(swapped) = op.swap()
    {
        return binary_expr(right.as_ref().clone(), swapped, left.as_ref().clone());
    }
    condition
}

fn must_stay(condition: &Expr, input: &LogicalPlan) -> bool {
    match input {
        LogicalPlan::Aggregate(aggregate) => {
            matches!(aggregate.group_expr[..], [] | [Expr::GroupingSet(_)])
                || condition.is_volatile()
                || !is_cheap_below(condition, &aggregate.schema, &aggregate.group_expr)
        }
        LogicalPlan::Distinct(_) | LogicalPlan::Unnest(_) | LogicalPlan::Window(_) => {
            condition.is_volatile()
        }
        LogicalPlan::Projection(projection) => {
            !is_cheap_below(condition, &projection.schema, &projection.expr)
        }
        _ => false,
    }
}
