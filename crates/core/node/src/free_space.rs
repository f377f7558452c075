//! Watches whether this node has room for more data: below its quota for streams, and above the reserves of its disk.
//!
//! A node stops when its disk is full, and the replicas of a group fill their disks alike. So each node tells the others by gossip
//! that it lacks room. A group goes on without it if the others are a majority (`suspension.rs`). Otherwise the leader of a data
//! group refuses appends, and below the last reserve, all members of a group refuse every command that adds data.

mod hold;
mod rejoin;
mod services;
mod suspension;

pub(crate) use rejoin::rejoin_without_room;

use crate::handle::NodeHandle;
use crate::limits::{SPACE_CHECK_INTERVAL, STREAMS_RESERVE_BYTES_DEFAULT};
use std::sync::atomic::Ordering;
use std::time::Duration;
use suspension::{Need, Needs, Suspensions};
use synod_access::{DISK_FULL, LackOfSpace, Live, MemberProblem};
use synod_consensus::{GroupId, Membership, StoreId};
use synod_group_host::{Admission, Engines};
use synod_storage::Space;
use tokio::time::{Instant, sleep};
use tracing::warn;

/// The last reserve, in bytes: what arrives until all members know, the growth of the log and the audit log,
/// and [`Space::floor_bytes`].
const RESERVE_BYTES: u64 = 512 << 20;

/// How often a node measures its disk while that is close to a reserve. A fast writer adds some MiB meanwhile.
const CLOSE_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// How often the engines search for garbage while the disk is nearly full. Readers release old files as often.
const GARBAGE_SEARCH_INTERVAL: Duration = Duration::from_secs(5);

/// The searches go on for this long afterwards. A shorter log may end the shortage before they have found what was deleted.
const GARBAGE_SEARCH_AFTER_LOW: Duration = Duration::from_secs(60);

/// How much the service group of streams may grow while a member is full, in bytes. Consumer groups and topic settings are
/// stored there, and an operator needs both to drain and shorten topics. A quarter of [`Space::floor_bytes`] on small disks.
const STREAMS_GRACE_BYTES: u64 = 32 << 20;

/// The limits of the messages that one node stores.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StreamLimits {
    /// How large its replicas of data groups may become together, in bytes.
    pub quota_bytes: Option<u64>,
    /// How much of its disk must stay free, in bytes; `None` for [`STREAMS_RESERVE_BYTES_DEFAULT`], or a quarter of a small disk.
    pub reserve_bytes: Option<u64>,
}

/// What a node knows of its disk.
#[derive(Clone, Copy, Debug)]
struct Disk {
    /// Without what the node will soon write.
    space: Space,
    /// See [`Engines::rewrite_bytes`].
    rewrite_bytes: u64,
}

impl Disk {
    /// A node keeps room to rewrite its largest engine, so that any deletion gives its space back.
    fn kept_for_rewrite(self) -> u64 {
        self.rewrite_bytes
    }

    /// Below this free space, no data is added.
    fn reserve_bytes(self) -> u64 {
        RESERVE_BYTES.min(self.space.total_bytes / 8) + self.kept_for_rewrite()
    }

    /// Below this free space, no messages are added by default.
    fn streams_reserve_bytes(self) -> u64 {
        STREAMS_RESERVE_BYTES_DEFAULT.min(self.space.total_bytes / 4) + self.kept_for_rewrite()
    }

    /// Whether it is time to free space even at a cost: shortly before the first reserve is reached.
    fn is_low(self) -> bool {
        self.space.free_bytes < self.low_bytes()
    }

    fn low_bytes(self) -> u64 {
        self.streams_reserve_bytes() / 4 * 5
    }
}

/// The free space at which a node with default limits is low on space, if its largest engine has this size.
#[must_use]
pub fn reserves_of_node(space: Space, rewrite_bytes: u64) -> u64 {
    Disk { space, rewrite_bytes }.low_bytes()
}

impl StreamLimits {
    /// Below this free space, no messages are added.
    fn reserve_of(self, disk: Disk) -> u64 {
        self.reserve_bytes.unwrap_or(disk.streams_reserve_bytes())
    }

    /// A lack ends only with a margin, so that clients do not see it come and go with every flush. `message_bytes` is the size of
    /// the node's data groups, if the cluster has any.
    fn judge(
        self,
        message_bytes: Option<u64>,
        disk: Option<Disk>,
        last: Option<LackOfSpace>,
    ) -> Option<LackOfSpace> {
        let margin = |lack, bytes| if last == Some(lack) { bytes } else { 0 };
        let is_below = |disk: Disk, lack, reserve: u64| {
            disk.space.free_bytes < reserve.saturating_add(margin(lack, reserve / 8))
        };
        if disk.is_some_and(|disk| is_below(disk, LackOfSpace::Full, disk.reserve_bytes())) {
            return Some(LackOfSpace::Full);
        }
        let used_bytes = message_bytes?;
        let is_used_up = |quota: u64| used_bytes > quota - margin(LackOfSpace::Quota, quota / 32);
        if disk.is_some_and(|disk| is_below(disk, LackOfSpace::Disk, self.reserve_of(disk))) {
            Some(LackOfSpace::Disk)
        } else {
            self.quota_bytes.is_some_and(is_used_up).then_some(LackOfSpace::Quota)
        }
    }
}

/// See [`STREAMS_GRACE_BYTES`].
#[derive(Default)]
struct Grace {
    /// The size of the group when a member became full.
    began_at_bytes: Option<u64>,
    has_ended: bool,
}

impl Grace {
    /// Whether the group, which has `size_bytes` now, still takes every command.
    fn lasts(&mut self, is_any_full: bool, size_bytes: u64, disk: Option<Disk>) -> bool {
        self.began_at_bytes = is_any_full.then(|| self.began_at_bytes.unwrap_or(size_bytes));
        let share_bytes = disk.map_or(u64::MAX, |it| it.space.floor_bytes() / 4);
        let grown_bytes = size_bytes.saturating_sub(self.began_at_bytes.unwrap_or(size_bytes));
        let has_ended = grown_bytes > STREAMS_GRACE_BYTES.min(share_bytes);
        if !std::mem::replace(&mut self.has_ended, has_ended) && has_ended {
            warn!("refusing consumer groups and changes of topics: a member's disk is nearly full");
        }
        !has_ended
    }
}

/// Runs as long as the node.
pub(crate) async fn watch_space(
    node: NodeHandle,
    limits: Live<StreamLimits>,
    services_reserve_bytes: Option<u64>,
) {
    let mut needs = Needs::default();
    let (mut revision, mut data_groups) = (None, Vec::new());
    let (mut was_low, mut search_at, mut low_at) = (false, Instant::now(), None);
    let mut grace = Grace::default();
    let mut suspensions = Suspensions::default();
    while let Some(engines) = node.host().engines() {
        let now = Some(node.host().status().meta().reader().revision());
        if std::mem::replace(&mut revision, now) != now {
            data_groups = node.stream_groups().unwrap_or_default().data;
            needs = Needs::read(&node, &data_groups);
        }
        let (disk, limits) = (node.measure_disk(&engines), limits.get());
        let lack = node.measure_space(limits, &data_groups, disk);
        if let Some(disk) = disk {
            node.measure_space_for_services(services_reserve_bytes, disk);
            node.publish_limits(limits, disk, !data_groups.is_empty());
            suspensions.review(&node, &needs, disk.space);
        }
        node.admit_by_space(disk, &needs, &mut grace);
        let is_low = disk.is_some_and(Disk::is_low) || node.refuses_services(node.store());
        if std::mem::replace(&mut was_low, is_low) != is_low {
            node.host().set_low_on_space(is_low);
        }
        low_at = is_low.then(Instant::now).or(low_at);
        let wants_space = low_at.is_some_and(|at| at.elapsed() < GARBAGE_SEARCH_AFTER_LOW);
        // A member without room resumes once the other replicas have shrunk.
        let is_awaited = node.shared.neighbours.lacks_any_disk_space();
        if (wants_space || is_awaited) && search_at <= Instant::now() {
            engines.search_for_garbage();
            search_at = Instant::now() + GARBAGE_SEARCH_INTERVAL;
        }
        drop(engines);
        let is_close = is_low && (lack != Some(LackOfSpace::Full) || suspensions.is_watching());
        sleep(node.host().clock().until_check(if is_close {
            CLOSE_CHECK_INTERVAL
        } else {
            SPACE_CHECK_INTERVAL
        }))
        .await;
    }
}

impl NodeHandle {
    fn measure_disk(&self, engines: &Engines) -> Option<Disk> {
        // First, so that a flush in between counts twice rather than not at all.
        let unwritten_bytes = self.host().unwritten_bytes();
        let space = engines.space()?;
        Some(Disk {
            space: Space { free_bytes: space.free_bytes.saturating_sub(unwritten_bytes), ..space },
            rewrite_bytes: engines.rewrite_bytes(),
        })
    }

    /// Tells monitoring where this node refuses data, so that it can warn earlier.
    fn publish_limits(&self, limits: StreamLimits, disk: Disk, has_topics: bool) {
        let published = &self.shared.environment.space_limits;
        let streams_reserve_bytes = if has_topics { limits.reserve_of(disk) } else { 0 };
        published.streams_reserve_bytes.store(streams_reserve_bytes, Ordering::Relaxed);
        published.last_reserve_bytes.store(disk.reserve_bytes(), Ordering::Relaxed);
        published.streams_quota_bytes.store(limits.quota_bytes.unwrap_or(0), Ordering::Relaxed);
    }

    /// How much the node can write before its disk is low on space, in bytes.
    pub(crate) fn spare_disk_bytes(&self) -> u64 {
        self.spare_disk_bytes_without(0)
    }

    /// Like [`NodeHandle::spare_disk_bytes`], after a deletion of this size.
    fn spare_disk_bytes_without(&self, deleted_bytes: u64) -> u64 {
        let disk = self.host().engines().and_then(|engines| self.measure_disk(&engines));
        let Some(disk) = disk else { return u64::MAX };
        (disk.space.free_bytes + deleted_bytes).saturating_sub(disk.low_bytes())
    }

    fn measure_space(
        &self,
        limits: StreamLimits,
        groups: &[GroupId],
        disk: Option<Disk>,
    ) -> Option<LackOfSpace> {
        let used_bytes =
            groups.iter().map(|group| self.host().size_of(*group)).reduce(|sum, bytes| sum + bytes);
        let last = *self.shared.lack_of_space.borrow();
        let lack = limits.judge(used_bytes, disk, last);
        if lack == last {
            return lack;
        }
        self.shared.lack_of_space.send_replace(lack);
        let name = &self.shared.name;
        let (kind, text) = match lack {
            Some(LackOfSpace::Full) => {
                ("full", format!("{name} refuses all new data: its disk is nearly full"))
            }
            Some(LackOfSpace::Disk) => {
                ("full", format!("{name} refuses messages: its disk is nearly full"))
            }
            Some(LackOfSpace::Quota) => (
                "full",
                format!("{name} refuses messages: they take more than --streams-quota-bytes"),
            ),
            None if last == Some(LackOfSpace::Full) => {
                ("room", format!("{name} has room for data again"))
            }
            None => ("room", format!("{name} has room for messages again")),
        };
        warn!(used_bytes, free_bytes = disk.map(|it| it.space.free_bytes), "{text}");
        self.note(kind, name, text);
        let problems = &self.shared.environment.problems;
        match disk.filter(|_| lack == Some(LackOfSpace::Full)) {
            Some(disk) => problems.raise(problem(disk)),
            None => problems.clear(DISK_FULL, ""),
        }
        lack
    }

    /// Has this node refuse new data for the groups that have too few members with room.
    fn admit_by_space(&self, disk: Option<Disk>, needs: &Needs, grace: &mut Grace) {
        let has_space_to_delete =
            disk.is_none_or(|it| it.space.free_bytes > it.space.floor_bytes() / 2);
        let is_service = |group| self.service_with_group(group).is_some();
        let streams = self.stream_groups().ok().and_then(|groups| groups.service);
        for group in self.host().groups() {
            let Some(shared) = self.host().status().group(group) else { continue };
            let membership = shared.with_status(|status| status.group.membership.clone());
            // Producers are refused before they propose, and the other commands of their groups are small.
            let need = match needs.of(group) {
                Need::Messages => Need::Records,
                other => other,
            };
            let mut refuses = !self.has_room(&membership, need);
            if Some(group) == streams {
                let is_spared = grace.lasts(refuses, self.host().size_of(group), disk);
                refuses &= !(is_spared && has_space_to_delete);
            }
            shared.set_admission(match refuses {
                false => Admission::Everything,
                true if has_space_to_delete && is_service(group) => Admission::Deletions,
                true => Admission::NothingNew,
            });
        }
    }

    /// Why a member takes no more messages, as far as this node knows.
    pub(crate) fn lack_of_space(&self, store: StoreId) -> Option<LackOfSpace> {
        if store == self.store() {
            return *self.shared.lack_of_space.borrow();
        }
        self.shared.neighbours.lack_of_space(store)
    }

    /// See [`synod_access::Administration::has_space_for_appends`].
    pub(crate) fn have_hosts_space(&self, group: GroupId) -> bool {
        let membership = match self.host().status().group(group) {
            // While the group moves, its old and its new hosts store every message.
            Some(own) => own.with_status(|status| status.group.membership.clone()),
            None => Membership::of_voters(self.hosts_of(group).unwrap_or_default()),
        };
        let is_over_quota = |store| self.lack_of_space(store) == Some(LackOfSpace::Quota);
        !membership.stores().any(is_over_quota) && self.has_room(&membership, Need::Messages)
    }
}

fn problem(disk: Disk) -> MemberProblem {
    MemberProblem {
        kind: DISK_FULL,
        subject: String::new(),
        is_critical: true,
        text: format!(
            "Less than {} MiB of the disk are free, so it takes no new data. Writes that depend on it are refused.",
            disk.reserve_bytes() >> 20
        ),
        remedy: "Delete keys and run `etcdctl compaction`, delete files or topics, or enlarge the disk.",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consumer_groups_continue_on_a_full_disk_until_they_have_used_their_grace() {
        let mut grace = Grace::default();
        let mut lasts = |is_full, size_bytes| grace.lasts(is_full, size_bytes, None);
        assert!(lasts(false, 0) && lasts(true, 1 << 30));
        assert!(lasts(true, (1 << 30) + STREAMS_GRACE_BYTES));
        assert!(!lasts(true, (1 << 30) + STREAMS_GRACE_BYTES + 1));
        assert!(lasts(false, 2 << 30) && lasts(true, 3 << 30));
    }
    use LackOfSpace::{Disk, Full, Quota};

    const GIB: u64 = 1 << 30;

    #[test]
    fn the_reserve_is_a_quarter_of_a_small_disk_and_a_lack_ends_with_a_margin() {
        let judge = |free_bytes, total_bytes, last| {
            let space = Space { free_bytes, total_bytes };
            let disk = super::Disk { space, rewrite_bytes: 0 };
            StreamLimits::default().judge(Some(0), Some(disk), last)
        };
        assert_eq!(judge(GIB, 100 * GIB, None), None);
        assert_eq!(judge(GIB - 1, 100 * GIB, None), Some(Disk));
        assert_eq!(judge(GIB, 100 * GIB, Some(Disk)), Some(Disk));
        assert_eq!(judge(GIB + GIB / 8, 100 * GIB, Some(Disk)), None);
        assert_eq!(judge(GIB / 4, GIB, None), None);
        assert_eq!(judge(GIB / 4 - 1, GIB, None), Some(Disk));
    }

    #[test]
    fn the_last_reserve_includes_space_for_a_rewrite() {
        let judge = |free_bytes, last| {
            let space = Space { free_bytes, total_bytes: 100 * GIB };
            let disk = super::Disk { space, rewrite_bytes: 10 * GIB };
            StreamLimits::default().judge(None, Some(disk), last)
        };
        assert_eq!(judge(10 * GIB + GIB / 2, None), None);
        assert_eq!(judge(10 * GIB + GIB / 2 - 1, None), Some(Full));
        assert_eq!(judge(11 * GIB, Some(Full)), Some(Full));
    }

    #[test]
    fn a_quota_counts_only_if_it_is_set() {
        assert_eq!(StreamLimits::default().judge(Some(u64::MAX), None, None), None);
        let limits = StreamLimits { quota_bytes: Some(3200), reserve_bytes: None };
        assert_eq!(limits.judge(Some(3200), None, None), None);
        assert_eq!(limits.judge(Some(3201), None, None), Some(Quota));
        assert_eq!(limits.judge(Some(3101), None, Some(Quota)), Some(Quota));
        assert_eq!(limits.judge(Some(3100), None, Some(Quota)), None);
    }
}
