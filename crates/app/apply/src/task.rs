//! The work that makes one resource as declared.

use crate::{Error, Outcome};
use futures::future::BoxFuture;
use synod_access::{Access, AuditResult};
use synod_declaration::Name;

/// See the module's documentation. Dropping it changes nothing.
pub(crate) struct Task<'a> {
    pub(crate) outcome: Outcome,
    steps: Vec<BoxFuture<'a, Result<(), Error>>>,
}

impl<'a> Task<'a> {
    /// The task of a resource that exists, and needs no change so far.
    pub(crate) fn new(kind: &str, name: &str) -> Self {
        let outcome =
            Outcome { kind: kind.to_owned(), name: name.to_owned(), ..Outcome::default() };
        Self { outcome, steps: Vec::new() }
    }

    pub(crate) fn of(kind: &str, name: &Name) -> Self {
        Self::new(kind, name.get_ref())
    }

    /// Adds the step that creates the resource.
    pub(crate) fn create(&mut self, step: impl Future<Output = Result<(), Error>> + Send + 'a) {
        self.outcome.is_new = true;
        self.steps.push(Box::pin(step));
    }

    /// Adds a step that makes these changes.
    pub(crate) fn change(
        &mut self,
        changes: impl IntoIterator<Item = String>,
        step: impl Future<Output = Result<(), Error>> + Send + 'a,
    ) {
        self.outcome.changes.extend(changes);
        self.steps.push(Box::pin(step));
    }

    async fn run(self, caller: &Access) -> Result<(), Error> {
        if self.steps.is_empty() {
            return Ok(());
        }
        let Outcome { kind, name, .. } = self.outcome;
        for step in self.steps {
            step.await.map_err(|error| error.map_text(|why| format!("{kind} {name}: {why}")))?;
        }
        caller.about(format!("{kind}={name}")).log_change(AuditResult::Done).await;
        Ok(())
    }
}

pub(crate) async fn run_in_order(tasks: Vec<Task<'_>>, caller: &Access) -> Result<(), Error> {
    for task in tasks {
        task.run(caller).await?;
    }
    Ok(())
}
