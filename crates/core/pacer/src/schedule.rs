//! Decides when a group's bulk work may go on. It takes the time as a value.

use crate::limits::{LONG_WRITE_BYTES, PACED_FOR, WAIT_MAX};
use crate::share::Share;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use synod_consensus::GroupId;
use synod_random::SplitMix64;

/// The weight of the newest write in the estimate of what a byte costs.
const COST_WEIGHT: f64 = 0.25;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Schedule {
    share: Share,
    /// The last small writes of two different groups, the later one first.
    small: [Option<(GroupId, Instant)>; 2],
    /// Until when bulk work is known to run or to wait.
    bulk_until: Option<Instant>,
    /// The groups that have written bulk data beside small writes within the last seconds.
    accounts: BTreeMap<GroupId, Account>,
    /// Groups that count as the first of them.
    joined: BTreeSet<GroupId>,
    random: SplitMix64,
}

/// What a group owes for its bulk data.
#[derive(Debug)]
struct Account {
    seconds_per_byte: f64,
    /// The end of the pauses for what this node has written, whichever node admitted it.
    paid_at: Instant,
    /// The same for what it admitted last, which may not be written yet.
    spaced_at: Instant,
}

impl Schedule {
    pub(crate) fn new(share_min: f64, seed: u64) -> Self {
        let (share, random) = (Share::at_least(share_min), SplitMix64::new(seed));
        let (accounts, joined) = Default::default();
        Self { share, small: [None; 2], bulk_until: None, accounts, joined, random }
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

    pub(crate) fn share(&self) -> f64 {
        self.share.value()
    }

    /// Until when the bulk work of a group is paced, if it is now.
    pub(crate) fn paced_until(&self, group: GroupId, now: Instant) -> Option<Instant> {
        let owner = self.owner(group);
        let (_, written) = self.small.iter().flatten().find(|(other, _)| *other != owner)?;
        Some(*written + PACED_FOR).filter(|until| now < *until && self.share() < 1.0)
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
        self.share.observe(took, self.bulk_until.is_some_and(|until| now < until));
    }

    /// Reports that the disk `took` so long for bulk data of a group.
    pub(crate) fn wrote_bulk(
        &mut self,
        group: GroupId,
        bytes: usize,
        took: Duration,
        now: Instant,
    ) {
        self.accounts.retain(|_, account| now < account.paid_at + WAIT_MAX);
        let pause = self.pause_after(group, weighed(took, bytes), now);
        let cost = took.as_secs_f64() / bytes.max(1) as f64;
        let new = Account { seconds_per_byte: cost, paid_at: now, spaced_at: now };
        let account = self.accounts.entry(group).or_insert(new);
        account.seconds_per_byte += COST_WEIGHT * (cost - account.seconds_per_byte);
        account.paid_at = (account.paid_at.max(now) + pause).min(now + WAIT_MAX);
    }

    /// Admits bulk data of a group, or says when to ask again.
    pub(crate) fn admit(
        &mut self,
        group: GroupId,
        bytes: usize,
        now: Instant,
    ) -> Result<(), Instant> {
        let (Some(paced_until), Some(account)) =
            (self.paced_until(group, now), self.accounts.get(&group))
        else {
            return Ok(());
        };
        let due = account.paid_at.max(account.spaced_at);
        if now < due {
            return Err(due.min(paced_until));
        }
        let expected = Duration::from_secs_f64(account.seconds_per_byte * bytes as f64);
        let spaced_at = now + self.pause_after(group, weighed(expected, bytes), now);
        self.accounts.entry(group).and_modify(|account| account.spaced_at = spaced_at);
        Ok(())
    }

    /// The pause that a group owes for bulk work that has just ended. It varies by half, so that nodes do not go on together.
    pub(crate) fn pause_after(&mut self, group: GroupId, work: Duration, now: Instant) -> Duration {
        if self.paced_until(group, now).is_none() {
            return Duration::ZERO;
        }
        let variation = 0.5 + self.random.below(1000) as f64 / 1000.0;
        let pause = self.share.pause_after(work).mul_f64(variation).min(WAIT_MAX);
        self.bulk_until = self.bulk_until.max(Some(now + pause + PACED_FOR));
        pause
    }
}

/// The duration with which a write counts: see [`LONG_WRITE_BYTES`].
fn weighed(took: Duration, bytes: usize) -> Duration {
    took.mul_f64((bytes as f64 / LONG_WRITE_BYTES as f64).clamp(1.0, 2.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: GroupId = GroupId::DEFAULT;
    const BULK: GroupId = GroupId(16);
    const MIB: usize = 1 << 20;
    const MS: Duration = Duration::from_millis(1);

    /// For ten seconds `writer` has a delayed small write now and then, and `BULK` always has a MiB, which takes 4 ms.
    /// Returns the share of the time that `BULK` has got.
    fn share_beside(writer: GroupId, small_period: u32) -> f64 {
        let (mut schedule, start) = (Schedule::new(0.1, 1), Instant::now());
        let (mut written_at, mut admitted) = (None, 0);
        for tick in 0..10_000 {
            let now = start + tick * MS;
            if tick % small_period == 0 {
                let is_delayed = tick / small_period % 10 == 9;
                schedule.wrote_small(&[writer], if is_delayed { 10 * MS } else { MS }, now);
            }
            if written_at.take_if(|at| *at <= now).is_some() {
                schedule.wrote_bulk(BULK, MIB, 4 * MS, now);
            }
            if written_at.is_none() && schedule.admit(BULK, MIB, now).is_ok() {
                (written_at, admitted) = (Some(now + 4 * MS), admitted + 1);
            }
        }
        f64::from(admitted) * 4.0 / 10_000.0
    }

    #[test]
    fn bulk_data_gets_its_share_beside_small_writes_of_another_group() {
        // Writes of this size count twice.
        let share = 2.0 * share_beside(SMALL, 2);
        assert!((0.07..0.12).contains(&share), "{share}");
    }

    #[test]
    fn own_small_writes_and_rare_ones_hardly_slow_it_down() {
        assert!(share_beside(BULK, 2) > 0.99);
        assert!(share_beside(SMALL, 2000) > 0.9);
    }

    #[test]
    fn groups_that_count_as_one_pace_only_others() {
        let (mut schedule, now) = (Schedule::new(0.1, 1), Instant::now());
        schedule.count_as_one([BULK, GroupId(17), GroupId(18)].into());
        let paced = |schedule: &Schedule| {
            [1, 16, 17, 19].map(|group| schedule.paced_until(GroupId(group), now).is_some())
        };
        schedule.wrote_small(&[GroupId(17), GroupId(18)], MS, now);
        assert_eq!(paced(&schedule), [true, false, false, true]);
        schedule.wrote_small(&[SMALL], MS, now);
        assert_eq!(paced(&schedule), [true; 4]);
    }

    #[test]
    fn no_group_pays_for_another_and_a_debt_ends_with_the_small_writes() {
        let (mut schedule, now) = (Schedule::new(0.1, 1), Instant::now());
        schedule.wrote_small(&[SMALL, BULK], MS, now);
        schedule.wrote_bulk(BULK, MIB, 100 * MS, now);
        assert_eq!(schedule.admit(GroupId(17), MIB, now), Ok(()));
        assert_eq!(schedule.admit(BULK, MIB, now), Err(now + PACED_FOR));
        assert_eq!(schedule.admit(BULK, MIB, now + PACED_FOR), Ok(()));
    }

    #[test]
    fn those_that_have_waited_are_admitted_one_at_a_time() {
        let (mut schedule, start) = (Schedule::new(0.1, 1), Instant::now());
        schedule.wrote_small(&[SMALL], MS, start);
        schedule.wrote_bulk(BULK, MIB, MS, start);
        let due = schedule.admit(BULK, MIB, start).unwrap_err();
        assert_eq!(schedule.admit(BULK, MIB, due), Ok(()));
        assert!(schedule.admit(BULK, MIB, due).is_err());
    }

    #[test]
    fn the_groups_of_every_cluster_do_not_pace_each_other() {
        let (mut schedule, now) = (Schedule::new(0.1, 1), Instant::now());
        schedule.wrote_small(&[GroupId::META], MS, now);
        assert_eq!(schedule.pause_after(GroupId::DEFAULT, MS, now), Duration::ZERO);
        assert!(schedule.pause_after(BULK, MS, now) > 4 * MS);
    }
}
