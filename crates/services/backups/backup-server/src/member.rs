//! How the runner's thread reaches the cluster. All its changes of the progress pass through [`Member::record`], which fences them.

use crate::ScheduledBackups;
use crate::limits::SUPERVISION_INTERVAL;
use crate::records::{Records, Tenure};
use crate::waiter::{Waiter, replaced, unavailable};
use synod_api::synod::backup::v1::BackupProgress;
use synod_backup::BackupError;
use synod_backup::repository::Store;
use tokio::sync::watch;
use tokio::time::timeout;

/// This member as the runner of one term. Its calls block, and fail once the supervisor has stopped the runner.
pub(crate) struct Member {
    pub(crate) backups: ScheduledBackups,
    pub(crate) tenure: Tenure,
    pub(crate) waiter: Waiter,
}

impl Member {
    /// Call it on the node's runtime. The supervisor drops the sender to stop the runner.
    pub(crate) fn new(
        backups: ScheduledBackups,
        tenure: Tenure,
        supervisor: watch::Receiver<()>,
    ) -> Self {
        assert_eq!(tenure.member, backups.member_id(), "a member runs only its own terms");
        let waiter = Waiter::new(supervisor);
        Self { backups, tenure, waiter }
    }

    /// The records by the local state of group 0, which may lag.
    pub(crate) fn known_records(&self) -> Result<Records, BackupError> {
        Records::known(&self.backups.meta).map_err(unavailable)
    }

    /// Changes the progress if a majority confirms that this member is still the runner. Retries until a majority responds.
    pub(crate) fn record(&self, change: impl Fn(&mut BackupProgress)) -> Result<(), BackupError> {
        let change_if_still_the_runner = |records: &mut Records| {
            if records.tenure() != self.tenure {
                return Err(replaced());
            }
            change(&mut records.progress);
            Ok(())
        };
        loop {
            match self
                .waiter
                .wait(Records::update(&self.backups.meta, change_if_still_the_runner))?
            {
                Ok(recorded) => return recorded,
                Err(_) => self.wait_for_news()?,
            }
        }
    }

    /// Asks a majority whether this member is still the runner. The result has every change that was acknowledged before the call.
    pub(crate) fn confirm_still_the_runner(&self) -> Result<Records, BackupError> {
        // This writes nothing, but compares the tenure with a confirmed state.
        self.record(|_| {})?;
        // A later change may have been applied since, such as a stop, which leaves a retention of zero.
        let records = self.known_records()?;
        if records.tenure() != self.tenure {
            return Err(replaced());
        }
        Ok(records)
    }

    /// Waits until group 0 changes, but at most for [`SUPERVISION_INTERVAL`].
    pub(crate) fn wait_for_news(&self) -> Result<(), BackupError> {
        let mut revision = self.backups.meta.revision_changed().map_err(unavailable)?;
        revision.mark_unchanged();
        match self.waiter.wait(async { timeout(SUPERVISION_INTERVAL, revision.changed()).await })? {
            Ok(changed) => changed.map_err(unavailable),
            Err(_elapsed) => Ok(()),
        }
    }

    /// Lets no request of this runner to the store linger, not even one of its maintenance.
    pub(crate) fn close_when_stopped(&self, store: Store) {
        self.waiter.when_stopped(move || store.close());
    }
}
