//! Checks that hold whatever a script does.

use super::disk::{Chosen, chosen};
use std::collections::BTreeMap;
use synod_consensus::{Ballot, HardState, LogIndex, ReadId, Replica, Role, StoreId};

/// Remembers what was ever seen of any store.
#[derive(Default)]
pub(crate) struct Checker {
    leaders: BTreeMap<Ballot, StoreId>,
    /// What stands at each position for good.
    decided: BTreeMap<LogIndex, Chosen>,
    /// What was ever written at a position under a ballot.
    written: BTreeMap<(LogIndex, Ballot), Chosen>,
    /// Reads under way: what was committed anywhere when they were asked.
    reads: BTreeMap<ReadId, LogIndex>,
}

impl Checker {
    /// Checks one store; each is checked after whatever happens to it.
    pub(crate) fn check(
        &mut self,
        store: StoreId,
        replica: &Replica,
        on_disk: HardState,
    ) -> Result<(), String> {
        self.check_leader(store, replica)?;
        if replica.promised() < on_disk.promised {
            let (promised, before) = (replica.promised(), on_disk.promised);
            return Err(format!("store {store} promised {before}, and knows only of {promised}"));
        }
        for at in replica.first_in_memory().0..=replica.last_index().0 {
            self.check_position(store, replica, LogIndex(at))?;
        }
        Ok(())
    }

    fn check_leader(&mut self, store: StoreId, replica: &Replica) -> Result<(), String> {
        let state = replica.soft_state();
        if state.role != Role::Leader {
            return Ok(());
        }
        // One vote a term: in Raft the round alone names a leadership.
        let one = self.leaders.range(Ballot::new(state.ballot.round, StoreId::NONE)..);
        let raft = replica.config().protocol == synod_consensus::Protocol::Raft;
        let other = one
            .take_while(|(ballot, _)| ballot.round == state.ballot.round)
            .find(|(ballot, leader)| **leader != store && (raft || **ballot == state.ballot));
        if let Some((_, other)) = other {
            return Err(format!("{other} and {store} both led in round {}", state.ballot.round));
        }
        self.leaders.insert(state.ballot, store);
        Ok(())
    }

    fn check_position(
        &mut self,
        store: StoreId,
        replica: &Replica,
        at: LogIndex,
    ) -> Result<(), String> {
        let entry = replica.entry(at).expect("it is in memory");
        let stands = chosen(entry);
        let written = self.written.entry((at, entry.ballot)).or_insert_with(|| stands.clone());
        if *written != stands {
            return Err(format!("two different entries at {at} under {}", entry.ballot));
        }
        if at > replica.committed() {
            return Ok(());
        }
        let decided = self.decided.entry(at).or_insert_with(|| stands.clone());
        if *decided != stands {
            let (one, other) = (text(decided), text(&stands));
            return Err(format!("{one} was committed at {at}, and store {store} commits {other}"));
        }
        Ok(())
    }

    /// Everything that is committed anywhere ends here.
    pub(crate) fn committed(&self) -> LogIndex {
        self.decided.keys().next_back().copied().unwrap_or_default()
    }

    /// A read was asked for: it must see everything that is committed by now.
    pub(crate) fn read_asked(&mut self, id: ReadId) {
        let least = self.committed();
        self.reads.insert(id, least);
    }

    /// A read is answered from the state at `index`; says why that is wrong, if it is.
    pub(crate) fn read_ready(&mut self, id: ReadId, index: LogIndex) -> Option<String> {
        let least = self.reads.remove(&id).expect("each read has one outcome");
        (index < least).then(|| format!("read {} sees {index}, but {least} was committed", id.0))
    }
}

fn text((kind, _, payload): &Chosen) -> String {
    super::print::content(*kind, payload)
}
