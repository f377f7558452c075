//! Records which operations read and wrote which keys, and at which log positions: the conflicts of
//! a run.

use crate::graph::{EdgeReason, Graph, Node};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::rc::Rc;
use synod_consensus::{GroupId, LogIndex};
use synod_mvcc::{
    Command, KeyRange, Put, Range, Reply, Txn, TxnOperation, TxnOperationReply, TxnReply,
};

/// Accesses by key, each key's in the order of its group's log.
#[derive(Default, Debug)]
pub(crate) struct Accesses {
    keys: BTreeMap<(GroupId, Bytes), BTreeMap<LogIndex, KeyVersion>>,
}

/// Accesses to one key at one log position.
#[derive(Default, Debug)]
struct KeyVersion {
    /// The operation that wrote the key at this position.
    writer: Option<Node>,
    /// Operations that read the key in the state right after this position.
    readers: Vec<Node>,
}

impl Accesses {
    /// Records that `node` wrote a key with the entry at `index`.
    ///
    /// # Panics
    /// If another node wrote it: an entry has one author.
    pub(crate) fn wrote(&mut self, group: GroupId, key: &Bytes, index: LogIndex, node: Node) {
        let place = self.place(group, key, index);
        assert!(place.writer.is_none_or(|other| other == node), "an entry has one author");
        place.writer = Some(node);
    }

    /// Records that `node` read a key in the state right after `index`.
    pub(crate) fn read(&mut self, group: GroupId, key: &Bytes, index: LogIndex, node: Node) {
        self.place(group, key, index).readers.push(node);
    }

    fn place(&mut self, group: GroupId, key: &Bytes, index: LogIndex) -> &mut KeyVersion {
        let key = (group, key.clone());
        self.keys.entry(key).or_default().entry(index).or_default()
    }

    /// Adds an edge for every conflict: write before write, write before read, read before write.
    pub(crate) fn conflicts(&self, graph: &mut Graph<'_>) {
        for ((group, key), places) in &self.keys {
            let name: Rc<str> = format!("{}/{}", group.0, String::from_utf8_lossy(key)).into();
            let mut writer: Option<Node> = None;
            let mut readers: Vec<Node> = Vec::new();
            for place in places.values() {
                if let Some(next) = place.writer {
                    for reader in readers.drain(..) {
                        graph.edge(reader, next, EdgeReason::ReadBefore(name.clone()));
                    }
                    if let Some(writer) = writer.replace(next) {
                        graph.edge(writer, next, EdgeReason::Overwrote(name.clone()));
                    }
                }
                for reader in &place.readers {
                    readers.push(*reader);
                    if let Some(writer) = writer {
                        graph.edge(writer, *reader, EdgeReason::WasReadBy(name.clone()));
                    }
                }
            }
        }
    }
}

/// Returns the ranges of the preceding state on which the reply to `command` depends. Ranges that
/// it only wrote are not included.
pub(crate) fn ranges_read(command: &Command, reply: &Reply) -> Vec<KeyRange> {
    let mut ranges = Vec::new();
    match (command, reply) {
        (Command::Put(put), _) => read_by_put(put, &mut ranges),
        (Command::Delete(delete), _) => ranges.push(delete.range.clone()),
        (Command::Txn(txn), Reply::Txn(reply)) => read_by_txn(txn, reply, &mut ranges),
        _ => {}
    }
    ranges
}

fn read_by_put(put: &Put, ranges: &mut Vec<KeyRange>) {
    if put.want_previous || put.keep_value || put.keep_lease {
        ranges.push(KeyRange::single(put.key.clone()));
    }
}

fn read_by_txn(txn: &Txn, reply: &TxnReply, ranges: &mut Vec<KeyRange>) {
    ranges.extend(txn.compares.iter().map(|compare| compare.range.clone()));
    let branch = if reply.succeeded { &txn.success } else { &txn.failure };
    for (operation, reply) in branch.iter().zip(&reply.replies) {
        match (operation, reply) {
            (TxnOperation::Range(range), _) if is_newest(range) => ranges.push(range.range.clone()),
            (TxnOperation::Put(put), _) => read_by_put(put, ranges),
            (TxnOperation::Delete(delete), _) => ranges.push(delete.range.clone()),
            (TxnOperation::Txn(txn), TxnOperationReply::Txn(reply)) => {
                read_by_txn(txn, reply, ranges);
            }
            _ => {}
        }
    }
}

/// Returns whether a read is of the newest revision. Reads of older revisions are checked in
/// `check`.
pub(crate) fn is_newest(range: &Range) -> bool {
    range.revision.is_none_or(|revision| revision.0 <= 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> Bytes {
        Bytes::from_static(b"k")
    }

    fn graph() -> (Graph<'static>, [Node; 3]) {
        let mut graph = Graph::default();
        let nodes = ["a", "b", "c"].map(|name| graph.add(move || name.to_owned()));
        (graph, nodes)
    }

    /// Two writers and a reader in between have one order.
    #[test]
    fn a_reader_stands_between_what_it_read_and_what_replaced_it() {
        let (mut graph, [first, reader, second]) = graph();
        let mut accesses = Accesses::default();
        accesses.wrote(GroupId(1), &key(), LogIndex(3), first);
        accesses.read(GroupId(1), &key(), LogIndex(5), reader);
        accesses.wrote(GroupId(1), &key(), LogIndex(7), second);
        accesses.conflicts(&mut graph);
        graph.edge(second, first, EdgeReason::Ended);
        assert!(graph.cycle().is_some());
    }

    /// The second write of `one` ignores what `other` wrote after its read.
    #[test]
    fn a_lost_update_is_a_cycle() {
        let (mut graph, [one, other, _]) = graph();
        let mut accesses = Accesses::default();
        accesses.read(GroupId(1), &key(), LogIndex(1), one);
        accesses.wrote(GroupId(1), &key(), LogIndex(2), other);
        accesses.wrote(GroupId(1), &key(), LogIndex(3), one);
        accesses.conflicts(&mut graph);
        assert!(graph.cycle().is_some());
    }

    /// Each reads a key that the other overwrites, in different groups.
    #[test]
    fn write_skew_is_a_cycle() {
        let (mut graph, [one, other, _]) = graph();
        let mut accesses = Accesses::default();
        for (group, reader, writer) in [(GroupId(1), one, other), (GroupId(2), other, one)] {
            accesses.read(group, &key(), LogIndex(1), reader);
            accesses.wrote(group, &key(), LogIndex(2), writer);
        }
        accesses.conflicts(&mut graph);
        assert!(graph.cycle().is_some());
    }

    #[test]
    fn the_same_key_of_another_group_is_another_key() {
        let (mut graph, [one, other, _]) = graph();
        let mut accesses = Accesses::default();
        accesses.wrote(GroupId(1), &key(), LogIndex(1), one);
        accesses.wrote(GroupId(2), &key(), LogIndex(2), other);
        accesses.conflicts(&mut graph);
        graph.edge(other, one, EdgeReason::Ended);
        assert_eq!(graph.cycle(), None);
    }
}
