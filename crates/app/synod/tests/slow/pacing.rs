//! Bulk work of a real node waits while the small writes of other groups are late, unless the operator turns that off.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::clients::Clients;
use crate::common::cluster::Cluster;
use crate::common::command::json;
use crate::common::teams::{Team, at};
use crate::common::{until_some, within_timeout};
use tokio::task::JoinHandle;

/// Large enough to be paced, and too small to cause a flush, which would wait as well.
const BULK_BYTES: usize = 100 << 10;

/// Several chunks, of which the later ones wait for the first.
const UPLOAD_BYTES: usize = 8 << 20;

const SHARE: &str = "synod_bulk_share_ratio";
const WAITED: &str = "synod_bulk_wait_seconds_total";

/// A node that gets small puts without pause.
struct Busy {
    cluster: Cluster,
    puts: JoinHandle<()>,
}

impl Busy {
    async fn start(share_percent: u8, latency_target: &str) -> Self {
        let mut cluster = Cluster::plan("raft", &["n1"]);
        let flags = [
            format!("--bulk-share-min={share_percent}"),
            format!("--write-latency-target={latency_target}"),
            "--files-reserve-bytes=1048576".into(),
        ];
        cluster.launch_with(0, &[&cluster.arguments(0)[..], &flags].concat());
        cluster.nodes[0].process().wait_for("ready ");
        let mut clients = cluster.clients(0).await;
        clients.put("small", "value").await;
        let puts =
            tokio::spawn(async move { while clients.try_put("small", "v").await.is_ok() {} });
        Self { cluster, puts }
    }

    fn metric(&self, name: &str) -> f64 {
        let page = self.cluster.metrics(0);
        let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        value.unwrap().parse().unwrap()
    }

    fn upload(&self) {
        let path = self.cluster.directory.path().join("upload");
        std::fs::write(&path, vec![7; UPLOAD_BYTES]).unwrap();
        let put = ["files", "put", path.to_str().unwrap(), "box/object", "--create-bucket"];
        json(&at(&self.cluster, 0, &put));
    }

    async fn team(&self) -> Clients {
        let team = Team::create(&self.cluster, "large", &[]);
        Clients::connect(&format!("http://{}", team.endpoint(&self.cluster, 0))).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_value_of_another_key_space_waits() {
    let node = Busy::start(5, "0").await;
    let mut team = node.team().await;
    assert!(node.metric(WAITED) <= 0.0);
    within_timeout("a large value that waits", async {
        while node.metric(WAITED) <= 0.0 {
            team.put("large", &"v".repeat(BULK_BYTES)).await;
        }
    })
    .await;
    assert!((0.05..1.0).contains(&node.metric(SHARE)));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_waits() {
    let node = Busy::start(5, "0").await;
    assert!(node.metric(WAITED) <= 0.0);
    until_some("an upload that waits", || {
        node.upload();
        (node.metric(WAITED) > 0.0).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_waits_with_the_whole_share() {
    assert_nothing_waits(Busy::start(100, "0").await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_waits_while_small_writes_meet_their_target() {
    assert_nothing_waits(Busy::start(5, "1h").await).await;
}

async fn assert_nothing_waits(node: Busy) {
    let mut team = node.team().await;
    for _ in 0..5 {
        team.put("large", &"v".repeat(BULK_BYTES)).await;
        node.upload();
    }
    assert!(!node.puts.is_finished());
    assert!(node.metric(WAITED) <= 0.0 && node.metric(SHARE) >= 1.0);
}
