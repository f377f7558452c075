//! Decides when a group's bulk work may go on. It takes the time as a value.

use crate::limits::{PRESENT_FOR, REQUEST_TIME_MAX, WAIT_MAX};
use crate::share::Share;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use synod_consensus::GroupId;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Schedule {
    share: Share,
    /// The last small writes of two different groups, the later one first.
    small: [Option<(GroupId, Instant)>; 2],
    /// When a client's write of any size was last synced.
    written_at: Option<Instant>,
    /// The recent bulk work of each group.
    bulk: BTreeMap<GroupId, BulkWork>,
    /// Groups that count as the first of them.
    joined: BTreeSet<GroupId>,
}

#[derive(Clone, Copy, Debug)]
struct BulkWork {
    /// Until when it is known to run or to wait.
    until: Instant,
    /// The moving average of the time that its requests take after their turn has come.
    request: Duration,
}

impl Schedule {
    pub(crate) fn new(share_min: f64, target: Duration) -> Self {
        let (share, (bulk, joined)) = (Share::new(share_min, target), Default::default());
        Self { share, small: [None; 2], written_at: None, bulk, joined }
    }

    pub(crate) fn count_as_one(&mut self, groups: BTreeSet<GroupId>) {
        self.joined = groups;
    }

    /// The group whose small writes are a group's own. The groups of every cluster share an engine, so they count as one.
    fn owner(&self, group: GroupId) -> GroupId {
        match self.joined.first() {
            Some(first) if self.joined.contains(&group) => *first,
            _ if group == GroupId::META => GroupId::DEFAULT,
            _ => group,
        }
    }

    pub(crate) fn share(&self, now: Instant) -> f64 {
        self.share.value(now)
    }

    /// The share of a group's bulk work: 1 unless another group has small writes.
    pub(crate) fn share_of(&self, group: GroupId, now: Instant) -> f64 {
        let owner = self.owner(group);
        let other = self.small.iter().flatten().find(|(other, _)| *other != owner);
        if other.is_some_and(|(_, at)| now < *at + PRESENT_FOR) { self.share(now) } else { 1.0 }
    }

    /// The share of a thread's work, which takes at most `share_max` while clients of any group write.
    pub(crate) fn share_of_thread(&self, group: GroupId, share_max: f64, now: Instant) -> f64 {
        let is_written = self.written_at.is_some_and(|at| now < at + PRESENT_FOR);
        let share_max = if is_written { share_max.max(self.share.min()) } else { 1.0 };
        self.share_of(group, now).min(share_max)
    }

    /// Reports small writes of these groups, the slowest of which `took` so long from the queue to the end of the sync.
    pub(crate) fn wrote_small(&mut self, groups: &[GroupId], took: Duration, now: Instant) {
        for group in groups {
            let group = self.owner(*group);
            if self.small[0].is_some_and(|(last, _)| last != group) {
                self.small[1] = self.small[0];
            }
            self.small[0] = Some((group, now));
        }
        self.written_at = Some(now);
        self.bulk.retain(|_, work| now < work.until + took + WAIT_MAX);
        let mut beside = self.bulk.iter().filter(|(_, work)| now < work.until + took).peekable();
        let is_beside_bulk = beside.peek().is_some();
        let is_of_others = |bulk| groups.iter().any(|it| self.owner(*it) != self.owner(bulk));
        // A write that only its own group's bulk work has delayed would gain nothing from a smaller share.
        if !is_beside_bulk || beside.any(|(group, _)| is_of_others(*group)) {
            self.share.observe(took, is_beside_bulk, now);
        }
    }

    /// Reports that this node has synced bulk data of a group, whichever node admitted it.
    pub(crate) fn wrote_bulk(&mut self, group: GroupId, now: Instant) {
        self.written_at = Some(now);
        self.works_until(group, now);
    }

    /// Reports that a bulk request `took` so long after its turn had come.
    pub(crate) fn served(&mut self, group: GroupId, took: Duration, now: Instant) {
        let average = &mut self.works_until(group, now).request;
        *average = (3 * *average + took.min(REQUEST_TIME_MAX)) / 4;
    }

    /// The pause before a bulk request. Each client is then served for its share of the time, so fewer requests are in flight:
    /// with many clients, queues shrink much more than throughput does.
    pub(crate) fn pause_before(&mut self, group: GroupId, now: Instant) -> Duration {
        let request = self.works_until(group, now).request;
        self.pause_after(group, request, 1.0, now)
    }

    /// The pause that a group owes for bulk work that has just ended.
    pub(crate) fn pause_after(
        &mut self,
        group: GroupId,
        work: Duration,
        share_max: f64,
        now: Instant,
    ) -> Duration {
        let share = self.share_of_thread(group, share_max, now);
        let pause = work.mul_f64(1.0 / share - 1.0).min(WAIT_MAX);
        self.works_until(group, now + pause);
        pause
    }

    fn works_until(&mut self, group: GroupId, end: Instant) -> &mut BulkWork {
        let work =
            self.bulk.entry(group).or_insert(BulkWork { until: end, request: Duration::ZERO });
        work.until = work.until.max(end + PRESENT_FOR);
        work
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: GroupId = GroupId::DEFAULT;
    const BULK: GroupId = GroupId(16);
    const MS: Duration = Duration::from_millis(1);
    const TARGET: Duration = Duration::from_millis(25);

    /// For twenty seconds `writer` has 20 small writes a second, and each client of `BULK` sends one request after the other, which
    /// takes the disk 4 ms. Returns the share of the time in which the disk was busy in the last ten, and its mean queue length.
    fn load_beside(writer: GroupId, took: Duration, clients: usize) -> (f64, f64) {
        let (mut schedule, start) = (Schedule::new(0.1, TARGET), Instant::now());
        let (mut turns, mut busy_ms, mut queued_ms, mut progress_ms) =
            (vec![start; clients], 0, 0, 0);
        for tick in 0..20_000 {
            let now = start + tick * MS;
            if tick % 50 == 49 {
                schedule.wrote_small(&[writer], took, now);
            }
            turns.sort();
            if progress_ms == 4 {
                schedule.served(BULK, now - turns[0], now);
                (turns[0], progress_ms) = (now + schedule.pause_before(BULK, now), 0);
            }
            let queued = turns.iter().filter(|turn| **turn <= now).count();
            progress_ms += queued.min(1);
            if tick >= 10_000 {
                (busy_ms, queued_ms) = (busy_ms + queued.min(1), queued_ms + queued);
            }
        }
        (busy_ms as f64 / 10_000.0, queued_ms as f64 / 10_000.0)
    }

    /// A schedule whose share has shrunk because of these groups.
    fn after_late_writes(groups: &[GroupId], joined: &[u64]) -> (Schedule, Instant) {
        let (mut schedule, now) = (Schedule::new(0.1, TARGET), Instant::now());
        schedule.count_as_one(joined.iter().copied().map(GroupId).collect());
        schedule.wrote_bulk(GroupId(99), now);
        (0..2).for_each(|_| schedule.wrote_small(groups, 2 * TARGET, now));
        (schedule, now)
    }

    #[test]
    fn bulk_data_keeps_its_least_share_beside_late_writes_of_another_group() {
        let (busy, _) = load_beside(SMALL, 2 * TARGET, 1);
        assert!((0.08..0.13).contains(&busy), "it gets {busy}");
    }

    #[test]
    fn the_queue_of_many_clients_shrinks_more_than_their_throughput() {
        let (busy, queued) = load_beside(SMALL, 2 * TARGET, 40);
        assert!(busy > 0.6 && queued < 6.0, "they get {busy}, and {queued} are queued");
    }

    #[test]
    fn punctual_writes_and_its_own_do_not_slow_it_down() {
        assert!(load_beside(SMALL, TARGET, 1).0 > 0.99);
        assert!(load_beside(BULK, 2 * TARGET, 1).0 > 0.99);
    }

    #[test]
    fn groups_that_count_as_one_pace_only_others() {
        let paced = |groups: &[GroupId]| {
            let (schedule, now) = after_late_writes(groups, &[16, 17, 18]);
            [1, 16, 17, 19].map(|group| schedule.share_of(GroupId(group), now) < 1.0)
        };
        assert_eq!(paced(&[GroupId(17), GroupId(18)]), [true, false, false, true]);
        assert_eq!(paced(&[GroupId(17), SMALL]), [true; 4]);
        assert_eq!(paced(&[GroupId::META]), [false, true, true, true]);
    }

    /// Uploads alone make their own commits late. They must not be at the least share when the first put comes.
    #[test]
    fn writes_that_are_late_beside_their_own_bulk_work_leave_the_share_whole() {
        let (mut schedule, now) = (Schedule::new(0.1, TARGET), Instant::now());
        schedule.wrote_bulk(BULK, now);
        (0..2).for_each(|_| schedule.wrote_small(&[BULK], 2 * TARGET, now));
        assert!(schedule.share(now) >= 1.0);
    }

    #[test]
    fn a_thread_keeps_below_its_greatest_share_only_while_clients_write() {
        let pauses = |share_min| {
            let (mut schedule, now) = (Schedule::new(share_min, TARGET), Instant::now());
            schedule.wrote_bulk(BULK, now);
            [now, now + PRESENT_FOR].map(|at| schedule.pause_after(BULK, MS, 0.5, at))
        };
        assert_eq!(pauses(0.1), [MS, Duration::ZERO]);
        assert_eq!(pauses(1.0), [Duration::ZERO; 2]);
    }

    #[test]
    fn no_request_pays_for_another_group_or_node_and_pauses_end_with_the_small_writes() {
        let (mut schedule, now) = after_late_writes(&[SMALL, BULK], &[]);
        schedule.served(BULK, 100 * WAIT_MAX, now);
        schedule.wrote_bulk(GroupId(17), now);
        assert_eq!(schedule.pause_before(GroupId(17), now), Duration::ZERO);
        assert!((MS..REQUEST_TIME_MAX).contains(&schedule.pause_before(BULK, now)));
        assert_eq!(schedule.pause_before(BULK, now + PRESENT_FOR), Duration::ZERO);
    }
}
