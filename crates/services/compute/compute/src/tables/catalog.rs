//! Quoted names as tables, and CREATE EXTERNAL TABLE.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::catalog::{
    DynamicFileCatalog, Session, TableProvider, TableProviderFactory, UrlTableFactory,
};
use datafusion::error::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::CreateExternalTable;
use datafusion::prelude::SessionContext;
use tokio::sync::Mutex;

use super::format::Format;
use super::open::open;
use super::request::Request;
use crate::error::Error;
use crate::scope::Scope;

const STORED_AS: [(&str, Format); 6] = [
    ("CSV", Format::Csv),
    ("JSON", Format::Json),
    ("NDJSON", Format::Json),
    ("PARQUET", Format::Parquet),
    ("DELTA", Format::Parquet),
    ("ARROW", Format::Arrow),
];

/// Lets a session use the files of a request's user as tables.
pub(crate) fn register(scope: &Scope, session: &SessionContext) -> Result<(), Error> {
    let state = session.state_weak_ref();
    let names = QuotedNames {
        scope: scope.clone(),
        state: Box::new(move || Some(state.upgrade()?.read().clone())),
        opened: Mutex::default(),
    };
    let catalogs = session.state_ref().read().catalog_list().clone();
    session.register_catalog_list(Arc::new(DynamicFileCatalog::new(catalogs, Arc::new(names))));
    for (name, format) in STORED_AS {
        let factory = Arc::new(ExternalTables { scope: scope.clone(), format });
        session.state_ref().write().table_factories_mut().insert(name.to_owned(), factory);
    }
    Ok(())
}

struct QuotedNames {
    scope: Scope,
    /// A weak reference, because the session owns this factory.
    state: Box<dyn Fn() -> Option<SessionState> + Send + Sync>,
    /// A query and its views see the same version of a file that both name.
    opened: Mutex<HashMap<String, Arc<dyn TableProvider>>>,
}

impl fmt::Debug for QuotedNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("QuotedNames")
    }
}

#[async_trait]
impl UrlTableFactory for QuotedNames {
    async fn try_new(&self, name: &str) -> Result<Option<Arc<dyn TableProvider>>> {
        if !name.contains('/') && Format::of_name(name).is_none() {
            return Ok(None);
        }
        let mut opened = self.opened.lock().await;
        if !opened.contains_key(name) {
            let state = (self.state)().ok_or_else(|| Error::failed("the session has ended"))?;
            let request = Request { locations: vec![name.to_owned()], ..Request::default() };
            let table = open(&self.scope, &state, request, None).await?;
            opened.insert(name.to_owned(), table);
        }
        Ok(opened.get(name).cloned())
    }
}

struct ExternalTables {
    scope: Scope,
    format: Format,
}

impl fmt::Debug for ExternalTables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ExternalTables({})", self.format)
    }
}

#[async_trait]
impl TableProviderFactory for ExternalTables {
    async fn create(
        &self,
        session: &dyn Session,
        statement: &CreateExternalTable,
    ) -> Result<Arc<dyn TableProvider>> {
        if statement.unbounded {
            let text = "a table of files has an end: remove UNBOUNDED";
            return Err(Error::invalid(text).into());
        }
        let mut request = Request {
            locations: statement.locations.clone(),
            format: Some(self.format),
            columns: Some(statement.schema.fields().clone()).filter(|it| !it.is_empty()),
            partitioned_by: statement.table_partition_cols.clone(),
            is_delta: statement.file_type.eq_ignore_ascii_case("DELTA"),
            has_text_partitions: true,
            ..Request::default()
        };
        for (name, value) in &statement.options {
            request.options.set(self.format, name, value)?;
        }
        let state = session.as_any().downcast_ref::<SessionState>();
        let state = state.ok_or_else(|| Error::failed("the session has no state"))?;
        Ok(open(&self.scope, state, request, Some(statement)).await?)
    }
}
