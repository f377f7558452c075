//! A fuzz target for every parser of outside bytes, with valid inputs as its seeds.
//!
//! A target passes its input to a parser, and panics if the parser does or if a result does not
//! survive a round trip. Where a checksum or a signature guards the parser, the target adds a valid
//! one. `fuzz/` runs the targets with libFuzzer.
//!
//! # Invariants
//! A target touches only its own temporary files, and servers that it has started on loopback.
//!
//! # Tests
//! `tests/slow.rs` runs every target on seeded mutations of its seeds.

#![allow(clippy::unwrap_used, reason = "in a fuzz target, a panic is the report")]

mod backup;
mod chunks;
mod console;
mod etcd_api;
mod etcd_files;
mod gossip;
mod input;
mod kafka;
mod kafka_members;
mod kafka_sasl;
mod loopback;
mod peer;
mod replication;
mod s3;
mod sagas;
mod tables;
mod tokens;
mod typed_files;
mod webhdfs;
mod zookeeper;

/// A parser under test.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// Its name in `fuzz/fuzz_targets/`.
    pub name: &'static str,
    /// Parses an input. Returns whether the parser accepted it.
    pub run: fn(&[u8]) -> bool,
    /// Returns inputs from which mutations start.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// Whether an input needs files or sockets, and so takes milliseconds.
    pub is_slow: bool,
}

/// Every target.
pub const TARGETS: &[Target] = &[
    zookeeper::FRAMES,
    zookeeper::PORT,
    kafka::REQUESTS,
    kafka::RESPONSES,
    kafka::RECORDS,
    kafka_members::MEMBERS,
    kafka_sasl::SASL,
    peer::FRAMES,
    peer::HELLO,
    peer::SERVICES,
    peer::IDENTITY,
    etcd_files::DATABASE,
    etcd_files::LOG,
    backup::BACKUP,
    backup::ACCOUNTS,
    console::CONSOLE,
    sagas::SAGAS,
    etcd_api::GATEWAY,
    etcd_api::GRPC,
    s3::HEAD,
    s3::CHUNKS,
    s3::POLICY,
    s3::XML,
    webhdfs::HEAD,
    tables::REQUEST,
    tables::EXPRESSION,
    chunks::SEGMENT,
    gossip::GOSSIP,
    gossip::BROADCAST,
    tokens::TOKENS,
    tokens::SEQUENCER,
    typed_files::PEM,
    typed_files::CONFIGURATION,
    typed_files::WORKLOAD,
    replication::MESSAGE,
    replication::RECORD,
    replication::COMMAND,
    replication::LOG,
    replication::SNAPSHOT,
];

/// Runs the target `name` on one input.
///
/// # Panics
/// If there is no such target, or it finds a fault.
pub fn run(name: &str, input: &[u8]) {
    let target = TARGETS.iter().find(|target| target.name == name).expect("a target has this name");
    (target.run)(input);
}
