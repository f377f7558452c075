//! A watch is sent every wanted event once, in order, in whole revisions, from any start, however
//! slow its client is and whatever happens to the key space in the meantime.

use crate::common;
use crate::common::rig::{Rig, Step, step};
use crate::common::store::{Store, put};
use crate::common::watcher::{Act, Client, act, limits};
use proptest::collection::vec;
use proptest::prelude::*;
use std::ops::Bound;
use std::sync::Arc;
use synod_mvcc::{
    Command, KeyRange, KeySpaceOptions, Put, Reply, Revision, WatchLimits, WatchRequest,
};
use synod_storage::{Engine, MemoryEngine};

#[derive(Clone, Debug)]
enum Happening {
    Step(Step),
    Act(Act),
}

fn happening() -> impl Strategy<Value = Happening> {
    prop_oneof![step().prop_map(Happening::Step), act().prop_map(Happening::Act)]
}

proptest! {
    #![proptest_config(common::config(1000))]

    #[test]
    fn a_watch_is_told_everything_once_and_in_order(
        happenings in vec(happening(), 1..120),
        limits in limits(),
        sleeps in any::<bool>(),
        recent_events_bytes_max in prop_oneof![Just(0usize), Just(1500), Just(1 << 20)],
    ) {
        let options = KeySpaceOptions { recent_events_bytes_max, ..KeySpaceOptions::default() };
        let mut rig = Rig::new(options);
        let mut client = if sleeps { Client::sleeping(limits) } else { Client::new(limits) };
        for happening in &happenings {
            let verdict = match happening {
                Happening::Step(step) => rig.take(step),
                Happening::Act(act) => client.act(act, &rig),
            };
            verdict.map_err(TestCaseError::fail)?;
        }
        client.drain(&rig).map_err(TestCaseError::fail)?;
    }
}

#[test]
fn a_stream_sleeps_through_other_keys_and_their_compaction() {
    let mut rig =
        Rig::new(KeySpaceOptions { recent_events_bytes_max: 1500, ..KeySpaceOptions::default() });
    let mut client = Client::sleeping(WatchLimits::default());
    let now = WatchRequest::new(KeyRange::prefix("a/"));
    let later = WatchRequest {
        start: Some(Revision(9)),
        ..WatchRequest::new(KeyRange::single("b".into()))
    };
    for act in [Act::Advance, Act::Create(now), Act::Create(later), Act::Poll(3)] {
        client.act(&act, &rig).unwrap();
    }
    for key in ["a", "a0", "b/", "c"].repeat(10) {
        rig.take(&Step::Apply(Command::Put(put(key, "1")))).unwrap();
        client.act(&Act::Advance, &rig).unwrap();
        assert!(client.is_asleep(), "{key} woke it");
    }
    let revision = rig.reader().revision();
    for command in
        [Command::Compact { revision }, Command::Put(put("a/1", "1")), Command::Put(put("b", "1"))]
    {
        rig.take(&Step::Apply(command)).unwrap();
    }
    client.drain(&rig).unwrap();
    assert_eq!(client.cancellations(), []);
}

/// Events stay in memory with what was there before them; a block of the engine's, of which that was a part, would
/// stay with it, and be counted nowhere.
#[test]
fn what_was_there_before_an_event_is_no_part_of_what_the_engine_read() {
    let engine = MemoryEngine::new();
    let mut store = Store::on(Arc::new(engine.clone()));
    store.put("a", "1");
    // Now the engine must be asked.
    let mut store = store.restart();
    let again = Put { want_previous: true, ..put("a", "2") };
    let applied = store.apply(&Command::Put(again));
    let Ok(Reply::Put(reply)) = applied.result else { panic!("{applied:?}") };
    let previous = reply.previous.unwrap().value;
    for found in engine.view().scan((Bound::Unbounded, Bound::Unbounded)) {
        let (_, record) = found.unwrap();
        assert!(!record.as_ptr_range().contains(&previous.as_ptr()));
    }
}
