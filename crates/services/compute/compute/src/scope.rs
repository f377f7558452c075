//! What one attempt of a request has on the leader.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::prelude::SessionContext;
use parking_lot::Mutex;
use synod_access::Access;
use synod_auth::Need;
use synod_files_server::Files;
use tokio::sync::{OnceCell, mpsc};

use crate::error::Error;
use crate::limits::NOTICES_MAX;
use crate::network::dial::Dialer;
use crate::network::pool::Connections;
use crate::scheduler::leader_term::LeaderTerm;
use crate::storage::Storage;

/// The job that a request runs as.
#[derive(Clone)]
pub(crate) struct JobAttempt {
    /// The id that `synod job` shows.
    pub(crate) id: String,
    /// Whether the job is recorded in group 0. Otherwise it has only this attempt.
    pub(crate) is_durable: bool,
    /// Counts from 1.
    pub(crate) attempt: u32,
}

/// One attempt of a request. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Scope {
    pub(crate) job: JobAttempt,
    pub(crate) leader_term: Arc<LeaderTerm>,
    pub(crate) dialer: Dialer,
    /// Connections to executors, from which results are fetched.
    pub(crate) connections: Arc<Connections>,
    /// The user's access to the default key space. The request ends when a right that it
    /// [depends on](Access::depend_on) is withdrawn.
    pub(crate) access: Access,
    /// The files that the user may use.
    pub(crate) storage: Storage,
    /// `None` on a node that serves no files.
    pub(crate) files: Option<Files>,
    /// The snapshot that `items()` reads.
    pub(crate) items: Arc<OnceCell<synod_table_server::Snapshot>>,
    notices: mpsc::Sender<String>,
    noticed: Arc<Mutex<BTreeSet<String>>>,
}

impl Scope {
    /// Also returns the receiver of the notices.
    pub(crate) fn new(
        job: JobAttempt,
        leader_term: Arc<LeaderTerm>,
        dialer: Dialer,
        connections: Arc<Connections>,
        access: Access,
        files: Option<Files>,
    ) -> (Self, mpsc::Receiver<String>) {
        let (notices, received) = mpsc::channel(NOTICES_MAX + 1);
        let storage = Storage::new(access.clone(), files.clone());
        let (items, noticed) = Default::default();
        (
            Self {
                job,
                leader_term,
                dialer,
                connections,
                access,
                storage,
                files,
                items,
                notices,
                noticed,
            },
            received,
        )
    }

    /// Whether the user is an administrator, as everybody is while authentication is disabled.
    pub(crate) fn is_administrator(&self) -> bool {
        self.access.allows(&Need::Root)
    }

    /// Completes once the user has lost the login, or a right that the request depends on.
    pub(crate) async fn withdrawn(&self) -> Error {
        // A refusal is decided by confirmed rights, because this node may not know the user yet.
        let error = match self.access.require_login().await {
            Ok(()) => tokio::select! {
                failure = self.access.withdrawn() => Error::from(failure),
                error = self.storage.withdrawn() => error,
            },
            Err(failure) => Error::from(failure),
        };
        error.about("the user's rights do not cover the job any more")
    }

    /// Prints a line on the client's stderr, once.
    pub(crate) fn notice(&self, text: impl Into<String>) {
        let mut noticed = self.noticed.lock();
        let text = if noticed.len() < NOTICES_MAX {
            text.into()
        } else {
            "further notices are left out".to_owned()
        };
        if noticed.insert(text.clone()) {
            // The queue has room for all of them, so this fails only after the request has ended.
            let _ended = self.notices.try_send(text);
        }
    }

    /// Creates a session with these settings. It has no tables.
    pub(crate) async fn session(&self, settings: &[(&str, &str)]) -> Result<SessionContext, Error> {
        Ok(self.leader_term.sessions().session(self.leader_term.cores().await, settings)?)
    }
}
