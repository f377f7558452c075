//! The tasks of leaders.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Access, Failure, Refused};
use synod_catalog::PutIfUnchanged;
use synod_consensus::GroupId;
use synod_mvcc::{KeyRange, Range};
use synod_service::{Leader, while_leading, while_leading_each};
use synod_sim_nodes::scripted::{Cluster, Nodes, eventually};
use tokio::time::sleep;

const GROUP: GroupId = GroupId::DEFAULT;
const SECOND: Duration = Duration::from_secs(1);

fn access(cluster: &Cluster, member: usize) -> Access {
    cluster.members()[member].access()
}

async fn write(access: &Access, value: &str) -> Result<(), Failure> {
    let put = PutIfUnchanged::default().and_put("key".into(), value.to_owned().into());
    access.propose(&put.command()).await.map(drop)
}

async fn stored(cluster: &Cluster) -> Option<String> {
    let found =
        cluster.state_of(GROUP).await.range(&Range::of(KeyRange::single("key".into()))).unwrap();
    Some(String::from_utf8(found.keys.first()?.value.to_vec()).unwrap())
}

/// Lets each member write its name and term once a second, while it leads.
fn start_writers(cluster: &Cluster) {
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

/// Waits for a write of a member in its present term.
async fn until_written_by(cluster: &Cluster, member: usize) {
    let value = format!("{member} in {}", access(cluster, member).leadership().term);
    eventually(&value, async || stored(cluster).await.as_ref() == Some(&value)).await;
}

#[test]
fn a_task_follows_the_leader_and_begins_anew_in_each_term() {
    Nodes::DEFAULT.run(async |cluster| {
        start_writers(&cluster);
        until_written_by(&cluster, 0).await;
        cluster.elect(GROUP, 2).await;
        until_written_by(&cluster, 2).await;
        cluster.elect(GROUP, 1).await;
        cluster.elect(GROUP, 2).await;
        until_written_by(&cluster, 2).await;
    });
}

#[test]
fn the_task_of_a_stalled_former_leader_changes_nothing() {
    Nodes::DEFAULT.run_with_and_without_fence(async |cluster| {
        start_writers(&cluster);
        until_written_by(&cluster, 0).await;
        cluster.stall().await;
        sleep(5 * SECOND).await;
        assert!(Leader::of(&access(&cluster, 0)).is_some(), "it has heard of no election");
        cluster.resume().await;
        assert!(stored(&cluster).await.unwrap().starts_with("1 in"));
    });
}

#[test]
fn without_the_fence_a_stalled_member_overwrites_its_successor() {
    Nodes::DEFAULT.run(async |cluster| {
        let node = access(&cluster, 0);
        let leader = Leader::of(&node).unwrap();
        cluster.stall().await;
        let late =
            async { tokio::join!(write(&node, "unfenced"), write(leader.access(), "fenced")) };
        let successor = async {
            write(&access(&cluster, 1), "successor").await.unwrap();
            cluster.resume().await;
        };
        let ((unfenced, fenced), ()) = tokio::join!(late, successor);
        assert_eq!(unfenced, Ok(()));
        assert_eq!(fenced, Err(Failure::Refused(Refused::LeaderChanged)));
        assert_eq!(stored(&cluster).await.as_deref(), Some("unfenced"));
    });
}

#[test]
fn each_led_group_has_a_task_which_begins_again_if_it_ends() {
    Nodes::DEFAULT.run(async |cluster| {
        cluster.elect(GroupId::META, 1).await;
        let node = access(&cluster, 0);
        let begun = Arc::new(Mutex::new(Vec::new()));
        let noted = Arc::clone(&begun);
        let task = move |leader: Leader| {
            noted.lock().push(leader.group());
            sleep(10 * SECOND)
        };
        tokio::spawn(async move {
            while_leading_each(&node, || vec![GroupId::META, GROUP], task).await
        });
        sleep(15 * SECOND).await;
        assert_eq!(*begun.lock(), [GROUP, GROUP]);

        cluster.elect(GroupId::META, 0).await;
        cluster.elect(GROUP, 1).await;
        sleep(9 * SECOND).await;
        assert_eq!(*begun.lock(), [GROUP, GROUP, GroupId::META]);
    });
}
