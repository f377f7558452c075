//! The reports that members send each other. `docs/format/reports.md` has the bytes.

use super::measurements::Measurements;
use crate::limits::REPORT_TIMEOUT;
use crate::time::now_milliseconds;
use bytes::Bytes;
use prost::Message;
use std::io;
use std::time::Duration;
use synod_access::{Calls, FindingKind, LocalGroup, LocalReplica, MemberProblem, Peers};
use synod_api::synod::cluster::v1::Port;
use synod_api::synod::monitoring::v1 as pb;
use synod_consensus::StoreId;
use synod_service::growth::{Fill, Trend};
use synod_service::{ChunkReport, SagaReport, StoreReport};

/// A response, and the question that asks for it.
pub(super) trait Report: Message + Default {
    const QUESTION: u8;
}

/// What a member says of itself.
#[derive(Clone, PartialEq, Message)]
pub(super) struct State {
    #[prost(message, required, tag = 1)]
    pub(super) machine: pb::MemberReport,
    /// The members to which it has a connection, and itself.
    #[prost(uint64, repeated, tag = 2)]
    pub(super) reached: Vec<u64>,
    #[prost(message, repeated, tag = 3)]
    pub(super) groups: Vec<GroupReport>,
    #[prost(message, required, tag = 4)]
    pub(super) chunks: ChunkReport,
    /// Only from the leader of the sagas, and only if some are stuck.
    #[prost(message, optional, tag = 5)]
    pub(super) sagas: Option<SagaReport>,
    #[prost(message, repeated, tag = 6)]
    pub(super) problems: Vec<ProblemReport>,
    #[prost(message, optional, tag = 7)]
    pub(super) store: Option<StoreReport>,
    #[prost(message, repeated, tag = 12)]
    pub(super) disk_uses: Vec<pb::DiskUse>,
    #[prost(message, repeated, tag = 13)]
    pub(super) flags: Vec<FlagValue>,
    /// The ports of other members that it has tried.
    #[prost(message, repeated, tag = 14)]
    pub(super) probes: Vec<PortProbe>,
    /// The members with which it can exchange small packets, but no large ones.
    #[prost(uint64, repeated, tag = 15)]
    pub(super) loses_large_packets: Vec<u64>,
    /// Absent from release 0.5.
    #[prost(message, optional, tag = 16)]
    pub(super) space: Option<SpaceReport>,
    /// Whether it is about to restart, or stops.
    #[prost(bool, tag = 17)]
    pub(super) is_leaving: bool,
}

/// Where a member refuses data, and how fast it gets there.
#[derive(Clone, PartialEq, Message)]
pub(super) struct SpaceReport {
    /// Those of the disk with its data directory.
    #[prost(message, repeated, tag = 1)]
    pub(super) reserves: Vec<ReserveReport>,
    /// How the use of that disk grows.
    #[prost(message, required, tag = 2)]
    pub(super) disk_trend: Trend,
    /// What grows fastest there, such as `streams`; empty if nothing grows.
    #[prost(string, tag = 3)]
    pub(super) fastest: String,
    /// What the member itself stores there.
    #[prost(uint64, tag = 4)]
    pub(super) own_bytes: u64,
    /// The disks that take chunks, if the cluster has buckets.
    #[prost(message, optional, tag = 5)]
    pub(super) files: Option<Fill>,
    /// Its messages, if it has a quota for streams.
    #[prost(message, optional, tag = 6)]
    pub(super) messages: Option<Fill>,
}

/// The free space below which a member refuses some data.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct ReserveReport {
    #[prost(uint64, tag = 1)]
    pub(super) bytes: u64,
    /// For people, such as `messages`.
    #[prost(string, tag = 2)]
    pub(super) refused: String,
}

/// The value that a node has for a flag while the cluster has no setting of that name.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FlagValue {
    /// Without dashes.
    #[prost(string, tag = 1)]
    pub name: String,
    /// As it was written; empty if the flag has no default, and is not set.
    #[prost(string, tag = 2)]
    pub value: String,
    /// Whether the node's command line or configuration file has it.
    #[prost(bool, tag = 3)]
    pub is_own: bool,
}

impl FlagValue {
    /// Stands for the value of a secret.
    pub const SECRET: &str = "(secret)";
}

/// The result of connecting to a port of another member.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct PortProbe {
    #[prost(uint64, tag = 1)]
    pub(super) member: u64,
    #[prost(string, tag = 2)]
    pub(super) protocol: String,
    #[prost(string, tag = 3)]
    pub(super) url: String,
    #[prost(bool, tag = 4)]
    pub(super) is_reached: bool,
}

/// The response to a probe.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Echo {
    #[prost(message, repeated, tag = 1)]
    pub(super) ports: Vec<Port>,
    /// As long as that of the question.
    #[prost(bytes = "vec", tag = 2)]
    pub(super) padding: Vec<u8>,
}

/// See [`MemberProblem`].
#[derive(Clone, PartialEq, Message)]
pub(super) struct ProblemReport {
    #[prost(string, tag = 1)]
    pub(super) kind: String,
    #[prost(string, tag = 2)]
    pub(super) subject: String,
    #[prost(bool, tag = 3)]
    pub(super) is_critical: bool,
    #[prost(string, tag = 4)]
    pub(super) text: String,
    #[prost(string, tag = 5)]
    pub(super) remedy: String,
}

impl ProblemReport {
    pub(super) fn is(&self, kind: &FindingKind) -> bool {
        self.kind == kind.name()
    }
}

impl From<MemberProblem> for ProblemReport {
    fn from(MemberProblem { kind, subject, is_critical, text, remedy }: MemberProblem) -> Self {
        Self { kind: kind.to_string(), subject, is_critical, text, remedy: remedy.to_owned() }
    }
}

/// See [`LocalGroup`].
#[derive(Clone, PartialEq, Message)]
pub(super) struct GroupReport {
    #[prost(uint64, tag = 1)]
    pub(super) id: u64,
    #[prost(message, optional, tag = 2)]
    pub(super) replica: Option<ReplicaReport>,
    #[prost(string, optional, tag = 3)]
    pub(super) port_problem: Option<String>,
}

/// See [`LocalReplica`].
#[derive(Clone, PartialEq, Message)]
pub(super) struct ReplicaReport {
    #[prost(uint64, optional, tag = 1)]
    pub(super) leader: Option<u64>,
    #[prost(uint64, tag = 2)]
    pub(super) term: u64,
    #[prost(uint64, repeated, tag = 3)]
    pub(super) voters: Vec<u64>,
    #[prost(uint64, tag = 4)]
    pub(super) bytes: u64,
    #[prost(uint64, optional, tag = 5)]
    pub(super) quota_bytes: Option<u64>,
    #[prost(uint64, repeated, tag = 6)]
    pub(super) outgoing: Vec<u64>,
    #[prost(uint64, tag = 7)]
    pub(super) committed: u64,
    #[prost(bool, tag = 8)]
    pub(super) is_up_to_date: bool,
    /// How `bytes` grows, if it has a quota.
    #[prost(message, optional, tag = 9)]
    pub(super) trend: Option<Trend>,
}

/// The requests of a member's clients in the last hour.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Traffic {
    /// The upper bounds of the buckets, ascending.
    #[prost(uint64, repeated, tag = 1)]
    pub(super) bounds_microseconds: Vec<u64>,
    #[prost(message, repeated, tag = 2)]
    pub(super) steps: Vec<Step>,
}

/// See [`synod_frontend::TrafficStep`].
#[derive(Clone, PartialEq, Message)]
pub(super) struct Step {
    #[prost(string, tag = 1)]
    pub(super) protocol: String,
    #[prost(uint64, tag = 2)]
    pub(super) time_seconds: u64,
    #[prost(uint64, tag = 3)]
    pub(super) failures: u64,
    #[prost(uint64, repeated, tag = 4)]
    pub(super) counts: Vec<u64>,
}

/// A member's slow requests.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Slow {
    #[prost(message, repeated, tag = 1)]
    pub(super) requests: Vec<pb::SlowRequest>,
}

impl Report for State {
    const QUESTION: u8 = 1;
}

impl Report for Traffic {
    const QUESTION: u8 = 2;
}

impl Report for Slow {
    const QUESTION: u8 = 3;
}

/// The question has one more byte: for how many seconds to measure.
impl Report for Measurements {
    const QUESTION: u8 = 4;
}

impl Report for pb::MemberDescription {
    const QUESTION: u8 = 5;
}

/// The question has two more bytes: the length of the period in seconds, big-endian.
impl Report for synod_frontend::accounting::Accounts {
    const QUESTION: u8 = 6;
}

/// The question has two more bytes, big-endian, with the length of the padding that follows.
impl Report for Echo {
    const QUESTION: u8 = 7;
}

/// The question has four more bytes: the length of the period in seconds, big-endian.
impl Report for pb::HistoryResponse {
    const QUESTION: u8 = 8;
}

impl From<LocalGroup> for GroupReport {
    fn from(LocalGroup { id, replica, port_problem }: LocalGroup) -> Self {
        let report = |it: LocalReplica| ReplicaReport {
            leader: it.leadership.leader,
            term: it.leadership.term,
            voters: it.voters,
            bytes: it.bytes,
            quota_bytes: it.quota_bytes,
            outgoing: it.outgoing,
            committed: it.committed,
            is_up_to_date: it.is_up_to_date,
            trend: None,
        };
        Self { id, replica: replica.map(report), port_problem }
    }
}

/// A report, and when it was made by this member's clock: halfway between question and response.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Received<R> {
    pub(super) report: R,
    pub(super) time_milliseconds: u64,
}

/// How a member is asked for a report.
#[derive(Clone, Copy)]
pub(super) struct Asking<'a> {
    /// The bytes after the question.
    pub(super) arguments: &'a [u8],
    pub(super) timeout: Duration,
}

impl Asking<'_> {
    pub(super) const QUICKLY: Self = Self::within(REPORT_TIMEOUT);

    pub(super) const fn within(timeout: Duration) -> Self {
        Self { arguments: &[], timeout }
    }
}

/// Asks a member for a report.
pub(super) async fn ask<R: Report>(
    calls: &Calls,
    peers: &dyn Peers,
    member: StoreId,
    Asking { arguments, timeout }: Asking<'_>,
) -> io::Result<Received<R>> {
    let question = [&[R::QUESTION], arguments].concat();
    let asked = now_milliseconds();
    let response = calls.call(peers, member, question.into(), timeout).await?;
    let time_milliseconds = asked.midpoint(now_milliseconds());
    Ok(Received { report: R::decode_length_delimited(response)?, time_milliseconds })
}

/// The bytes of a response. The length in front exposes a report that broke off.
pub(super) fn response_with(report: &impl Report) -> Bytes {
    report.encode_length_delimited_to_vec().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes of the format's description.
    #[test]
    fn a_report_keeps_its_format_and_counts_only_if_it_is_complete() {
        let replica = ReplicaReport {
            leader: Some(7),
            term: 2,
            voters: vec![7],
            bytes: 9,
            quota_bytes: Some(10),
            ..ReplicaReport::default()
        };
        let state = State {
            problems: Vec::new(),
            machine: pb::MemberReport { time_milliseconds: 5, ..Default::default() },
            reached: vec![7],
            groups: vec![GroupReport {
                id: 1,
                replica: Some(replica),
                port_problem: Some("x".into()),
            }],
            chunks: ChunkReport { stored: 3, repairable: 2, lost: 1, is_full: true },
            ..State::default()
        };
        let bytes = b"\x25\x0a\x02\x08\x05\x12\x01\x07\
            \x1a\x12\x08\x01\x12\x0b\x08\x07\x10\x02\x1a\x01\x07\x20\x09\x28\x0a\x1a\x01x\
            \x22\x08\x08\x03\x10\x02\x18\x01\x20\x01";
        assert_eq!(response_with(&state)[..], bytes[..]);
        assert_eq!(State::decode_length_delimited(&bytes[..]).unwrap(), state);
        for length in 0..bytes.len() {
            assert!(State::decode_length_delimited(&bytes[..length]).is_err(), "{length}");
        }
    }

    #[test]
    fn the_fields_for_warnings_about_space_keep_their_format() {
        let trend = Trend { bytes_per_hour: 1, expected_bytes: 2 };
        let replica = ReplicaReport { trend: Some(trend), ..ReplicaReport::default() };
        assert_eq!(replica.encode_to_vec(), b"\x4a\x04\x08\x01\x10\x02");
        let fill = Fill { used_bytes: 5, limit_bytes: 6, trend: Trend::default() };
        let space = SpaceReport {
            reserves: vec![ReserveReport { bytes: 3, refused: "r".into() }],
            disk_trend: trend,
            fastest: "f".into(),
            own_bytes: 4,
            files: Some(fill),
            messages: Some(fill),
        };
        let bytes =
            b"\x82\x01\x22\x0a\x05\x08\x03\x12\x01r\x12\x04\x08\x01\x10\x02\x1a\x01f\x20\x04\
            \x2a\x06\x08\x05\x10\x06\x1a\x00\x32\x06\x08\x05\x10\x06\x1a\x00";
        assert!(State { space: Some(space), ..State::default() }.encode_to_vec().ends_with(bytes));
    }

    #[test]
    fn the_fields_for_a_verdict_keep_their_format() {
        let replica = ReplicaReport {
            outgoing: vec![3],
            committed: 4,
            is_up_to_date: true,
            ..Default::default()
        };
        assert_eq!(replica.encode_to_vec(), b"\x32\x01\x03\x38\x04\x40\x01");
        let state =
            State { store: Some(StoreReport { examined_rows: 5, lacking: 6 }), ..State::default() };
        assert!(state.encode_to_vec().ends_with(b"\x3a\x04\x08\x05\x10\x06"));
    }
}
