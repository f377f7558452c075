//! Decides when a group's bulk work may go on. It takes the time as a value.

use crate::limits::{PRESENT_FOR, WAIT_MAX};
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
    /// The end of the pauses that it owes for what this node has written, whichever node admitted it.
    due: Option<Instant>,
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

    /// Reports that the disk `took` so long for bulk data of a group.
    pub(crate) fn wrote_bulk(&mut self, group: GroupId, took: Duration, now: Instant) {
        self.written_at = Some(now);
        let pause = self.pause_after(group, took, 1.0, now);
        if let Some(work) = self.bulk.get_mut(&group).filter(|_| !pause.is_zero()) {
            // Work that was admitted before a pause has ended does not shorten it.
            let due = work.due.map_or(now, |due| now.max(due + took));
            work.due = Some((due + pause).min(now + WAIT_MAX));
        }
    }

    /// For how long further bulk data of a group must wait.
    pub(crate) fn delay(&self, group: GroupId, now: Instant) -> Duration {
        let due = self.bulk.get(&group).and_then(|work| work.due);
        let due = due.filter(|_| self.share_of(group, now) < 1.0);
        due.map_or(Duration::ZERO, |due| due.saturating_duration_since(now))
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
        let work = self.bulk.entry(group).or_insert(BulkWork { until: now, due: None });
        work.until = work.until.max(now + pause + PRESENT_FOR);
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: GroupId = GroupId::DEFAULT;
    const BULK: GroupId = GroupId(16);
    const MS: Duration = Duration::from_millis(1);
    const TARGET: Duration = Duration::from_millis(25);

    /// For twenty seconds `writer` has 20 small writes a second, and each of the clients of `BULK` always has a piece, which takes
    /// 4 ms. Returns the share of the time that `BULK` has got in the last ten.
    fn share_beside(writer: GroupId, took: Duration, clients: u32) -> f64 {
        let (mut schedule, start) = (Schedule::new(0.1, TARGET), Instant::now());
        let (mut queued_ms, mut busy_ms) = (0, 0);
        for tick in 0..20_000 {
            let now = start + tick * MS;
            if tick % 50 == 49 {
                schedule.wrote_small(&[writer], took, now);
            }
            if queued_ms > 0 {
                (queued_ms, busy_ms) = (queued_ms - 1, busy_ms + u32::from(tick >= 10_000));
                if queued_ms % 4 == 0 {
                    schedule.wrote_bulk(BULK, 4 * MS, now);
                }
            }
            if queued_ms % 4 == 0 && schedule.delay(BULK, now).is_zero() {
                queued_ms = 4 * clients;
            }
        }
        f64::from(busy_ms) / 10_000.0
    }

    /// A schedule whose share has shrunk because of these groups.
    fn after_late_writes(groups: &[GroupId], joined: &[u64]) -> (Schedule, Instant) {
        let (mut schedule, now) = (Schedule::new(0.1, TARGET), Instant::now());
        schedule.count_as_one(joined.iter().copied().map(GroupId).collect());
        schedule.wrote_bulk(GroupId(99), MS, now);
        (0..2).for_each(|_| schedule.wrote_small(groups, 2 * TARGET, now));
        (schedule, now)
    }

    #[test]
    fn bulk_data_keeps_its_least_share_beside_late_writes_of_another_group() {
        for clients in [1, 4] {
            let share = share_beside(SMALL, 2 * TARGET, clients);
            assert!((0.08..0.13).contains(&share), "{clients} clients get {share}");
        }
    }

    #[test]
    fn punctual_writes_and_its_own_do_not_slow_it_down() {
        assert!(share_beside(SMALL, TARGET, 1) > 0.99);
        assert!(share_beside(BULK, 2 * TARGET, 1) > 0.99);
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
        schedule.wrote_bulk(BULK, MS, now);
        (0..2).for_each(|_| schedule.wrote_small(&[BULK], 2 * TARGET, now));
        assert!(schedule.share(now) >= 1.0);
    }

    #[test]
    fn a_thread_keeps_below_its_greatest_share_only_while_clients_write() {
        let pauses = |share_min| {
            let (mut schedule, now) = (Schedule::new(share_min, TARGET), Instant::now());
            schedule.wrote_bulk(BULK, MS, now);
            [now, now + PRESENT_FOR].map(|at| schedule.pause_after(BULK, MS, 0.5, at))
        };
        assert_eq!(pauses(0.1), [MS, Duration::ZERO]);
        assert_eq!(pauses(1.0), [Duration::ZERO; 2]);
    }

    #[test]
    fn no_group_pays_for_another_and_a_debt_ends_with_the_small_writes() {
        let (mut schedule, now) = after_late_writes(&[SMALL, BULK], &[]);
        schedule.wrote_bulk(BULK, 10 * WAIT_MAX, now);
        assert_eq!(schedule.delay(GroupId(17), now), Duration::ZERO);
        assert_eq!(schedule.delay(BULK, now), WAIT_MAX);
        assert_eq!(schedule.delay(BULK, now + PRESENT_FOR), Duration::ZERO);
    }
}
