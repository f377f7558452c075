//! The answer of a server, without values that differ between any two servers.

use super::method::{Method, Reply};
use bytes::Bytes;
use synod_etcd_server::proto::etcdserverpb as pb;
use tonic::{Code, Status};

/// One answer. Two that are equal are equal in every field.
#[derive(Clone, PartialEq, Debug)]
pub enum Answer {
    Reply(Reply),
    Error(Code, String),
    /// An answer with a field that nobody knows.
    Unreadable(Bytes),
    /// Nothing came, for longer than one should wait.
    Silence,
    /// The stream is over.
    End,
}

/// Leases of sessions live longer than any session, so that no time that passes can be seen in them.
pub const LONG_TTL_SECONDS: i64 = 1_000_000;

/// More time than any session takes.
const SESSION_SECONDS_MAX: i64 = 3_600;

/// Leases with ids from here on may run out meanwhile: nothing is said of them after their grant.
pub const BRIEF_LEASES_FROM: i64 = 5_000_000;
pub const BRIEF_LEASES_TO: i64 = 6_000_000;

impl Answer {
    pub fn of(method: Method, said: Result<Bytes, Status>) -> Self {
        match said {
            Ok(message) => match method.reply(&message) {
                Some(mut reply) => {
                    normalise(&mut reply);
                    Self::Reply(reply)
                }
                None => Self::Unreadable(message),
            },
            Err(status) => Self::Error(status.code(), status.message().to_owned()),
        }
    }

    /// The revision that its header tells.
    pub fn revision(&self) -> Option<i64> {
        let Self::Reply(reply) = self else { return None };
        reply.clone().header().map(|header| header.revision)
    }
}

fn normalise(reply: &mut Reply) {
    if let Some(header) = reply.header() {
        normalise_header(header);
    }
    match reply {
        Reply::LeaseTimeToLive(reply) => time_to_live(reply),
        Reply::LeaseLeases(reply) => {
            let brief = BRIEF_LEASES_FROM..BRIEF_LEASES_TO;
            reply.leases.retain(|lease| !brief.contains(&lease.id));
            // etcd lists them by their expiry, Synod by their ids.
            reply.leases.sort_by_key(|lease| lease.id);
        }
        _ => {}
    }
}

/// What is set becomes 1; what is not stays 0.
fn normalise_header(header: &mut pb::ResponseHeader) {
    header.cluster_id = header.cluster_id.min(1);
    header.member_id = header.member_id.min(1);
    header.raft_term = header.raft_term.min(1);
}

fn time_to_live(reply: &mut pb::LeaseTimeToLiveResponse) {
    // etcd lists them in no order.
    reply.keys.sort();
    let passed = reply.granted_ttl - reply.ttl;
    if reply.granted_ttl >= LONG_TTL_SECONDS && (0..SESSION_SECONDS_MAX).contains(&passed) {
        reply.ttl = reply.granted_ttl;
    }
}
