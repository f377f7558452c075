//! A view that queries plan like a subquery.
//!
//! The types of its columns can depend on how a query uses them: see `session/corrections/fractions.rs`. So queries get the plan as
//! it was written, while `DESCRIBE` and the catalogs show the types of `SELECT *`.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::datasource::{TableType, ViewTable};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::physical_plan::ExecutionPlan;

use crate::error::Error;

#[derive(Debug)]
pub(super) struct PlannedView {
    written: LogicalPlan,
    typed: ViewTable,
}

impl PlannedView {
    /// `typed` is the same plan with the final types.
    pub(super) fn new(written: LogicalPlan, typed: LogicalPlan) -> Result<Self, Error> {
        let mut names = HashSet::new();
        if let Some(repeated) =
            typed.schema().fields().iter().find(|field| !names.insert(field.name()))
        {
            return Err(Error::invalid(format!(
                "the view has two columns with the name {}: rename one with AS",
                repeated.name()
            )));
        }
        Ok(Self { written, typed: ViewTable::new(typed, None) })
    }
}

#[async_trait]
impl TableProvider for PlannedView {
    fn schema(&self) -> SchemaRef {
        self.typed.schema()
    }

    fn table_type(&self) -> TableType {
        TableType::View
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
