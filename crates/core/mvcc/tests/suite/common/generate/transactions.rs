//! Random steps of cross-group transactions. There are few different ones, so that they conflict,
//! repeat, arrive late and contradict each other.

use super::{compare, key, lease, value};
use bytes::Bytes;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use synod_consensus::GroupId;
use synod_mvcc::{
    Attempt, Author, Commit, CommitProtocol, Compare, CompareOperator, CompareTarget, Fate,
    Increment, IntentWrite, KeyRange, LeaseId, Messages, Part, TransactionCommand, TransactionId,
    Update, VoteStep,
};
use synod_partitions::{BatchRecipe, PartitionId, TopicId};

fn transaction() -> impl Strategy<Value = TransactionId> {
    (0u8..4).prop_map(|number| TransactionId([number; 16]))
}

fn start() -> impl Strategy<Value = u64> {
    prop_oneof![40 => 0u64..5, 1 => Just(u64::MAX)]
}

fn attempt() -> impl Strategy<Value = Attempt> {
    let protocol = prop_oneof![Just(CommitProtocol::TwoPhase), Just(CommitProtocol::ThreePhase)];
    (transaction(), protocol, start(), vec((16u64..19).prop_map(GroupId), 0..3)).prop_map(
        |(transaction, protocol, start, participants)| Attempt {
            transaction,
            protocol,
            start,
            participants,
        },
    )
}

fn fate() -> impl Strategy<Value = Fate> {
    prop_oneof![2 => Just(Fate::Committed), 1 => Just(Fate::Aborted)]
}

fn write() -> impl Strategy<Value = IntentWrite> {
    let lease = prop_oneof![2 => Just(LeaseId::NONE), 1 => lease()];
    prop_oneof![
        4 => (value(), lease).prop_map(|(value, lease)| IntentWrite::Put { value, lease }),
        2 => Just(IntentWrite::Delete),
        1 => Just(IntentWrite::Guard),
        1 => messages().prop_map(|it| it.into_write().1),
        2 => update().prop_map(IntentWrite::Update),
    ]
}

fn update() -> BoxedStrategy<Update> {
    let increment = (-2i64..3).prop_map(|by| Update::Increment(Increment { by, min: -1, max: 3 }));
    prop_oneof![1 => value().prop_map(Update::Value), 2 => increment].boxed()
}

fn messages() -> impl Strategy<Value = Messages> {
    (0u8..3, 0u32..2, 1u32..3).prop_map(|(topic, index, records)| Messages {
        partition: PartitionId { topic: TopicId([topic; 16]), index },
        time_ms: 0,
        batch: BatchRecipe { records, timestamp_ms: 0, sequence: None, body: b"records" }.batch(),
    })
}

/// Mostly one that holds while the key is young or absent.
fn condition(key: BoxedStrategy<Bytes>) -> impl Strategy<Value = Compare> {
    let is_young = key.prop_map(|key| Compare {
        range: KeyRange::single(key),
        operator: CompareOperator::Less,
        target: CompareTarget::Version(2),
    });
    prop_oneof![3 => is_young, 1 => compare()]
}

/// Mostly with each written key once, as it has to be.
fn writes(key: BoxedStrategy<Bytes>) -> impl Strategy<Value = Vec<(Bytes, IntentWrite)>> {
    (vec((key, write()), 0..4), prop::bool::weighted(0.95)).prop_map(|(mut writes, once)| {
        let mut seen = std::collections::BTreeSet::new();
        writes.retain(|(key, _)| seen.insert(key.clone()) || !once);
        writes
    })
}

/// Boxed, since the values of nested strategies would overflow the stack of a build without optimization.
fn part(key: BoxedStrategy<Bytes>) -> BoxedStrategy<Part> {
    let precondition = option::weighted(0.3, condition(key.clone()));
    (vec(condition(key.clone()), 0..3), precondition, writes(key))
        .prop_map(|(conditions, precondition, writes)| Part {
            conditions,
            preconditions: precondition.into_iter().collect(),
            writes,
        })
        .boxed()
}

/// A prepare or a commit on these keys.
pub fn with_part_on(
    key: BoxedStrategy<Bytes>,
    author: BoxedStrategy<Option<Author>>,
    (prepares, commits): (u32, u32),
) -> impl Strategy<Value = TransactionCommand> {
    let commit = (part(key.clone()), author, option::of(attempt()));
    prop_oneof![
        prepares => (attempt(), part(key))
            .prop_map(|(attempt, part)| TransactionCommand::Prepare(attempt, part)),
        commits => commit.prop_map(|(part, author, attempt)| {
            TransactionCommand::Commit(Commit { part, author, attempt })
        }),
    ]
    .boxed()
}

/// A prepare or a commit without znodes.
pub fn with_part() -> impl Strategy<Value = TransactionCommand> {
    with_part_on(key().boxed(), option::of(Just(Author::default())).boxed(), (2, 1))
}

/// Everything but prepares and commits.
pub fn without_part() -> impl Strategy<Value = TransactionCommand> {
    let step = prop_oneof![
        Just(VoteStep::Promise),
        fate().prop_map(VoteStep::Accept),
        fate().prop_map(VoteStep::Apply),
    ];
    prop_oneof![
        8 => (transaction(), fate()).prop_map(|(id, fate)| TransactionCommand::Resolve(id, fate)),
        8 => (attempt(), 0u64..3, step)
            .prop_map(|(attempt, ballot, step)| TransactionCommand::Vote { attempt, ballot, step }),
        3 => (transaction(), start())
            .prop_map(|(transaction, start)| TransactionCommand::Settle { transaction, start }),
        3 => vec(transaction(), 0..4).prop_map(TransactionCommand::Forget),
        1 => start().prop_map(TransactionCommand::RaiseFloor),
        1 => transaction().prop_map(TransactionCommand::Pause),
        3 => transaction().prop_map(TransactionCommand::Resume),
    ]
    .boxed()
}
