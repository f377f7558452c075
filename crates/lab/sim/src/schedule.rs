//! Queue of the whole cluster's events, ordered by time and then by insertion.

use crate::network::StoreIndex;
use crate::sim::{FaultAtStep, StreamEvent, TaskEffect};
use crate::time::Micros;
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_consensus::{GroupId, LogRead};
use synod_mvcc::LeaseId;
use synod_transaction::Answer;

/// A scheduled event. Many name the incarnation in which a store scheduled them, and are ignored if
/// the store has restarted since.
#[derive(Clone, Debug)]
pub enum Event {
    /// A message arrives.
    Deliver {
        /// The receiver.
        to: StoreIndex,
        /// The sender.
        from: StoreIndex,
        /// The group.
        group: GroupId,
        /// The encoded message.
        bytes: Bytes,
    },
    /// The earliest timer of a store is due.
    Timer(StoreIndex),
    /// A sync ends. The number is the store's incarnation.
    Synced(StoreIndex, u64),
    /// Entries that had left a group's memory were read from the log. The number is the store's
    /// incarnation.
    LogRead(StoreIndex, u64, GroupId, LogRead),
    /// An entry is applied. The number is the store's incarnation.
    Apply(StoreIndex, u64, GroupId),
    /// A store flushes its engine, collects its garbage, and reclaims log segments. The number is its
    /// incarnation.
    Maintain(StoreIndex, u64),
    /// A store does what the records of groups ask of it. The number is its incarnation.
    FollowGroups(StoreIndex, u64),
    /// The operator creates, deletes or moves a group.
    ManageGroups,
    /// A store starts again.
    Restart(StoreIndex),
    /// A store loses power. The number is its incarnation.
    LosePower(StoreIndex, u64),
    /// A store looks for what transactions have left. The number is its incarnation.
    Sweep(StoreIndex, u64),
    /// A store carries out an effect that was held back. The number is its incarnation.
    Delayed(StoreIndex, u64, TaskEffect),
    /// One of the next steps of coordinators gets a fault.
    PlanStepFault(FaultAtStep),
    /// A day passes for the tasks of transactions.
    SkipDay,
    /// A client uses the id of the commit with this index again.
    ReuseId(usize),
    /// The operator takes the next step of a backup.
    BackUp,
    /// The administrator takes the next step in changing the rights of a key space.
    ChangeRights,
    /// A task of a transaction receives an answer.
    Answered {
        /// The store.
        place: StoreIndex,
        /// The store's incarnation when the answer arrived.
        incarnation: u64,
        /// The task.
        driver: u64,
        /// The answer.
        answer: Answer,
    },
    /// A client sends its next request.
    Client(usize),
    /// A client begins its next transaction.
    Transactor(usize),
    /// A user with rights sends its next request.
    User(usize),
    /// The administrator of the users makes the next change, or goes on with one.
    Administrator,
    /// A client of the tree listens, and then sends, connects or goes.
    TreeClient(usize),
    /// A store goes on with the requests of a client of the tree, on its connection with this number.
    Converse(usize, u64),
    /// A store renews the sessions of its clients of the tree.
    RenewSessions(StoreIndex),
    /// A lock client performs the step with this number.
    LockClient(usize, u64),
    /// A lock client renews its session.
    LockClientRenews(usize, LeaseId),
    /// Something happens to streams.
    Streams(StreamEvent),
    /// A watcher polls for events.
    Watcher(usize),
    /// The next fault is injected.
    Fault,
    /// The operator acts.
    Operate,
    /// A full disk has free space again.
    MakeSpace(StoreIndex),
    /// All links are restored.
    Heal,
}

impl Event {
    /// Returns the store that processes the event, if the event has to wait while that store is
    /// paused.
    #[must_use]
    pub fn processed_by(&self) -> Option<StoreIndex> {
        match self {
            Self::Deliver { to, .. } => Some(*to),
            Self::Timer(place)
            | Self::Synced(place, _)
            | Self::LogRead(place, ..)
            | Self::Apply(place, ..)
            | Self::Maintain(place, _)
            | Self::FollowGroups(place, _)
            | Self::RenewSessions(place)
            | Self::Sweep(place, _)
            | Self::Delayed(place, ..)
            | Self::Answered { place, .. } => Some(*place),
            Self::Streams(event) => event.processed_by(),
            Self::Restart(_)
            | Self::LosePower(..)
            | Self::PlanStepFault(_)
            | Self::SkipDay
            | Self::ReuseId(_)
            | Self::BackUp
            | Self::ChangeRights
            | Self::Client(_)
            | Self::Transactor(_)
            | Self::User(_)
            | Self::Administrator
            | Self::TreeClient(_)
            | Self::Converse(..)
            | Self::LockClient(..)
            | Self::LockClientRenews(..)
            | Self::Watcher(_)
            | Self::Fault
            | Self::Operate
            | Self::ManageGroups
            | Self::MakeSpace(_)
            | Self::Heal => None,
        }
    }
}

/// The event queue.
#[derive(Debug, Default)]
pub struct Schedule {
    events: BTreeMap<(Micros, u64), Event>,
    added: u64,
}

impl Schedule {
    /// Schedules an event at `at`.
    pub fn add(&mut self, at: Micros, event: Event) {
        self.added += 1;
        self.events.insert((at, self.added), event);
    }

    /// Moves the events at `from` for which `chosen` returns true to `to`.
    pub fn bring_forward(&mut self, from: Micros, to: Micros, chosen: impl Fn(&Event) -> bool) {
        let then = (from, 0)..=(from, u64::MAX);
        let events: Vec<Event> = self
            .events
            .extract_if(then, |_, event| chosen(event))
            .map(|(_, event)| event)
            .collect();
        events.into_iter().for_each(|event| self.add(to, event));
    }

    /// Returns the time of the next event.
    #[must_use]
    pub fn next_at(&self) -> Option<Micros> {
        self.events.first_key_value().map(|((at, _), _)| *at)
    }

    /// Removes and returns the next event.
    pub fn next(&mut self) -> Option<(Micros, Event)> {
        self.events.pop_first().map(|((at, _), event)| (at, event))
    }
}
