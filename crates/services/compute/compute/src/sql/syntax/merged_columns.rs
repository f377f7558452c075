//! The column of `USING` or `NATURAL` has its name on both sides of the join. In a subquery, DataFusion therefore looks for the name
//! in the outer query, and takes the column that it finds there.
//!
//! `using.rs` qualifies the names that it can. This finds the plans in which one was left, and was misread.

use std::collections::HashSet;
use std::convert::Infallible;
use std::ops::ControlFlow;

use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::{self as planned, JoinConstraint, LogicalPlan};
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Expr, Query, Select, VisitMut, VisitorMut, visit_expressions,
};

use super::{folded, standard, using};
use crate::error::Error;

/// The unqualified names in those subqueries of a statement whose joins merge columns.
#[derive(Default)]
pub(in crate::sql) struct UnqualifiedNames {
    names: HashSet<String>,
    /// The number of queries around what is visited.
    depth: usize,
}

impl UnqualifiedNames {
    pub(in crate::sql) fn of(statement: &mut Statement) -> Self {
        let mut names = Self::default();
        if let Some(statement) = standard(statement) {
            let ControlFlow::Continue(()) = statement.visit(&mut names);
        }
        names
    }

    /// Fails if the statement's plan takes one of the names for an outer column, although a join has merged it.
    pub(in crate::sql) fn check(&self, plan: &LogicalPlan) -> Result<(), Error> {
        if self.names.is_empty() {
            return Ok(());
        }
        plan.apply_with_subqueries(|node| {
            node.apply_expressions(|expression| {
                expression.apply(|part| match part {
                    planned::Expr::OuterReferenceColumn(_, column)
                        if self.names.contains(&column.name) && merges(node, &column.name) =>
                    {
                        Err(misread(&column.name).into())
                    }
                    _ => Ok(TreeNodeRecursion::Continue),
                })
            })
        })
        .map(drop)
        .map_err(Error::of_planning)
    }
}

fn misread(name: &str) -> Error {
    Error::invalid(format!(
        "the unqualified column {name} of a join with NATURAL or USING is not supported where an outer query has that name too: name its table"
    ))
}

/// Whether a join in the `FROM` below a node merges the columns of this name.
fn merges(node: &LogicalPlan, name: &str) -> bool {
    let is_key = |key: &planned::Expr| key.try_as_col().is_some_and(|column| column.name == name);
    match node {
        LogicalPlan::Join(join)
            if join.join_constraint == JoinConstraint::Using
                && join.on.iter().any(|(left, _)| is_key(left)) =>
        {
            true
        }
        LogicalPlan::SubqueryAlias(_) => false,
        _ => node.inputs().into_iter().any(|input| merges(input, name)),
    }
}

impl VisitorMut for UnqualifiedNames {
    type Break = Infallible;

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<Infallible> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Infallible> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Infallible> {
        if self.depth <= 1 || !using::merges_columns(select) {
            return ControlFlow::Continue(());
        }
        visit_expressions(select, |part| {
            if let Expr::Identifier(name) = part {
                self.names.insert(folded(name));
            }
            ControlFlow::Continue(())
        })
    }
}
