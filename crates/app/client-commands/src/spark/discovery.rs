//! Asks the members where they serve files.

use crate::client::Global;
use crate::client::connection::Cluster;
use crate::client::hadoop_token::FileSystem;
use crate::client::problem::Problem;
use crate::server::{HostPort, Scheme};
use futures::future::join_all;
use std::time::Duration;
use synod_api::etcdserverpb::auth_client::AuthClient;
use synod_api::etcdserverpb::{self as etcd, cluster_client::ClusterClient as MembersClient};
use synod_api::synod::cluster::v1::{self as pb, cluster_client::ClusterClient};
use synod_client::{Call, Error, Kind};
use tokio::time::{Instant, sleep};
use tonic::Code;

/// The name of the cluster in Hadoop's URLs.
const NAME_SERVICE: &str = "synod";

/// A new member publishes its client URLs soon after it serves. One that has never run delays a command by this much.
const PUBLICATION_WAIT_MAX: Duration = Duration::from_secs(3);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What Spark has to know about the cluster.
#[derive(Debug, Default)]
pub(super) struct Storage {
    /// `HOST:PORT` of each member's WebHDFS, in the order in which clients try them.
    pub(super) addresses: Vec<String>,
    pub(super) has_tls: bool,
    /// Whether the ports of `addresses` refuse clients without a certificate.
    pub(super) needs_certificate: bool,
    pub(super) has_authentication: bool,
    pub(super) s3_url: Option<String>,
}

impl Storage {
    /// Leaves out members that do not respond.
    pub(super) async fn discover(cluster: &Cluster, global: &Global) -> Result<Self, Problem> {
        let mut storage = Self::of_ports(&ports_of_members(cluster, global).await?)?;
        let status = |call: Call| async move {
            AuthClient::new(call.user_channel()).auth_status(etcd::AuthStatusRequest {}).await
        };
        storage.has_authentication = cluster.client().call(Kind::Read, status).await?.enabled;
        Ok(storage)
    }

    fn of_ports(members: &[Vec<pb::Port>]) -> Result<Self, Problem> {
        let webhdfs = best_ports(members, "webhdfs");
        let Some((_, access)) = webhdfs.first() else {
            return Err(Problem::Usage(format!(
                "found no member with WebHDFS among the {} that responded: start the nodes with \
                 --listen-webhdfs-urls, as `synod dev` does",
                members.len()
            )));
        };
        Ok(Self {
            addresses: webhdfs.iter().map(|(url, _)| without_scheme(url).to_owned()).collect(),
            has_tls: !access.is_plain,
            needs_certificate: access.needs_certificate,
            s3_url: best_ports(members, "s3").first().map(|(url, _)| (*url).to_owned()),
            ..Self::default()
        })
    }

    /// The file system that stands for all members.
    pub(super) fn name_service(&self) -> FileSystem {
        FileSystem { has_tls: self.has_tls, authority: NAME_SERVICE.to_owned() }
    }
}

/// The drawbacks of a port, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Drawbacks {
    needs_certificate: bool,
    is_loopback: bool,
    is_plain: bool,
}

/// The URLs with the fewest drawbacks, at most one for each member. A name service cannot mix schemes.
fn best_ports<'a>(members: &'a [Vec<pb::Port>], protocol: &str) -> Vec<(&'a str, Drawbacks)> {
    let rated = |port: &'a pb::Port| {
        let url = HostPort::parse("", &port.url).ok().filter(|_| port.protocol == protocol)?;
        let drawbacks = Drawbacks {
            needs_certificate: port.needs_certificate,
            is_loopback: url.is_loopback(),
            is_plain: url.scheme == Scheme::Http,
        };
        Some((port.url.as_str(), drawbacks))
    };
    let best_of = |ports: &'a Vec<pb::Port>| ports.iter().filter_map(rated).min_by_key(|it| it.1);
    let mut ports: Vec<_> = members.iter().filter_map(best_of).collect();
    let fewest = ports.iter().map(|(_, drawbacks)| *drawbacks).min();
    ports.retain(|(_, drawbacks)| Some(*drawbacks) == fewest);
    ports
}

fn without_scheme(url: &str) -> &str {
    url.split_once("://").map_or(url, |(_, rest)| rest)
}

/// Lists the members. In a cluster that has just started, it waits briefly for their client URLs.
async fn members(cluster: &Cluster) -> Result<Vec<etcd::Member>, Problem> {
    let list = |call: Call| async move {
        MembersClient::new(call.user_channel())
            .member_list(etcd::MemberListRequest::default())
            .await
    };
    let deadline = Instant::now() + PUBLICATION_WAIT_MAX;
    loop {
        let members = cluster.client().call(Kind::Read, list).await?.members;
        if members.iter().all(|it| !it.client_ur_ls.is_empty()) || Instant::now() >= deadline {
            return Ok(members);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The ports of each member that responds, those of the endpoints first.
pub(in crate::client) async fn ports_of_members(
    cluster: &Cluster,
    global: &Global,
) -> Result<Vec<Vec<pb::Port>>, Problem> {
    let members = members(cluster).await?;
    let mut addresses: Vec<&String> = global.endpoints.iter().collect();
    for url in members.iter().flat_map(|member| &member.client_ur_ls) {
        if !addresses.iter().any(|known| without_scheme(known) == without_scheme(url)) {
            addresses.push(url);
        }
    }
    let responses = join_all(addresses.iter().map(|address| ask(cluster, global, address))).await;
    let (mut responded, mut ports, mut failure) = (Vec::new(), Vec::new(), None);
    for response in responses {
        match response {
            Ok((member, _)) if responded.contains(&member) => {}
            Ok((member, its_ports)) => {
                responded.push(member);
                ports.push(its_ports);
            }
            Err(problem) => failure = failure.or(Some(problem)),
        }
    }
    if let Some(problem) = failure.filter(|_| ports.is_empty()) {
        return Err(problem);
    }
    for silent in members.iter().filter(|member| !responded.contains(&member.id)) {
        eprintln!("synod: member `{}` does not respond; Spark will use the others", silent.name);
    }
    Ok(ports)
}

/// Returns the id and the ports of the member at an address.
async fn ask(
    cluster: &Cluster,
    global: &Global,
    address: &str,
) -> Result<(u64, Vec<pb::Port>), Problem> {
    let ports = |call: Call| async move {
        ClusterClient::new(call.user_channel()).ports(pb::PortsRequest {}).await
    };
    match cluster.client_of(address, global)?.try_call(Kind::Read, ports).await {
        Ok(response) => Ok((response.header.unwrap_or_default().member_id, response.ports)),
        Err(Error::Refused(refusal)) if refusal.code == Code::Unimplemented => {
            Err(Problem::Usage(format!(
                "found no member with WebHDFS: {address} is an etcd, or runs a release without \
                 --listen-webhdfs-urls"
            )))
        }
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port(protocol: &str, url: &str) -> pb::Port {
        pb::Port { protocol: protocol.into(), url: url.into(), needs_certificate: false }
    }

    #[test]
    fn ports_with_tls_that_other_machines_reach_are_preferred() {
        let members = [
            vec![port("webhdfs", "https://127.0.0.1:1"), port("webhdfs", "https://a:1")],
            vec![port("webhdfs", "http://b:1"), port("s3", "http://b:2")],
            vec![port("webhdfs", "https://[2001:db8::1]:1"), port("zookeeper", "https://c:3")],
            vec![pb::Port { needs_certificate: true, ..port("webhdfs", "https://d:1") }],
        ];
        let storage = Storage::of_ports(&members).unwrap();
        assert_eq!(storage.addresses, ["a:1", "[2001:db8::1]:1"]);
        assert_eq!(storage.name_service().url(), "swebhdfs://synod");
        assert_eq!(storage.s3_url.as_deref(), Some("http://b:2"));
        assert!(!storage.needs_certificate);
        assert!(Storage::of_ports(&members[3..]).unwrap().needs_certificate);
    }
}
