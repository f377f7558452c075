//! `kubeadm join` and `kubeadm reset`: a control plane node joins as a learner, is promoted, leaves,
//! and joins again under the same name and address. Each call gets two seconds, and is repeated.

use super::{Listed, members};
use crate::common::cluster::Cluster;
use crate::common::until_some;
use synod_testkit::address;
use synod_testkit::authority::{Authority, Pair};
use synod_testkit::etcdctl::Etcdctl;
use synod_testkit::oracle::installed;

/// The exit code of a node that its cluster removed.
const REMOVED: Option<i32> = Some(9);

/// Nodes of a control plane, each with one member.
struct ControlPlane {
    cluster: Cluster,
    authority: Authority,
    client: Pair,
}

impl ControlPlane {
    /// `kubeadm init` on the first node.
    fn init(protocol: &str) -> Self {
        let cluster = Cluster::plan(protocol, &["control-1"]);
        let authority = Authority::new(cluster.directory.path(), "ca");
        let client = authority.issue(cluster.directory.path(), "healthcheck-client");
        let mut new = Self { cluster, authority, client };
        let own = format!("control-1={}", new.peer_url(0));
        new.start(0, &[format!("--initial-cluster={own}")]);
        new.cluster.nodes[0].process().wait_for("ready ");
        new
    }

    fn client_url(&self, number: usize) -> String {
        format!("https://{}", self.cluster.nodes[number].client)
    }

    fn peer_url(&self, number: usize) -> String {
        format!("https://{}", self.cluster.nodes[number].peer)
    }

    /// Starts a member with the flags of `kubeadm`'s manifest.
    fn start(&mut self, number: usize, initial_cluster: &[String]) {
        let directory = self.cluster.directory.path();
        let node = &self.cluster.nodes[number];
        let hosts = [node.client.ip().to_string(), node.peer.ip().to_string()];
        let hosts = hosts.each_ref().map(String::as_str);
        let pair = self.authority.issue_for(directory, &node.name, &hosts, |_| {});
        let (certificate, key) = (pair.certificate.display(), pair.key.display());
        let (authority, data) = (self.authority.file.display(), node.data.display());
        let (client, peer) = (self.client_url(number), self.peer_url(number));
        let mut arguments = vec![
            "etcd".to_owned(),
            format!("--advertise-client-urls={client}"),
            format!("--cert-file={certificate}"),
            "--client-cert-auth=true".to_owned(),
            format!("--data-dir={data}"),
            "--feature-gates=InitialCorruptCheck=true".to_owned(),
            format!("--initial-advertise-peer-urls={peer}"),
            format!("--key-file={key}"),
            format!("--listen-client-urls=https://{},{client}", address::free()),
            format!("--listen-metrics-urls=http://{}", address::free()),
            format!("--listen-peer-urls={peer}"),
            format!("--name={}", node.name),
            format!("--peer-cert-file={certificate}"),
            "--peer-client-cert-auth=true".to_owned(),
            format!("--peer-key-file={key}"),
            format!("--peer-trusted-ca-file={authority}"),
            "--snapshot-count=10000".to_owned(),
            format!("--trusted-ca-file={authority}"),
            "--watch-progress-notify-interval=5s".to_owned(),
            format!("--consensus={}", self.cluster.protocol),
        ];
        arguments.extend_from_slice(initial_cluster);
        self.cluster.launch_with(number, &arguments);
    }

    /// Runs `etcdctl` against some members. Returns what it printed, and whether it succeeded.
    fn ask(&self, endpoints: &str, words: &[&str]) -> (String, bool) {
        let flags = [
            format!("--cacert={}", self.authority.file.display()),
            format!("--cert={}", self.client.certificate.display()),
            format!("--key={}", self.client.key.display()),
            "--command-timeout=2s".to_owned(),
        ];
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        let (output, code) = Etcdctl::new(endpoints).output(&[words, &flags].concat(), "");
        (output, code == Some(0))
    }

    /// Repeats a call until it succeeds.
    fn call(&self, endpoints: &str, words: &[&str]) -> String {
        until_some(&words.join(" "), || {
            let (output, succeeded) = self.ask(endpoints, words);
            succeeded.then_some(output)
        })
    }

    fn list(&self) -> Vec<Listed> {
        members(&self.call(&self.client_url(0), &["member", "list", "--write-out=json"]))
    }

    /// The client URLs of the members that have started. They announce them shortly afterwards.
    fn endpoints(&self) -> String {
        until_some("for the client URLs", || {
            let started = self.list().into_iter().filter(|member| !member.name.is_empty());
            let urls: Vec<_> = started.map(|member| member.client_urls).collect();
            urls.iter().all(|urls| !urls.is_empty()).then(|| urls.concat().join(","))
        })
    }

    /// Announces a learner, unless an earlier attempt did. Returns `--initial-cluster` of its node:
    /// a member without a name is listed with its id.
    fn announce(&self, number: usize) -> String {
        let (url, endpoints) = (self.peer_url(number), self.endpoints());
        self.call(&endpoints, &["endpoint", "status"]);
        let add = ["member", "add", "any", "--learner", "--peer-urls", &url];
        self.call(&endpoints, &add);
        let (again, succeeded) = self.ask(&endpoints, &add);
        assert!(!succeeded && again.contains("Peer URLs already exists"), "{again}");
        let place = |member: Listed| {
            let name = match member.name.as_str() {
                _ if member.peer_url == url => self.cluster.nodes[number].name.clone(),
                "" => member.id,
                name => name.to_owned(),
            };
            format!("{name}={}", member.peer_url)
        };
        self.list().into_iter().map(place).collect::<Vec<_>>().join(",")
    }

    /// Starts an announced node.
    fn start_joining(&mut self, number: usize, initial_cluster: &str) {
        let flags = [
            format!("--initial-cluster={initial_cluster}"),
            "--initial-cluster-state=existing".to_owned(),
        ];
        self.start(number, &flags);
    }

    /// Asks for a vote for a node until the members list it as a voter, and waits until all serve.
    fn promote(&self, number: usize) {
        let url = self.peer_url(number);
        until_some("for a vote", || {
            let member = self.list().into_iter().find(|member| member.peer_url == url).unwrap();
            if member.learner {
                self.ask(&self.endpoints(), &["member", "promote", &member.id]);
            }
            (!member.learner).then_some(())
        });
        until_some("for its address", || {
            self.endpoints().contains(&self.client_url(number)).then_some(())
        });
        self.call(&self.endpoints(), &["endpoint", "status"]);
        self.call(&self.endpoints(), &["endpoint", "health"]);
    }

    /// `kubeadm reset`: removes the member by its URL, then its pod and its data.
    fn reset(&mut self, number: usize) {
        let url = self.peer_url(number);
        until_some("for the removal", || {
            let member = self.list().into_iter().find(|member| member.peer_url == url);
            match member {
                Some(member) => {
                    self.ask(&self.endpoints(), &["member", "remove", &member.id]).1.then_some(())
                }
                None => Some(()),
            }
        });
        let ended = self.cluster.nodes[number].end();
        assert_eq!(ended.code, REMOVED, "{}", ended.said);
        std::fs::remove_dir_all(&self.cluster.nodes[number].data).unwrap();
    }

    fn check_key(&self, number: usize) {
        let value = self.call(&self.client_url(number), &["get", "key"]);
        assert_eq!(value, "key\nvalue\n");
    }
}

fn a_control_plane_grows_and_a_node_returns(protocol: &str) {
    if !installed("etcdctl") {
        return;
    }
    let mut plane = ControlPlane::init(protocol);
    plane.call(&plane.client_url(0), &["put", "key", "value"]);
    // Two nodes join at the same time, so that one does not know the name of the other.
    let joining = ["control-2", "control-3"].map(|name| plane.cluster.plan_another(name));
    let clusters = joining.map(|number| plane.announce(number));
    for (number, cluster) in joining.iter().zip(&clusters) {
        plane.start_joining(*number, cluster);
    }
    joining.iter().for_each(|number| plane.promote(*number));
    (0..3).for_each(|number| plane.check_key(number));

    plane.reset(2);
    let cluster = plane.announce(2);
    plane.start_joining(2, &cluster);
    plane.promote(2);
    plane.check_key(2);
    assert_eq!(plane.list().len(), 3);
}

#[test]
fn kubeadm_adds_and_resets_nodes_of_a_raft_cluster() {
    a_control_plane_grows_and_a_node_returns("raft");
}

#[test]
fn kubeadm_adds_and_resets_nodes_of_a_paxos_cluster() {
    a_control_plane_grows_and_a_node_returns("paxos");
}
