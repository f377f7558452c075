//! Removes the values that a file has, or its reader makes up, beneath NULL structs and lists.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use datafusion::catalog::Session;
use datafusion::error::Result;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::projection::ProjectionExec;

use crate::nested::{has_required_field, visible_function};
use crate::tables::format::Format;

/// The columns of a file that may have such values. Other columns of Parquet are left alone, so that only their wanted fields are
/// read.
pub(super) fn columns(format: Format, file: &Schema) -> impl Iterator<Item = String> {
    let suspects = file.fields().iter().filter(move |column| match format {
        Format::Parquet => has_required_field(column.data_type()),
        _ => column.data_type().is_nested(),
    });
    suspects.map(|column| column.name().clone())
}

/// A scan in which these columns have none.
pub(super) fn cleared(
    scan: Arc<dyn ExecutionPlan>,
    columns: &BTreeSet<String>,
    session: &dyn Session,
) -> Result<Arc<dyn ExecutionPlan>> {
    let schema = scan.schema();
    if !schema.fields().iter().any(|field| columns.contains(field.name())) {
        return Ok(scan);
    }
    let mut projection = Vec::new();
    for (position, field) in schema.fields().iter().enumerate() {
        let mut values: Arc<dyn PhysicalExpr> = Arc::new(Column::new(field.name(), position));
        if columns.contains(field.name()) {
            let settings = session.config().options().clone();
            let call =
                ScalarFunctionExpr::try_new(visible_function(), vec![values], &schema, settings);
            values = Arc::new(call?);
        }
        projection.push((values, field.name().clone()));
    }
    Ok(Arc::new(ProjectionExec::try_new(projection, scan)?))
}
