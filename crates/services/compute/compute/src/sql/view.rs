//! A view whose integers can become floats: see `session/corrections/fractions.rs`.
//!
//! Whether they do depends on how a query uses them. So queries get the plan as it was written, like that of a subquery, while
//! `DESCRIBE` and the catalogs show the types of `SELECT *`.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::datasource::{TableType, ViewTable};
use datafusion::error::Result;
use datafusion::logical_expr::{CreateView, Expr, LogicalPlan};
use datafusion::physical_plan::ExecutionPlan;

#[derive(Debug)]
pub(super) struct ViewWithFractions {
    written: LogicalPlan,
    typed: ViewTable,
}

impl ViewWithFractions {
    /// `None` if all integers of the view stay integers in `typed`, which is its plan with the final types.
    pub(super) fn of(view: &CreateView, typed: &LogicalPlan) -> Option<Self> {
        let mut columns = view.input.schema().fields().iter().zip(typed.schema().fields());
        let has_fractions = columns.any(|(written, typed)| {
            written.data_type().is_integer() && typed.data_type().is_floating()
        });
        // DataFusion refuses a view with a repeated name.
        let names =
            HashSet::<_>::from_iter(typed.schema().fields().iter().map(|field| field.name()));
        let is_valid = names.len() == typed.schema().fields().len();
        (has_fractions && is_valid).then(|| Self {
            written: view.input.as_ref().clone(),
            typed: ViewTable::new(typed.clone(), view.definition.clone()),
        })
    }
}

#[async_trait]
impl TableProvider for ViewWithFractions {
    fn schema(&self) -> SchemaRef {
        self.typed.schema()
    }

    fn table_type(&self) -> TableType {
        TableType::View
    }

    fn get_table_definition(&self) -> Option<&str> {
        self.typed.get_table_definition()
    }

    fn get_logical_plan(&self) -> Option<Cow<'_, LogicalPlan>> {
        Some(Cow::Borrowed(&self.written))
    }

    async fn scan(
        &self,
        session: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        self.typed.scan(session, projection, filters, limit).await
    }
}
