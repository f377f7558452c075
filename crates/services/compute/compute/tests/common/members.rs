//! One real node that lists the three engines of a test as its members.

use synod_access::{
    Administration, AlarmChange, Backend, BackupSource, CallFuture, ClusterVersions, Context,
    Environment, Failure, Identity, Leadership, Member, NodeMetrics, SharedAccounts, SharedAlarms,
    Status,
};
use synod_auth::{Caller, Change};
use synod_consensus::StoreId;
use synod_mvcc::{Applied, Command, LeaseId, LeaseTime, Reader, Renewals, TransactionId};
use synod_test_node::NodeHandle;
use tokio::sync::watch::Receiver;

/// Passes every other call on.
pub struct WithEngines(pub NodeHandle);

impl Backend for WithEngines {
    fn propose(&self, context: &Context, command: &Command) -> CallFuture<Applied> {
        self.0.propose(context, command)
    }

    fn linearize(&self, context: &Context) -> CallFuture<()> {
        self.0.linearize(context)
    }

    fn reader(&self, context: &Context) -> Result<Reader, Failure> {
        self.0.reader(context)
    }

    fn revision_changed(&self, context: &Context) -> Result<Receiver<u64>, Failure> {
        self.0.revision_changed(context)
    }

    fn resolve_intent(&self, context: &Context, owner: TransactionId) -> CallFuture<()> {
        self.0.resolve_intent(context, owner)
    }

    fn renew_all(&self, context: &Context, leases: Vec<LeaseId>) -> CallFuture<Renewals> {
        self.0.renew_all(context, leases)
    }

    fn renew(&self, context: &Context, lease: LeaseId) -> CallFuture<Option<LeaseTime>> {
        self.0.renew(context, lease)
    }

    fn time_to_live(&self, context: &Context, lease: LeaseId) -> CallFuture<Option<LeaseTime>> {
        self.0.time_to_live(context, lease)
    }

    fn move_leader(&self, context: &Context, to: StoreId) -> CallFuture<()> {
        self.0.move_leader(context, to)
    }

    fn defragment(&self, context: &Context) -> CallFuture<()> {
        self.0.defragment(context)
    }

    fn members(&self, context: &Context) -> Vec<Member> {
        let own = self.0.members(context).remove(0);
        (1..=3).map(|id| Member { id, name: format!("n{id}"), ..own.clone() }).collect()
    }

    fn cluster_versions(&self, context: &Context) -> CallFuture<ClusterVersions> {
        self.0.cluster_versions(context)
    }

    fn accounts(&self) -> SharedAccounts {
        self.0.accounts()
    }

    fn confirm_accounts(&self) -> CallFuture<()> {
        self.0.confirm_accounts()
    }

    fn change_accounts(&self, change: Change, caller: Caller) -> CallFuture<()> {
        self.0.change_accounts(change, caller)
    }

    fn leadership(&self, context: &Context) -> Leadership {
        self.0.leadership(context)
    }

    fn status(&self, context: &Context) -> Status {
        self.0.status(context)
    }

    fn metrics(&self, context: &Context) -> NodeMetrics {
        self.0.metrics(context)
    }

    fn environment(&self) -> &Environment {
        self.0.environment()
    }

    fn identity(&self) -> Identity {
        self.0.identity()
    }

    fn backup_source(&self) -> Result<Option<BackupSource>, Failure> {
        self.0.backup_source()
    }

    fn alarms(&self) -> SharedAlarms {
        self.0.alarms()
    }

    fn change_alarm(&self, context: &Context, change: AlarmChange) -> CallFuture<bool> {
        self.0.change_alarm(context, change)
    }

    fn administration(&self) -> Result<&dyn Administration, Failure> {
        self.0.administration()
    }
}
