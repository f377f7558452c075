//! Opens the table that a request names.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::execution::SessionState;
use datafusion::logical_expr::CreateExternalTable;

use super::request::Request;
use super::table::FileTable;
use super::{delta, logs};
use crate::error::Error;
use crate::scope::Scope;

pub(super) async fn open(
    scope: &Scope,
    state: &SessionState,
    request: Request,
    definition: Option<&CreateExternalTable>,
) -> Result<Arc<dyn TableProvider>, Error> {
    let (request, mut found) = (request.with_declarations(state).await?, Vec::new());
    for location in &request.locations {
        let listing = scope.storage.list_table(location).await?;
        if let (Some(root), [_]) = (logs::delta_root(&listing), &request.locations[..]) {
            let opened = Box::pin(delta::open(scope, state, &request, root)).await;
            return opened.map_err(|it| it.about(format!("the Delta table {root}")));
        }
        if request.is_delta {
            return Err(Error::invalid(format!(
                "{location} is not a Delta table: name the one directory that has _delta_log"
            )));
        }
        found.push(logs::committed(&scope.storage, location, listing).await?);
    }
    let table = FileTable::open(scope, state, request, found).await?;
    Ok(Arc::new(match definition {
        Some(statement) => table.defined_by(statement),
        None => table,
    }))
}
