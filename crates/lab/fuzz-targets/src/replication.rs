//! What replicas send each other and store: messages, commands, the log, snapshots.

use crate::Target;
use crate::input::{round_trip, tagged_seeds};
use bytes::Bytes;
use std::sync::Arc;
use synod_codec::{Reader, Writer, checksum};
use synod_consensus::{Ballot, Entry, EntryKind, GroupId, LogIndex, Origin, StoreId};
use synod_group::recording::read_step;
use synod_group::{decode_message, encode_message};
use synod_mvcc::{
    CHUNK_BYTES_MAX, Command, Importer, Intent, KeySpace, LeaseQuestion, LeaseTime,
    TransactionCommand,
};
use synod_storage::{Disk, Log, LogIdentity, LogOptions, MemoryEngine, Record, SimDisk};

/// Messages between the members of a group, and the steps of a journal.
pub(crate) const MESSAGE: Target = Target {
    name: "message",
    run: |input| is_message(input) | is_journal(input),
    seeds: || [tagged_seeds(is_message), tagged_seeds(is_journal)].concat(),
    is_slow: false,
};

/// A record of the log.
pub(crate) const RECORD: Target =
    Target { name: "record", run: is_record, seeds: || tagged_seeds(is_record), is_slow: false };

/// Commands of the key space, questions to its keeper, and intents.
pub(crate) const COMMAND: Target = Target {
    name: "command",
    run: |input| {
        let bytes = Bytes::copy_from_slice(input);
        let _ = (LeaseQuestion::decode(bytes.clone()), LeaseTime::decode(bytes));
        is_command(input) | is_intent(input)
    },
    seeds: || [tagged_seeds(is_command), transaction_seeds(), tagged_seeds(is_intent)].concat(),
    is_slow: false,
};

/// A segment of the log: opening refuses or recovers it.
pub(crate) const LOG: Target = Target {
    name: "log",
    run: |input| {
        let disk = SimDisk::new(1);
        disk.create_directory("log").unwrap();
        disk.install_file("log/00000000000000000001.log", input);
        // The store of the seed.
        let identity = LogIdentity { store: StoreId(0x0123_4567_89ab_cdef), seed: 1 };
        Log::open(Arc::new(disk), "log", LogOptions::default(), identity).is_ok()
    },
    seeds: || vec![include_bytes!("../../../core/storage/tests/golden/log-v1.bin").to_vec()],
    is_slow: true,
};

/// A snapshot of one chunk, without its checksum.
pub(crate) const SNAPSHOT: Target = Target {
    name: "snapshot",
    run: |input| {
        let mut chunk = Writer::new();
        chunk.raw(input).u32(checksum(input));
        let mut importer =
            Importer::new(Arc::new(MemoryEngine::new()), GroupId::DEFAULT, 1).unwrap();
        importer.add_chunk(chunk.into_bytes()).is_ok() & importer.finish().is_ok()
    },
    seeds: || {
        let mut space = KeySpace::open(Arc::new(MemoryEngine::new()), GroupId::DEFAULT, 0).unwrap();
        let payload = Command::FoundTree { time_ms: 1 }.encode();
        let (index, ballot, origin) = (LogIndex(1), Ballot::ZERO, Origin::default());
        space.apply(&Entry { index, ballot, origin, kind: EntryKind::Command, payload }).unwrap();
        let chunk = space.reader().export_chunk(None, CHUNK_BYTES_MAX).unwrap().bytes;
        vec![chunk[..chunk.len() - size_of::<u32>()].to_vec()]
    },
    is_slow: false,
};

fn is_message(input: &[u8]) -> bool {
    round_trip(input, decode_message, encode_message)
}

fn is_journal(input: &[u8]) -> bool {
    let decode = |bytes| read_step(&mut Reader::new(bytes)).ok().flatten().ok_or(());
    round_trip(input, decode, |step| step.encode())
}

fn is_record(input: &[u8]) -> bool {
    let encode = |record: &Record| {
        let mut out = Writer::new();
        record.encode(&mut out);
        out.into_bytes()
    };
    round_trip(input, |bytes| Record::decode(&mut Reader::new(bytes)), encode)
}

fn is_command(input: &[u8]) -> bool {
    round_trip(input, Command::decode, Command::encode)
}

/// One of each command of transactions, which have a third tag.
fn transaction_seeds() -> Vec<Vec<u8>> {
    let tags = Command::from(TransactionCommand::RaiseFloor(0)).encode().slice(..2);
    let command = |fields: &[u8]| [&tags, fields].concat();
    let mut seeds = tagged_seeds(|fields| is_command(&command(fields)));
    seeds.dedup_by_key(|fields| fields[0]);
    seeds.iter().map(|fields| command(fields)).collect()
}

fn is_intent(input: &[u8]) -> bool {
    round_trip(input, Intent::decode, Intent::encode)
}
