//! Topics, brokers, batches and retention on a key space without replication.

mod compaction;
mod readable;
mod transactions;

use crate::brokers::{Address, Brokers, Listener};
use crate::deletions::Deletion;
use crate::settings::Settings;
use crate::topics::{Topic, Topics};
use crate::{batches, retention};
use bytes::Bytes;
use std::sync::Arc;
use synod_clock::ConfirmedTime;
use synod_consensus::{Ballot, Entry, EntryKind, GroupId, Origin, StoreId};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::records::{BatchBuilder, Codec, Record, Sequence};
use synod_mvcc::{Append, Command, KeyRange, KeySpace, PartitionCommand, Range, Reply};
use synod_partitions::{Batch, BatchRecipe, PartitionId, TopicId};
use synod_storage::MemoryEngine;

const GROUPS: [GroupId; 3] = [GroupId(16), GroupId(17), GroupId(18)];
const FIRST: PartitionId = PartitionId { topic: TopicId([1; 16]), index: 0 };

fn at(now_ms: i64) -> ConfirmedTime {
    ConfirmedTime::at(now_ms.cast_unsigned())
}

struct Space(KeySpace);

impl Space {
    fn new() -> Self {
        Self(KeySpace::open(Arc::new(MemoryEngine::new()), GroupId(1), 1).unwrap())
    }

    /// Returns whether the command's conditions held.
    fn apply(&mut self, command: &Command) -> bool {
        !matches!(self.try_apply(command).unwrap(), Reply::Txn(reply) if !reply.succeeded)
    }

    fn try_apply(&mut self, command: &Command) -> Result<Reply, synod_mvcc::Refusal> {
        let (index, payload) = (self.0.applied().next(), command.encode());
        let entry = Entry {
            index,
            ballot: Ballot::ZERO,
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload,
        };
        self.0.apply(&entry).unwrap().unwrap().result
    }

    fn topics(&self) -> Topics {
        Topics::read(&self.0.reader()).unwrap()
    }

    fn create(&mut self, name: &str, id: u8, partitions: i32, settings: &[(&str, &str)]) -> Topic {
        let (topics, settings) =
            (self.topics(), Settings::parse(settings.iter().copied()).unwrap());
        let topic =
            topics.create((name, TopicId([id; 16])), partitions, settings, &GROUPS).unwrap();
        assert!(self.apply(&topics.store(&topic)));
        topic
    }

    fn append(&mut self, time_ms: i64, batch: Batch) {
        self.apply(&PartitionCommand::Append(Append::new(time_ms, vec![(FIRST, batch)])).into());
    }
}

fn built(timestamps: &[i64], codec: Codec) -> Bytes {
    let mut builder = BatchBuilder::default();
    for &timestamp in timestamps {
        builder.push(&Record {
            offset_delta: 0,
            timestamp,
            key: None,
            value: Some("v".into()),
            headers: Vec::new(),
        });
    }
    builder.finish(codec, Sequence::NONE)
}

#[test]
fn partitions_spread_over_the_groups_and_a_change_from_an_old_state_fails() {
    let mut space = Space::new();
    let old = space.topics();
    let one = space.create("one", 1, 4, &[]);
    assert_eq!(one.partitions, [16, 17, 18, 16].map(GroupId));
    assert!(!space.apply(&old.store(&one)));
    let known = old.changed(&space.0.reader()).unwrap().unwrap();
    assert_eq!(space.create("two", 2, 2, &[]).partitions, [17, 18].map(GroupId));
    let known = known.changed(&space.0.reader()).unwrap().unwrap();
    assert!(space.apply(&known.delete(&one)));
    let known = known.changed(&space.0.reader()).unwrap().unwrap();
    assert!(known.by_id(one.id).is_none() && known.iter().eq(space.topics().iter()));
    assert!(known.changed(&space.0.reader()).unwrap().is_none());
}

#[test]
fn a_deletion_lasts_until_each_of_the_topics_groups_has_finished() {
    let mut space = Space::new();
    let topic = space.create("t", 7, 5, &[]);
    let unfinished = |space: &Space| Deletion::unfinished(&space.0.reader()).unwrap();
    assert!(space.apply(&space.topics().delete(&topic)));
    let all = GROUPS.map(|group| Deletion { name: "t".into(), topic: topic.id, group });
    let stored = &space.0.reader().range(&Range::of(KeyRange::prefix("d/"))).unwrap().keys[0];
    assert_eq!(stored.key, [&b"d/"[..], &[7; 16], b"\0\0\0\0\0\0\0\x10"].concat());
    assert_eq!(stored.value, [&[1][..], &[7; 16], b"\x10\x01t"].concat());
    for (finished, deletion) in all.iter().enumerate() {
        assert_eq!(unfinished(&space), all[finished..]);
        space.apply(&deletion.finish());
    }
    assert_eq!(unfinished(&space), []);
}

#[test]
fn a_topic_keeps_its_time_of_creation_and_similar_names_collide() {
    let mut space = Space::new();
    let topic = Topic { created_ms: Some(5), ..space.create("a.b", 1, 1, &[]) };
    assert!(space.apply(&space.topics().store(&topic)));
    assert_eq!(**space.topics().existing("a.b").unwrap(), topic);
    assert_eq!(["a_b", "a-b"].map(|it| space.topics().check_distinct(it).is_ok()), [false, true]);
}

#[test]
fn a_quota_is_stored_but_is_no_setting_that_clients_can_change() {
    let mut space = Space::new();
    let mut topic = Topic { quota_bytes: Some(1000), ..space.create("t", 1, 1, &[]) };
    assert!(topic.settings.set("synod.quota.bytes", Some("2000")).is_err());
    topic.settings.set("synod.quota.bytes", None).unwrap();
    assert!(space.apply(&space.topics().store(&topic)));
    assert_eq!(**space.topics().existing("t").unwrap(), topic);
}

#[test]
fn a_quota_refuses_messages_once_it_is_reached_and_guards_its_topic() {
    let unlimited = Space::new().create("t", 1, 1, &[]);
    assert_eq!(unlimited.check_quota(u64::MAX).and(unlimited.check_deletable(false)), Ok(()));
    let limited = Topic { quota_bytes: Some(1000), ..unlimited };
    assert_eq!(limited.check_quota(999).and(limited.check_deletable(true)), Ok(()));
    assert_eq!(limited.check_quota(1000).unwrap_err().code, ErrorCode::POLICY_VIOLATION);
    assert!(limited.check_deletable(false).is_err());
}

#[test]
fn invalid_topics_are_refused() {
    let mut space = Space::new();
    space.create("taken", 1, 1, &[]);
    let too_long = "x".repeat(250);
    let code = |name, count| {
        space
            .topics()
            .create((name, FIRST.topic), count, Settings::default(), &GROUPS)
            .unwrap_err()
            .code
    };
    for name in ["", ".", "..", "a b", "a/b", "ä", &too_long] {
        assert_eq!(code(name, 1), ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    assert_eq!([1, 0].map(|count| code("taken", count)), [ErrorCode::TOPIC_ALREADY_EXISTS; 2]);
    assert_eq!(code("__cluster_metadata", 1), ErrorCode::INVALID_REQUEST);
    assert_eq!([0, -2, 30_000].map(|count| code("new", count)), [ErrorCode::INVALID_PARTITIONS; 3]);
    let settings = [
        ("nonsense", "1"),
        ("retention.ms", "soon"),
        ("retention.ms", "-2"),
        ("cleanup.policy", "compress"),
    ];
    assert!(
        settings
            .iter()
            .all(|pair| Settings::parse([*pair]).unwrap_err().code == ErrorCode::INVALID_CONFIG)
    );
}

#[test]
fn a_member_keeps_its_number_and_records_keep_their_format() {
    let mut space = Space::new();
    let address = |port| [Address { host: "h".to_owned(), port, is_encrypted: true }];
    let mut brokers = Brokers::default();
    for (store, port) in [(9, 1), (7, 2), (9, 3)] {
        assert!(space.apply(&brokers.publish(StoreId(store), &address(port)).unwrap()));
        brokers = brokers.changed(&space.0.reader()).unwrap().unwrap();
    }
    assert!(
        brokers.publish(StoreId(9), &address(3)).is_none()
            && brokers.broker(StoreId(9), Listener::default()).is_none()
    );
    space.create("t", b'i', 2, &[("retention.ms", "5")]);
    let stored = space.0.reader().range(&Range::of(KeyRange::all())).unwrap().keys;
    let stored: Vec<(&[u8], &[u8])> = stored.iter().map(|it| (&*it.key, &*it.value)).collect();
    let expected: [(&[u8], &[u8]); 5] = [
        (b"b/0000000000000007", b"\x01\x07\0\0\0\0\0\0\0\x02\0\0\0\x01\x01h\x02\0\x01"),
        (b"b/0000000000000009", b"\x01\x09\0\0\0\0\0\0\0\x01\0\0\0\x01\x01h\x03\0\x01"),
        (b"t/t", b"\x01iiiiiiiiiiiiiiii\x02\x10\x11\x01\x0cretention.ms\x015"),
        (b"v/brokers", b""),
        (b"v/topics", b"t/t"),
    ];
    assert_eq!(stored, expected);
}

#[test]
fn a_client_gets_the_address_of_its_listener_or_else_the_first_one() {
    let mut space = Space::new();
    let address = |(port, is_encrypted)| Address { host: "h".to_owned(), port, is_encrypted };
    let addresses = [(1, false), (2, true), (3, false)].map(address);
    assert!(space.apply(&Brokers::default().publish(StoreId(1), &addresses).unwrap()));
    let brokers = Brokers::default().changed(&space.0.reader()).unwrap().unwrap();
    let port = |(is_encrypted, position)| {
        brokers.broker(StoreId(1), Listener { is_encrypted, position }).unwrap().port
    };
    let listeners = [(false, 0), (false, 1), (false, 2), (true, 0), (true, 1)];
    assert_eq!(listeners.map(port), [1, 3, 1, 2, 2]);
}

#[test]
fn retention_trims_by_arrival_and_size_and_drops_what_has_no_topic() {
    let mut data = Space::new();
    for time_ms in [100, 200, 300, 400] {
        data.append(
            time_ms,
            BatchRecipe { records: 10, timestamp_ms: 1, sequence: None, body: &[0; 39] }.batch(),
        );
    }
    let due = |settings: &[(&str, &str)], now_ms| {
        let mut service = Space::new();
        service.create("t", 1, 1, settings);
        retention::due(&data.0.reader(), &service.topics(), Some(at(now_ms))).unwrap()
    };
    let trim = |start| vec![PartitionCommand::Trim(vec![(FIRST, start)])];
    assert_eq!(due(&[("retention.ms", "100")], 200), []);
    assert_eq!(due(&[("retention.ms", "100")], 301), trim(20));
    assert_eq!(due(&[("retention.ms", "100")], 501), trim(40));
    assert_eq!(due(&[("retention.ms", "-1")], i64::MAX), []);
    assert_eq!(due(&[("retention.bytes", "301")], 0), []);
    assert_eq!(due(&[("retention.bytes", "200")], 0), trim(20));
    assert_eq!(due(&[("retention.bytes", "0")], 0), trim(30));
    let dropped = retention::due(&data.0.reader(), &Topics::default(), None).unwrap();
    assert_eq!(dropped, [PartitionCommand::DropTopic(FIRST.topic)]);
}

#[test]
fn messages_do_not_age_during_a_gap() {
    let (mut data, mut service) = (Space::new(), Space::new());
    service.create("t", 1, 1, &[("retention.ms", "100")]);
    for time_ms in [100, 190, 9010] {
        let recipe = BatchRecipe { records: 1, timestamp_ms: 1, sequence: None, body: &[] };
        data.append(time_ms, recipe.batch());
    }
    let due = |now_ms| {
        let time = at(now_ms).with_gap(200, 9000);
        retention::due(&data.0.reader(), &service.topics(), Some(time)).unwrap()
    };
    let trim = |start| vec![PartitionCommand::Trim(vec![(FIRST, start)])];
    assert_eq!(due(9020), trim(1));
    assert_eq!(due(9095), trim(2));
    assert_eq!(due(9111), trim(3));
}

#[test]
fn retention_waits_for_a_confirmed_time_and_resumes_after_times_in_the_future() {
    const HOUR: i64 = 3_600_000;
    let (mut data, mut service) = (Space::new(), Space::new());
    service.create("t", 1, 1, &[("retention.ms", &(10 * HOUR).to_string())]);
    let batch = || BatchRecipe { records: 1, timestamp_ms: 1, sequence: None, body: &[] }.batch();
    let start_at = |data: &mut Space, hour: i64| {
        let (state, now_ms) = (data.0.reader(), hour * HOUR);
        assert_eq!(retention::due(&state, &service.topics(), None).unwrap(), []);
        let due = retention::due(&state, &service.topics(), Some(at(now_ms))).unwrap();
        for command in due.into_iter().chain(retention::rewind(&state, now_ms).unwrap()) {
            data.apply(&command.into());
        }
        data.0.reader().partition(FIRST).unwrap().start
    };
    for hour in [1, 1000, 2, 3, 3, 3] {
        data.append(hour * HOUR, batch());
    }
    assert_eq!(start_at(&mut data, 4), 0);
    assert_eq!(retention::rewind(&data.0.reader(), 4 * HOUR), Ok(None));
    for hour in [5, 9] {
        data.append(hour * HOUR, batch());
    }
    assert_eq!([10, 12, 14, 16, 20].map(|hour| start_at(&mut data, hour)), [0, 1, 1, 7, 8]);
    // Without any later batch, they count from the rewind.
    data.append(1000 * HOUR, batch());
    assert_eq!([21, 31, 32].map(|hour| start_at(&mut data, hour)), [8, 8, 9]);
}

#[test]
fn a_time_is_found_within_compressed_batches_and_never_below_the_start() {
    let mut data = Space::new();
    for timestamps in [[10, 50, 20], [30, 40, 30], [45, 60, 70]] {
        let without_largest =
            Batch::verify(built(&timestamps, Codec::Lz4)).unwrap().with_max_timestamp(-1, false);
        data.append(
            0,
            batches::accept(without_largest.bytes().clone(), &Settings::default(), 0).unwrap(),
        );
    }
    let first_at =
        |data: &Space, time_ms| batches::first_at(&data.0.reader(), FIRST, time_ms).unwrap();
    assert_eq!(
        [0, 25, 51, 71].map(|it| first_at(&data, it)),
        [Some((0, 10)), Some((1, 50)), Some((7, 60)), None]
    );
    data.apply(&PartitionCommand::Trim(vec![(FIRST, 2)]).into());
    assert_eq!([0, 42].map(|it| first_at(&data, it)), [Some((2, 20)), Some((6, 45))]);
}

#[test]
fn batches_that_would_harm_consumers_are_refused() {
    let code = |bytes, settings: &[(&str, &str)]| {
        batches::accept(bytes, &Settings::parse(settings.iter().copied()).unwrap(), 1000)
            .err()
            .map(|it| it.code)
    };
    assert_eq!(code(built(&[1, 3_601_000], Codec::None), &[]), None);
    assert_eq!(code(built(&[1, 3_601_001], Codec::Gzip), &[]), Some(ErrorCode::INVALID_TIMESTAMP));
    assert_eq!(
        code(built(&[1], Codec::None), &[("max.message.bytes", "61")]),
        Some(ErrorCode::MESSAGE_TOO_LARGE)
    );
    assert_eq!(code(built(&[1], Codec::None).slice(..65), &[]), Some(ErrorCode::CORRUPT_MESSAGE));
    let small_records = [("max.decompressed.message.bytes", "2")];
    assert_eq!(code(built(&[1], Codec::Gzip), &small_records), Some(ErrorCode::INVALID_RECORD));
    assert_eq!(code(built(&[1], Codec::None), &small_records), None);
    let nonsense =
        BatchRecipe { records: 2, timestamp_ms: 1, sequence: None, body: b"nonsense" }.batch();
    assert_eq!(code(nonsense.bytes().clone(), &[]), Some(ErrorCode::INVALID_RECORD));
}

#[test]
fn the_invalid_records_of_a_batch_are_named_up_to_a_limit() {
    let bytes = built(&[1, 3_601_001, 2, 3_601_002], Codec::Lz4);
    let named = |settings: &[(&str, &str)], count_max| {
        let settings = Settings::parse(settings.iter().copied()).unwrap();
        let errors = batches::record_errors(&bytes, &settings, 1000, count_max);
        Vec::from_iter(errors.iter().map(|error| error.batch_index))
    };
    assert_eq!(named(&[], 9), [1, 3]);
    assert_eq!(named(&[("cleanup.policy", "compact")], 3), [0, 1, 2]);
    assert_eq!(named(&[("message.timestamp.type", "LogAppendTime")], 9), [0; 0]);
}

/// Changes a batch, and gives it the length and the checksum that fit.
fn changed(batch: &Bytes, change: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    let mut bytes = batch.to_vec();
    change(&mut bytes);
    let length = u32::try_from(bytes.len() - 12).unwrap();
    bytes[8..12].copy_from_slice(&length.to_be_bytes());
    let batch = Batch::stored(bytes.into()).unwrap();
    batch.with_max_timestamp(batch.max_timestamp_ms(), false).bytes().clone()
}

#[test]
fn the_records_of_compressed_batches_are_checked() {
    let code = |bytes| batches::accept(bytes, &Settings::default(), 1000).err().map(|it| it.code);
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let good = built(&[1, 2, 3], codec);
        assert!(batches::is_compressed(&good));
        assert_eq!(code(changed(&good, |_| {})), None, "{codec:?}");
        let cut = changed(&good, |bytes| bytes.truncate(bytes.len() - 9));
        assert_eq!(code(cut), Some(ErrorCode::INVALID_RECORD), "{codec:?}");
        // The low bytes of the last offset's delta and of the count.
        let miscounted = changed(&good, |bytes| (bytes[26], bytes[60]) = (1, 2));
        assert_eq!(code(miscounted), Some(ErrorCode::INVALID_RECORD), "{codec:?}");
        let ahead = Batch::verify(built(&[1, 3_601_001], codec)).unwrap();
        let hidden = ahead.with_max_timestamp(1, false).bytes().clone();
        assert_eq!(code(hidden), Some(ErrorCode::INVALID_TIMESTAMP), "{codec:?}");
    }
    assert!(!batches::is_compressed(&built(&[1], Codec::None)));
}

#[test]
fn neither_a_node_nor_a_client_that_lags_advances_an_offset_of_a_deleted_topic() {
    use crate::commits::{Advance, advancing};
    use synod_mvcc::{Commit, Refusal, TransactionCommand};
    let mut space = Space::new();
    let first = space.create("a", 1, 1, &[]);
    let advance = |space: &Space, topic_id| {
        let (group, topic) = ("g".into(), "a".into());
        let advance =
            Advance { group, topic, topic_id, partition: 0, from: 0, to: 1, condition: 1 };
        let advanced = advancing(&space.0.reader(), &space.topics(), &[advance], 0);
        advanced.map(|(part, _)| {
            Command::from(TransactionCommand::Commit(Commit { part, ..Commit::default() }))
        })
    };
    let stale = advance(&space, None).unwrap();
    space.apply(&space.topics().delete(&first));
    let second = space.create("a", 2, 1, &[]);
    assert_eq!(space.try_apply(&stale), Err(Refusal::PreconditionFailed));
    assert!(advance(&space, Some(first.id)).unwrap_err().text.contains("created again"));
    assert!(space.apply(&advance(&space, Some(second.id)).unwrap()));
}
