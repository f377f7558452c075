//! The reference model's transactions: every compare uses a copy of the state before the first
//! write.

use super::query::is_newest;
use super::{ReferenceModel, check_length};
use crate::{
    Compare, CompareOperator, CompareTarget, DeleteReply, KeyRange, Move, Put, Range, Refusal, Txn,
    TxnOperation, TxnOperationReply, TxnReply,
};
use bytes::Bytes;
use std::cmp::Ordering;

impl ReferenceModel {
    /// Evaluates a read-only transaction.
    pub fn read_only_txn(&self, txn: &Txn) -> Result<TxnReply, Refusal> {
        assert!(txn.is_read_only(), "a transaction with writes must be applied as a command");
        self.check_txn(txn)?;
        Ok(self.clone().run(txn, self))
    }

    /// Evaluates a read-only transaction, ignoring intents.
    pub fn read_only_txn_stale(&self, txn: &Txn) -> Result<TxnReply, Refusal> {
        let mut unlocked = self.clone();
        unlocked.transactions.intents.clear();
        unlocked.read_only_txn(txn)
    }

    /// Refuses a transaction that an intent blocks. In this transaction and in the nested ones that
    /// are executed, all compares are checked first, then all operations.
    fn check_intents(&self, txn: &Txn) -> Result<(), Refusal> {
        self.check_compares(txn)?;
        self.check_operations(txn)
    }

    fn check_compares(&self, txn: &Txn) -> Result<(), Refusal> {
        for compare in &txn.compares {
            self.check_readable(&compare.range)?;
        }
        for operation in self.branch(txn) {
            if let TxnOperation::Txn(txn) = operation {
                self.check_compares(txn)?;
            }
        }
        Ok(())
    }

    fn check_operations(&self, txn: &Txn) -> Result<(), Refusal> {
        for operation in self.branch(txn) {
            match operation {
                TxnOperation::Range(range) if is_newest(range) => {
                    self.check_readable(&range.range)?;
                }
                TxnOperation::Range(_) => {}
                TxnOperation::Put(put) => {
                    self.check_writable(&KeyRange::single(put.key.clone()))?
                }
                TxnOperation::Delete(delete) => self.check_writable(&delete.range)?,
                TxnOperation::Move(moved) => {
                    moved.ranges().iter().try_for_each(|it| self.check_writable(it))?
                }
                TxnOperation::Txn(txn) => self.check_operations(txn)?,
            }
        }
        Ok(())
    }

    /// Refuses a transaction that must not be executed. Checks all intents first, then all puts,
    /// then all ranges.
    pub(super) fn check_txn(&self, txn: &Txn) -> Result<(), Refusal> {
        self.check_intents(txn)?;
        let (mut puts, mut ranges) = (Vec::new(), Vec::new());
        self.gather(txn, &mut puts, &mut ranges);
        for put in puts {
            check_length(&put)?;
            self.check_kept(&put)?;
            self.check_lease(&put)?;
        }
        for range in ranges {
            self.check_revision_in_txn(range.revision)?;
        }
        Ok(())
    }

    fn gather<'a>(&self, txn: &'a Txn, puts: &mut Vec<Put>, ranges: &mut Vec<&'a Range>) {
        for operation in self.branch(txn) {
            match operation {
                TxnOperation::Put(put) => puts.push(put.clone()),
                TxnOperation::Move(moved) => {
                    puts.extend(self.moves(moved).into_iter().map(|(_, put)| put))
                }
                TxnOperation::Range(range) => ranges.push(range),
                TxnOperation::Delete(_) => {}
                TxnOperation::Txn(txn) => self.gather(txn, puts, ranges),
            }
        }
    }

    pub(super) fn run(&mut self, txn: &Txn, before: &Self) -> TxnReply {
        let mut replies = Vec::new();
        for operation in before.branch(txn) {
            replies.push(match operation {
                TxnOperation::Range(range) => TxnOperationReply::Range(self.read(range)),
                TxnOperation::Put(put) => TxnOperationReply::Put(self.put(put)),
                TxnOperation::Delete(delete) => TxnOperationReply::Delete(self.delete(delete)),
                TxnOperation::Txn(txn) => TxnOperationReply::Txn(self.run(txn, before)),
                TxnOperation::Move(moved) => {
                    let moves = before.moves(moved);
                    for (key, put) in &moves {
                        self.put(put);
                        self.delete_key(key);
                    }
                    TxnOperationReply::Delete(DeleteReply {
                        deleted: moves.len() as u64,
                        previous: Vec::new(),
                    })
                }
            });
        }
        TxnReply { succeeded: before.succeeds(txn), replies }
    }

    /// Each key that a move deletes, with the put of its new name.
    fn moves(&self, moved: &Move) -> Vec<(Bytes, Put)> {
        let of_key = |kv: &crate::KeyValue| {
            let rest = kv.key.strip_prefix(&moved.from[..]).filter(|rest| !rest.is_empty())?;
            let key = [&moved.to, rest].concat().into();
            let has_stamp = kv.value.first() == moved.stamp.first();
            let kept = kv.value.iter().skip(if has_stamp { moved.stamp.len() } else { 0 });
            let value = moved.stamp.iter().chain(kept).copied().collect();
            Some((kv.key.clone(), Put { key, value, ..Put::default() }))
        };
        self.live.values().filter_map(of_key).collect()
    }

    fn branch<'a>(&self, txn: &'a Txn) -> &'a [TxnOperation] {
        if self.succeeds(txn) { &txn.success } else { &txn.failure }
    }

    fn succeeds(&self, txn: &Txn) -> bool {
        txn.compares.iter().all(|compare| self.holds(compare))
    }

    fn last_change(&self, range: &KeyRange) -> crate::Revision {
        if range.end != crate::RangeEnd::Single {
            return self.revision;
        }
        let last = self.history.iter().rfind(|event| *event.key() == range.start);
        last.map_or(crate::Revision(0), crate::Event::revision).max(self.compact_revision())
    }

    pub(crate) fn holds(&self, compare: &Compare) -> bool {
        let keys = self.keys_within(&compare.range);
        let last_change = |given| self.last_change(&compare.range).cmp(given);
        let orders: Vec<Ordering> = if keys.is_empty() {
            match &compare.target {
                CompareTarget::LastChange(given) => vec![last_change(given)],
                CompareTarget::Version(given) => vec![0.cmp(given)],
                CompareTarget::Create(given) | CompareTarget::Mod(given) => vec![0.cmp(&given.0)],
                CompareTarget::Lease(given) => vec![0.cmp(&given.0)],
                CompareTarget::Value(_) => return false,
                CompareTarget::Count(given) | CompareTarget::KeyBytes(given) => vec![0.cmp(given)],
            }
        } else {
            let order = |kv: &crate::KeyValue| match &compare.target {
                CompareTarget::Version(given) => kv.version.cmp(given),
                CompareTarget::Create(given) => kv.create_revision.cmp(given),
                CompareTarget::Mod(given) => kv.mod_revision.cmp(given),
                CompareTarget::Lease(given) => kv.lease.0.cmp(&given.0),
                CompareTarget::Value(given) => kv.value.cmp(given),
                CompareTarget::LastChange(given) => last_change(given),
                CompareTarget::Count(given) => (keys.len() as u64).cmp(given),
                CompareTarget::KeyBytes(given) => (kv.key.len() as u64).cmp(given),
            };
            keys.iter().map(order).collect()
        };
        orders.into_iter().all(|order| match compare.operator {
            CompareOperator::Equal => order.is_eq(),
            CompareOperator::NotEqual => order.is_ne(),
            CompareOperator::Greater => order.is_gt(),
            CompareOperator::Less => order.is_lt(),
        })
    }
}
