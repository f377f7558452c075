//! Followers on key spaces without replication.

use crate::{Follower, Interruption, Position, Source, TopicKeys};
use bytes::Bytes;
use std::sync::Arc;
use synod_consensus::{Ballot, Entry, EntryKind, GroupId, Origin};
use synod_kafka_rules::feed::{Feed, Start, State, Stop, TableStart};
use synod_kafka_rules::settings::Settings;
use synod_kafka_rules::topics::{Topic, Topics};
use synod_kafka_wire::records;
use synod_mvcc::{
    Command, Commit, Delete, KeyRange, KeySpace, Put, Refusal, Revision, TransactionCommand,
    TransactionId,
};
use synod_partitions::{PartitionId, TopicId};
use synod_storage::MemoryEngine;

const DATA: GroupId = GroupId(16);
const TOPIC: TopicId = TopicId([b'T'; 16]);

struct Space(KeySpace);

impl Space {
    fn with(keys: impl IntoIterator<Item = impl Into<Bytes>>) -> Self {
        let mut space = Self(KeySpace::open(Arc::new(MemoryEngine::new()), DATA, 1).unwrap());
        for key in keys {
            space
                .apply(&Command::Put(Put { key: key.into(), value: "v".into(), ..Put::default() }))
                .unwrap();
        }
        space
    }

    fn empty() -> Self {
        Self::with([""; 0])
    }

    fn apply(&mut self, command: &Command) -> Result<(), Refusal> {
        let (index, payload) = (self.0.applied().next(), command.encode());
        let entry = Entry {
            index,
            ballot: Ballot::ZERO,
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload,
        };
        self.0.apply(&entry).unwrap().unwrap().result.map(drop)
    }

    fn get(&self, key: Bytes) -> Option<Bytes> {
        self.0.reader().get_and_cache(key).unwrap().map(|it| it.value)
    }

    fn follower(&self, topic: &Topic) -> Follower {
        Follower::new(
            Arc::new(topic.clone()),
            crate::Lane { source: GroupId::DEFAULT, target: DATA },
            self.get(Position::key(topic, GroupId::DEFAULT)),
        )
        .unwrap()
    }

    /// The entry of a new follower.
    fn next(&self, topic: &Topic, source: &Self) -> Result<Option<Command>, Interruption> {
        let (mut follower, state) = (self.follower(topic), source.0.reader());
        follower.verify(&state)?;
        let step = match follower.unswept() {
            Some((partition, from)) => {
                let keys = TopicKeys::read(&self.0.reader(), partition, from).unwrap();
                Some(follower.sweep(&state, keys, 1)?)
            }
            None => follower.step(&state, 1, true)?,
        };
        Ok(step.map(|it| {
            TransactionCommand::Commit(Commit { part: it.part, ..Commit::default() }).into()
        }))
    }

    /// Applies each entry twice. Returns the number of steps.
    fn follow(&mut self, topic: &Topic, source: &Self) -> usize {
        let step = || {
            let entry = self.next(topic, source).unwrap()?;
            assert_eq!(
                [self.apply(&entry), self.apply(&entry)],
                [Ok(()), Err(Refusal::ConditionFailed { at: 0 })]
            );
            Some(())
        };
        std::iter::from_fn(step).count()
    }

    /// The key and the kind of each message.
    fn messages(&self) -> Vec<(Bytes, Bytes)> {
        let batches =
            self.0.reader().batches(PartitionId { topic: TOPIC, index: 0 }, 0, 1 << 30).unwrap();
        let records = batches
            .iter()
            .flat_map(|it| records::read(it.batch.bytes(), usize::MAX).unwrap())
            .map(Result::unwrap);
        records.map(|it| (it.key.unwrap(), it.headers[0].value.clone().unwrap())).collect()
    }
}

fn topic(source: &str, revision: i64, has_snapshot: bool) -> Topic {
    let start = Start {
        epoch: 0,
        cluster: 7,
        group: GroupId::DEFAULT,
        revision: Revision(revision),
        has_snapshot,
    };
    let [key_space, source, user, source_user] = ["", source, "ann", "bo"].map(String::from);
    let feed = Some(Feed {
        table: None,
        channel: None,
        key_space,
        source,
        start,
        user,
        source_user,
        keep_history_ms: 9,
        state: State::Behind(5),
    });
    Topic {
        name: "t".into(),
        id: TOPIC,
        partitions: vec![DATA],
        settings: Settings::default(),
        created_ms: Some(1),
        quota_bytes: None,
        replicas: synod_kafka_rules::replicas::Replicas::default(),
        feed,
    }
}

#[test]
fn a_large_snapshot_and_a_large_revision_take_several_steps_and_repeat_nothing() {
    let keys: Vec<Bytes> = (0..1500).map(|it| format!("k{it:0999}").into()).collect();
    let (mut source, mut data) =
        (Space::with(keys.iter().cloned().chain(["j".into(), "l".into()])), Space::empty());
    let topic = topic("k", source.0.reader().revision().0 + 1, true);
    source
        .apply(&Command::Delete(Delete { range: KeyRange::all(), want_previous: false }))
        .unwrap();
    assert!(data.follow(&topic, &source) >= 6);
    let expected = ["snapshot", "delete"]
        .into_iter()
        .flat_map(|kind| keys.iter().map(move |key| (key.clone(), kind.into())));
    assert!(data.messages().into_iter().eq(expected));
}

#[test]
fn a_new_snapshot_deletes_from_a_compacted_topic_what_the_source_has_lost() {
    let keys: Vec<Bytes> = (0..1500).map(|number| format!("k{number:04}").into()).collect();
    let mut data = Space::empty();
    data.follow(&topic("k", 2, false), &Space::with(keys.clone()));
    let mut resumed = topic("k", 3, true);
    resumed.feed.as_mut().unwrap().start.epoch = 1;
    assert_eq!(data.follower(&resumed).unswept(), None, "the topic is not compacted");

    resumed.settings.set("cleanup.policy", Some("compact")).unwrap();
    // The second key returns after the snapshot's revision.
    assert!(data.follow(&resumed, &Space::with(keys[..2].to_vec())) > 4);
    let deletions = keys[1..].iter().map(|key| (key.clone(), "delete".into()));
    let rest = [(keys[0].clone(), "snapshot".into()), (keys[1].clone(), "put".into())];
    assert!(data.messages().into_iter().skip(keys.len()).eq(deletions.chain(rest)));
}

#[test]
fn a_path_has_its_descendants_but_not_its_neighbours() {
    let source = Space::with(["zk:/", "zk:/a", "zk:/a-b", "zk:/a/b", "zk:/ab"]);
    for (path, expected) in [
        ("zk:/a", &["/a", "/a/b"][..]),
        ("zk:/a/", &["/a", "/a/b"]),
        ("zk:/", &["/", "/a", "/a-b", "/a/b", "/ab"]),
    ] {
        let mut data = Space::empty();
        data.follow(&topic(path, 2, false), &source);
        assert_eq!(data.messages().into_iter().map(|it| it.0).collect::<Vec<_>>(), expected);
    }
    for wrong in ["zk://", "zk:/a/../b", "s3://", "s3:///a"] {
        assert!(
            Source::parse("", wrong).is_err() && Source::parse("team", wrong).is_ok(),
            "{wrong}"
        );
    }
}

#[test]
fn a_source_whose_history_does_not_continue_stops_the_feed() {
    let (topic, mut data) = (topic("", 2, false), Space::empty());
    data.follow(&topic, &Space::with(["a", "b"]));
    for recovered in [Space::with(["a"]), Space::with(["a", "x", "y"])] {
        assert_eq!(data.next(&topic, &recovered), Err(Interruption::Stop(Stop::Replaced)));
    }
    let mut source = Space::with(["a", "b", "c"]);
    source
        .apply(&Command::Compact { revision: data.follower(&topic).position().revision() })
        .unwrap();
    assert!(matches!(data.next(&topic, &source), Ok(Some(_))));
    source.apply(&Command::Compact { revision: Revision(4) }).unwrap();
    assert_eq!(data.next(&topic, &source), Err(Interruption::Stop(Stop::Compacted)));
}

#[test]
fn the_pause_of_a_backup_holds_a_feed_back() {
    let mut data = Space::empty();
    data.apply(&TransactionCommand::Pause(TransactionId::default()).into()).unwrap();
    let entry = data.next(&topic("", 2, false), &Space::with(["a"])).unwrap().unwrap();
    assert_eq!(data.apply(&entry), Err(Refusal::Paused));
}

#[test]
fn channels_and_series_keep_their_format() {
    let expect_end = |topic: &Topic, end: &[u8]| {
        let mut service = Space::empty();
        service.apply(&Topics::default().store(topic)).unwrap();
        let record = service.get("t/t".into()).unwrap();
        assert!(record.ends_with(&[b"bo\x09\x01\x05", end].concat()), "{record:?}");
        assert_eq!(**Topics::read(&service.0.reader()).unwrap().existing("t").unwrap(), *topic);
    };
    let mut bucket = topic("s3://shop/", 2, false);
    expect_end(&bucket, b"");
    bucket.feed.as_mut().unwrap().channel = Some(Default::default());
    expect_end(&bucket, b"\0\0");
    let channel = bucket.feed.as_mut().unwrap().channel.as_mut().unwrap();
    channel.address = "10.0.0.1".parse().ok();
    channel.has_tls = Some(true);
    expect_end(&bucket, b"\x0810.0.0.1\x01\x01");

    for (series, end) in [(None, &b""[..]), (Some(300), b"\xac\x02")] {
        let mut stream = topic("table://orders#KEYS_ONLY", 2, false);
        let start = TableStart { id: 3, revisions: Vec::new(), series };
        stream.feed.as_mut().unwrap().table = Some(start);
        expect_end(&stream, &[b"\x03\0\0\0\0\0\0\0\0", end].concat());
    }
}

#[test]
fn feeds_and_positions_keep_their_format() {
    let (topic, mut service) = (topic("k", 2, true), Space::empty());
    service.apply(&Topics::default().store(&topic)).unwrap();
    let record = b"\x01TTTTTTTTTTTTTTTT\x01\x10\0\x02\0\x01k\0\x07\0\0\0\0\0\0\0\x01\x04\x01\x03ann\x02bo\x09\x01\x05";
    assert_eq!(service.get("t/t".into()).unwrap(), &record[..]);
    assert_eq!(**Topics::read(&service.0.reader()).unwrap().existing("t").unwrap(), topic);
    let position = Position {
        checksum: 3,
        snapshot: Some("k".into()),
        ..service.follower(&topic).position().clone()
    };
    assert_eq!(position.encode(), &b"\x01\0\x04\0\0\0\0\x03\0\0\0\x01\x01k"[..]);
    let sweeping = Position { sweep: Some((2, 3)), ..position.clone() };
    assert_eq!(sweeping.encode(), [&position.encode(), &b"\x02\0\0\0\x06"[..]].concat());
    for position in [position, sweeping] {
        assert_eq!(Position::decode(position.encode()), Ok(position));
    }
}
