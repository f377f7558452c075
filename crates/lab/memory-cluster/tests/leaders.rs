//! The tasks of leaders, on the cluster in memory.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Access, Context, Failure, Refused};
use synod_catalog::PutIfUnchanged;
use synod_consensus::GroupId;
use synod_memory_cluster::{MemoryCluster, eventually};
use synod_mvcc::{KeyRange, Range};
use synod_service::{Leader, while_leading, while_leading_each};
use tokio::time::sleep;

const GROUP: GroupId = GroupId::DEFAULT;
const SECOND: Duration = Duration::from_secs(1);

fn access(cluster: &MemoryCluster, member: usize) -> Access {
    cluster.members()[member].access_control().as_node(Context::new(GROUP))
}

async fn write(access: &Access, value: &str) -> Result<(), Failure> {
    let put = PutIfUnchanged::default().and_put("key".into(), value.to_owned().into());
    access.propose(&put.command()).await.map(drop)
}

fn stored(cluster: &MemoryCluster) -> Option<String> {
    let found = cluster.state_of(GROUP).range(&Range::of(KeyRange::single("key".into()))).unwrap();
    Some(String::from_utf8(found.keys.first()?.value.to_vec()).unwrap())
}

/// Lets each member write its name and term once a second, while it leads.
fn start_writers(cluster: &MemoryCluster) {
    for member in 0..3 {
        let node = access(cluster, member);
        let task = move |leader: Leader| async move {
            loop {
                // A former leader is refused.
                _ = write(leader.access(), &format!("{member} in {}", leader.term())).await;
                sleep(SECOND).await;
            }
        };
        tokio::spawn(async move { while_leading(&node, task).await });
    }
}

async fn until_stored(cluster: &MemoryCluster, value: &str) {
    eventually(value, async || stored(cluster).as_deref() == Some(value)).await;
}

#[tokio::test(start_paused = true)]
async fn a_task_follows_the_leader_and_begins_anew_in_each_term() {
    let cluster = MemoryCluster::start(&[]);
    start_writers(&cluster);
    until_stored(&cluster, "0 in 1").await;
    cluster.elect(GROUP, 2);
    until_stored(&cluster, "2 in 2").await;
    cluster.elect(GROUP, 2);
    until_stored(&cluster, "2 in 3").await;
}

#[tokio::test(start_paused = true)]
async fn the_task_of_a_paused_former_leader_changes_nothing() {
    let cluster = MemoryCluster::start(&[]);
    start_writers(&cluster);
    until_stored(&cluster, "0 in 1").await;
    cluster.pause(0);
    sleep(5 * SECOND).await;
    assert!(Leader::of(&access(&cluster, 0)).is_some(), "it has heard of no election");
    cluster.resume();
    assert_eq!(stored(&cluster).as_deref(), Some("1 in 2"));
}

/// Shows that the test above would notice a missing fence.
#[tokio::test(start_paused = true)]
async fn without_the_fence_a_paused_member_overwrites_its_successor() {
    let cluster = MemoryCluster::start(&[]);
    let node = access(&cluster, 0);
    let leader = Leader::of(&node).unwrap();
    cluster.pause(0);
    let late = async { tokio::join!(write(&node, "unfenced"), write(leader.access(), "fenced")) };
    let successor = async {
        write(&access(&cluster, 1), "successor").await.unwrap();
        cluster.resume();
    };
    let ((unfenced, fenced), ()) = tokio::join!(late, successor);
    assert_eq!(unfenced, Ok(()));
    assert_eq!(fenced, Err(Failure::Refused(Refused::LeaderChanged)));
    assert_eq!(stored(&cluster).as_deref(), Some("unfenced"));
}

#[tokio::test(start_paused = true)]
async fn each_led_group_has_a_task_which_begins_again_if_it_ends() {
    let cluster = MemoryCluster::start(&[]);
    cluster.elect(GroupId::META, 1);
    let node = access(&cluster, 0);
    let begun = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&begun);
    let task = move |leader: Leader| {
        noted.lock().push(leader.group());
        sleep(10 * SECOND)
    };
    tokio::spawn(
        async move { while_leading_each(&node, || vec![GroupId::META, GROUP], task).await },
    );
    sleep(15 * SECOND).await;
    assert_eq!(*begun.lock(), [GROUP, GROUP]);

    cluster.elect(GroupId::META, 0);
    cluster.elect(GROUP, 1);
    sleep(9 * SECOND).await;
    assert_eq!(*begun.lock(), [GROUP, GROUP, GroupId::META]);
}
