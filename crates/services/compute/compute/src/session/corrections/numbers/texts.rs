//! The text of a decimal whose column has more places than it has in PostgreSQL, such as the 0 of `coalesce(price, 0)`.

use std::mem::take;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::{DataFusionError, Result};
use datafusion::functions::expr_fn::coalesce;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator, cast};

use super::super::numeric_origin::has_mixed_scales;
use super::super::plans::has_part;
use super::super::rewriter::Rewriter;
use crate::error::Error;
use crate::session::functions::{Function, element_type};

impl Rewriter<'_> {
    /// Takes a node whose expressions have their common types.
    pub(in crate::session) fn keep_scales_in_texts(
        &self,
        node: LogicalPlan,
    ) -> Result<LogicalPlan> {
        let searched = node.apply_expressions(|expression| {
            let is_found = has_part(expression, makes_text);
            Ok(if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
        })?;
        if searched != TreeNodeRecursion::Stop {
            return Ok(node);
        }
        let original = node.clone();
        self.rewrite(node, |it, mut expression| {
            let mut operands = printed_operands(&mut expression);
            // That `||` joins arrays.
            if operands.len() == 2 && operands.iter().any(|operand| it.type_of(operand).is_list()) {
                operands.clear();
            }
            for operand in operands {
                let is_decimal =
                    matches!(element_type(&it.type_of(operand)), DataType::Decimal128(..));
                if is_decimal && has_mixed_scales(operand, &original)? {
                    *operand = it.text_of_branches(take(operand), &original)?;
                }
            }
            Ok(expression)
        })
    }

    /// Prints each branch of a `CASE` or `coalesce` with its own scale.
    fn text_of_branches(&self, number: Expr, node: &LogicalPlan) -> Result<Expr> {
        if !has_mixed_scales(&number, node)? {
            return Ok(cast(number, DataType::Utf8));
        }
        match number {
            _ if self.type_of(&number).is_nested() => Err(refusal()),
            Expr::Cast(widened) => self.text_of_branches(*widened.expr, node),
            Expr::Case(mut case) => {
                let results = case.when_then_expr.iter_mut().map(|(_, result)| result);
                for result in results.chain(&mut case.else_expr) {
                    **result = self.text_of_branches(take(result), node)?;
                }
                Ok(Expr::Case(case))
            }
            Expr::ScalarFunction(call) if call.name() == "coalesce" => {
                let texts = call.args.into_iter().map(|value| self.text_of_branches(value, node));
                Ok(coalesce(texts.collect::<Result<_>>()?))
            }
            _ => Err(refusal()),
        }
    }
}

fn refusal() -> DataFusionError {
    let text = "a decimal whose values have different scales, such as a sum of CASE ... THEN price ELSE 0 END, is not supported as \
                text: choose its decimal places with round(x, 2), trim_scale(x) or to_char()";
    Error::invalid(text).into()
}

fn makes_text(expression: &Expr) -> bool {
    match expression {
        Expr::Cast(cast) => element_type(cast.field.data_type()).is_string(),
        Expr::BinaryExpr(binary) => binary.op == Operator::StringConcat,
        other => Function::of(other) == Some(Function::Print),
    }
}

fn printed_operands(expression: &mut Expr) -> Vec<&mut Expr> {
    if !makes_text(expression) {
        return Vec::new();
    }
    match expression {
        Expr::Cast(cast) => vec![&mut cast.expr],
        Expr::BinaryExpr(binary) => {
            // The type of a chain is text, and takes long to find.
            let is_chain =
                |operand: &&mut Expr| matches!(operand, Expr::BinaryExpr(_)) && makes_text(operand);
            [&mut *binary.left, &mut *binary.right].into_iter().filter(|it| !is_chain(it)).collect()
        }
        Expr::ScalarFunction(call) => call.args.iter_mut().take(1).collect(),
        _ => Vec::new(),
    }
}
