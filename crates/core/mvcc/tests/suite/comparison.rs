//! The hashes by which nodes compare replicas.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::common;
use crate::common::generate::command;
use crate::common::rig::{Rig, Step};
use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use std::ops::ControlFlow;
use synod_mvcc::{Command, KeySpaceOptions, Put, SliceHash};

fn after(commands: &[Command]) -> Rig {
    let mut rig = Rig::new(KeySpaceOptions::default());
    commands.iter().for_each(|command| rig.apply(command).unwrap());
    rig
}

fn slice(rig: &Rig, start: &[u8], bytes_max: u64) -> SliceHash {
    let mut goes_on =
        |bytes| if bytes < bytes_max { ControlFlow::Continue(()) } else { ControlFlow::Break(()) };
    rig.reader().hash_slice(start, &mut goes_on).unwrap()
}

proptest! {
    #![proptest_config(common::config(200))]

    #[test]
    fn slices_cover_each_record_once_and_no_garbage(commands in vec(command(), 1..60), bytes_max in 1u64..200) {
        let lazy = after(&commands);
        let mut eager = after(&commands);
        eager.collect_all_garbage();
        eager.take(&Step::Snapshot(100)).unwrap();
        let mut next = Some(Bytes::new());
        let mut bytes = 0;
        while let Some(start) = next {
            let found = slice(&lazy, &start, bytes_max);
            prop_assert_eq!(&found, &slice(&eager, &start, bytes_max));
            let between_versions = [&start[..], &(u64::MAX - 5).to_be_bytes()].concat();
            prop_assert_eq!(slice(&lazy, &between_versions, bytes_max), slice(&eager, &between_versions, bytes_max));
            bytes += found.bytes;
            next = found.next;
        }
        prop_assert_eq!(bytes, slice(&lazy, b"", u64::MAX).bytes);
    }
}

fn put(value: &'static str) -> Command {
    Command::Put(Put { key: "key".into(), value: value.into(), ..Put::default() })
}

#[test]
fn a_digest_begins_with_a_checkpoint_and_remembers_what_was_overwritten() {
    let checkpoint = || Command::Checkpoint { id: 0 };
    let digest = |first| {
        after(&[checkpoint(), put(first), checkpoint(), put("last")]).reader().history_digest()
    };
    assert_eq!(after(&[put("one")]).reader().history_digest(), None);
    assert_ne!(digest("one"), digest("other"));
}

/// Members of later releases compare theirs with these.
#[test]
fn the_hashes_keep_their_values() {
    let rig = after(&[Command::Checkpoint { id: 0 }, put("value")]);
    assert_eq!(rig.reader().history_digest(), Some(2_494_650_665_318_011_485));
    assert_eq!(slice(&rig, b"", u64::MAX).hash, 7_295_120_921_874_150_790);
}
