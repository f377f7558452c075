//! A member's calls to its groups.

use crate::MemoryMember;
use crate::group::Replica;
use crate::member::{CLUSTER_ID, CLUSTER_VERSION, not_modelled};
use crate::state::{MEMBERS, Proposal};
use synod_access::{
    Administration, AlarmChange, Backend, BackupSource, CallFuture, ClusterVersions, Context,
    Environment, Failure, Identity, Leadership, Member, NodeMetrics, Refused, SharedAccounts,
    SharedAlarms, Status,
};
use synod_auth::{Caller, Change};
use synod_consensus::StoreId;
use synod_mvcc::{Applied, Command, LeaseId, LeaseTime, Reader, Renewal, Renewals, TransactionId};
use synod_transaction::IntentResolution;
use tokio::sync::{oneshot, watch};

impl MemoryMember {
    fn read_replica<T>(
        &self,
        context: &Context,
        read: impl FnOnce(&Replica) -> T,
    ) -> Result<T, Failure> {
        let mut state = self.state();
        let group = state.group(context.group())?;
        Ok(read(&group.replicas[&self.store]))
    }
}

impl Backend for MemoryMember {
    fn propose(&self, context: &Context, command: &Command) -> CallFuture<Applied> {
        let (outcome, receiver) = oneshot::channel();
        self.state().submit(Proposal {
            from: self.store,
            group: context.group(),
            payload: command.encode_checked(context.check()),
            only_in_term: context.only_in_term(),
            outcome,
        });
        let member = self.clone();
        Box::pin(async move {
            member.round_trip().await;
            receiver.await.unwrap_or(Err(Failure::Refused(Refused::Stopped)))
        })
    }

    fn linearize(&self, context: &Context) -> CallFuture<()> {
        let group = context.group();
        self.with_majority(move |state| state.group(group).map(drop))
    }

    fn reader(&self, context: &Context) -> Result<Reader, Failure> {
        self.read_replica(context, |replica| replica.reader.clone())
    }

    fn revision_changed(&self, context: &Context) -> Result<watch::Receiver<u64>, Failure> {
        self.read_replica(context, |replica| replica.revision.subscribe())
    }

    fn resolve_intent(&self, context: &Context, owner: TransactionId) -> CallFuture<()> {
        let group = context.group();
        let resolving = self
            .run(|config, seed, now| synod_transaction::resolve(config, seed, now, group, owner));
        Box::pin(async move {
            match resolving.await? {
                IntentResolution::Resolved => Ok(()),
                IntentResolution::GaveUp => Err(Failure::Refused(Refused::NoLeader)),
            }
        })
    }

    fn renew(&self, context: &Context, lease: LeaseId) -> CallFuture<Option<LeaseTime>> {
        let group = context.group();
        self.with_majority(move |state| {
            let now = state.now();
            Ok(match state.group(group)?.lessor.renew(now, lease) {
                Renewal::Renewed { ttl_seconds } => {
                    Some(LeaseTime { left_seconds: ttl_seconds, granted_seconds: ttl_seconds })
                }
                Renewal::NotFound | Renewal::ExpiryProposed => None,
                Renewal::NotLessor => unreachable!("a group keeps its lessor"),
            })
        })
    }

    fn time_to_live(&self, context: &Context, lease: LeaseId) -> CallFuture<Option<LeaseTime>> {
        let group = context.group();
        self.with_majority(move |state| {
            let now = state.now();
            let remaining = state.group(group)?.lessor.remaining(now, lease);
            Ok(remaining.map(|remaining| LeaseTime {
                left_seconds: remaining.ttl_seconds,
                granted_seconds: remaining.granted_seconds,
            }))
        })
    }

    fn members(&self, _: &Context) -> Vec<Member> {
        let member = |StoreId(id)| Member {
            id,
            name: format!("n{id}"),
            peer_urls: Vec::new(),
            client_urls: Vec::new(),
            learner: false,
            release: String::new(),
        };
        MEMBERS.map(member).into()
    }

    fn accounts(&self) -> SharedAccounts {
        self.accounts.clone()
    }

    fn confirm_accounts(&self) -> CallFuture<()> {
        self.with_majority(|_| Ok(()))
    }

    fn alarms(&self) -> SharedAlarms {
        self.alarms.clone()
    }

    fn leadership(&self, context: &Context) -> Leadership {
        self.read_replica(context, |replica| replica.leadership).unwrap_or_default()
    }

    fn status(&self, _: &Context) -> Status {
        Status { protocol: "memory", cluster_version: CLUSTER_VERSION, ..Status::default() }
    }

    fn metrics(&self, _: &Context) -> NodeMetrics {
        NodeMetrics::default()
    }

    fn identity(&self) -> Identity {
        Identity { cluster_id: CLUSTER_ID, member_id: self.store.0 }
    }

    fn environment(&self) -> &Environment {
        &self.environment
    }

    fn administration(&self) -> Result<&dyn Administration, Failure> {
        Ok(self)
    }

    fn backup_source(&self) -> Result<Option<BackupSource>, Failure> {
        let meta = self.known_meta();
        Ok(Some(self.state().backup_source(&meta)))
    }

    fn renew_all(&self, _: &Context, _: Vec<LeaseId>) -> CallFuture<Renewals> {
        not_modelled("sessions")
    }

    fn move_leader(&self, _: &Context, _: StoreId) -> CallFuture<()> {
        not_modelled("transfers of leadership")
    }

    fn defragment(&self, _: &Context) -> CallFuture<()> {
        not_modelled("disks")
    }

    fn cluster_versions(&self, _: &Context) -> CallFuture<ClusterVersions> {
        not_modelled("upgrades")
    }

    fn change_accounts(&self, _: Change, _: Caller) -> CallFuture<()> {
        not_modelled("users")
    }

    fn change_alarm(&self, _: &Context, _: AlarmChange) -> CallFuture<bool> {
        not_modelled("alarms")
    }
}
