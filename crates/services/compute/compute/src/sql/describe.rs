//! `DESCRIBE` names the types of JSON as SQL does. DataFusion would print the structs that hold them.

use datafusion::error::Result;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, ident, lit};

use crate::json::{Kind, has_json};

/// Leaves any other plan as it is.
pub(super) fn with_names_of_json(plan: LogicalPlan) -> Result<LogicalPlan> {
    let LogicalPlan::DescribeTable(table) = &plan else { return Ok(plan) };
    if !table.schema.fields().iter().any(|field| has_json(field.data_type())) {
        return Ok(plan);
    }
    let rows = table.schema.fields().iter().map(|field| {
        let named =
            |text: String, kind: Kind| text.replace(&kind.data_type().to_string(), kind.name());
        let data_type =
            [Kind::Json, Kind::Jsonb].into_iter().fold(field.data_type().to_string(), named);
        vec![lit(field.name()), lit(data_type), lit(if field.is_nullable() { "YES" } else { "NO" })]
    });
    let headings = table.output_schema.fields().iter().zip(1..);
    let columns =
        headings.map(|(field, number)| ident(format!("column{number}")).alias(field.name()));
    LogicalPlanBuilder::values(rows.collect())?.project(columns)?.build()
}
