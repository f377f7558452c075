//! Visits the nodes of a plan so that each sees the final types of all columns that it uses, also those of outer queries.

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRewriter};
use datafusion::common::{DFSchemaRef, ExprSchema};
use datafusion::error::Result;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan};

use super::set_types::is_union;

type Typing<'a> = &'a dyn Fn(LogicalPlan) -> Result<LogicalPlan>;

/// Passes each node through `typing`, after its inputs and subqueries. Of nested unions, only the outermost is passed.
pub(super) fn type_nodes(plan: LogicalPlan, typing: Typing<'_>) -> Result<LogicalPlan> {
    plan.rewrite(&mut Visitor { typing, outer: Vec::new(), beside: None, unions: Vec::new() })
        .data()
}

struct Visitor<'a> {
    typing: Typing<'a>,
    /// The columns of the queries around the visited node, the innermost last.
    outer: Vec<DFSchemaRef>,
    /// The columns that a subquery sees if it is visited next: the left side of a lateral join, or the inputs of its node.
    beside: Option<DFSchemaRef>,
    /// For each node around the visited one, whether it is a union.
    unions: Vec<bool>,
}

impl TreeNodeRewriter for Visitor<'_> {
    type Node = LogicalPlan;

    fn f_down(&mut self, node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        self.unions.push(is_union(&node));
        if let LogicalPlan::Subquery(_) = node {
            self.outer.push(self.beside.take().unwrap_or_else(|| merge_schema(&[]).into()));
        }
        Ok(Transformed::no(node))
    }

    fn f_up(&mut self, node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        let mut node = self.type_subqueries(node)?;
        if !self.outer.is_empty() {
            node = node
                .map_expressions(|whole| whole.transform(|part| Ok(self.refreshed(part))))?
                .data;
        }
        if let LogicalPlan::Subquery(subquery) = &mut node {
            let references = std::mem::take(&mut subquery.outer_ref_columns).into_iter();
            subquery.outer_ref_columns = references.map(|it| self.refreshed(it).data).collect();
            self.outer.pop();
        }
        let is_inner_union = self.unions.pop() == Some(true) && self.unions.last() == Some(&true);
        if !is_inner_union {
            node = (self.typing)(node)?;
        }
        self.beside = Some(node.schema().clone());
        Ok(Transformed::yes(node))
    }
}

impl Visitor<'_> {
    fn type_subqueries(&mut self, node: LogicalPlan) -> Result<LogicalPlan> {
        let inputs = DFSchemaRef::new(merge_schema(&node.inputs()));
        let typed = node.map_subqueries(|subquery| {
            self.beside = Some(inputs.clone());
            subquery.rewrite(self)
        });
        typed.data()
    }

    /// Gives a reference to an outer column that column's final type.
    fn refreshed(&self, expression: Expr) -> Transformed<Expr> {
        let Expr::OuterReferenceColumn(written, column) = &expression else {
            return Transformed::no(expression);
        };
        let found = self.outer.iter().rev().find_map(|it| it.field_from_column(column).ok());
        match found.filter(|field| field.data_type() != written.data_type()) {
            Some(field) => {
                Transformed::yes(Expr::OuterReferenceColumn(field.clone(), column.clone()))
            }
            None => Transformed::no(expression),
        }
    }
}
