//! Leadership priorities: which store should lead if several could.
//!
//! # Invariants
//! A priority delays a campaign and never forbids it: every voter campaigns in the end, and a
//! leader that finds no better store leads on.

use crate::coverage::CoverageMark;
use crate::replica::{Replica, State};
use crate::{PRIORITY_HIGHEST, StoreId};
use std::time::Duration;

/// For each step below the highest priority a store waits this fraction of an election timeout
/// longer: a step must be longer than a campaign (a few round trips), and all steps together no
/// longer than two timeouts.
const STEP_DIVISOR: u32 = 4;

/// How long a leader waits, in election timeouts, after it took over or last tried, before it
/// transfers leadership to a store with a higher priority. So a better store that keeps failing
/// costs little, and one that has just come back has time to prove itself.
const PRIORITY_CHECK_ELECTION_TIMEOUTS: u32 = 10;

impl Replica {
    /// How much longer this store waits before it campaigns than one with the highest priority.
    pub(crate) fn priority_delay(&self) -> Duration {
        let priority = if self.declines { 0 } else { self.config.priority };
        let below = PRIORITY_HIGHEST.saturating_sub(priority);
        if below == 0 {
            return Duration::ZERO;
        }
        self.config.election_timeout / STEP_DIVISOR * u32::from(below)
    }

    /// Transfers leadership to a voter that has a higher priority and has caught up.
    pub(crate) fn transfer_to_higher_priority(&mut self) {
        let timeout = self.config.election_timeout * PRIORITY_CHECK_ELECTION_TIMEOUTS;
        let Some(leadership) = self.leadership() else { return };
        let early = self.now.since(leadership.priority_checked_at) < timeout;
        if early || leadership.transfer.is_some() || !self.may_change() {
            return;
        }
        if let Some(store) = self.higher_priority_voter() {
            self.reach(CoverageMark::HandedToHigherPriority);
            self.begin_transfer(store);
        }
        if let State::Leader(leadership) = &mut self.state {
            leadership.priority_checked_at = self.now;
        }
    }

    fn higher_priority_voter(&self) -> Option<StoreId> {
        let leadership = self.leadership()?;
        let rank = |store: &StoreId| {
            let progress = leadership.progress.get(store).filter(|it| !it.declines())?;
            Some((progress.standing?.priority.min(PRIORITY_HIGHEST), progress.matched))
        };
        let better = |store: &StoreId| {
            let priority = rank(store).map(|(priority, _)| priority);
            priority.is_some_and(|it| it > self.config.priority) && self.has_caught_up(*store)
        };
        let voters = self.log.membership().voters.iter().copied();
        voters.filter(|store| better(store)).max_by_key(rank)
    }
}
