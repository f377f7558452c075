//! The key spaces of a world, which carry out the requests of the tasks.

use super::{bytes, hash_of};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use synod_consensus::{Ballot, Entry, EntryKind, GroupId, Origin};
use synod_mvcc::{
    Applied, Command, Delete, Event, KeyRange, KeySpace, Put, Range, Reader, Refusal, Revision,
    RightsCheck, TransactionCommand, TransactionId, VoteStep,
};
use synod_storage::MemoryEngine;
use synod_transaction::{Lost, Query, Rejection, Request, Response};

pub(crate) const DEFAULT: GroupId = GroupId::DEFAULT;
pub(crate) const LEFT: GroupId = GroupId(16);
pub(crate) const RIGHT: GroupId = GroupId(17);
pub(crate) const THIRD: GroupId = GroupId(18);

pub(crate) struct Groups {
    spaces: BTreeMap<GroupId, KeySpace>,
    pub(crate) deleted: BTreeSet<GroupId>,
    /// A replica of the default key space that lags, for queries that need no confirmation.
    pub(crate) lagging: Option<Reader>,
    /// The kinds of the requests that were carried out.
    log: Vec<&'static str>,
}

impl Groups {
    pub(crate) fn new(groups: &[GroupId]) -> Self {
        let open = |group| KeySpace::open(Arc::new(MemoryEngine::new()), group, 1).unwrap();
        let spaces = groups.iter().chain(&[DEFAULT]).map(|group| (*group, open(*group))).collect();
        Self { spaces, deleted: BTreeSet::new(), lagging: None, log: Vec::new() }
    }

    pub(crate) fn living(&self) -> Vec<GroupId> {
        self.spaces.keys().copied().filter(|group| !self.deleted.contains(group)).collect()
    }

    pub(crate) fn reader(&self, group: GroupId) -> Reader {
        self.spaces[&group].reader()
    }

    pub(crate) fn perform(&mut self, group: GroupId, request: &Request) -> Response {
        if self.deleted.contains(&group) {
            return Response::Lost(Lost::Rejected(Rejection::NoSuchGroup));
        }
        self.log.push(kind(request));
        match request {
            Request::Propose(command, check) => {
                Response::Applied(self.apply_checked(group, command, *check))
            }
            Request::Query(query) => {
                let lagging = self.lagging.clone().filter(|_| !query.needs_confirmation());
                query.answer(&lagging.unwrap_or_else(|| self.reader(group))).unwrap()
            }
        }
    }

    /// What the tasks had carried out since the last call.
    pub(crate) fn take_log(&mut self) -> String {
        std::mem::take(&mut self.log).join(", ")
    }

    fn apply_checked(&mut self, group: GroupId, command: &Command, check: RightsCheck) -> Applied {
        let space = self.spaces.get_mut(&group).unwrap();
        let entry = Entry {
            index: space.applied().next(),
            ballot: Ballot::ZERO,
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload: command.encode_checked(check),
        };
        space.apply(&entry).unwrap().unwrap()
    }

    pub(crate) fn apply(&mut self, group: GroupId, command: Command) -> Result<Revision, Refusal> {
        let applied = self.apply_checked(group, &command, RightsCheck::BY_NODE);
        applied.result.map(|_| applied.revision)
    }

    pub(crate) fn put(
        &mut self,
        group: GroupId,
        key: &str,
        value: &str,
    ) -> Result<Revision, Refusal> {
        self.apply(
            group,
            Command::Put(Put { key: bytes(key), value: bytes(value), ..Put::default() }),
        )
    }

    pub(crate) fn delete(&mut self, group: GroupId, key: &str) -> Result<Revision, Refusal> {
        let range = KeyRange::single(bytes(key));
        self.apply(group, Command::Delete(Delete { range, want_previous: false }))
    }

    /// Removes all history, deletions included.
    pub(crate) fn compact(&mut self, group: GroupId) {
        let revision = self.put(group, "compacted", "").unwrap();
        self.apply(group, Command::Compact { revision }).unwrap();
        self.spaces.get_mut(&group).unwrap().collect_garbage(usize::MAX).unwrap();
    }

    /// A key's value, ignoring intents.
    pub(crate) fn peek(&self, group: GroupId, key: &str) -> Option<String> {
        let range = Range::of(KeyRange::single(bytes(key)));
        let found = self.reader(group).range_stale(&range).unwrap().keys.pop()?;
        Some(String::from_utf8(found.value.into()).unwrap())
    }

    /// The revisions that wrote a value.
    pub(crate) fn writes_of(&self, group: GroupId, value: &str) -> Vec<Revision> {
        let events = self.events(group).into_iter();
        let writes = events.filter(|event| matches!(event, Event::Put(kv) if kv.value == value));
        writes.map(|event| event.revision()).collect()
    }

    pub(crate) fn events(&self, group: GroupId) -> Vec<Event> {
        let reader = self.reader(group);
        let events = reader.events(Revision(1), reader.revision()).unwrap();
        events.into_iter().map(|event| event.0).collect()
    }

    pub(crate) fn prepared(&self, group: GroupId) -> Vec<TransactionId> {
        let records = self.reader(group).all_prepared().unwrap();
        records.iter().map(|record| record.attempt.transaction).collect()
    }

    /// The number of decisions and votes.
    pub(crate) fn decisions(&self, group: GroupId) -> usize {
        self.reader(group).all_decisions().unwrap().len()
    }

    /// Leaves out the applied indexes, which entries without effect raise.
    pub(crate) fn fingerprint(&self) -> u64 {
        let of_group = |group| {
            let reader = self.reader(group);
            let records = (reader.all_prepared().unwrap(), reader.all_decisions().unwrap());
            (group, records, reader.ledger().unwrap(), self.events(group))
        };
        hash_of(self.living().into_iter().map(of_group).collect::<Vec<_>>())
    }
}

pub(crate) fn kind(request: &Request) -> &'static str {
    match request {
        Request::Query(Query::Start) => "start",
        Request::Query(Query::Prepared(_)) => "look up",
        Request::Query(Query::AllPrepared) => "list",
        Request::Query(Query::Fate(..)) => "ask fate",
        Request::Query(Query::Keys(_)) => "read",
        Request::Query(Query::Page(_)) => "page",
        Request::Propose(Command::Txn(_), _) => "settle id",
        Request::Propose(Command::Transaction(command), _) => match **command {
            TransactionCommand::Prepare(..) => "prepare",
            TransactionCommand::Commit(_) => "commit",
            TransactionCommand::Settle { .. } => "settle",
            TransactionCommand::Resolve(..) => "resolve",
            TransactionCommand::Vote { step: VoteStep::Promise, .. } => "promise",
            TransactionCommand::Vote { step: VoteStep::Accept(_), .. } => "accept",
            TransactionCommand::Vote { step: VoteStep::Apply(_), .. } => "apply",
            TransactionCommand::RaiseFloor(_) => "raise floor",
            TransactionCommand::Forget(_) => "forget",
            TransactionCommand::Pause(_) => "pause",
            TransactionCommand::Resume(_) => "resume",
        },
        Request::Propose(other, _) => panic!("a task proposes no {other:?}"),
    }
}
