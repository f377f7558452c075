//! The expiry of ids.

use futures::future::join_all;
use std::time::Duration;
use synod_access::{Access, Administration, Backend, TimeChange};
use synod_consensus::GroupId;
use synod_mvcc::{Command, KeyRange, Put, Range};
use synod_sim_nodes::scripted::{Cluster, Nodes, eventually};
use tokio::time::sleep;

const DAY_MS: u64 = 24 * 3_600_000;
const DAY: Duration = Duration::from_millis(DAY_MS);
/// Long enough for several passes over a few ids.
const PASSES: Duration = Duration::from_secs(10);

fn node(cluster: &Cluster, member: usize) -> Access {
    cluster.members()[member].access()
}

async fn put(cluster: &Cluster, key: &str, value: &str) {
    let put = Put { key: key.to_owned().into(), value: value.to_owned().into(), ..Put::default() };
    node(cluster, 2).propose(&Command::Put(put)).await.unwrap().result.unwrap();
}

/// The value of an id that is committed now.
fn lasting(cluster: &Cluster, lifetime_ms: u64) -> String {
    let now_ms = node(cluster, 2).environment().clock.now_ms();
    format!("committed {now_ms}..{} HASH", now_ms + lifetime_ms)
}

async fn keys(cluster: &Cluster) -> Vec<String> {
    let found =
        cluster.state_of(GroupId::DEFAULT).await.range(&Range::of(KeyRange::all())).unwrap();
    found.keys.iter().map(|found| String::from_utf8_lossy(&found.key).into()).collect()
}

#[test]
fn only_ids_whose_period_has_ended_are_deleted_whoever_leads() {
    Nodes::DEFAULT.run(async |cluster| {
        let week = lasting(&cluster, 7 * DAY_MS);
        // More than two pages.
        let names = Vec::from_iter((0..1200).map(|number| format!("synod/commits/week-{number}")));
        join_all(names.iter().map(|name| put(&cluster, name, &week))).await;
        put(&cluster, "synod/commits/month", &lasting(&cluster, 30 * DAY_MS)).await;
        put(&cluster, "synod/commits/stored", "committed HASH").await;
        put(&cluster, "synod/commits0", &week).await;

        cluster.step_time(6 * DAY).await;
        cluster.elect(GroupId::DEFAULT, 1).await;
        sleep(PASSES).await;
        assert_eq!(keys(&cluster).await.len(), 1203);

        cluster.step_time(DAY).await;
        eventually("the week has ended", async || keys(&cluster).await.len() <= 3).await;
        assert_eq!(
            keys(&cluster).await,
            ["synod/commits/month", "synod/commits/stored", "synod/commits0"]
        );
        cluster.step_time(365 * DAY).await;
        eventually("the month has ended", async || keys(&cluster).await.len() <= 2).await;
        assert_eq!(keys(&cluster).await, ["synod/commits/stored", "synod/commits0"]);
    });
}

#[test]
fn a_jump_of_the_clocks_ends_no_older_id_until_it_is_accepted() {
    Nodes::DEFAULT.run(async |cluster| {
        put(&cluster, "synod/commits/old", &lasting(&cluster, 7 * DAY_MS)).await;
        let now_ms = node(&cluster, 2).environment().clock.now_ms();
        for member in cluster.members() {
            member.machine().set_wall_offset_ms(30 * DAY_MS.cast_signed());
        }
        let clock = &cluster.client().handle().environment().clock;
        eventually("the time has jumped", async || {
            clock.confirmed().is_some() && clock.now_ms() > now_ms + DAY_MS
        })
        .await;

        put(&cluster, "synod/commits/new", &lasting(&cluster, 1000)).await;
        eventually("the new id has ended", async || keys(&cluster).await.len() <= 1).await;
        assert_eq!(keys(&cluster).await, ["synod/commits/old"]);
        assert_eq!(cluster.client().handle().change_time(TimeChange::Accept).await, Ok(Ok(())));
        cluster.step_time(DAY).await;
        eventually("the old id has ended", async || keys(&cluster).await.is_empty()).await;
    });
}
