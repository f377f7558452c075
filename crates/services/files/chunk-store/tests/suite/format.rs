//! Golden samples of version 3 of the format, which `docs/format/chunks.md` describes.
//!
//! They change only together with the format version. `SYNOD_WRITE_GOLDEN=1` writes the file again.

use crate::support::{Machine, assert_holds, chunk, name, segment_path, store_all};
use std::ops::Bound::Unbounded;
use synod_chunk_store::{Chunk, FORMAT_VERSION};
use synod_codec::{checksum, extend_checksum};
use synod_storage::{Engine, WriteBatch};

const GOLDEN: &str = "tests/golden/segment-v3.bin";

/// The chunks of the golden segment. A hole lies between them.
fn kept() -> [Chunk; 2] {
    [chunk(1, 5), chunk(3, 300)]
}

fn written() -> Machine {
    let machine = Machine::new(1, 9);
    let (mut store, [first, last]) = (machine.open().unwrap(), kept());
    store_all(&mut store, &[first, chunk(2, 9)]);
    store_all(&mut store, &[last]);
    store.free(&[name(2)]).unwrap();
    store.set_bookmark(Some(name(1))).unwrap();
    store.close().unwrap();
    machine
}

#[test]
fn a_segment_is_written_byte_for_byte_as_in_version_3() {
    let segment = written().disk.contents(&segment_path(1)).unwrap();
    if std::env::var_os("SYNOD_WRITE_GOLDEN").is_some() {
        std::fs::write(GOLDEN, &segment).unwrap();
    }
    assert!(std::fs::read(GOLDEN).unwrap() == segment, "the golden segment differs");
}

#[test]
fn a_segment_of_version_3_is_read() {
    let machine = Machine::new(1, 9);
    machine.disk.install_file(&segment_path(1), &std::fs::read(GOLDEN).unwrap());
    assert_holds(&machine.open().unwrap(), &kept());
}

#[test]
fn the_index_is_written_as_in_version_3() {
    let key = |id| [&b"c"[..], &name(id).0].concat();
    let expected: [(Vec<u8>, &[u8]); 5] = [
        (b"b".to_vec(), &name(1).0),
        (key(1), b"\x01\x17\x5a\x17\x5a\x80\x20\xe9\x03\x05\0\0\0"),
        (key(3), b"\x01\x17\x5a\x17\x5a\x80\x60\xeb\x03\x2c\x01\0\0"),
        (b"s\0\0\0\0\0\0\0\x01".to_vec(), b"\x17\x5a\x17\x5a\x02"),
        (b"v".to_vec(), b"\x03\0\0\0\x01\x80\x80\x01\x02\xb1\x02"),
    ];
    let view = written().index.view();
    let found: Vec<_> = view.scan((Unbounded, Unbounded)).map(Result::unwrap).collect();
    assert_eq!(found, expected.map(|(key, value)| (key.into(), value.to_vec().into())));
}

#[test]
fn a_newer_segment_is_refused_and_left_alone() {
    let machine = written();
    let mut segment = machine.disk.contents(&segment_path(1)).unwrap();
    segment[8..12].copy_from_slice(&(FORMAT_VERSION + 1).to_le_bytes());
    let sum = extend_checksum(checksum(&segment[..12]), &segment[16..512]);
    segment[12..16].copy_from_slice(&sum.to_le_bytes());
    machine.disk.install_file(&segment_path(1), &segment);
    for machine in [machine.without_index(), machine] {
        let error = machine.open().unwrap_err().to_string();
        assert!(error.contains(&format!("{} has format version 4", segment_path(1))), "{error}");
        assert!(machine.disk.contents(&segment_path(1)).unwrap() == segment);
    }
}

#[test]
fn a_newer_index_is_refused() {
    let (machine, mut batch) = (written(), WriteBatch::default());
    batch.put("v", (FORMAT_VERSION + 1).to_le_bytes().to_vec());
    machine.index.write(batch).unwrap();
    let error = machine.open().unwrap_err().to_string();
    assert!(error.contains("the index has format version 4"), "{error}");
}
