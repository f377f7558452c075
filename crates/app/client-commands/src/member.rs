//! `synod member`.

mod change;
pub(crate) mod check;
pub mod invite;
pub mod managed;

pub use change::hand_over_progress;

use clap::Subcommand;
use serde_json::{Value, json};
use synod_api::etcdserverpb::cluster_client::ClusterClient;
use synod_api::etcdserverpb::maintenance_client::MaintenanceClient;
use synod_api::etcdserverpb::{
    Member as Listed, MemberListRequest, MoveLeaderRequest, StatusRequest,
};
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_client::Kind;

/// Notes for the help of `synod member add`.
const ADD_HELP: &str = "\
Then start the new node with an empty data directory and --initial-cluster-state existing. It votes
once it has caught up. The command prints the flags on stderr.

Example:
  synod member add n4 http://10.0.0.4:2380";

/// Notes for the help of `synod member remove`.
const REMOVE_HELP: &str = "\
A member that runs first hands its chunks of files over to the others. The command waits for that,
and shows what is left. A member that cannot be reached is removed at once, unless it may have the
last copy of some data.

Example:
  synod member remove n4";

/// Notes for the help of `synod member replace`.
const REPLACE_HELP: &str = "\
Removes the member permanently, and adds one with the same name and peer URLs. Then empty its data
directory; if chunks/ is intact, leave it there. In a cluster of `synod init`, go on with `synod member
invite` and `synod join`. In any other, start the node with --initial-cluster-state existing.

Example:
  synod member replace n2";

/// Shown instead of the name that a new member does not have yet.
const NOT_STARTED: &str = "(not started)";

/// Subcommands of `synod member`.
#[derive(Subcommand, Clone, Debug)]
pub enum Member {
    /// List all members with id, name, role, peer URLs and client URLs
    List,
    /// Show whether a member has all its data, may be stopped, and may lose its disk
    #[command(after_help = check::HELP)]
    Check {
        /// Name of the member, or its id as shown by `synod member list`
        member: String,
        /// Let the exit code say whether it may stop, instead of whether it may be destroyed
        #[arg(long)]
        stop: bool,
    },
    /// Print a token with which `synod join` adds machines to the cluster
    #[command(after_help = invite::HELP)]
    Invite(invite::Invite),
    /// Add a member, which joins when its node is started
    #[command(after_help = ADD_HELP)]
    Add {
        /// Name of the new node
        name: String,
        /// URLs where the other nodes will reach it
        #[arg(value_delimiter = ',', required = true, value_name = "PEER_URLS")]
        peer_urls: Vec<String>,
        /// Add it as a learner, which serves reads but does not vote until it is promoted
        #[arg(long)]
        learner: bool,
    },
    /// Promote a learner to a voter, once it has caught up
    Promote {
        /// Name of the member, or its id as shown by `synod member list`
        member: String,
    },
    /// Remove a member permanently; its node stops
    #[command(after_help = REMOVE_HELP)]
    Remove {
        /// Name of the member, or its id as shown by `synod member list`
        member: String,
        /// Remove it even if it may have the last copy of some data, which is then lost
        #[arg(long)]
        force: bool,
    },
    /// Replace a member whose disk is lost
    #[command(after_help = REPLACE_HELP)]
    Replace {
        /// Name of the member, or its id as shown by `synod member list`
        member: String,
        /// URLs of the new node [default: those of the old one]
        #[arg(long, value_delimiter = ',', value_name = "URLS")]
        peer_urls: Vec<String>,
        /// Replace it even if it may have the last copy of some data, which is then lost
        #[arg(long)]
        force: bool,
    },
    /// Change a member's peer URLs, until it advertises other ones
    Update {
        /// Name of the member, or its id as shown by `synod member list`
        member: String,
        /// The new URLs
        #[arg(value_delimiter = ',', required = true, value_name = "PEER_URLS")]
        peer_urls: Vec<String>,
    },
    /// Mark a member so that `synod cluster apply` moves its replicas away, before removal or
    /// maintenance
    #[command(after_help = "Example:\n  synod member drain n2\n  synod cluster apply")]
    Drain {
        /// Name of the member, or its id as shown by `synod member list`
        member: String,
        /// Allow replicas on the member again
        #[arg(long)]
        cancel: bool,
    },
    /// Transfer leadership to a member, for example before you stop the leader: writes pause for
    /// less time than in an election
    #[command(after_help = "Example:\n  synod member lead n2")]
    Lead {
        /// Name of the member, or its id as shown by `synod member list`
        member: String,
    },
}

impl Member {
    pub(crate) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        match self {
            Self::List => list(cluster).await,
            Self::Invite(invite) => invite.run(cluster).await,
            Self::Check { member, stop } => check::run(cluster, &member, stop).await,
            Self::Lead { member } => lead(cluster, global, &member).await,
            Self::Add { name, peer_urls, learner } => {
                change::add(cluster, &name, peer_urls, learner).await
            }
            Self::Promote { member } => change::promote(cluster, &member).await,
            Self::Drain { member, cancel } => change::drain(cluster, &member, cancel).await,
            Self::Remove { member, force } => change::remove(cluster, &member, force).await,
            Self::Replace { member, peer_urls, force } => {
                change::replace(cluster, &member, peer_urls, force).await
            }
            Self::Update { member, peer_urls } => change::update(cluster, &member, peer_urls).await,
        }
    }
}

pub(crate) async fn members(cluster: &Cluster) -> Result<Vec<Listed>, Problem> {
    let call = |channel| async move {
        ClusterClient::new(channel).member_list(MemberListRequest { linearizable: true }).await
    };
    Ok(cluster.call(Kind::Read, call).await?.members)
}

/// Transfers leadership. Only the leader accepts this request, so it goes to the client URLs that
/// the member list has for the leader.
async fn lead(cluster: &Cluster, global: &Global, wanted: &str) -> Result<Report, Problem> {
    let members = members(cluster).await?;
    let target = find(&members, wanted)?;
    let status =
        |channel| async move { MaintenanceClient::new(channel).status(StatusRequest {}).await };
    let leader = cluster.call(Kind::Read, status).await?.leader;
    if leader != target.id {
        let leader = members.iter().find(|member| member.id == leader).ok_or_else(no_leader)?;
        if leader.client_ur_ls.is_empty() {
            return Err(unpublished(&leader.name));
        }
        let at_leader =
            Cluster::new(&Global { endpoints: leader.client_ur_ls.clone(), ..global.clone() })?;
        let target_id = target.id;
        let order = |channel| async move {
            MaintenanceClient::new(channel).move_leader(MoveLeaderRequest { target_id }).await
        };
        at_leader.call(Kind::Once, order).await?;
    }
    let id = format!("{:x}", target.id);
    Ok(Report {
        plain: format!("{id}\t{}\n", target.name).into_bytes(),
        columns: vec!["leader", "name"],
        json: json!({ "leader": id, "name": target.name }),
        rows: vec![vec![id, target.name.clone()]],
        ..Report::default()
    })
}

fn find<'a>(members: &'a [Listed], wanted: &str) -> Result<&'a Listed, Problem> {
    let is_it = |member: &&Listed| member.name == wanted || format!("{:x}", member.id) == wanted;
    members.iter().find(is_it).ok_or_else(|| {
        let unstarted: Vec<String> = unstarted(members).map(|it| format!("{:x}", it.id)).collect();
        let hint = match unstarted.as_slice() {
            [] => String::new(),
            ids => {
                format!(". Until its node starts, a new member has only an id: {}", ids.join(", "))
            }
        };
        Problem::Refused(format!("there is no member `{wanted}`: see `synod member list`{hint}"))
    })
}

/// The members whose nodes have never started.
fn unstarted(members: &[Listed]) -> impl Iterator<Item = &Listed> {
    members.iter().filter(|member| member.name.is_empty())
}

/// A node publishes its client URLs shortly after its start.
fn unpublished(name: &str) -> Problem {
    Problem::Unavailable(format!(
        "the leader {name} has not published its client URLs yet; try again in a moment"
    ))
}

fn no_leader() -> Problem {
    Problem::Unavailable("there is no leader; is a majority of the members running?".into())
}

async fn list(cluster: &Cluster) -> Result<Report, Problem> {
    let members = members(cluster).await?;
    let rows: Vec<Vec<String>> = members
        .iter()
        .map(|member| {
            let role = if member.is_learner { "learner" } else { "voter" };
            let urls = [member.peer_ur_ls.join(","), member.client_ur_ls.join(",")];
            let [peers, clients] = urls;
            let name = if member.name.is_empty() { NOT_STARTED } else { &member.name };
            vec![format!("{:x}", member.id), name.into(), role.into(), peers, clients]
        })
        .collect();
    let object = |member: &Listed| {
        json!({
            "member": format!("{:x}", member.id),
            "name": member.name,
            "learner": member.is_learner,
            "peer_urls": member.peer_ur_ls,
            "client_urls": member.client_ur_ls,
        })
    };
    Ok(Report {
        plain: rows.iter().map(|row| row.join("\t") + "\n").collect::<String>().into_bytes(),
        columns: vec!["member", "name", "role", "peers", "clients"],
        json: json!({ "members": members.iter().map(object).collect::<Vec<Value>>() }),
        rows,
        ..Report::default()
    })
}
