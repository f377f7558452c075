//! `--apply`: creates what a file declares, before the node is ready.
//!
//! # Invariants
//! - The `ready` line, systemd's notification and `/readyz` wait until the file is applied.
//! - No client is served before the file has enabled authentication.

#[cfg(test)]
mod tests;

use crate::exit::Failed;
use futures::future::BoxFuture;
use std::path::Path;
use std::time::Duration;
use synod_access::{Access, AuditedRequest};
use synod_admin_server::Monitor;
use synod_apply::{Applier, ErrorKind, Outcome};
use synod_declaration::Declaration;
use synod_frontend::Frontend;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

/// The pause after the cluster has been unavailable for many attempts, or is too old.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Reads the file with its secrets.
pub(crate) fn read(file: Option<&Path>) -> Result<Option<Declaration>, Failed> {
    file.map(Declaration::read).transpose().map_err(cannot_apply)
}

fn cannot_apply(text: String) -> Failed {
    Failed::cannot_start(format!("--apply: {text}"))
}

/// The application of a node's file. It makes progress only while one of its methods is awaited.
pub(crate) struct Applying {
    /// `None` once it is done, and for a node without a file.
    work: Option<BoxFuture<'static, Result<(), Failed>>>,
    enables_authentication: bool,
    node: Access,
}

impl Applying {
    /// Makes the node's readiness wait for the file. `frontend` must have all services and the monitor.
    pub(crate) fn new(declaration: Option<Declaration>, frontend: &Frontend) -> Self {
        let node = frontend.as_node();
        let Some(declaration) = declaration else {
            return Self { work: None, enables_authentication: false, node };
        };
        let monitor: Monitor = frontend.extensions.get().cloned().expect("every node has one");
        monitor.set_applying(true);
        let applier = Applier::new(&frontend.access_control, &frontend.extensions);
        let applier = applier.expect("every node has the services of declared resources");
        let enables_authentication = declaration.resources.enables_authentication();
        let caller = node.clone().for_request(AuditedRequest::new(None, "--apply", String::new()));
        let work = async move {
            apply(&applier, &caller, &declaration).await?;
            monitor.set_applying(false);
            Ok(())
        };
        Self { work: Some(Box::pin(work)), enables_authentication, node }
    }

    /// Completes once clients may be served. See [`CLIENTS_WAIT_MAX`](crate::plan::CLIENTS_WAIT_MAX) for `wait_max`.
    pub(crate) async fn before_clients(&mut self, wait_max: Duration) -> Result<(), Failed> {
        loop {
            if let Ok(result) = timeout(wait_max, self.finish()).await {
                return result;
            }
            if !self.enables_authentication || self.node.checks_rights() {
                warn!("serving clients although the file of --apply is not applied yet");
                return Ok(());
            }
        }
    }

    /// Completes once the file is applied. If the future is dropped, the next call continues.
    pub(crate) async fn finish(&mut self) -> Result<(), Failed> {
        let Some(work) = &mut self.work else { return Ok(()) };
        let result = work.await;
        self.work = None;
        result
    }
}

async fn apply(applier: &Applier, node: &Access, declaration: &Declaration) -> Result<(), Failed> {
    let mut last_obstacle = String::new();
    loop {
        match applier.apply(node, declaration, false).await {
            Ok(outcomes) => {
                log(&declaration.path, &outcomes);
                return Ok(());
            }
            Err(error) if error.kind == ErrorKind::Refused => return Err(cannot_apply(error.text)),
            Err(error) if error.text == last_obstacle => {}
            Err(error) => {
                warn!("the node is not ready, because --apply has to wait: {}", error.text);
                last_obstacle = error.text;
            }
        }
        sleep(RETRY_DELAY).await;
    }
}

fn log(file: &str, outcomes: &[Outcome]) {
    let created = outcomes.iter().filter(|outcome| outcome.is_new).count();
    let existing = outcomes.iter().filter(|outcome| !outcome.is_new);
    let changed = existing.filter(|outcome| !outcome.changes.is_empty()).count();
    info!(file, declared = outcomes.len(), created, changed, "the file of --apply is applied");
}
