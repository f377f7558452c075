//! Raises the data directory of a cluster whose version is below [`ClusterVersion::MIN`].
//!
//! The readers accept every older format, so the migration is one write: the version in the
//! identity file. Engines take their newest form afterwards, in the background.
//!
//! # Invariants
//! - A node runs no group below the minimum, and admits only peers of this release meanwhile.
//! - Until the version is written, the release that wrote the directory can open it again.
//! - It is not written while a member is known to run an older release.

use crate::cluster_version::ClusterVersion;
use crate::error::StartErrorCause;
use crate::identity::IdentityFile;
use crate::peer_admission::PeerAdmission;
use std::collections::BTreeSet;
use std::time::Duration;
use synod_transport::limits::REFUSED_DELAY;
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

/// How long a member must have been silent before a majority migrates without it. One that runs an
/// older release refuses this node much more often.
const SILENCE: Duration = REFUSED_DELAY.saturating_mul(10);

/// How often a waiting node looks at the clock.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often a waiting node logs what it waits for.
const NOTICE_INTERVAL: Duration = Duration::from_secs(10);

/// Returns once the directory has at least the minimal version. `others` are the names of the other members.
pub(crate) async fn migrate(
    identity: &mut IdentityFile,
    admission: &PeerAdmission,
    others: &BTreeSet<String>,
) -> Result<(), StartErrorCause> {
    let old = identity.identity().cluster_version;
    if old >= ClusterVersion::MIN {
        return Ok(());
    }
    wait_for_members(admission, others, old).await?;
    identity.save_cluster_version(ClusterVersion::MIN).map_err(StartErrorCause::Identity)?;
    let published = admission.cluster_version().send_replace(ClusterVersion::MIN);
    assert_eq!(published, old, "the published version is that of the identity file");
    info!(from = old.number(), to = ClusterVersion::MIN.number(), "the data directory is migrated");
    Ok(())
}

async fn wait_for_members(
    admission: &PeerAdmission,
    others: &BTreeSet<String>,
    old: ClusterVersion,
) -> Result<(), StartErrorCause> {
    let began = Instant::now();
    let mut notice_due = began + NOTICE_INTERVAL;
    loop {
        if let Some(failure) = admission.bootstrap().failure() {
            return Err(StartErrorCause::Bootstrap(failure.clone()));
        }
        let mut missing = others.clone();
        for member in admission.connected_members().values() {
            missing.remove(&member.name);
        }
        let silence = admission.last_refused_for_release().unwrap_or(began).elapsed();
        if may_migrate(others.len() + 1, missing.len(), silence) {
            return Ok(());
        }
        if Instant::now() >= notice_due {
            let missing = Vec::from_iter(missing).join(", ");
            warn!(
                "this node waits until {missing} run this release, too: the cluster has version {}, \
                 and a rolling upgrade needs version {}. Start all members with this release, or \
                 start this node with the former one again, which can still open its data",
                old.number(),
                ClusterVersion::MIN.number()
            );
            notice_due += NOTICE_INTERVAL;
        }
        let _ = timeout(CHECK_INTERVAL, admission.progressed()).await;
    }
}

/// `silence` is the time in which none of the `missing` members has shown an older release.
fn may_migrate(members: usize, missing: usize, silence: Duration) -> bool {
    let has_majority = 2 * missing < members;
    missing == 0 || (has_majority && silence >= SILENCE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_members_migrate_at_once_and_a_majority_once_the_others_are_silent() {
        assert!(may_migrate(1, 0, Duration::ZERO));
        assert!(may_migrate(3, 0, Duration::ZERO));
        assert!(!may_migrate(3, 1, 2 * REFUSED_DELAY), "the third may run an older release");
        assert!(may_migrate(3, 1, SILENCE));
        assert!(!may_migrate(2, 1, Duration::MAX));
        assert!(!may_migrate(5, 3, Duration::MAX));
    }
}
