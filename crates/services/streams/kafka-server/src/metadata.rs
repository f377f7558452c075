//! Metadata and `DescribeCluster`: the brokers, the topics, and who serves each partition.

use crate::limits::ELECTION_WAIT;
use crate::topic_changes::NewTopic;
use crate::{Call, Streams, StreamsOptions};
use futures::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use synod_access::AuditResult;
use synod_auth::{Need, TopicUse};
use synod_consensus::{GroupId, StoreId};
use synod_kafka_rules::brokers::{Broker, Brokers};
use synod_kafka_rules::replicas::{Bounds, Hosts, Reported};
use synod_kafka_rules::settings::Settings;
use synod_kafka_rules::topics::{Topic, Topics, check_name, is_internal};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};
use synod_kafka_wire::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
    MetadataResponsePartition, MetadataResponseTopic,
};
use synod_partitions::TopicId;
use tokio::time::timeout;

/// The endpoint type of brokers; the other one is that of Kafka's controllers.
const BROKERS: i8 = 1;

type Found = Result<Arc<Topic>, (MetadataRequestTopic, ErrorCode)>;

pub(crate) async fn metadata(call: &Call, request: MetadataRequest) -> MetadataResponse {
    let (members, current) = tokio::join!(call.streams.members_to_list(), current_topics(call));
    let known = current.clone().or_else(|| call.streams.topics().ok()).unwrap_or_default();
    let mut found: Vec<Found> = Vec::new();
    match request.topics.filter(|asked| !asked.is_empty() || call.header.version > 0) {
        None => {
            let is_visible =
                |topic: &&Arc<Topic>| call.access.allows(&Need::topic(&topic.name, TopicUse::See));
            // Rights that were withdrawn count at once.
            let may_list = call.access.require_all(&[]).await.is_ok();
            found.extend(known.iter().filter(|_| may_list).filter(is_visible).cloned().map(Ok));
        }
        Some(asked) => {
            let mut seen = BTreeSet::new();
            for asked in asked
                .into_iter()
                .filter(|it| seen.insert((it.name.clone(), it.topic_id)))
                .collect::<Vec<_>>()
            {
                let topic = find(
                    call,
                    (&known, current.is_some()),
                    &asked,
                    request.allow_auto_topic_creation,
                )
                .await;
                found.push(topic.map_err(|code| (asked, code)));
            }
        }
    }
    let groups: BTreeSet<GroupId> =
        found.iter().flatten().flat_map(|topic| topic.partitions.iter().copied()).collect();
    let brokers = call.streams.brokers().unwrap_or_default();
    let places: BTreeMap<_, _> = join_all(groups.into_iter().map(|it| place(call, &brokers, it)))
        .await
        .into_iter()
        .collect();
    let listed = listed(call, &brokers, members, places.values().filter_map(|hosts| hosts.leader));
    let member_ids = replica_bounds(call).members;
    let listed = listed.map(|Broker { id, host, port }| MetadataResponseBroker {
        node_id: id,
        host,
        port: port.into(),
        rack: None,
    });
    MetadataResponse {
        brokers: listed.collect(),
        cluster_id: Some(cluster_id(call)),
        controller_id: own_id(call, &brokers),
        topics: found.into_iter().map(|found| describe(found, &places, &member_ids)).collect(),
        ..MetadataResponse::default()
    }
}

/// `None` if the service group cannot confirm them in time. The partitions of known topics work without it.
pub(crate) async fn current_topics(call: &Call) -> Option<Arc<Topics>> {
    let service = call.streams.stream_groups().ok()?.service?;
    call.streams.route(service).await.ok()?.leader?;
    timeout(ELECTION_WAIT, call.streams.current_topics()).await.ok()?.ok()
}

/// These members, and the leaders in any case.
fn listed(
    call: &Call,
    brokers: &Brokers,
    members: Vec<StoreId>,
    leaders: impl Iterator<Item = i32>,
) -> impl Iterator<Item = Broker> {
    let (members, leaders): (BTreeSet<StoreId>, BTreeSet<i32>) =
        (members.into_iter().collect(), leaders.collect());
    let is_listed = |store: &StoreId, id| {
        *store == call.streams.0.store || members.contains(store) || leaders.contains(&id)
    };
    let stores = brokers.records.iter().filter(|(store, record)| is_listed(store, record.id));
    let mut listed: Vec<Broker> =
        stores.filter_map(|(store, _)| brokers.broker(*store, call.listener)).collect();
    listed.sort_by_key(|broker| broker.id);
    listed.into_iter()
}

async fn find(
    call: &Call,
    (known, is_current): (&Topics, bool),
    asked: &MetadataRequestTopic,
    may_create: bool,
) -> Result<Arc<Topic>, ErrorCode> {
    let missing = |code| if is_current { code } else { ErrorCode::LEADER_NOT_AVAILABLE };
    let by_id = (asked.topic_id != [0; 16]).then(|| known.by_id(TopicId(asked.topic_id)));
    let name = match (by_id, &asked.name) {
        (Some(Some(topic)), _) => &topic.name,
        (None, Some(name)) => name,
        _ => return Err(missing(ErrorCode::UNKNOWN_TOPIC_ID)),
    };
    Call::require(&call.access, name, TopicUse::See)
        .await
        .map_err(|error| for_metadata(error.code))?;
    if let Some(topic) = known.by_name(name) {
        return Ok(Arc::clone(topic));
    }
    check_name(name).map_err(|error| error.code)?;
    if is_internal(name) {
        // A lag monitor must fail. Java's consumer waits for an unknown topic, and librdkafka's also for an invalid one.
        return Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    }
    let right = [TopicUse::Write, TopicUse::Manage]
        .into_iter()
        .find(|it| call.access.allows(&Need::topic(name, *it)));
    let StreamsOptions { num_partitions, auto_create_topics, .. } = call.streams.options();
    let Some(right) = right.filter(|_| may_create && auto_create_topics && is_current) else {
        return Err(missing(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
    };
    match call
        .streams
        .create(
            &call.access,
            (name, right),
            Ok(NewTopic::new(num_partitions, Settings::default())),
            None,
            false,
        )
        .await
    {
        Ok(topic) => {
            call.access.about(format!("topic={name}")).log_change(AuditResult::Done).await;
            Ok(Arc::new(topic))
        }
        // Another client may have been faster.
        Err(error) => call
            .streams
            .topics()
            .ok()
            .and_then(|it| it.by_name(name).cloned())
            .ok_or(for_metadata(error.code)),
    }
}

fn for_metadata(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED | ErrorCode::INVALID_PARTITIONS => code,
        ErrorCode::INVALID_TOPIC_EXCEPTION => code,
        // The name is reserved.
        ErrorCode::INVALID_REQUEST => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        _ => ErrorCode::LEADER_NOT_AVAILABLE,
    }
}

/// What all partitions of a group have in common.
async fn place(call: &Call, brokers: &Brokers, group: GroupId) -> (GroupId, Hosts) {
    let Ok(route) = call.streams.route(group).await else { return (group, Hosts::default()) };
    let server = Streams::server(&route, brokers);
    let id = |store: &StoreId| Some(brokers.records.get(store)?.id);
    let hosts = Hosts {
        leader: server
            .and_then(|store| brokers.broker(store, call.listener))
            .map(|broker| broker.id),
        reachable: route
            .hosts
            .iter()
            .filter(|store| route.reachable.contains(store))
            .filter_map(id)
            .collect(),
        all: route.hosts.iter().filter_map(id).collect(),
    };
    (group, hosts)
}

/// What limits the replicas that clients ask for.
pub(crate) fn replica_bounds(call: &Call) -> Bounds {
    let brokers = call.streams.brokers().unwrap_or_default();
    let members = call.access.members().into_iter();
    Bounds {
        copies: call.access.copies().unwrap_or_default().count(),
        members: members
            .filter_map(|member| Some(brokers.records.get(&StoreId(member.id))?.id))
            .collect(),
    }
}

fn describe(
    found: Found,
    places: &BTreeMap<GroupId, Hosts>,
    member_ids: &BTreeSet<i32>,
) -> MetadataResponseTopic {
    match found {
        Ok(topic) => {
            let partition = |(partition_index, group)| {
                let hosts: &Hosts = &places[group];
                let Reported { replicas, in_sync, offline } =
                    topic.replicas.report(partition_index, hosts, member_ids);
                MetadataResponsePartition {
                    error_code: hosts
                        .leader
                        .map_or(ErrorCode::LEADER_NOT_AVAILABLE, |_| ErrorCode::NONE),
                    partition_index,
                    leader_id: hosts.leader.unwrap_or(-1),
                    replica_nodes: replicas,
                    isr_nodes: in_sync,
                    offline_replicas: offline,
                    ..MetadataResponsePartition::default()
                }
            };
            let partitions = (0..).zip(&topic.partitions).map(partition).collect();
            let (name, topic_id) = (Some(topic.name.clone()), topic.id.0);
            let is_internal = is_internal(&topic.name) || topic.is_stream();
            MetadataResponseTopic {
                name,
                topic_id,
                is_internal,
                partitions,
                ..MetadataResponseTopic::default()
            }
        }
        Err((MetadataRequestTopic { name, topic_id }, error_code)) => {
            MetadataResponseTopic { error_code, name, topic_id, ..MetadataResponseTopic::default() }
        }
    }
}

fn cluster_id(call: &Call) -> String {
    format!("{:016x}", call.access.identity().cluster_id)
}

/// Any node does a controller's work, so each names itself.
pub(crate) fn own_id(call: &Call, brokers: &Brokers) -> i32 {
    brokers.records.get(&call.streams.0.store).map_or(-1, |record| record.id)
}

pub(crate) async fn describe_cluster(
    call: &Call,
    request: &DescribeClusterRequest,
) -> DescribeClusterResponse {
    if request.endpoint_type != BROKERS {
        let error_message =
            Some("there are no controllers: use the address of any node as a broker".to_owned());
        let error_code = ErrorCode::INVALID_REQUEST;
        return DescribeClusterResponse {
            error_code,
            error_message,
            ..DescribeClusterResponse::default()
        };
    }
    let brokers = call.streams.brokers().unwrap_or_default();
    let listed = listed(call, &brokers, call.streams.members_to_list().await, std::iter::empty());
    let listed = listed.map(|Broker { id, host, port }| DescribeClusterBroker {
        broker_id: id,
        host,
        port: port.into(),
        rack: None,
    });
    DescribeClusterResponse {
        cluster_id: cluster_id(call),
        controller_id: own_id(call, &brokers),
        brokers: listed.collect(),
        ..DescribeClusterResponse::default()
    }
}
