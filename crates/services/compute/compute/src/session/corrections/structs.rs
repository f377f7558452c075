//! A field of a NULL struct is NULL.
//!
//! DataFusion's `CASE` and `nullif` only mark a struct or list as NULL, and many of its functions then read the [values
//! beneath](crate::nested). So those are removed at once.

use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::{Cast, Expr, LogicalPlan, TryCast, cast};

use super::plans;
use super::rewriter::Rewriter;
use crate::error::Error;
use crate::nested::{lost_field, visible_function};

/// The functions that mask values as `CASE` does.
const MASKING: [&str; 2] = ["nullif", "nvl2"];

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    state.register_udf(visible_function())?;
    Ok(())
}

impl Rewriter<'_> {
    /// For a node whose expressions have their final types.
    pub(super) fn correct_structs(&self, node: LogicalPlan) -> Result<LogicalPlan> {
        match node {
            LogicalPlan::Unnest(_) => with_nullable_fields(node),
            _ => self.rewrite(node, Self::correct_nested),
        }
    }

    fn correct_nested(&self, expression: Expr) -> Result<Expr> {
        let masks = match &expression {
            Expr::Case(_) => true,
            Expr::ScalarFunction(call) => MASKING.contains(&call.name()),
            _ => false,
        };
        match expression {
            _ if masks && self.is_struct_or_list(&expression) => {
                Ok(visible_function().call(vec![expression]))
            }
            Expr::Cast(Cast { ref expr, ref field })
            | Expr::TryCast(TryCast { ref expr, ref field })
                if field.data_type().is_nested() =>
            {
                match lost_field(&self.type_of(expr), field.data_type()) {
                    Some(name) => Err(different_fields(name).into()),
                    None => Ok(expression),
                }
            }
            _ => Ok(expression),
        }
    }

    fn is_struct_or_list(&self, expression: &Expr) -> bool {
        let data_type = self.type_of(expression);
        data_type.is_nested() && !matches!(data_type, DataType::Union(..))
    }
}

fn different_fields(name: &str) -> Error {
    Error::invalid(format!(
        "combining structs with different names of fields is not supported, because \"{name}\" would be lost: give \
         both the same names, each once, with named_struct"
    ))
}

/// `unnest` takes a field that is declared NOT NULL for a column without NULLs, although its struct may be NULL.
fn with_nullable_fields(node: LogicalPlan) -> Result<LogicalPlan> {
    let LogicalPlan::Unnest(unnest) = &node else { return Ok(node) };
    let mut columns = plans::columns_of(unnest.input.schema());
    let mut has_required_fields = false;
    for &position in &unnest.struct_type_columns {
        let (table, column) = unnest.input.schema().qualified_field(position);
        if let DataType::Struct(fields) = column.data_type()
            && fields.iter().any(|field| !field.is_nullable())
        {
            let fields = fields.iter().map(|field| field.as_ref().clone().with_nullable(true));
            let relaxed = cast(columns[position].clone(), DataType::Struct(fields.collect()));
            columns[position] = relaxed.alias_qualified(table.cloned(), column.name());
            has_required_fields = true;
        }
    }
    if !has_required_fields {
        return Ok(node);
    }
    let input = plans::project(unnest.input.as_ref().clone(), columns)?;
    plans::with_input(node, input)
}
