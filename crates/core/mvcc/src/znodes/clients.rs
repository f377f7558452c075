//! What a replica keeps in memory for the clients of the tree that are connected to its node.
//!
//! # Invariants
//! - Changes are complete from some revision on, and in order.
//! - A batch is answered at most once, with what the copy did that took effect.

use super::child_names::ChildNames;
use crate::{LeaseId, Revision, TreeAnswer};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use synod_znodes::{Happened, Occurrence, Readers, Znode};

/// How much memory changes may take. Clients get them as soon as they are applied, so
/// this is for bursts: about fifty thousand changes.
const CHANGES_BYTES_MAX: usize = 8 << 20;

/// The changes of one entry count as this much at most. Otherwise a session that ends with many znodes would displace changes
/// that clients have not got yet, or be displaced by the next entry, and all connections would be closed.
const ENTRY_BYTES_MAX: usize = CHANGES_BYTES_MAX / 2;

/// Something that happened to a znode.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TreeChange {
    /// In which revision.
    pub revision: Revision,
    /// The path of the znode.
    pub path: String,
    /// What happened.
    pub happened: Happened,
    /// The clients that may see the change.
    pub readers: Readers,
    /// The clients that may see that the parent's children changed.
    pub parent_readers: Readers,
}

impl TreeChange {
    pub(super) fn new(revision: Revision, occurrence: Occurrence) -> Self {
        let Occurrence { path, happened, readers, parent_readers } = occurrence;
        Self { revision, path, happened, readers, parent_readers }
    }

    fn bytes(&self) -> usize {
        size_of::<Self>() + self.path.len() + self.readers.bytes() + self.parent_readers.bytes()
    }
}

/// Deletions of znodes that are missing among the changes of a revision, because they were too many to keep.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OmittedDeletions {
    /// In which revision. They follow its other changes.
    pub revision: Revision,
    /// Their paths lie within these.
    pub paths: RangeInclusive<String>,
}

impl OmittedDeletions {
    /// Whether one of them may be this znode, or lie below it.
    #[must_use]
    pub fn may_concern(&self, path: &str) -> bool {
        let (least, greatest) = (self.paths.start().as_str(), self.paths.end().as_str());
        let below = format!("{}/", path.trim_end_matches('/'));
        let within = least..=greatest;
        within.contains(&path) || within.contains(&below.as_str()) || least.starts_with(&below)
    }
}

/// A batch of a session: the number of its attachment, and its own number there.
pub type BatchNumber = (u64, u64);

/// A read between the writes of a batch. Only the node of the client carries it out.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TreeMark {
    /// The number of the first request that the read must not see, from 0.
    pub before: usize,
    /// The path of the znode.
    pub path: String,
}

/// What a [`TreeMark`] found.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Marked {
    /// The revision that it saw.
    pub revision: Revision,
    /// The record of the znode and its data; `None` if there is none.
    pub znode: Option<(Znode, Bytes)>,
}

/// What a batch did.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BatchOutcome {
    /// The answer to each request.
    pub answers: Vec<TreeAnswer>,
    /// What its reads found.
    pub marked: Vec<Marked>,
}

/// See the module's documentation.
pub struct TreeClients(Mutex<Known>);

struct Known {
    /// Of later revisions, every change is known.
    complete_after: Revision,
    changes: VecDeque<Arc<TreeChange>>,
    /// The number of changes of each entry, and the size that they count as, oldest first.
    entries: VecDeque<(usize, usize)>,
    changes_bytes: usize,
    /// Those after `complete_after`, oldest first.
    omitted: VecDeque<OmittedDeletions>,
    child_names: ChildNames,
    /// The attachment that has each session of the cluster.
    attachments: BTreeMap<LeaseId, u64>,
    sessions: BTreeMap<LeaseId, Connected>,
    /// Sessions that ended or were taken over, with the attachment that had them.
    lost: Vec<(LeaseId, u64)>,
}

/// A session that a connection of this node has.
struct Connected {
    attachment: u64,
    batch: Option<Awaited>,
}

struct Awaited {
    number: u64,
    marks: Arc<[TreeMark]>,
    outcome: Option<BatchOutcome>,
}

impl fmt::Debug for TreeClients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known = self.lock();
        write!(f, "TreeClients({} changes, {} sessions)", known.changes.len(), known.sessions.len())
    }
}

impl TreeClients {
    pub(super) fn new(revision: Revision, attachments: BTreeMap<LeaseId, u64>) -> Self {
        Self(Mutex::new(Known {
            attachments,
            complete_after: revision,
            changes: VecDeque::new(),
            entries: VecDeque::new(),
            changes_bytes: 0,
            omitted: VecDeque::new(),
            child_names: ChildNames::default(),
            sessions: BTreeMap::new(),
            lost: Vec::new(),
        }))
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock()
    }

    /// All sessions of the cluster.
    #[must_use]
    pub(super) fn sessions(&self) -> Vec<LeaseId> {
        self.lock().attachments.keys().copied().collect()
    }

    /// Whether a lease is a session.
    #[must_use]
    pub fn has_session(&self, lease: LeaseId) -> bool {
        self.lock().attachments.contains_key(&lease)
    }

    /// What happened to znodes after one revision and until another one, in order, except for what is
    /// [omitted](Self::omitted); `None` if not all of that is known any more.
    #[must_use]
    pub fn changes(&self, after: Revision, until: Revision) -> Option<Vec<Arc<TreeChange>>> {
        let known = self.lock();
        if after < known.complete_after {
            return None;
        }
        let first = known.changes.partition_point(|change| change.revision <= after);
        let changes = known.changes.range(first..).take_while(|change| change.revision <= until);
        Some(changes.cloned().collect())
    }

    /// The deletions that [`TreeClients::changes`] leaves out. Call it first: those that are forgotten in between are then missed as changes, too.
    #[must_use]
    pub fn omitted(&self, after: Revision, until: Revision) -> Vec<OmittedDeletions> {
        let is_between =
            |omitted: &&OmittedDeletions| after < omitted.revision && omitted.revision <= until;
        self.lock().omitted.iter().filter(is_between).cloned().collect()
    }

    /// Notes that a connection of this node has a session, and returns whether that is still so. From now on,
    /// [`TreeClients::take_lost`] reports when the connection loses it.
    #[must_use]
    pub fn connect(&self, session: LeaseId, attachment: u64) -> bool {
        let mut known = self.lock();
        let has_it = known.attachments.get(&session) == Some(&attachment);
        if has_it {
            known.sessions.insert(session, Connected { attachment, batch: None });
        }
        has_it
    }

    /// Forgets a session, unless a newer connection has it.
    pub fn disconnect(&self, session: LeaseId, attachment: u64) {
        let mut known = self.lock();
        if known.sessions.get(&session).is_some_and(|it| it.attachment <= attachment) {
            known.sessions.remove(&session);
        }
    }

    /// Takes the sessions that ended or were taken over since the last call, with the attachments that had them.
    #[must_use]
    pub fn take_lost(&self) -> Vec<(LeaseId, u64)> {
        std::mem::take(&mut self.lock().lost)
    }

    /// Wants the outcome of a batch that is about to be proposed, with that of its reads.
    pub fn expect(
        &self,
        session: LeaseId,
        (attachment, number): BatchNumber,
        marks: Vec<TreeMark>,
    ) {
        let mut known = self.lock();
        let connected = known.sessions.get_mut(&session).filter(|it| it.attachment == attachment);
        if let Some(connected) = connected {
            connected.batch = Some(Awaited { number, marks: marks.into(), outcome: None });
        }
    }

    /// Takes the outcome of a batch; `None` if this replica has not carried it out since it was wanted.
    #[must_use]
    pub fn take(&self, session: LeaseId, number: BatchNumber) -> Option<BatchOutcome> {
        self.lock().awaited(session, number)?.outcome.take()
    }

    pub(super) fn marks(&self, session: LeaseId, number: BatchNumber) -> Arc<[TreeMark]> {
        let marks = self.lock().awaited(session, number).map(|it| Arc::clone(&it.marks));
        marks.unwrap_or_else(|| Arc::new([]))
    }

    pub(super) fn answer(
        &self,
        session: LeaseId,
        number: BatchNumber,
        outcome: impl FnOnce() -> BatchOutcome,
    ) {
        if let Some(awaited) = self.lock().awaited(session, number) {
            awaited.outcome = Some(outcome());
        }
    }

    /// Notes which attachment has a session now; `None` if it has ended.
    pub(super) fn session_changed(&self, session: LeaseId, attachment: Option<u64>) {
        let mut known = self.lock();
        match attachment {
            Some(attachment) => known.attachments.insert(session, attachment),
            None => known.attachments.remove(&session),
        };
        let had = known.sessions.get(&session).map(|it| it.attachment);
        if let Some(had) = had.filter(|had| attachment.is_none_or(|now| now > *had)) {
            known.sessions.remove(&session);
            known.lost.push((session, had));
        }
    }

    /// Adds the changes of an entry that is committed. Returns the znodes whose children should be
    /// [kept](Self::keep_children).
    pub(super) fn push(&self, changes: Vec<TreeChange>) -> BTreeSet<String> {
        if changes.is_empty() {
            return BTreeSet::new();
        }
        let mut known = self.lock();
        let follow = |it: &TreeChange| known.child_names.follow(it.revision, &it.path, it.happened);
        let busy = changes.iter().filter_map(follow).collect();
        let bytes = changes.iter().map(TreeChange::bytes).sum::<usize>().min(ENTRY_BYTES_MAX);
        known.entries.push_back((changes.len(), bytes));
        known.changes_bytes += bytes;
        known.changes.extend(changes.into_iter().map(Arc::new));
        while known.changes_bytes > CHANGES_BYTES_MAX
            && let Some((count, bytes)) = known.entries.pop_front()
        {
            known.changes_bytes -= bytes;
            known.complete_after = known.changes[count - 1].revision;
            known.changes.drain(..count);
        }
        busy
    }

    /// Adds what the changes of an entry leave out, after [`TreeClients::push`].
    pub(super) fn omit(&self, omitted: Vec<OmittedDeletions>) {
        let mut known = self.lock();
        known.child_names = ChildNames::default();
        known.omitted.extend(omitted);
        let complete_after = known.complete_after;
        known.omitted.retain(|omitted| omitted.revision > complete_after);
    }

    /// Keeps the names of the children of a znode, as of the newest state.
    pub(super) fn keep_children(&self, parent: String, names: Vec<String>, at: Revision) {
        self.lock().child_names.keep(parent, names, at);
    }

    /// The names of the children of a znode at a revision, if they are kept.
    pub(super) fn children(&self, parent: &str, revision: Revision) -> Option<Vec<String>> {
        self.lock().child_names.at(parent, revision)
    }
}

impl Known {
    fn awaited(
        &mut self,
        session: LeaseId,
        (attachment, number): BatchNumber,
    ) -> Option<&mut Awaited> {
        let connected = self.sessions.get_mut(&session)?;
        let batch = connected.batch.as_mut().filter(|batch| batch.number == number)?;
        (connected.attachment == attachment).then_some(batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(revision: i64) -> TreeChange {
        let readers = Readers::of(&[]);
        TreeChange {
            revision: Revision(revision),
            path: format!("/{revision}"),
            happened: Happened::Created,
            readers: readers.clone(),
            parent_readers: readers,
        }
    }

    #[test]
    fn changes_are_complete_or_none() {
        let clients = TreeClients::new(Revision(5), BTreeMap::new());
        clients.push(vec![change(7), change(7), change(9)]);
        let known = |after, until| {
            let changes = clients.changes(Revision(after), Revision(until))?;
            Some(changes.iter().map(|it| it.revision.0).collect::<Vec<_>>())
        };
        assert_eq!(known(5, 9), Some(vec![7, 7, 9]));
        assert_eq!((known(7, 9), known(7, 8)), (Some(vec![9]), Some(vec![])));
        assert_eq!(known(4, 9), None);
        // Those of one entry are kept together, however many there are.
        let many = (CHANGES_BYTES_MAX / size_of::<TreeChange>()) as i64;
        clients.push((10..10 + many).map(change).collect());
        clients.push(vec![change(10 + many)]);
        assert_eq!(known(7, 11), Some(vec![9, 10, 11]), "a large entry displaces nothing");
        clients.push((11 + many..11 + 2 * many).map(change).collect());
        assert_eq!(known(9, 11), None);
        assert_eq!(known(9 + many, 10 + many), Some(vec![10 + many]));
    }

    #[test]
    fn only_the_batch_that_is_awaited_is_answered_once() {
        let clients = TreeClients::new(Revision(1), BTreeMap::from([(LeaseId(3), 1)]));
        let outcome = || BatchOutcome { answers: Vec::new(), marked: Vec::new() };
        let session = LeaseId(3);
        assert!(clients.connect(session, 1));
        clients.answer(session, (1, 1), outcome);
        assert_eq!(clients.take(session, (1, 1)), None);
        clients.expect(session, (1, 2), vec![TreeMark { before: 0, path: "/a".into() }]);
        let marks = [1, 2].map(|number| clients.marks(session, (1, number)).len());
        assert_eq!(marks, [0, 1]);
        clients.answer(session, (1, 2), outcome);
        assert_eq!(clients.take(session, (1, 2)), Some(outcome()));
        assert_eq!(clients.take(session, (1, 2)), None);
    }

    #[test]
    fn a_connection_loses_its_session_once() {
        let clients = TreeClients::new(Revision(1), BTreeMap::new());
        let session = LeaseId(3);
        assert!(!clients.connect(session, 1));
        clients.session_changed(session, Some(1));
        assert!(clients.connect(session, 1));
        clients.session_changed(session, Some(1));
        assert_eq!(clients.take_lost(), []);
        clients.session_changed(session, Some(2));
        clients.session_changed(session, None);
        assert_eq!(clients.take_lost(), [(session, 1)]);
        assert!(!clients.connect(session, 1));
        clients.session_changed(session, Some(3));
        assert!(clients.connect(session, 3));
        clients.disconnect(session, 2);
        clients.session_changed(session, None);
        assert_eq!(clients.take_lost(), [(session, 3)]);
    }
}
