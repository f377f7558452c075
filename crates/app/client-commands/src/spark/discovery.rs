//! Asks the members where they serve files.

use crate::hadoop_token::FileSystem;
use synod_api::etcdserverpb as etcd;
use synod_api::etcdserverpb::auth_client::AuthClient;
use synod_api::synod::cluster::v1 as pb;
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::ports::{ports_of_members, without_scheme};
use synod_cli::problem::Problem;
use synod_cli::url::{HostPort, Scheme};
use synod_client::{Call, Kind};

/// The name of the cluster in Hadoop's URLs.
const NAME_SERVICE: &str = "synod";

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
