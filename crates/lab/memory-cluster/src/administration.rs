//! A member's calls that concern the whole cluster.

use crate::MemoryMember;
use crate::member::not_modelled;
use crate::state::MEMBERS;
use bytes::Bytes;
use std::future::ready;
use std::time::Duration;
use synod_access::{
    Administration, Backend, BackupRecord, BroadcastMessage, CallFuture, ClusterEvent,
    ClusterVersions, ComparedSlice, Context, Failure, GroupRoute, KeySpace, KeySpaceChange,
    KeySpaceRestore, LocalGroup, MemberChange, NodeView, Overview, PinnedCluster, PlacementPlan,
    Refused, Route, TimeChange, TimeRefusal, Transactions,
};
use synod_catalog::{Copies, Service};
use synod_consensus::{GroupId, StoreId};
use tokio::sync::broadcast;

impl MemoryMember {
    /// The members that this one believes to be up. A paused one has noticed no loss.
    fn reachable(&self) -> Vec<StoreId> {
        let state = self.state();
        if state.is_paused(self.store) { MEMBERS.into() } else { state.running() }
    }
}

impl Administration for MemoryMember {
    fn create_service_group(&self, service: &'static Service) -> CallFuture<()> {
        self.with_majority(move |state| {
            state.create_service_group(service);
            Ok(())
        })
    }

    fn create_data_groups(&self, service: &'static Service, at_least: usize) -> CallFuture<()> {
        self.with_majority(move |state| {
            state.create_service_group(service);
            state.create_data_groups(service, at_least);
            Ok(())
        })
    }

    fn route(&self, group: GroupId) -> CallFuture<GroupRoute> {
        let context = Context::new(group);
        let route = self.reader(&context).map(|_| GroupRoute {
            leader: self.leadership(&context).leader.map(StoreId),
            hosts: MEMBERS.into(),
            reachable: self.reachable(),
        });
        Box::pin(ready(route))
    }

    fn has_space_for_appends(&self, _: GroupId) -> bool {
        true
    }

    fn copies(&self) -> Result<Copies, Failure> {
        Ok(Copies::default())
    }

    fn transactions(&self) -> Result<&dyn Transactions, Failure> {
        Ok(self)
    }

    fn nodes(&self) -> Result<Vec<NodeView>, Failure> {
        let reachable = self.reachable();
        let view = |member: StoreId| NodeView {
            id: member.0,
            name: format!("n{}", member.0),
            is_alive: reachable.contains(&member),
            is_unable: false,
            zone: String::new(),
            release: String::new(),
            load_percent: 0,
            unreached: Vec::new(),
            service: String::new(),
        };
        Ok(MEMBERS.map(view).into())
    }

    fn pin_cluster(&self, skipped: Vec<&'static str>) -> CallFuture<PinnedCluster> {
        let store = self.store;
        self.with_majority(move |state| {
            if state.behind == Some(store) {
                return Err(Failure::Refused(Refused::NoLeader));
            }
            Ok(state.pin(&skipped))
        })
    }

    fn backup_records(&self) -> Result<Vec<BackupRecord>, Failure> {
        Ok(self.known_backup_records())
    }

    fn add_backup_record(&self, record: BackupRecord) -> CallFuture<()> {
        self.with_majority(move |state| {
            state.add_backup_record(&record);
            Ok(())
        })
    }

    fn change_members(&self, _: &Context, _: MemberChange) -> CallFuture<u64> {
        not_modelled("changes of members")
    }

    fn upgrade_cluster(&self, _: &Context) -> CallFuture<ClusterVersions> {
        not_modelled("upgrades")
    }

    fn change_time(&self, _: TimeChange) -> CallFuture<Result<(), TimeRefusal>> {
        not_modelled("wrong clocks")
    }

    fn key_spaces(&self) -> CallFuture<Vec<KeySpace>> {
        not_modelled("key spaces of teams")
    }

    fn restore_key_space(&self, _: KeySpaceRestore) -> CallFuture<()> {
        not_modelled("key spaces of teams")
    }

    fn change_key_spaces(&self, _: KeySpaceChange) -> CallFuture<()> {
        not_modelled("key spaces of teams")
    }

    fn plan_placement(&self, _: bool) -> CallFuture<PlacementPlan> {
        not_modelled("placement")
    }

    fn drain_member(&self, _: u64, _: bool) -> CallFuture<()> {
        not_modelled("placement")
    }

    fn set_copies(&self, _: Copies) -> CallFuture<()> {
        not_modelled("placement")
    }

    fn compare_replicas(&self, _: GroupId, _: Bytes) -> CallFuture<ComparedSlice> {
        not_modelled("comparison of replicas")
    }

    fn events(&self) -> CallFuture<Vec<ClusterEvent>> {
        not_modelled("monitoring")
    }

    fn overview(&self) -> Result<Overview, Failure> {
        not_modelled("monitoring")
    }

    fn local_groups(&self) -> Vec<LocalGroup> {
        not_modelled("monitoring")
    }

    fn observe_links(&self, _: Duration) {
        not_modelled("monitoring")
    }

    fn broadcast(&self, _: BroadcastMessage, _: Route) -> CallFuture<()> {
        not_modelled("gossip")
    }

    fn listen(&self) -> Result<broadcast::Receiver<BroadcastMessage>, Failure> {
        not_modelled("gossip")
    }
}
