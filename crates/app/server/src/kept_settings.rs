//! The migration that stores an old default as an ordinary setting, where today's would delete or refuse stored data.
//!
//! It runs once in a cluster that began with an older release, and once in each restored cluster. No other code asks how a cluster began.
//! The default quota depends on a member's disk, so each member checks it for itself.
//!
//! # Invariants
//! - No node deletes or refuses by a default until [`is_done`] holds in a confirmed state of group 0.
//! - It never replaces a setting. Once it is done, it never brings one back that an operator has removed.
//! - The previous release reads all that it writes, so it does not wait for the cluster version.

use crate::data_limits::default_quota_bytes;
use crate::settings::{QUOTA, RETENTION};
use std::path::PathBuf;
use std::time::Duration;
use synod_access::{Access, Decision, Failure, FirstState};
use synod_catalog::Settings;
use synod_consensus::GroupId;
use synod_kafka_rules::STREAMS;
use synod_kafka_rules::groups::OffsetRetention;
use synod_mvcc::Reader;
use synod_node::NodeHandle;
use synod_saga_rules::SAGAS;
use tokio::time::sleep;
use tracing::{debug, info};

/// The record among the settings that says that the migration is done. Its value is the id of the cluster that ran it, and
/// then the ids of the members that have not checked their quota yet. Backups have it, like any setting.
const DONE: &str = "old-defaults-kept-by";

/// The settings whose defaults would delete data: the cluster version that changed the default, the name, and the value before.
const KEPT: [(u32, &str, &str); 2] =
    [(6, RETENTION, "0"), (6, "files-upload-expiry-days", "never")];

/// The cluster version from which a cluster without a setting has a quota.
const QUOTA_VERSION: u32 = 6;

/// The cluster version from which the offsets of consumer groups expire.
const OFFSET_EXPIRY_VERSION: u32 = 4;

/// The setting with which an older cluster of release 0.5 has taken the defaults of version 4 or 5.
const ADOPTED_DEFAULTS: &str = "adopt-defaults";

/// A key space with this share of the default quota would soon be refused.
const FILLED_PERCENT: u64 = 90;

/// The pause after a failure, such as a group without a leader.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// How a cluster began.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Origin {
    cluster: u64,
    /// The member that asks.
    member: u64,
    /// The cluster version under whose defaults its data was written; 0 for those of the oldest releases.
    defaults_version: u32,
    is_restored: bool,
}

impl Origin {
    pub(crate) fn of(node: &NodeHandle) -> Self {
        let record = node.bootstrap_record();
        let defaults_version = record.kind.defaults_version(record.cluster_version.number());
        Self {
            cluster: record.cluster.0,
            member: node.store().0,
            defaults_version: defaults_version.unwrap_or(0),
            is_restored: record.restored_from.is_some(),
        }
    }

    /// Whether the data was written without the defaults of `version`, and no migration has seen to that.
    fn predates(self, version: u32, settings: &Settings) -> bool {
        self.defaults_version < version && settings.get(DONE).is_none()
    }

    /// Whether the data may exceed this member's default quota: a restored cluster may have smaller disks than its original.
    fn must_check_quota(self, settings: &Settings) -> bool {
        match self.unchecked_members(settings) {
            Some(members) => members.contains(&self.member),
            None => self.predates(QUOTA_VERSION, settings) || self.is_restored,
        }
    }

    /// The members that have not checked their quota yet; `None` if no member of this cluster has.
    fn unchecked_members(self, settings: &Settings) -> Option<Vec<u64>> {
        let words = settings.get(DONE)?.split(',');
        let mut ids = words.filter_map(|word| u64::from_str_radix(word, 16).ok());
        (ids.next()? == self.cluster).then(|| ids.collect())
    }

    fn keeps_offsets(self, settings: &Settings) -> bool {
        self.predates(OFFSET_EXPIRY_VERSION, settings) && settings.get(ADOPTED_DEFAULTS).is_none()
    }

    /// The settings to add to `settings`. `fills_quota` says whether a key space is about as large as this member's default quota,
    /// or larger. `members` are the ids of all.
    fn missing(self, settings: &Settings, fills_quota: bool, members: &[u64]) -> Settings {
        let mut missing = Settings::default();
        for (version, name, value) in KEPT {
            if self.predates(version, settings) {
                missing.0.insert(name.to_owned(), value.to_owned());
            }
        }
        if fills_quota && self.must_check_quota(settings) {
            missing.0.insert(QUOTA.to_owned(), "0".to_owned());
        }
        missing.0.retain(|name, _| settings.get(name).is_none());
        let mut unchecked = self.unchecked_members(settings).unwrap_or_else(|| members.to_vec());
        unchecked.retain(|member| *member != self.member && members.contains(member));
        let ids = [self.cluster].into_iter().chain(unchecked).map(|id| format!("{id:x}"));
        missing.0.insert(DONE.to_owned(), Vec::from_iter(ids).join(","));
        missing
    }
}

/// Whether the member has nothing left to add to these settings.
pub(crate) fn is_done(origin: Origin, settings: &Settings) -> bool {
    let keeps_any = KEPT.iter().any(|(version, ..)| origin.predates(*version, settings));
    !keeps_any && !origin.must_check_quota(settings)
}

/// Runs the migration, unless it is done. `meta` is the node's access to group 0.
pub(crate) async fn store(node: NodeHandle, meta: Access, data_directory: PathBuf) {
    let quota_bytes = default_quota_bytes(&data_directory);
    while let Err(failure) = try_to_store(&node, &meta, quota_bytes).await {
        debug!("cannot store the old defaults as settings yet: {failure}");
        sleep(RETRY_DELAY).await;
    }
}

async fn try_to_store(node: &NodeHandle, meta: &Access, quota_bytes: u64) -> Result<(), Failure> {
    let origin = Origin::of(node);
    if is_done(origin, &read(&meta.reader_now()?)?) {
        return Ok(());
    }
    meta.linearize().await?;
    let state = meta.reader_now()?;
    let settings = read(&state)?;
    if is_done(origin, &settings) {
        return Ok(());
    }
    let streams = STREAMS.existing_groups(&state).map_err(unreadable)?.service;
    let sagas = SAGAS.group(&state).map_err(unreadable)?;
    drop(state);
    if let Some(streams) = streams.filter(|_| origin.keeps_offsets(&settings)) {
        keep_offsets(&meta.in_group(streams)).await?;
    }
    let largest_bytes = largest_bytes(node, meta, sagas).await?;
    let fills_quota = largest_bytes >= quota_bytes / 100 * FILLED_PERCENT;
    let decide = |state: &Reader| {
        let settings = read(state)?;
        if is_done(origin, &settings) {
            return Ok(Decision::Done(Settings::default()));
        }
        let members: Vec<_> = meta.members().iter().map(|member| member.id).collect();
        let missing = origin.missing(&settings, fills_quota, &members);
        Ok(Decision::Propose(missing.set_all(state.revision()), missing))
    };
    let mut stored = meta.update(&[], FirstState::Confirmed, decide).await?;
    stored.0.remove(DONE);
    for setting in stored.lines() {
        info!(%setting, "stored a setting, because the default would delete or refuse existing data");
    }
    Ok(())
}

/// Lets the offsets of consumer groups never expire, unless they have a retention. `streams` is an access to their service group.
async fn keep_offsets(streams: &Access) -> Result<(), Failure> {
    let decide = |state: &Reader| {
        Ok(match OffsetRetention::read(state).map_err(unreadable)? {
            Some(_) => Decision::Done(()),
            None => Decision::Propose(OffsetRetention::store(Some(OffsetRetention::UNLIMITED)), ()),
        })
    };
    streams.update(&[], FirstState::Confirmed, decide).await
}

/// The size of the largest group that the node's quota applies to.
async fn largest_bytes(
    node: &NodeHandle,
    meta: &Access,
    sagas: Option<GroupId>,
) -> Result<u64, Failure> {
    let keys = meta.in_group(GroupId::DEFAULT);
    // A member that has just joined may still lack the data.
    keys.linearize().await?;
    let teams = keys.key_spaces().await?;
    let teams = teams.iter().filter(|team| team.quota_bytes.is_none()).map(|team| team.used_bytes);
    let own = sagas.into_iter().chain([GroupId::DEFAULT]).map(|group| node.host().size_of(group));
    Ok(teams.chain(own).max().unwrap_or(0))
}

fn read(meta: &Reader) -> Result<Settings, Failure> {
    Settings::read(meta).map_err(unreadable)
}

#[allow(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn unreadable(error: impl ToString) -> Failure {
    Failure::Fatal(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: Origin =
        Origin { cluster: 0xab, member: 1, defaults_version: 5, is_restored: false };
    const NEW: Origin = Origin { defaults_version: 6, ..OLD };

    /// Returns the settings after the migration.
    fn migrated(origin: Origin, before: &[&str], fills_quota: bool) -> Vec<String> {
        let mut settings = Settings::of_lines(before);
        if !is_done(origin, &settings) {
            let missing = origin.missing(&settings, fills_quota, &[1]);
            settings.0.extend(missing.0);
        }
        assert!(is_done(origin, &settings));
        settings.0.retain(|name, _| [DONE, RETENTION, QUOTA].contains(&name.as_str()));
        settings.lines()
    }

    #[test]
    fn the_stored_records_are_those_of_the_format() {
        let kept = ["auto-compaction-retention=0", "old-defaults-kept-by=ab"];
        assert_eq!(migrated(OLD, &[], false), kept);
        assert_eq!(migrated(OLD, &[], true), [kept[0], kept[1], "quota-backend-bytes=0"]);
        assert_eq!(migrated(NEW, &[], true), [""; 0]);
    }

    #[test]
    fn each_member_checks_the_quota_of_its_own_disk_once() {
        for origin in [OLD, Origin { is_restored: true, ..NEW }] {
            let mut settings = origin.missing(&Settings::default(), false, &[1, 2, 0x1f]);
            assert_eq!((settings.get(DONE), settings.get(QUOTA)), (Some("ab,2,1f"), None));
            let done = [1, 2, 3].map(|member| is_done(Origin { member, ..origin }, &settings));
            assert_eq!(done, [true, false, true], "member 3 has joined later");

            let with_small_disk = Origin { member: 2, ..origin };
            let missing = with_small_disk.missing(&settings, true, &[1, 2, 3, 0x1f]);
            assert_eq!(missing.lines(), ["old-defaults-kept-by=ab,1f", "quota-backend-bytes=0"]);
            settings.0.extend(missing.0);
            assert!(is_done(with_small_disk, &settings));
        }
    }

    #[test]
    fn an_operator_can_change_each_kept_setting() {
        for (_, name, value) in KEPT {
            assert!(crate::settings::is_shared(name), "{name}");
            assert_eq!(crate::settings::check_value(name, value), Ok(()));
        }
    }

    #[test]
    fn a_setting_is_neither_replaced_nor_brought_back() {
        let set = ["auto-compaction-retention=1h", "quota-backend-bytes=1GiB"];
        assert_eq!(migrated(OLD, &set, true), [set[0], "old-defaults-kept-by=ab", set[1]]);
        assert_eq!(migrated(OLD, &["old-defaults-kept-by=ab"], true), ["old-defaults-kept-by=ab"]);
    }

    #[test]
    fn a_restore_checks_only_the_quota_again() {
        let expected = ["old-defaults-kept-by=ab", "quota-backend-bytes=0"];
        let restored = |origin| Origin { is_restored: true, ..origin };
        assert_eq!(migrated(restored(OLD), &["old-defaults-kept-by=cd"], true), expected);
        assert_eq!(migrated(restored(NEW), &[], true), expected);
    }

    #[test]
    fn offsets_are_kept_only_where_they_never_expired() {
        let oldest = Origin { defaults_version: 0, ..OLD };
        let keeps =
            |origin: Origin, lines: &[&str]| origin.keeps_offsets(&Settings::of_lines(lines));
        assert!(keeps(oldest, &[]));
        assert!(!keeps(OLD, &[]));
        assert!(!keeps(oldest, &["adopt-defaults=4"]));
        assert!(!keeps(oldest, &["old-defaults-kept-by=cd"]));
    }
}
