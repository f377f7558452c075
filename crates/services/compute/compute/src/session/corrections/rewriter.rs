//! Rewrites the expressions of one node of a plan, and keeps the names of its columns.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::type_coercion::binary::BinaryTypeCoercer;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};

use super::plans::change_expressions;
use crate::session::functions::Function;
use crate::time::Zone;

pub(super) struct Rewriter<'a> {
    /// The columns of the node's inputs.
    schema: DFSchema,
    pub(super) zone: &'a Zone,
}

impl<'a> Rewriter<'a> {
    pub(super) fn of(node: &LogicalPlan, zone: &'a Zone) -> Self {
        Self { schema: merge_schema(&node.inputs()), zone }
    }

    pub(super) fn above(input: &LogicalPlan, zone: &'a Zone) -> Self {
        Self { schema: merge_schema(&[input]), zone }
    }

    /// Applies `change` to each expression, the innermost first.
    pub(super) fn rewrite(
        &self,
        node: LogicalPlan,
        change: impl Fn(&Self, Expr) -> Result<Expr>,
    ) -> Result<LogicalPlan> {
        change_expressions(node, |expression| change(self, expression))
    }

    /// The type of an expression's values. It is `Null` for an invalid one, which DataFusion reports later.
    pub(super) fn type_of(&self, expression: &Expr) -> DataType {
        match self.encoded_type(expression) {
            Ok(DataType::Dictionary(_, values)) => *values,
            found => found.unwrap_or(DataType::Null),
        }
    }

    pub(super) fn is_nullable(&self, expression: &Expr) -> bool {
        expression.nullable(&self.schema).unwrap_or(true)
    }

    pub(super) fn cast(&self, expression: Expr, to: &DataType) -> Result<Expr> {
        expression.cast_to(to, &self.schema)
    }

    /// The same values, about which the optimizer knows nothing.
    pub(super) fn hidden(&self, expression: Expr) -> Result<Expr> {
        let result = self.type_of(&expression);
        self.call(Function::Convert, [expression], &result)
    }

    pub(super) fn call<const N: usize>(
        &self,
        function: Function,
        arguments: [Expr; N],
        result: &DataType,
    ) -> Result<Expr> {
        function.call(arguments.map(|it| self.plain(it)), self.zone, result)
    }

    /// The same values without a dictionary.
    pub(super) fn plain(&self, expression: Expr) -> Expr {
        match self.encoded_type(&expression) {
            Ok(DataType::Dictionary(_, values)) => {
                datafusion::logical_expr::cast(expression, *values)
            }
            _ => expression,
        }
    }

    /// To find the type of a call, DataFusion prints each of its parts. That is too slow for each link of a long chain.
    fn encoded_type(&self, expression: &Expr) -> Result<DataType> {
        if let Expr::BinaryExpr(it) = expression
            && let Some(left) = Function::result_of(&it.left)
        {
            return BinaryTypeCoercer::new(&left, &it.op, &self.encoded_type(&it.right)?)
                .get_result_type();
        }
        Function::result_of(expression).map_or_else(|| expression.get_type(&self.schema), Ok)
    }
}
