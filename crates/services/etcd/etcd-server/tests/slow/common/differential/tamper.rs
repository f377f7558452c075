//! Injected faults in the answers of one server. The comparison must find each of them.

use super::answer::Answer;
use super::method::Reply;
use pb::response_op::Response;
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_etcd_server::proto::mvccpb;

/// One field that is off, where it can be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Tamper {
    HeaderRevision,
    NestedHeaderRevision,
    Count,
    More,
    LastKeyMissing,
    Version,
    CreateRevision,
    Lease,
    PreviousOfPut,
    Deleted,
    Succeeded,
    GrantedTtl,
    AttachedKeys,
    KeepAliveTtl,
    CompareRevision,
    EventPrevious,
    EventKind,
    CreatedRevision,
    CompactRevision,
    LockedKey,
    LockedRevision,
    UnlockedRevision,
    GrantedEarly,
    WokenForNothing,
    ElectedRevision,
    ElectedRev,
    ProclaimedRevision,
    LeaderValue,
    ResignedRevision,
    ObservedValue,
    ObservedRevision,
}

impl Tamper {
    pub const ALL: [Self; 31] = [
        Self::HeaderRevision,
        Self::NestedHeaderRevision,
        Self::Count,
        Self::More,
        Self::LastKeyMissing,
        Self::Version,
        Self::CreateRevision,
        Self::Lease,
        Self::PreviousOfPut,
        Self::Deleted,
        Self::Succeeded,
        Self::GrantedTtl,
        Self::AttachedKeys,
        Self::KeepAliveTtl,
        Self::CompareRevision,
        Self::EventPrevious,
        Self::EventKind,
        Self::CreatedRevision,
        Self::CompactRevision,
        Self::LockedKey,
        Self::LockedRevision,
        Self::UnlockedRevision,
        Self::GrantedEarly,
        Self::WokenForNothing,
        Self::ElectedRevision,
        Self::ElectedRev,
        Self::ProclaimedRevision,
        Self::LeaderValue,
        Self::ResignedRevision,
        Self::ObservedValue,
        Self::ObservedRevision,
    ];

    pub fn apply(self, reply: &mut Reply) {
        match (self, reply) {
            (Self::HeaderRevision, Reply::DeleteRange(reply)) => {
                bump(&mut reply.header);
            }
            (Self::NestedHeaderRevision, Reply::Txn(reply)) => nested(reply),
            (_, Reply::Range(reply)) => self.range(reply),
            (Self::PreviousOfPut, Reply::Put(reply)) => reply.prev_kv = None,
            (Self::Deleted, Reply::DeleteRange(reply)) => reply.deleted = reply.deleted.min(1),
            (Self::Succeeded, Reply::Txn(reply)) => reply.succeeded = true,
            (Self::GrantedTtl, Reply::LeaseTimeToLive(reply)) => reply.granted_ttl = reply.ttl - 1,
            (Self::AttachedKeys, Reply::LeaseTimeToLive(reply)) => reply.keys.clear(),
            (Self::KeepAliveTtl, Reply::LeaseKeepAlive(reply)) => reply.ttl = reply.ttl.max(1),
            (Self::CompareRevision, Reply::Compact(reply)) => bump(&mut reply.header),
            (Self::CreatedRevision, Reply::Watch(reply)) if reply.created => {
                bump(&mut reply.header);
            }
            (Self::CompactRevision, Reply::Watch(reply)) => reply.compact_revision = 0,
            (_, reply) => self.lock_service(reply),
        }
    }

    fn lock_service(self, reply: &mut Reply) {
        match (self, reply) {
            (Self::LockedKey, Reply::Lock(reply)) => reply.key.truncate(1),
            (Self::LockedRevision, Reply::Lock(reply)) => bump(&mut reply.header),
            (Self::UnlockedRevision, Reply::Unlock(reply)) => bump(&mut reply.header),
            (Self::ElectedRevision, Reply::Campaign(reply)) => bump(&mut reply.header),
            (Self::ElectedRev, Reply::Campaign(reply)) => {
                reply.leader.iter_mut().for_each(|leader| leader.rev += 1);
            }
            (Self::ProclaimedRevision, Reply::Proclaim(reply)) => bump(&mut reply.header),
            (Self::LeaderValue, Reply::Leader(reply))
            | (Self::ObservedValue, Reply::Observe(reply)) => {
                reply.kv.iter_mut().for_each(|kv| kv.value.clear());
            }
            (Self::ResignedRevision, Reply::Resign(reply)) => bump(&mut reply.header),
            (Self::ObservedRevision, Reply::Observe(reply)) => bump(&mut reply.header),
            _ => {}
        }
    }

    fn range(self, reply: &mut pb::RangeResponse) {
        let several = reply.kvs.len() > 1;
        match (self, reply.kvs.last_mut()) {
            (Self::Count, _) if reply.more => reply.count -= 1,
            (Self::More, _) => reply.more = false,
            (Self::LastKeyMissing, _) if several => {
                reply.kvs.pop();
            }
            (Self::Version, Some(kv)) if kv.version > 2 => kv.version -= 1,
            (Self::CreateRevision, Some(kv)) => kv.create_revision = kv.mod_revision,
            (Self::Lease, Some(kv)) => kv.lease = 0,
            _ => {}
        }
    }

    pub fn event(self, event: &mut mvccpb::Event) {
        match self {
            Self::EventPrevious => event.prev_kv = None,
            Self::EventKind => event.r#type = 0,
            _ => {}
        }
    }
}

/// What a server with this fault answers instead.
pub fn tampered(tamper: Option<Tamper>, mut answer: Answer) -> Answer {
    if let (Some(tamper), Answer::Reply(reply)) = (tamper, &mut answer) {
        tamper.apply(reply);
    }
    answer
}

fn bump(header: &mut Option<pb::ResponseHeader>) {
    if let Some(header) = header {
        header.revision += 1;
    }
}

fn nested(reply: &mut pb::TxnResponse) {
    for operation in &mut reply.responses {
        if let Some(Response::ResponseRange(reply)) = &mut operation.response {
            bump(&mut reply.header);
        }
    }
}
