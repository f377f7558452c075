//! The Bitnami chart: each pod of a stateful set has its settings in `ETCD_*` variables. A new pod adds
//! itself, and starts with the variables that `etcdctl member add` prints.

use super::{done, members};
use crate::common::cluster::Cluster;
use crate::common::until_some;
use synod_testkit::address;
use synod_testkit::etcdctl::Etcdctl;
use synod_testkit::oracle::installed;

/// Pods, of which some run.
struct StatefulSet {
    cluster: Cluster,
}

impl StatefulSet {
    fn install() -> Self {
        let mut new = Self { cluster: Cluster::plan("raft", &["etcd-0", "etcd-1", "etcd-2"]) };
        (0..3).for_each(|pod| new.start(pod, &new.listed(3), "new"));
        new.wait_until_ready();
        new
    }

    /// `ETCD_INITIAL_CLUSTER` of a chart with so many replicas.
    fn listed(&self, replicas: usize) -> String {
        let place =
            |node: &crate::common::cluster::Node| format!("{}={}", node.name, node.peer_url());
        self.cluster.nodes[..replicas].iter().map(place).collect::<Vec<_>>().join(",")
    }

    /// The variables of the container; those after `ETCD_LISTEN_PEER_URLS` are for its scripts.
    fn start(&mut self, pod: usize, initial_cluster: &str, state: &str) {
        let node = &self.cluster.nodes[pod];
        let variables = [
            ("ETCD_NAME", node.name.clone()),
            ("ETCD_DATA_DIR", node.data.display().to_string()),
            ("ETCD_INITIAL_CLUSTER_TOKEN", "etcd-cluster-k8s".to_owned()),
            ("ETCD_INITIAL_CLUSTER_STATE", state.to_owned()),
            ("ETCD_INITIAL_CLUSTER", initial_cluster.to_owned()),
            ("ETCD_ADVERTISE_CLIENT_URLS", node.endpoint()),
            ("ETCD_LISTEN_CLIENT_URLS", node.endpoint()),
            ("ETCD_INITIAL_ADVERTISE_PEER_URLS", node.peer_url()),
            ("ETCD_LISTEN_PEER_URLS", node.peer_url()),
            ("ETCD_ON_K8S", "yes".to_owned()),
            ("ETCD_START_FROM_SNAPSHOT", "no".to_owned()),
            ("ETCD_DISASTER_RECOVERY", "no".to_owned()),
        ];
        self.cluster.launch_in(pod, &["etcd".to_owned()], &variables);
    }

    fn wait_until_ready(&mut self) {
        self.cluster.nodes.iter_mut().for_each(|node| drop(node.process().wait_for("ready ")));
    }

    /// A client of all pods but one.
    fn others(&self, pod: usize) -> Etcdctl {
        let mut endpoints = self.cluster.endpoints();
        endpoints.remove(pod);
        Etcdctl::new(&endpoints.join(",").replace("http://", ""))
    }

    /// The id of the member with the pod's URL.
    fn member(&self, pod: usize) -> Option<String> {
        let url = self.cluster.nodes[pod].peer_url();
        let list = done(&self.others(pod), &["member", "list", "--write-out=json"]);
        members(&list).into_iter().find(|member| member.peer_url == url).map(|member| member.id)
    }

    /// What a pod without data does: it removes the member that it was before, adds itself, and starts
    /// with the variables that this prints.
    fn start_without_data(&mut self, pod: usize) {
        let others = self.others(pod);
        if let Some(old) = self.member(pod) {
            done(&others, &["member", "remove", &old]);
        }
        let node = &self.cluster.nodes[pod];
        let printed =
            done(&others, &["member", "add", &node.name, "--peer-urls", &node.peer_url()]);
        let variable = |name: &str| {
            let line = printed.lines().find_map(|line| line.strip_prefix(&format!("{name}=")));
            line.unwrap_or_else(|| panic!("{name}: {printed}")).trim_matches('"').to_owned()
        };
        assert_eq!(variable("ETCD_NAME"), node.name);
        assert_eq!(variable("ETCD_INITIAL_ADVERTISE_PEER_URLS"), node.peer_url());
        let (cluster, state) =
            (variable("ETCD_INITIAL_CLUSTER"), variable("ETCD_INITIAL_CLUSTER_STATE"));
        self.start(pod, &cluster, &state);
        self.cluster.nodes[pod].process().wait_for("ready ");
    }

    /// Restarts a pod that has data.
    fn restart(&mut self, pod: usize, replicas: usize) {
        let before = self.cluster.nodes[pod].stop().said.len();
        self.start(pod, &self.listed(replicas), "existing");
        let process = self.cluster.nodes[pod].process();
        // By this line, the container's script knows that the member is still one.
        until_some("for a connection in the log", || {
            let said = process.said();
            said[before..]
                .contains("established TCP streaming connection with remote peer")
                .then_some(())
        });
        process.wait_for("ready ");
    }

    /// Restarts every pod, the last one first, with the variables of another number of replicas.
    fn roll_out(&mut self, replicas: usize) {
        (0..replicas).rev().for_each(|pod| self.restart(pod, replicas));
    }

    /// Checks that the members are exactly the pods, all healthy and with the same data.
    fn check(&self) {
        let names: Vec<&str> = self.cluster.nodes.iter().map(|node| node.name.as_str()).collect();
        for endpoint in self.cluster.endpoints() {
            let pod = Etcdctl::new(&endpoint);
            until_some("for the members", || {
                let list = members(&done(&pod, &["member", "list", "--write-out=json"]));
                let announced = list.iter().all(|member| !member.client_urls.is_empty());
                let found: Vec<&str> = list.iter().map(|member| member.name.as_str()).collect();
                (announced && found == names).then_some(())
            });
            done(&pod, &["endpoint", "health", "--cluster"]);
            assert_eq!(done(&pod, &["get", "key"]), "key\nvalue\n");
        }
    }
}

#[test]
fn the_chart_scales_up_repairs_moves_and_scales_down() {
    if !installed("etcdctl") {
        return;
    }
    let mut set = StatefulSet::install();
    done(&set.others(0), &["put", "key", "value"]);

    // From three replicas to five.
    for name in ["etcd-3", "etcd-4"] {
        let pod = set.cluster.plan_another(name);
        set.start_without_data(pod);
    }
    set.roll_out(5);
    set.check();

    // The volume of a pod is lost.
    set.cluster.nodes[1].kill();
    std::fs::remove_dir_all(&set.cluster.nodes[1].data).unwrap();
    set.start_without_data(1);
    set.check();

    // A pod returns with another address, which it announces before it starts.
    let member = set.member(2).unwrap();
    set.cluster.nodes[2].peer = address::free();
    let url = set.cluster.nodes[2].peer_url();
    done(&set.others(2), &["member", "update", &member, "--peer-urls", &url]);
    set.restart(2, 5);
    set.check();

    // Before an upgrade to fewer replicas, a job removes the members that will be too many.
    for pod in [4, 3] {
        let member = set.member(pod).unwrap();
        done(&set.others(pod), &["member", "remove", &member]);
        let ended = set.cluster.nodes.remove(pod).end();
        let told = "the member has been permanently removed from the cluster";
        assert!(ended.code == Some(9) && ended.said.contains(told), "{ended:?}");
    }
    set.roll_out(3);
    set.check();
}
