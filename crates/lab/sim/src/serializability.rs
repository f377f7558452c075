//! Checks strict serializability: one order of all operations on all groups explains every
//! response.
//!
//! The logs give the versions of each key in order, and who wrote them. The log position that each
//! response names gives who read which version. Together with real-time order, this is a graph; an
//! order exists if it has no cycle. Everything that is known to have been carried out counts,
//! whether its client received a response or not. Reads of older revisions do not count.

use crate::access::{Accesses, is_newest, ranges_read};
use crate::atomicity::{Committed, Evidence};
use crate::check::ExecutedCommand;
use crate::graph::{Graph, Node};
use crate::history::{ClientRequest, Operation, Response};
use crate::time::Micros;
use crate::transaction_history::CommitRequest;
use crate::violation::{Property, Violation};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::{GroupId, LogIndex, Origin};
use synod_mvcc::{Command, CompareTarget, Event, KeyRange, Revision};
use synod_transaction::{Outcome, Query};

/// Checks that one order explains everything.
///
/// # Errors
/// Returns the description of a cycle.
pub(crate) fn check(
    evidence: Evidence<'_>,
    committed: &[Committed<'_>],
    now: Micros,
) -> Result<(), Violation> {
    let mut order = Order::new(evidence);
    order.commits(committed);
    order.commands();
    order.reads();
    order.snapshots();
    order.accesses.conflicts(&mut order.graph);
    order.graph.respect_time(&order.spans);
    let broken = |detail| Violation { property: Property::StrictSerializability, at: now, detail };
    order.graph.cycle().map(broken).map_or(Ok(()), Err)
}

struct Order<'a> {
    evidence: Evidence<'a>,
    graph: Graph<'a>,
    accesses: Accesses,
    spans: Vec<(Node, Micros, Option<Micros>)>,
    /// The commit whose part each entry wrote.
    parts: BTreeMap<(GroupId, LogIndex), Node>,
    /// Every key that was ever written, by group.
    keys: BTreeMap<GroupId, BTreeSet<Bytes>>,
}

impl<'a> Order<'a> {
    fn new(evidence: Evidence<'a>) -> Self {
        let keys = evidence.replayed_logs.iter().map(|(group, replayed_log)| {
            (*group, replayed_log.events.iter().map(|event| event.key().clone()).collect())
        });
        Self {
            keys: keys.collect(),
            evidence,
            graph: Graph::default(),
            accesses: Accesses::default(),
            spans: Vec::new(),
            parts: BTreeMap::new(),
        }
    }

    fn node(
        &mut self,
        label: impl Fn() -> String + 'a,
        invoked: Micros,
        ended: Option<Micros>,
    ) -> Node {
        let node = self.graph.add(label);
        self.spans.push((node, invoked, ended));
        node
    }

    /// Adds the commits that took effect. Each has ended when the first client learns of it, also
    /// through a copy of its request or through its id.
    fn commits(&mut self, committed: &[Committed<'_>]) {
        let history = self.evidence.transaction_history;
        let by_id = history.by_id();
        for commit in committed {
            let (index, request) = (commit.request, &history.commits[commit.request]);
            let copies = request.id().map_or(vec![index], |id| by_id[id].clone());
            let responses = copies.iter().filter_map(|copy| history.commits[*copy].response);
            let told =
                responses.filter(|(_, outcome)| matches!(outcome, Outcome::Committed { .. }));
            let label = move || format!("commit {index} ({:?})", request.spec.parts);
            let node = self.node(label, request.invoked, told.map(|(at, _)| at).min());
            self.parts.extend(commit.written.iter().map(|(group, it)| ((*group, it.index), node)));
            self.read_set(node, request, &commit.checked);
        }
    }

    /// Adds the reads on which the conditions of a commit rest. If a key was absent, and absent
    /// again when the condition was checked, the read may as well have happened then.
    fn read_set(
        &mut self,
        node: Node,
        request: &CommitRequest,
        checked: &BTreeMap<GroupId, LogIndex>,
    ) {
        for (group, read_at) in &request.read_at {
            for condition in &request.spec.parts[group].part.conditions {
                let (key, checked) = (&condition.range.start, checked[group]);
                let was_absent = condition.target == CompareTarget::Mod(Revision(0));
                let before = checked.previous();
                let is_still_absent = was_absent && !self.is_there(*group, key, before);
                self.accesses.read(
                    *group,
                    key,
                    if is_still_absent { before } else { *read_at },
                    node,
                );
            }
        }
    }

    /// Returns whether a key existed right after a log position.
    fn is_there(&self, group: GroupId, key: &Bytes, index: LogIndex) -> bool {
        let executed = &self.evidence.replayed_logs[&group].executed;
        let upto = executed.partition_point(|executed| executed.index <= index);
        let events =
            executed[..upto].iter().rev().flat_map(|executed| executed.events.iter().rev());
        let last = events.into_iter().find(|event| event.key() == key);
        matches!(last, Some(Event::Put(_)))
    }

    /// Adds every entry of the logs that was carried out.
    fn commands(&mut self) {
        let clients = self.clients();
        for (group, replayed_log) in self.evidence.replayed_logs {
            for executed in &replayed_log.executed {
                let Ok(reply) = &executed.applied.result else { continue };
                let Some(node) = self.author(*group, executed, &clients) else { continue };
                for event in &executed.events {
                    self.accesses.wrote(*group, event.key(), executed.index, node);
                }
                let before = LogIndex(executed.index.0 - 1);
                for range in ranges_read(&executed.command, reply) {
                    self.read_range(*group, &range, before, node);
                }
            }
        }
    }

    fn clients(&self) -> BTreeMap<(GroupId, Origin), &'a Operation> {
        let named = |operation: &'a Operation| match &operation.client_request {
            ClientRequest::Command { origin: Some(origin), .. } => {
                Some(((operation.group, *origin), operation))
            }
            _ => None,
        };
        self.evidence.history.operations().iter().filter_map(named).collect()
    }

    /// Returns the operation to which an entry belongs; `None` if the entry does not concern keys.
    fn author(
        &mut self,
        group: GroupId,
        executed: &'a ExecutedCommand,
        clients: &BTreeMap<(GroupId, Origin), &'a Operation>,
    ) -> Option<Node> {
        match &executed.command {
            Command::Transaction(_) => return self.parts.get(&(group, executed.index)).copied(),
            Command::Put(_)
            | Command::Delete(_)
            | Command::Txn(_)
            | Command::LeaseRevoke { .. }
            | Command::LeaseExpire { .. } => {}
            _ => return None,
        }
        let label =
            move || format!("{:?} at {} of group {}", executed.command, executed.index, group.0);
        Some(match clients.get(&(group, executed.origin)) {
            Some(operation) => {
                let ended = operation.ended.filter(|_| ended_well(operation));
                self.node(label, operation.invoked, ended)
            }
            // Proposed by a leader on its own: no client received a response.
            None => self.node(label, Micros(0), None),
        })
    }

    fn read_range(&mut self, group: GroupId, range: &KeyRange, index: LogIndex, node: Node) {
        let keys = self.keys.get(&group).into_iter().flatten();
        for key in keys.filter(|key| range.contains(key)) {
            self.accesses.read(group, key, index, node);
        }
    }

    /// Adds every linearizable read of a single group that succeeded.
    fn reads(&mut self) {
        for operation in self.evidence.history.operations() {
            let ranges: Vec<KeyRange> = match (&operation.client_request, &operation.response) {
                (ClientRequest::Read(range), Response::Read { reply: Ok(_), .. })
                    if is_newest(range) =>
                {
                    vec![range.range.clone()]
                }
                (ClientRequest::Query(Query::Keys(keys)), response)
                    if response.keys().is_some() =>
                {
                    keys.iter().cloned().map(KeyRange::single).collect()
                }
                _ => continue,
            };
            let index = operation.response.index().expect("an answered read names its state");
            let group = operation.group;
            let label =
                move || format!("{:?} at {index} of group {}", operation.client_request, group.0);
            let node = self.node(label, operation.invoked, operation.ended);
            ranges.iter().for_each(|range| self.read_range(group, range, index, node));
        }
    }

    /// Adds every read of several groups, as one operation.
    fn snapshots(&mut self) {
        for read in &self.evidence.transaction_history.reads {
            let Some((ended, seen)) = &read.response else { continue };
            let label = move || format!("a read of {:?}: {seen:?}", read.keys);
            let node = self.node(label, read.invoked, Some(*ended));
            for (group, keys) in &read.keys {
                keys.iter().for_each(|key| self.accesses.read(*group, key, seen[group].0, node));
            }
        }
    }
}

/// Returns whether the client knows that the operation was carried out.
fn ended_well(operation: &Operation) -> bool {
    matches!(operation.response, Response::Applied { .. })
}
