//! A quoted literal such as `'0'` has no type in SQL: it takes that of the values beside it. DataFusion makes all of them text
//! instead, in which 90 is greater than 250.

use std::sync::Arc;

use datafusion::arrow::compute::CastOptions;
use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, lit};

use super::numbers::exact_literal;
use super::plans::{pin_name, unaliased, unaliased_mut};
use super::rewriter::Rewriter;

pub(super) fn is_quoted(expression: &Expr) -> bool {
    let text = unaliased(expression).as_literal().and_then(|value| value.try_as_str());
    text.is_some()
}

/// Converts a quoted literal, unless it spells no value of that type. Then the other values become text, as with `'n/a'`.
fn converted(literal: &Expr, other: &DataType) -> Option<Expr> {
    let text = unaliased(literal).as_literal()?;
    let candidates = match other {
        DataType::Boolean => vec![DataType::Boolean],
        _ if other.is_integer() => vec![other.clone(), DataType::Int64],
        _ if other.is_floating() => vec![other.clone()],
        _ if other.is_decimal() => Vec::new(),
        _ => return None,
    };
    let strictly = CastOptions { safe: false, ..CastOptions::default() };
    let value = candidates.iter().find_map(|to| text.cast_to_with_options(to, &strictly).ok());
    value.map(lit).or_else(|| exact_literal(unaliased(literal)).filter(|_| other.is_numeric()))
}

/// Converts all quoted literals among values that are combined, or none.
fn convert_all(literals: Vec<&mut Expr>, other_types: &[DataType]) {
    let mut typed = other_types.iter().filter(|data_type| !data_type.is_null());
    let Some(other) = typed.next_back() else { return };
    if other_types.iter().any(DataType::is_string) {
        return;
    }
    let values = literals.iter().map(|literal| converted(literal, other));
    let Some(values) = values.collect::<Option<Vec<_>>>() else { return };
    for (literal, value) in literals.into_iter().zip(values) {
        *unaliased_mut(literal) = value;
    }
}

impl Rewriter<'_> {
    /// Gives the quoted literals among the results of a `CASE`, or the arguments of a call such as `coalesce`, their type.
    pub(super) fn type_literals(&self, operands: &mut [&mut Expr]) {
        if !operands.iter().any(|operand| is_quoted(operand)) {
            return;
        }
        let operands = operands.iter_mut().map(|operand| &mut **operand);
        let (literals, others): (Vec<_>, Vec<_>) = operands.partition(|operand| is_quoted(operand));
        let other_types = Vec::from_iter(others.iter().map(|other| self.type_of(other)));
        convert_all(literals, &other_types);
    }
}

/// Gives the quoted literals in the select lists of a union their type.
pub(super) fn type_union_literals(inputs: &mut [Arc<LogicalPlan>]) -> Result<()> {
    let width = inputs.first().map_or(0, |input| input.schema().fields().len());
    for position in 0..width {
        let mut literals = Vec::new();
        let mut other_types = Vec::new();
        for input in inputs.iter_mut() {
            if has_literal(input, position) {
                literals.push(literal_at(input, position));
            } else {
                other_types.push(input.schema().field(position).data_type().clone());
            }
        }
        convert_all(literals, &other_types);
    }
    for input in inputs {
        if let LogicalPlan::Projection(_) = **input {
            *input = input.as_ref().clone().recompute_schema()?.into();
        }
    }
    Ok(())
}

pub(super) fn has_literal(input: &LogicalPlan, position: usize) -> bool {
    matches!(input, LogicalPlan::Projection(projection) if is_quoted(&projection.expr[position]))
}

pub(super) fn literal_at(input: &mut Arc<LogicalPlan>, position: usize) -> &mut Expr {
    let LogicalPlan::Projection(projection) = Arc::make_mut(input) else {
        unreachable!("only a select list has literals");
    };
    let literal = &mut projection.expr[position];
    pin_name(literal);
    literal
}
