//! Messages in commits. Every key space but the default one also stands for a data group.

use crate::atomicity::Committed;
use crate::plan::{CommitKind, Plan};
use crate::scenario::SetupFault;
use crate::sim::Sim;
use crate::streams::{Contents, shared};
use crate::violation::{Property, Violation};
use std::collections::BTreeSet;
use synod_consensus::GroupId;
use synod_mvcc::{IntentWrite, Messages, Reader};
use synod_partitions::{Batch, BatchRecipe};

/// The partitions in each group.
const PARTITIONS: u32 = 2;

impl Sim {
    /// Gives each participant of a commit a message with its number.
    pub(in crate::sim) fn add_messages(&self, plan: &mut Plan, number: usize) {
        if !self.scenario.transaction_kinds.messages || plan.kind == CommitKind::ThreePhase {
            return;
        }
        for (_, writes) in plan.writes.iter_mut().filter(|(group, _)| **group != GroupId::DEFAULT) {
            let batch = BatchRecipe {
                records: 1,
                timestamp_ms: number as i64,
                sequence: None,
                body: b"order",
            }
            .batch();
            let (lock, write) =
                Messages { partition: shared(number as u32 % PARTITIONS), time_ms: 1, batch }
                    .into_write();
            let is_unlocked = self.scenario.setup_fault == SetupFault::AppendWithoutLock;
            writes.push((if is_unlocked { format!("a/{number}").into() } else { lock }, write));
        }
    }

    /// The states of a group at the end of a run; none if it was deleted.
    pub(super) fn replicas(&self, group: GroupId) -> impl Iterator<Item = Reader> {
        let exists = self.key_spaces().contains(&group);
        let processes = self.stores.iter().filter_map(|store| store.process.as_ref());
        processes.filter(move |_| exists).map(move |it| it.members[&group].keyspace.reader())
    }

    /// Checks that every replica has exactly the messages of the commits that took effect, in the order of their decisions. Returns
    /// how many commits over several groups have any.
    pub(crate) fn check_orders(&self, committed: &[Committed<'_>]) -> Result<u64, Violation> {
        let mut orders = BTreeSet::new();
        for (group, index) in self
            .key_spaces()
            .into_iter()
            .flat_map(|group| (0..PARTITIONS).map(move |index| (group, index)))
        {
            let mut expected: Vec<_> = committed
                .iter()
                .filter_map(|it| Some((it, self.batch_of(it, group, index)?)))
                .collect();
            expected.sort_by_key(|(it, _)| it.written[&group].index);
            let decisions: Vec<_> = expected
                .iter()
                .filter_map(|(it, _)| Some(it.written.get(&GroupId::DEFAULT)?.index))
                .collect();
            let broken = |property, detail| Violation {
                property,
                at: self.now,
                detail: format!("partition {index} of {group:?} {detail}"),
            };
            if !decisions.is_sorted() {
                return Err(broken(
                    Property::StrictSerializability,
                    format!("has the commits that were decided at {decisions:?}"),
                ));
            }
            for state in self.replicas(group) {
                let found = Contents::read(&state, shared(index))
                    .map_err(|it| self.broken(it.to_string()))?;
                if !found.batches.iter().map(|it| &it.batch).eq(expected.iter().map(|it| it.1)) {
                    return Err(broken(
                        Property::Atomicity,
                        format!("has {} for {} commits", found.summary(), expected.len()),
                    ));
                }
            }
            orders.extend(decisions);
        }
        Ok(orders.len() as u64)
    }

    fn batch_of(&self, commit: &Committed<'_>, group: GroupId, index: u32) -> Option<&Batch> {
        let writes =
            &self.transaction_history.commits[commit.request].spec.parts.get(&group)?.part.writes;
        writes.iter().find_map(|(_, write)| match write {
            IntentWrite::Append(it) if it.partition.index == index => Some(&it.batch),
            _ => None,
        })
    }
}
