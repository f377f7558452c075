//! Requests of operators and clients, usually to a leader, sometimes to a store that they mistake
//! for one.

use super::{Checked, World};
use synod_consensus::{
    Change, LogIndex, Membership, Origin, QuorumSizes, ReadId, Replica, Role, StoreId,
};

impl World {
    /// Whether a store leads, as far as it knows.
    pub(crate) fn leads(&self, store: u64) -> bool {
        let replica = self.stores[store as usize - 1].replica.as_ref();
        replica.is_some_and(|it| it.soft_state().role == Role::Leader)
    }

    /// The store that leads under the highest ballot.
    pub(crate) fn leader(&self) -> Option<u64> {
        let replicas = self.stores.iter().filter_map(|store| store.replica.as_ref());
        let leaders = replicas.map(Replica::soft_state).filter(|it| it.role == Role::Leader);
        let newest = leaders.max_by_key(|it| it.ballot)?;
        newest.leader.map(|store| store.0)
    }

    /// A leader, not always the newest one, or anyone.
    fn whom_to_ask(&mut self) -> u64 {
        let anyone = self.anyone();
        let mut leaders: Vec<u64> = self.everyone().filter(|store| self.leads(*store)).collect();
        if leaders.is_empty() || self.rng.one_in(8) {
            return anyone;
        }
        let at = self.rng.below(leaders.len() as u64) as usize;
        leaders.swap_remove(at)
    }

    /// One thing that somebody asks for.
    pub(crate) fn send_request(&mut self) -> Checked {
        let store = self.whom_to_ask();
        let plan = &self.plan;
        let weights = [plan.proposals, plan.changes, plan.transfers, plan.compactions, plan.reads];
        let all: u64 = weights.iter().sum();
        if all == 0 {
            return Ok(());
        }
        let mut at = self.rng.below(all);
        let mut what = 0;
        while at >= weights[what] {
            at -= weights[what];
            what += 1;
        }
        match what {
            0 => self.propose(store),
            1 => self.change(store),
            2 => self.transfer(store),
            3 => self.compact(store),
            _ => self.read(store),
        }
    }

    fn origin(&mut self, store: u64) -> Origin {
        self.sequence += 1;
        Origin { store: StoreId(store), incarnation: 1, sequence: self.sequence }
    }

    fn propose(&mut self, store: u64) -> Checked {
        let times = if self.rng.one_in(self.plan.bursts_one_in) { 30 } else { 1 };
        for _ in 0..times {
            let origin = self.origin(store);
            let payload = bytes::Bytes::from(format!("{origin:?}"));
            let weight = payload.len();
            let waits = self.checker.waiting_bytes(store, &self.stores);
            let at = self.act(store, |replica, now| replica.propose(now, [(origin, payload)]))?;
            if let Some(Ok(at)) = at {
                self.checker.proposed(store, at, weight);
                self.count("proposed");
                if waits > self.plan.uncommitted_bytes_max {
                    return Err(format!("{store} takes more while {waits} bytes wait"));
                }
            }
        }
        Ok(())
    }

    fn change(&mut self, store: u64) -> Checked {
        let Some(change) = self.draw_change(store) else { return Ok(()) };
        let origin = self.origin(store);
        let taken =
            self.act(store, |replica, now| replica.propose_membership(now, origin, change))?;
        if let Some(Ok(_)) = taken {
            self.count("changed");
            self.schedule_fault(store);
        }
        Ok(())
    }

    /// A change that makes sense where this store's membership is in force, mostly.
    fn draw_change(&mut self, store: u64) -> Option<Change> {
        let replica = self.stores[store as usize - 1].replica.as_ref()?;
        let Membership { voters, learners, .. } = replica.membership().clone();
        let (voters, learners): (Vec<_>, Vec<_>) =
            (voters.into_iter().collect(), learners.into_iter().collect());
        let anyone = StoreId(self.anyone());
        let any_of = |world: &mut Self, some: &[StoreId]| {
            if some.is_empty() { anyone } else { world.rng.pick(some) }
        };
        let voter = any_of(self, &voters);
        let learner = any_of(self, &learners);
        Some(match self.rng.below(if self.plan.sizes { 10 } else { 8 }) {
            0 => Change::AddLearner(anyone),
            1 | 2 => Change::AddVoter(anyone),
            3 => Change::Promote(learner),
            4 => Change::Demote(voter),
            5 => Change::Remove(voter),
            6 | 7 => Change::Replace { voter, learner },
            8 => Change::Quorums(None),
            _ => {
                let elect = 1 + self.rng.below(voters.len() as u64) as u8;
                let commit = voters.len() as u8 + 1 - elect;
                Change::Quorums(Some(QuorumSizes { elect, commit }))
            }
        })
    }

    fn transfer(&mut self, store: u64) -> Checked {
        let to = StoreId(self.anyone());
        let taken = self.act(store, |replica, now| replica.transfer(now, to))?;
        if let Some(Ok(())) = taken {
            self.count("transferred");
            self.schedule_fault(store);
        }
        Ok(())
    }

    fn compact(&mut self, store: u64) -> Checked {
        let store = if self.rng.one_in(2) { store } else { self.anyone() };
        let left = self.rng.below(6);
        let compacted = self.act(store, |replica, now| {
            let first = replica.first_index();
            replica.compact(now, LogIndex(replica.committed().0.saturating_sub(left)));
            replica.first_index() > first
        })?;
        if compacted == Some(true) {
            self.count("compacted");
        }
        Ok(())
    }

    fn read(&mut self, store: u64) -> Checked {
        self.sequence += 1;
        let id = ReadId(self.sequence);
        let by_lease = self.plan.leases && self.rng.one_in(2);
        self.checker.asks(store, id, &self.stores);
        let taken = self.act(store, |replica, now| {
            let has_lease = replica.has_lease(now);
            let taken =
                if by_lease { replica.read_by_lease(now, id) } else { replica.read(now, id) };
            taken.map(|()| by_lease && has_lease)
        })?;
        match taken {
            Some(Ok(true)) => self.count("read by lease"),
            Some(Ok(false)) => self.count("read by quorum"),
            Some(Err(_)) | None => self.checker.not_asked(id),
        }
        Ok(())
    }
}
