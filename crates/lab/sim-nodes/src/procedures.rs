//! What an operator does to a cluster, as the guides describe it. Each step is repeated for as long as faults last.

mod restore_drill;

use crate::chance::Chance;
use crate::clients::Client;
use crate::cluster::{Node, PEER_PORT, initial_cluster};
use crate::failure::{Attempt, expect, tolerate};
use crate::operator::Operator;
use crate::promise::Promise::{Healing, Progress};
use futures::future::LocalBoxFuture;
use restore_drill::restore_drill;
use std::rc::Rc;
use synod_api::etcdserverpb::cluster_client::ClusterClient as MembersClient;
use synod_api::etcdserverpb::maintenance_client::MaintenanceClient;
use synod_api::etcdserverpb::{
    DefragmentRequest, MemberAddRequest, MemberListRequest, MemberRemoveRequest,
};
use synod_api::synod::cluster::v1::cluster_client::ClusterClient;
use synod_api::synod::cluster::v1::settings_client::SettingsClient;
use synod_api::synod::cluster::v1::{ApplyRequest, ChangeSettingRequest, DrainRequest};
use synod_cli::exit::Exit;
use synod_client::Get;
use synod_sim_os::PowerLoss;

/// A cluster grows up to this size.
const MEMBERS_MAX: usize = 6;

/// Settings that take effect at once, with values that no workload minds.
const SETTINGS: [(&str, &[&str]); 5] = [
    ("auto-compaction-retention", &["5s", "1h"]),
    ("files-keep-deleted", &["10s", "1h"]),
    ("repair-after", &["10s", "10m"]),
    ("table-split-bytes", &["65536", "268435456"]),
    ("zookeeper-linearizable-reads", &["true", "false"]),
];

#[derive(Clone, Copy)]
pub(crate) struct Procedure {
    pub(crate) name: &'static str,
    pub(crate) run: for<'a> fn(&'a Operator, &'a Chance) -> LocalBoxFuture<'a, ()>,
}

macro_rules! procedure {
    ($run:ident) => {
        Procedure {
            name: stringify!($run),
            run: |operator, chance| Box::pin($run(operator, chance)),
        }
    };
}

pub(crate) const PROCEDURES: &[Procedure] = &[
    procedure!(add_member),
    procedure!(remove_member),
    procedure!(replace_member),
    procedure!(rolling_restart),
    procedure!(change_setting),
    procedure!(maintenance),
    procedure!(restore_drill),
];

/// The id of the member with a node's peer URL.
async fn id_of(client: &Client, node: &Node) -> Attempt<Option<u64>> {
    let listed =
        call!(client, MembersClient::member_list, MemberListRequest { linearizable: true })?;
    let member = listed.members.into_iter().find(|it| it.peer_ur_ls.contains(&node.url(PEER_PORT)));
    Ok(member.map(|member| member.id))
}

async fn add(operator: &Operator) {
    let node = operator.world.add_machine();
    let enlist = async |client: &Client| {
        if id_of(client, &node).await?.is_none() {
            let request =
                MemberAddRequest { peer_ur_ls: vec![node.url(PEER_PORT)], is_learner: false };
            call!(client, MembersClient::member_add, request)?;
        }
        Ok(())
    };
    operator.until(Progress, &format!("add {}", node.name), enlist).await;
    operator.world.members.borrow_mut().push(Rc::clone(&node));
    let flags =
        [initial_cluster(&operator.world.members()), "--initial-cluster-state=existing".into()];
    node.flags.borrow_mut().extend(flags);
    operator.await_verdict(&node, |verdict| verdict.gaps).await;
}

async fn order_removal(operator: &Operator, node: &Rc<Node>) {
    let remove = async |client: &Client| {
        if let Some(id) = id_of(client, node).await? {
            call!(client, MembersClient::member_remove, MemberRemoveRequest { id })?;
        }
        Ok(())
    };
    operator.until(Progress, &format!("remove {}", node.name), remove).await;
    operator.world.members.borrow_mut().retain(|member| !Rc::ptr_eq(member, node));
}

async fn rebalance(operator: &Operator) {
    let apply =
        async |client: &Client| call!(client, ClusterClient::apply, ApplyRequest::default());
    operator.until(Progress, "begin to rebalance", apply).await;
}

async fn add_member(operator: &Operator, _: &Chance) {
    if operator.world.members().len() < MEMBERS_MAX {
        add(operator).await;
    }
    rebalance(operator).await;
}

/// Removes a member that runs, sometimes while it is drained. A cluster that needs all its members for its copies first gets another.
async fn remove_member(operator: &Operator, chance: &Chance) {
    let node = chance.choose(&operator.world.members());
    if operator.world.members().len() <= operator.world.shape.size.max(3) {
        add(operator).await;
    }
    // In a smaller cluster, its replicas would have nowhere to go.
    if operator.world.members().len() > 3 && chance.one_in(2) {
        let drain = async |client: &Client| {
            let member = id_of(client, &node).await?.unwrap_or_default();
            call!(client, ClusterClient::drain, DrainRequest { member, cancel: false })
        };
        operator.until(Progress, &format!("drain {}", node.name), drain).await;
        rebalance(operator).await;
    }
    let _ends = node.excuse(&[Exit::Refused]);
    order_removal(operator, &node).await;
    let has_stopped = async |_: &Client| expect(!node.is_running(), "it still runs");
    operator.until(Healing, &format!("the removed {} stops", node.name), has_stopped).await;
}

/// Destroys a machine as soon as the verdict allows it, and adds another.
async fn replace_member(operator: &Operator, chance: &Chance) {
    if operator.world.members().len() < 3 {
        return;
    }
    let node = chance.choose(&operator.world.members());
    operator.await_verdict(&node, |verdict| verdict.against_destruction).await;
    operator.world.members.borrow_mut().retain(|member| !Rc::ptr_eq(member, &node));
    node.machine.cut_power(PowerLoss::All);
    order_removal(operator, &node).await;
    add(operator).await;
}

async fn rolling_restart(operator: &Operator, _: &Chance) {
    let members = operator.world.members();
    for node in &members {
        // No member of a smaller cluster is ever safe to stop.
        if members.len() >= 3 {
            operator.await_verdict(node, |verdict| verdict.against_stop).await;
        }
        let _down = node.hold();
        operator.world.begin_burst().await;
        let stop = async |_: &Client| {
            node.ask_to_stop();
            expect(!node.is_running(), "it still runs")
        };
        operator.until(Progress, &format!("stop {}", node.name), stop).await;
    }
}

async fn change_setting(operator: &Operator, chance: &Chance) {
    let (name, values) = chance.choose(&SETTINGS);
    let value = (!chance.one_in(3)).then(|| chance.choose(values).to_owned());
    let request = ChangeSettingRequest { name: name.to_owned(), value };
    let change = async |client: &Client| call!(client, SettingsClient::change, request.clone());
    operator.until(Progress, &format!("change {name}"), change).await;
}

/// Compacts the history of keys, and defragments a member.
async fn maintenance(operator: &Operator, _: &Chance) {
    let attempt = async |client: &Client| {
        let revision = client.etcd().get(Get::new("any")).await?.revision;
        let compacted = tolerate("compacted", client.etcd().compact(revision).await);
        tolerate("a change feed has yet to read", compacted)?;
        call!(client, MaintenanceClient::defragment, DefragmentRequest::default())
    };
    operator.until(Progress, "compact and defragment", attempt).await;
}
