//! The groups of streams: their creation, their leaders, their room, and their backup.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::{TestEnv, put_command, until, until_done, with_timeout};
use crate::groups::{read, stop_all, write};
use crate::restore::{AS_IT_WAS, alone, first_member};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;
use synod_access::{Administration, Backend, Context, GroupRoute, StateChunks, chunks_of};
use synod_catalog::{DataGroups, Service, ServiceGroups, Storage, StreamGroups};
use synod_consensus::{GroupId, LogIndex, Protocol};
use synod_kafka_rules::STREAMS;
use synod_mvcc::SnapshotChunk;
use synod_node::{Node, NodeConfig, RestoredService, RestoredState, StreamLimits};
use tokio::time::sleep;

const META: Context = Context::new(GroupId::META);

/// Creates the groups through a node, as soon as the cluster has its version and all its members.
async fn create(node: &Node, data_groups: usize) -> ServiceGroups {
    let handle = node.handle();
    with_timeout(async {
        loop {
            let created = handle.create_data_groups(&STREAMS, 0).await;
            let groups = StreamGroups::read(&handle.reader(&META).unwrap()).unwrap();
            if created.is_ok() && groups.data.len() == data_groups {
                return groups;
            }
            sleep(Duration::from_millis(20)).await;
        }
    })
    .await
}

async fn route_when(
    node: &Node,
    group: GroupId,
    holds: impl Fn(&GroupRoute) -> bool,
) -> GroupRoute {
    until_done(|| node.handle().linearize(&META)).await;
    with_timeout(async {
        loop {
            let route = node.handle().route(group).await.unwrap();
            if holds(&route) {
                return route;
            }
            sleep(Duration::from_millis(5)).await;
        }
    })
    .await
}

fn with_reserve(bytes: u64) -> synod_access::Live<StreamLimits> {
    StreamLimits { reserve_bytes: Some(bytes), quota_bytes: None }.into()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_knows_the_leader_of_every_data_group_also_after_a_failure() {
    let env = TestEnv::new(&["a", "b", "c", "d"], Protocol::Raft);
    let mut nodes = env.start_all(|_| {}).await;
    let groups = create(&nodes["a"], 4).await;
    assert!(groups.is_usable());
    let mut leaders = BTreeSet::new();
    for group in &groups.data {
        let meta = nodes["a"].handle().reader(&META).unwrap();
        let leader = synod_catalog::GroupRecord::read(&meta, *group).unwrap().unwrap().leader;
        for node in nodes.values() {
            let route = route_when(node, *group, |route| route.leader == leader).await;
            assert_eq!(route.hosts.len(), 3);
        }
        leaders.extend(leader);
    }
    assert_eq!(leaders.len(), 4);
    let failed = nodes.remove("d").unwrap();
    let store = failed.handle().store();
    failed.stop().await;
    for group in groups.iter() {
        for node in nodes.values() {
            let has_moved_on = |route: &GroupRoute| {
                !route.reachable.contains(&store)
                    && route.leader.is_some_and(|leader| route.reachable.contains(&leader))
            };
            route_when(node, group, has_moved_on).await;
        }
    }
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_was_down_gets_its_replicas_and_leads_its_group() {
    let env = TestEnv::new(&["a", "b", "c"], Protocol::Raft);
    let mut nodes = env.start_all(|_| {}).await;
    crate::groups::create(&nodes["a"], synod_node::Replicas::Few).await;
    nodes.remove("c").unwrap().stop().await;
    let groups = create(&nodes["a"], 3).await;
    nodes.insert("c".to_owned(), env.start("c").await.unwrap());
    let mut leaders = BTreeSet::new();
    for group in &groups.data {
        let meta = nodes["a"].handle().reader(&META).unwrap();
        let leader = synod_catalog::GroupRecord::read(&meta, *group).unwrap().unwrap().leader;
        route_when(&nodes["c"], *group, |it| it.hosts.len() == 3 && it.leader == leader).await;
        leaders.extend(leader);
    }
    assert_eq!(leaders.len(), 3);
    stop_all(nodes).await;
}

/// A leader would also complete the change by itself, but only later.
#[tokio::test(flavor = "multi_thread")]
async fn every_data_group_requires_a_change_of_rights_before_it_returns_also_on_other_nodes() {
    let env = TestEnv::new(&["a", "b", "c", "d"], Protocol::Raft);
    let nodes = env.start_all(|_| {}).await;
    let groups = create(&nodes["a"], 4).await;
    let a = nodes["a"].handle();
    assert!(groups.data.iter().any(|group| a.reader(&Context::new(*group)).is_err()));
    crate::accounts::found(&nodes["a"]).await;
    for group in groups.iter() {
        let replicas =
            nodes.values().filter_map(|it| it.handle().reader(&Context::new(group)).ok());
        let required = replicas.map(|reader| reader.required_rights()).max();
        assert_eq!(required, Some(a.accounts().version()), "{group}");
    }
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn appends_need_a_majority_with_space() {
    let env = TestEnv::new(&["a", "b", "c"], Protocol::Raft);
    let reserve_of = |name: &str| if name == "c" { u64::MAX } else { 0 };
    let mut nodes =
        env.start_all(|config| config.streams = with_reserve(reserve_of(&config.name))).await;
    let group = create(&nodes["a"], 3).await.data[0];
    let handle = nodes["a"].handle();
    until(|| handle.overview().unwrap().members.iter().any(|member| member.lacks_space.is_some()))
        .await;
    until(|| handle.has_space_for_appends(group)).await;
    nodes.remove("b").unwrap().stop().await;
    until(|| !handle.has_space_for_appends(group)).await;
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_knows_that_a_majority_without_space_stops_the_appends() {
    let env = TestEnv::new(&["a", "b", "c"], Protocol::Raft);
    let configure = |config: &mut NodeConfig| {
        config.streams = with_reserve(if config.name == "a" { 0 } else { u64::MAX });
    };
    let nodes = env.start_all(|_| {}).await;
    let groups = create(&nodes["a"], 3).await;
    until(|| groups.data.iter().all(|group| nodes["a"].handle().has_space_for_appends(*group)))
        .await;
    stop_all(nodes).await;
    let nodes = env.start_all(configure).await;
    for group in groups.data {
        for node in nodes.values() {
            until(|| !node.handle().has_space_for_appends(group)).await;
        }
        write(&nodes["c"], group, "only appends are refused").await;
    }
    stop_all(nodes).await;
}

type Records = std::vec::IntoIter<Result<(Bytes, Bytes), Infallible>>;

async fn state_of(mut chunks: StateChunks) -> RestoredState<Records> {
    let (mut records, mut applied) = (Vec::new(), LogIndex::ZERO);
    while let Some(chunk) = chunks.recv().await {
        let chunk = SnapshotChunk::decode(chunk.unwrap()).unwrap();
        applied = chunk.applied;
        records.extend(chunk.records.into_iter().map(Ok));
    }
    RestoredState { records: records.into_iter(), applied }
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_groups_keep_their_ids_wherever_they_were_hosted() {
    let mut env = TestEnv::new(&["a", "b", "c", "d"], Protocol::Raft);
    let nodes = env.start_all(|_| {}).await;
    let (groups, asked) = (create(&nodes["a"], 4).await, nodes["a"].handle());
    for group in groups.iter() {
        let host = route_when(&nodes["a"], group, |_| true).await.hosts[0];
        let host = nodes.values().find(|node| node.handle().store() == host).unwrap();
        read(host, group).await;
        write(host, group, &group.to_string()).await;
    }
    let mut cluster = asked.pin_cluster(vec!["files"]).await.unwrap();
    let (keys, pinned) = (state_of(chunks_of(cluster.keys)).await, cluster.services.remove(0));
    let topics = (groups.service.unwrap(), state_of(chunks_of(pinned.state.unwrap())).await);
    let mut messages = Vec::new();
    for (group, state) in pinned.data {
        messages.push((group, Some(state_of(state.unwrap().chunks()).await)));
    }
    stop_all(nodes).await;

    messages[0].1 = None;
    static COUNTING: Service = Service {
        storage: Storage::DataGroups(DataGroups {
            prefix: StreamGroups::PREFIX,
            content: "",
            units: "",
            fit: |_, data| Ok(vec![put_command("key", &format!("fits {} groups", data.len()))]),
            pauses: None,
        }),
        ..STREAMS
    };
    env.add("new");
    let services = vec![RestoredService { service: &COUNTING, group: topics, data: messages }];
    first_member(&env, "new").restore_with_services(keys, Vec::new(), services, AS_IT_WAS).unwrap();
    let node = env.start_with(alone(&env, "new")).await.unwrap();
    assert_eq!(create(&node, 4).await, groups);
    assert_eq!(read(&node, groups.service.unwrap()).await.unwrap(), "fits 4 groups");
    assert_eq!(read(&node, groups.data[0]).await, None);
    for group in &groups.data[1..] {
        assert_eq!(read(&node, *group).await, Some(group.to_string()));
    }
    node.stop().await;
}
