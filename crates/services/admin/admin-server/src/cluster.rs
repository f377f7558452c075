//! Synod's own Cluster service: shows the version of the cluster, and raises it; plans where key spaces should be.

use crate::errors::{not_restarted, not_upgradable};
use crate::monitoring::Monitor;
use futures::future::BoxFuture;
use std::sync::Arc;
use synod_access::{
    ClusterEvent, ClusterVersions, Copies, KeySpaceMove, Live, MemberShare, MemberVersion,
    NodeView, PlacementPlan,
};
use synod_api::synod::cluster::v1 as pb;
use synod_service::errors::{failure, not_here};
use synod_service::{Call, ServiceBase, header};
use tonic::{Request, Response, Status};

/// The ports of this member's other protocols. The service finds them among the extensions of its frontend.
#[derive(Clone, Debug, Default)]
pub struct ProtocolPorts {
    /// As clients on other machines need them.
    pub ports: Vec<pb::Port>,
    /// The host name that leads to any member, if the cluster has one.
    pub service_name: Live<Option<String>>,
}

/// Lets the node become the installed binary. The service finds it among the extensions of its frontend.
#[derive(Clone)]
pub struct Restarter {
    /// Returns the release of that binary, or why it could not take the node's place.
    pub check: Arc<dyn Fn() -> BoxFuture<'static, Result<String, String>> + Send + Sync>,
    /// Lets the node stop, and start again.
    pub begin: Arc<dyn Fn() + Send + Sync>,
}

/// The service. The port of a team lacks the last part.
pub(crate) struct Cluster(
    pub(crate) ServiceBase,
    pub(crate) ProtocolPorts,
    pub(crate) Option<(Restarter, Monitor)>,
);

#[tonic::async_trait]
impl pb::cluster_server::Cluster for Cluster {
    async fn status(
        &self,
        request: Request<pb::StatusRequest>,
    ) -> Result<Response<pb::StatusResponse>, Status> {
        let (call, pb::StatusRequest {}) = self.0.admit(request)?;
        let versions = call.access.cluster_versions().await.map_err(failure)?;
        let member = |member: &MemberVersion| pb::Member {
            id: member.id,
            name: member.name.clone(),
            supported_version: member.supported.unwrap_or_default(),
            obstacle: obstacle(member, versions.newest).unwrap_or_default(),
        };
        Ok(Response::new(pb::StatusResponse {
            header: Some(header::without_revision(&call)),
            version: versions.version,
            newest_version: versions.newest,
            members: versions.members.iter().map(member).collect(),
        }))
    }

    async fn upgrade(
        &self,
        request: Request<pb::UpgradeRequest>,
    ) -> Result<Response<pb::UpgradeResponse>, Status> {
        let (call, pb::UpgradeRequest {}) = self.0.admit(request)?;
        let versions = call.access.upgrade_cluster().await.map_err(failure)?;
        if versions.version < versions.newest {
            return Err(not_upgradable(versions.newest, &obstacles(&versions)));
        }
        let (header, version) = (Some(header::without_revision(&call)), versions.version);
        Ok(Response::new(pb::UpgradeResponse { header, version }))
    }

    async fn plan(
        &self,
        request: Request<pb::PlanRequest>,
    ) -> Result<Response<pb::PlanResponse>, Status> {
        let (call, pb::PlanRequest {}) = self.0.admit(request)?;
        let plan = call.access.plan_placement(false).await.map_err(failure)?;
        Ok(response(&call, plan))
    }

    async fn apply(
        &self,
        request: Request<pb::ApplyRequest>,
    ) -> Result<Response<pb::PlanResponse>, Status> {
        let (call, pb::ApplyRequest { copies }) = self.0.admit(request)?;
        if copies != 0 {
            let invalid = || {
                Status::invalid_argument(format!(
                    "synod: a cluster keeps 3 or 5 copies, not {copies}"
                ))
            };
            let copies = Copies::of_count(copies.into()).ok_or_else(invalid)?;
            call.access.set_copies(copies).await.map_err(failure)?;
            return Ok(response(&call, PlacementPlan::default()));
        }
        let plan = call.access.plan_placement(true).await.map_err(failure)?;
        Ok(response(&call, plan))
    }

    async fn drain(
        &self,
        request: Request<pb::DrainRequest>,
    ) -> Result<Response<pb::DrainResponse>, Status> {
        let (call, pb::DrainRequest { member, cancel }) = self.0.admit(request)?;
        call.access.drain_member(member, !cancel).await.map_err(failure)?;
        Ok(Response::new(pb::DrainResponse { header: Some(header::without_revision(&call)) }))
    }

    async fn events(
        &self,
        request: Request<pb::EventsRequest>,
    ) -> Result<Response<pb::EventsResponse>, Status> {
        let (call, pb::EventsRequest {}) = self.0.admit_diagnosis(request)?;
        let events = call.access.events().await.map_err(failure)?;
        let event = |it: ClusterEvent| pb::Event {
            time_milliseconds: u64::try_from(it.time.as_millis()).unwrap_or(u64::MAX),
            node: it.node,
            kind: it.kind,
            subject: it.subject,
            text: it.text,
        };
        let events = events.into_iter().map(event).collect();
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::EventsResponse { header, events }))
    }

    async fn nodes(
        &self,
        request: Request<pb::NodesRequest>,
    ) -> Result<Response<pb::NodesResponse>, Status> {
        let (call, pb::NodesRequest {}) = self.0.admit_diagnosis(request)?;
        let nodes = call.access.nodes().await.map_err(failure)?;
        let node = |it: NodeView| pb::Node {
            id: it.id,
            name: it.name,
            is_alive: it.is_alive,
            zone: it.zone,
            release: it.release,
            load_percent: it.load_percent,
            unreached: it.unreached,
            service: it.service,
        };
        let nodes = nodes.into_iter().map(node).collect();
        Ok(Response::new(pb::NodesResponse {
            header: Some(header::without_revision(&call)),
            nodes,
        }))
    }

    async fn ports(
        &self,
        request: Request<pb::PortsRequest>,
    ) -> Result<Response<pb::PortsResponse>, Status> {
        let (call, pb::PortsRequest {}) = self.0.admit(request)?;
        call.access.require_login().await.map_err(failure)?;
        Ok(Response::new(pb::PortsResponse {
            header: Some(header::without_revision(&call)),
            ports: self.1.ports.clone(),
            service_name: self.1.service_name.get().unwrap_or_default(),
        }))
    }

    async fn restart(
        &self,
        request: Request<pb::RestartRequest>,
    ) -> Result<Response<pb::RestartResponse>, Status> {
        let (call, pb::RestartRequest { force }) = self.0.admit(request)?;
        call.require_root().await?;
        let (restarter, monitor) = self.2.as_ref().ok_or_else(not_here)?;
        let release = (restarter.check)().await.map_err(|why| not_restarted(&why))?;
        // After that check, which can take seconds.
        monitor
            .reserve_restart(force)
            .await
            .map_err(failure)?
            .map_err(|why| not_restarted(&why))?;
        (restarter.begin)();
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::RestartResponse { header, release }))
    }
}

fn response(call: &Call, plan: PlacementPlan) -> Response<pb::PlanResponse> {
    let moved = |it: KeySpaceMove| pb::KeySpaceMove {
        name: it.name,
        bytes: it.bytes,
        from: it.from,
        to: it.to,
        leader: it.leader,
        is_moving: it.is_moving,
    };
    let share = |it: MemberShare| pb::MemberShare {
        name: it.name,
        zone: it.zone,
        capacity: it.capacity,
        key_spaces: u32::try_from(it.key_spaces).unwrap_or(u32::MAX),
        is_draining: it.is_draining,
        is_away: it.is_away,
    };
    Response::new(pb::PlanResponse {
        header: Some(header::without_revision(call)),
        moves: plan.moves.into_iter().map(moved).collect(),
        members: plan.members.into_iter().map(share).collect(),
        has_begun: plan.has_begun,
        slots_to_move: u32::try_from(plan.slots_to_move).unwrap_or(u32::MAX),
    })
}

fn obstacles(versions: &ClusterVersions) -> String {
    let obstacle = |member| obstacle(member, versions.newest);
    versions.members.iter().filter_map(obstacle).collect::<Vec<_>>().join("; ")
}

/// Why the member prevents an upgrade to `newest`, and what to do; `None` if it is ready.
fn obstacle(member: &MemberVersion, newest: u32) -> Option<String> {
    let name = &member.name;
    match member.supported {
        Some(supported) if supported >= newest => None,
        Some(supported) => Some(format!(
            "member {name} supports only version {supported}: start it with the release that has \
             version {newest}; if it just was, try again in a moment"
        )),
        None => Some(format!(
            "member {name} cannot be reached: start it, or repair its connection to this member"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_or_absent_member_prevents_an_upgrade() {
        let member = |supported| MemberVersion { id: 1, name: "n1".into(), supported };
        assert_eq!(obstacle(&member(Some(6)), 6), None);
        let text = obstacle(&member(Some(5)), 6).unwrap();
        assert!(text.starts_with("member n1 supports only version 5"), "{text}");
        assert!(obstacle(&member(None), 6).unwrap().starts_with("member n1 cannot be reached"));
    }
}
