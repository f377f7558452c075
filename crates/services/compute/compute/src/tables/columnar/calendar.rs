//! Spark 2, and later releases in their mode `LEGACY`, count the days before 15 October 1582 by the Julian calendar. They would be
//! read as other days, so this refuses them.

use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::error::Result;
use datafusion::logical_expr::{ColumnarValue, Volatility, create_udf};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};

use crate::error::Error;
use crate::time::{DAY, Nanos, is_point, times};

const GREGORIAN_START: Nanos = -141_427 * DAY;

/// Makes an expression check the dates and timestamps that it reads of such a file.
pub(super) fn checked(
    expression: Arc<dyn PhysicalExpr>,
    file: &Schema,
) -> Result<Arc<dyn PhysicalExpr>> {
    let is_julian =
        file.metadata().iter().any(|(key, value)| match key.strip_prefix("org.apache.spark.") {
            Some("version") => value.starts_with("2.") || value.starts_with("3.0."),
            other => other.is_some_and(|it| it.starts_with("legacy")),
        });
    if !is_julian {
        return Ok(expression);
    }
    let checked = expression.transform_up(|node| {
        let found = node.downcast_ref::<Column>().and_then(|it| file.fields().find(it.name()));
        let Some(of) = found.map(|(_, field)| field.data_type()).filter(|it| is_point(it)) else {
            return Ok(Transformed::no(node));
        };
        let function = create_udf(
            "gregorian",
            vec![of.clone()],
            of.clone(),
            Volatility::Immutable,
            Arc::new(check),
        );
        Ok(Transformed::yes(Arc::new(ScalarFunctionExpr::try_new(
            function.into(),
            vec![node],
            file,
            Arc::default(),
        )?) as _))
    });
    checked.data()
}

fn check(arguments: &[ColumnarValue]) -> Result<ColumnarValue> {
    if times(&arguments[0].to_array(1)?)?.into_iter().flatten().any(|it| it < GREGORIAN_START) {
        return Err(Error::invalid("dates before 1582 in Spark's Julian calendar are not supported: write the files again with the rebase mode CORRECTED").into());
    }
    Ok(arguments[0].clone())
}
