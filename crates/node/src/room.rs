//! Watches whether this node has room for more messages: below its quota for streams, and above the reserve of its disk.
//!
//! A node stops when its disk is full, and the replicas of a data group fill their disks alike. So each node tells the others by
//! gossip that it lacks room, and the leaders of its data groups then refuse appends. All other commands continue.

use crate::handle::NodeHandle;
use crate::limits::{ROOM_CHECK_INTERVAL, STREAMS_RESERVE_BYTES_DEFAULT};
use synod_backend::LackOfRoom;
use synod_consensus::{GroupId, StoreId};
use synod_storage::Space;
use tokio::time::timeout;
use tracing::warn;

/// The limits of the messages that one node stores.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StreamLimits {
    /// How large its replicas of data groups may become together, in bytes.
    pub quota_bytes: Option<u64>,
    /// How much of its disk must stay free, in bytes; `None` for [`STREAMS_RESERVE_BYTES_DEFAULT`], or a quarter of a small disk.
    pub reserve_bytes: Option<u64>,
}

impl StreamLimits {
    /// A lack ends only with a margin, so that producers do not see it come and go with every flush.
    fn judge(
        self,
        used_bytes: u64,
        disk: Option<Space>,
        last: Option<LackOfRoom>,
    ) -> Option<LackOfRoom> {
        let margin = |lack, bytes| if last == Some(lack) { bytes } else { 0 };
        let is_nearly_full = |disk: Space| {
            let default = STREAMS_RESERVE_BYTES_DEFAULT.min(disk.total_bytes / 4);
            let reserve = self.reserve_bytes.unwrap_or(default);
            disk.free_bytes < reserve.saturating_add(margin(LackOfRoom::Disk, reserve / 8))
        };
        let is_used_up = |quota: u64| used_bytes > quota - margin(LackOfRoom::Quota, quota / 32);
        if disk.is_some_and(is_nearly_full) {
            Some(LackOfRoom::Disk)
        } else {
            self.quota_bytes.is_some_and(is_used_up).then_some(LackOfRoom::Quota)
        }
    }
}

/// Runs as long as the node. It measures nothing until the cluster has data groups.
pub(crate) async fn watch_room(node: NodeHandle, limits: StreamLimits) {
    let mut changed = node.host().status().meta().revision_changed();
    loop {
        changed.mark_unchanged();
        let groups = node.stream_groups().unwrap_or_default().data;
        let ended = loop {
            if groups.is_empty() {
                node.shared.room.send_if_modified(|lack| lack.take().is_some());
                break changed.changed().await;
            }
            node.measure_room(limits, &groups);
            if let Ok(ended) = timeout(ROOM_CHECK_INTERVAL, changed.changed()).await {
                break ended;
            }
        };
        if ended.is_err() {
            return;
        }
    }
}

impl NodeHandle {
    fn measure_room(&self, limits: StreamLimits, groups: &[GroupId]) {
        let used_bytes = groups.iter().map(|group| self.host().size_of(*group)).sum();
        let (disk, last) =
            (Space::of(&self.shared.data_directory).ok(), *self.shared.room.borrow());
        let lack = limits.judge(used_bytes, disk, last);
        if lack == last {
            return;
        }
        self.shared.room.send_replace(lack);
        let name = &self.shared.name;
        let (kind, text) = match lack {
            Some(LackOfRoom::Disk) => {
                ("full", format!("{name} refuses messages: its disk is nearly full"))
            }
            Some(LackOfRoom::Quota) => (
                "full",
                format!("{name} refuses messages: they take more than --streams-quota-bytes"),
            ),
            None => ("room", format!("{name} has room for messages again")),
        };
        warn!(used_bytes, free_bytes = disk.map(|it| it.free_bytes), "{text}");
        self.note(kind, name, text);
    }

    /// Why a member takes no more messages, as far as this node knows.
    pub(crate) fn lack_of_room(&self, store: StoreId) -> Option<LackOfRoom> {
        if store == self.store() {
            return *self.shared.room.borrow();
        }
        self.shared.neighbours.lack_of_room(store)
    }

    /// See [`synod_backend::Administration::has_room_for_appends`].
    pub(crate) fn have_hosts_room(&self, group: GroupId) -> bool {
        let has_room = |store| self.lack_of_room(store).is_none();
        match self.host().status().group(group) {
            // While the group moves, its old and its new hosts store every message.
            Some(own) => own.with_status(|it| it.group.membership.stores().all(has_room)),
            None => self.hosts_of(group).unwrap_or_default().into_iter().all(has_room),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use LackOfRoom::{Disk, Quota};

    const GIB: u64 = 1 << 30;

    #[test]
    fn the_reserve_is_a_quarter_of_a_small_disk_and_a_lack_ends_with_a_margin() {
        let judge = |free_bytes, total_bytes, last| {
            StreamLimits::default().judge(0, Some(Space { free_bytes, total_bytes }), last)
        };
        assert_eq!(judge(GIB, 100 * GIB, None), None);
        assert_eq!(judge(GIB - 1, 100 * GIB, None), Some(Disk));
        assert_eq!(judge(GIB, 100 * GIB, Some(Disk)), Some(Disk));
        assert_eq!(judge(GIB + GIB / 8, 100 * GIB, Some(Disk)), None);
        assert_eq!(judge(GIB / 4, GIB, None), None);
        assert_eq!(judge(GIB / 4 - 1, GIB, None), Some(Disk));
    }

    #[test]
    fn a_quota_counts_only_if_it_is_set() {
        assert_eq!(StreamLimits::default().judge(u64::MAX, None, None), None);
        let limits = StreamLimits { quota_bytes: Some(3200), reserve_bytes: None };
        assert_eq!(limits.judge(3200, None, None), None);
        assert_eq!(limits.judge(3201, None, None), Some(Quota));
        assert_eq!(limits.judge(3101, None, Some(Quota)), Some(Quota));
        assert_eq!(limits.judge(3100, None, Some(Quota)), None);
    }
}
