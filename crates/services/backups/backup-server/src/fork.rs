//! What a runner does about the points of another copy of its cluster. `synod_backup::repository::Lineage` has the rules.

use crate::limits::FOREIGN_SILENCE_MARGIN;
use crate::member::Member;
use crate::records::Records;
use crate::waiter::replaced;
use std::time::Duration;
use synod_backup::BackupError;
use synod_backup::repository::{PointName, Store};
use tokio::time::Instant;
use tracing::warn;

/// A foreign point that has been the newest one for a while. Its own time says nothing, because a clone's clock may be wrong.
#[derive(Clone, Copy)]
pub(crate) struct Sighting {
    point: PointName,
    since: Instant,
}

impl Member {
    /// Fails unless this cluster may write behind the foreign `point`. `sighting` is from the attempts before.
    pub(crate) fn check_other_copy_is_gone(
        &self,
        records: &Records,
        store: &Store,
        point: PointName,
        sighting: &mut Option<Sighting>,
    ) -> Result<(), BackupError> {
        if records.progress.overrules_copy {
            return Ok(());
        }
        let first = *sighting.get_or_insert(Sighting { point, since: Instant::now() });
        if first.point != point {
            // The other copy may be down later, for longer than a reverted cluster waits.
            self.record(|progress| progress.yields_to_copy = !progress.overrules_copy)?;
            return Err(store.contested(point.cluster));
        }
        let interval = Duration::from_millis(records.schedule.every_ms);
        if first.since.elapsed() < 2 * interval + FOREIGN_SILENCE_MARGIN {
            return Err(store.foreign_point(point.cluster));
        }
        Ok(())
    }

    /// Ends this runner, so that the next one has a term above that of a foreign point.
    pub(crate) fn end_for_term_above(&self, term: u32) -> BackupError {
        let recorded =
            self.record(|progress| progress.term = progress.term.max(term).saturating_add(1));
        recorded.err().unwrap_or_else(replaced)
    }

    /// Claims the folder after a foreign point has hidden one of this runner, unless the other copy was first.
    pub(crate) fn claim_folder(&self, store: &Store) -> Result<(), BackupError> {
        // If this runner was replaced, the point that hides its own is that of its successor, and no fork.
        let claim = self.confirm_still_the_runner()?.progress.claim;
        let cluster = self.backups.cluster_id();
        store.check_claim(cluster, claim)?;
        let now_ms = self.backups.now_ms();
        self.record(|progress| {
            progress.claim = claim + 1;
            progress.fork_ms = now_ms;
            progress.overrules_copy = true;
        })?;
        warn!("another copy of this cluster has written backups to {}", store.location());
        store.claim(cluster, claim + 1)
    }
}
