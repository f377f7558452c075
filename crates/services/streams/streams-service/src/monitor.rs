//! Gathers the state of topics and consumer groups on any member, whichever data groups it hosts.

use crate::calls::count;
use crate::extents::{Extents, Hosts, Wanted};
use crate::history::History;
use crate::limits::{POSITIONS_READ_MAX, STREAM_SERIES_SHARED_FOR};
use crate::metrics::{Replicas, Survey};
use crate::progress::Progress;
use crate::transactions;
use futures::future::join_all;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use synod_access::{Access, Failure, GroupRoute, Peers};
use synod_api::synod::streams::v1 as pb;
use synod_auth::{Need, TopicUse};
use synod_catalog::GroupRecord;
use synod_consensus::{GroupId, StoreId};
use synod_feed_server::Feeds;
use synod_frontend::{Frontend, RestrictedMetrics};
use synod_kafka_rules::brokers::{Address, Brokers};
use synod_kafka_rules::groups;
use synod_kafka_rules::topics::Topic;
use synod_kafka_server::Streams;
use synod_partitions::PartitionId;
use synod_service::{PartitionCounts, Recent};
use synod_table_server::TableStreams;
use tokio::task::spawn_blocking;

/// A consumer group without members counts as idle this long after its last commit. Batch jobs commit about hourly.
const GROUP_IDLE_AFTER_MS: i64 = 2 * 3_600_000;

/// What operators see of streams through one node. Clones share everything.
#[derive(Clone)]
pub struct StreamsMonitor {
    streams: Streams,
    pub(crate) feeds: Arc<Feeds>,
    pub(crate) hosts: Hosts,
    series: Arc<Recent<String>>,
    pub(crate) history: Arc<Mutex<History>>,
}

impl fmt::Debug for StreamsMonitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StreamsMonitor").finish_non_exhaustive()
    }
}

impl StreamsMonitor {
    /// Adds its metrics, `streams` for Kafka's protocol, and its feeds to the extensions of `frontend`.
    pub fn new(
        frontend: &mut Frontend,
        streams: Streams,
        tables: synod_table_server::Tables,
        peers: Arc<dyn Peers>,
    ) -> Self {
        let hosts = Hosts::new(frontend.as_node().in_group(GroupId::META), peers);
        let meter = hosts.clone();
        streams.measure_topics_with(Box::new(move |topic| Box::pin(meter.measure(topic))));
        let series = Arc::new(Recent::shared_for(STREAM_SERIES_SHARED_FOR));
        frontend.extensions.insert(streams.clone());
        frontend.extensions.insert(partition_counts(streams.clone()));
        let feeds =
            Feeds::new(&frontend.access_control, streams.clone(), tables, Box::new(hosts.clone()));
        frontend.extensions.insert(feeds.clone());
        frontend.extensions.insert::<Arc<dyn TableStreams>>(feeds.clone());
        let monitor = Self { streams, feeds, hosts, series, history: Arc::default() };
        let measured = monitor.clone();
        frontend
            .extensions
            .insert(RestrictedMetrics(Arc::new(move || Box::pin(measured.clone().series()))));
        monitor
    }

    pub(crate) fn streams(&self) -> &Streams {
        &self.streams
    }

    fn member_names(&self) -> BTreeMap<StoreId, String> {
        self.hosts.node.members().into_iter().map(|it| (StoreId(it.id), it.name)).collect()
    }

    /// Each port of each member, by the broker's id.
    pub(crate) fn brokers(&self) -> Result<Vec<(StoreId, pb::Broker)>, Failure> {
        let (brokers, mut all) = (self.streams.brokers()?, Vec::new());
        for (store, name) in self.member_names() {
            let Some(record) = brokers.records.get(&store) else { continue };
            for Address { host, port, is_encrypted } in &record.addresses {
                let address = if host.contains(':') {
                    format!("[{host}]:{port}")
                } else {
                    format!("{host}:{port}")
                };
                all.push((
                    store,
                    pb::Broker {
                        id: record.id,
                        name: name.clone(),
                        address,
                        has_tls: *is_encrypted,
                    },
                ));
            }
        }
        all.sort_by_key(|(_, broker)| broker.id);
        Ok(all)
    }

    async fn routes(&self, groups: impl Iterator<Item = GroupId>) -> BTreeMap<GroupId, GroupRoute> {
        let route = async |group| {
            let route = self.hosts.node.route(group).await.unwrap_or_default();
            (
                group,
                GroupRoute {
                    leader: route.leader.filter(|it| route.reachable.contains(it)),
                    ..route
                },
            )
        };
        join_all(groups.collect::<BTreeSet<_>>().into_iter().map(route)).await.into_iter().collect()
    }

    pub(crate) async fn summaries(&self, topics: &[Arc<Topic>]) -> Vec<pb::Topic> {
        let mut wanted = Wanted::default();
        topics.iter().for_each(|topic| wanted.add_topic(topic));
        let extents = self.hosts.extents(wanted).await;
        topics.iter().map(|topic| summary(topic, &extents)).collect()
    }

    pub(crate) async fn details(&self, topic: &Arc<Topic>) -> pb::Topic {
        let mut wanted = Wanted::default();
        wanted.add_topic(topic);
        let extents = self.hosts.extents(wanted).await;
        let (routes, names) =
            (self.routes(topic.partitions.clone().into_iter()).await, self.member_names());
        let name = |store: &StoreId| names.get(store).cloned().unwrap_or_else(|| store.to_string());
        let sorted = |stores: &mut dyn Iterator<Item = &StoreId>| {
            Vec::from_iter(stores.map(name).collect::<BTreeSet<_>>())
        };
        let partition = |(index, (group, extent))| {
            let GroupRoute { leader, hosts, reachable } = &routes[&group];
            pb::Partition {
                index,
                leader: leader.as_ref().map(name).unwrap_or_default(),
                replicas: sorted(&mut hosts.iter()),
                unreachable_replicas: sorted(
                    &mut hosts.iter().filter(|it| !reachable.contains(it)),
                ),
                extent,
            }
        };
        let settings = topic.settings.iter().map(|(setting, value, is_default)| pb::Setting {
            name: setting.name.to_owned(),
            value: value.to_owned(),
            is_default,
        });
        let partitions = (0..).zip(partitions_of(topic, &extents)).map(partition).collect();
        let mut details =
            pb::Topic { partitions, settings: settings.collect(), ..summary(topic, &extents) };
        if let Some(feed) = details.feed.as_mut().filter(|_| details.unavailable_partitions == 0) {
            feed.revision = self.feeds.revision(topic).await.map(|it| it.0);
        }
        details
    }

    /// The consumer groups that this node knows, in order.
    pub(crate) async fn group_names(&self) -> Result<Vec<String>, Failure> {
        let Some(service) = self.streams.service() else { return Ok(Vec::new()) };
        let state = service.reader_now()?;
        let listed = spawn_blocking(move || groups::list(&state)).await.map_err(fatal)?;
        Ok(listed.map_err(fatal)?.into_iter().map(|(name, _)| name).collect())
    }

    /// The consumer groups with members, and then the others from the latest commit on. Also returns the idle ones.
    pub(crate) async fn groups_by_activity(
        &self,
    ) -> Result<(Vec<String>, BTreeSet<String>), Failure> {
        let Some(service) = self.streams.service() else { return Ok(Default::default()) };
        let idle_before_ms =
            service.environment().clock.now_ms().cast_signed() - GROUP_IDLE_AFTER_MS;
        let state = service.reader_now()?;
        let read = move || {
            let commits = groups::last_commits_ms(&state).map_err(fatal)?;
            let activity = |(name, header): (String, groups::Header)| match header.state {
                groups::State::Empty => (Reverse(commits.get(&name).copied().unwrap_or(0)), name),
                _ => (Reverse(i64::MAX), name),
            };
            let all: BTreeSet<_> =
                groups::list(&state).map_err(fatal)?.into_iter().map(activity).collect();
            let idle = all.iter().filter(|(Reverse(time_ms), _)| *time_ms < idle_before_ms);
            let idle = idle.map(|(_, name)| name.clone()).collect();
            Ok((all.into_iter().map(|(_, name)| name).collect(), idle))
        };
        spawn_blocking(read).await.map_err(fatal)?
    }

    /// Those of the groups that exist, with the topics that `user` may see. Also returns how many names were looked at: not
    /// all if the groups are very large.
    pub(crate) async fn consumer_groups(
        &self,
        user: &Access,
        names: Vec<String>,
    ) -> Result<(Vec<pb::ConsumerGroup>, usize), Failure> {
        if let Some(service) = self.streams.service() {
            service.linearize_commits().await?;
        }
        let (groups, wanted, read) = self.read_groups(user.clone(), names).await?;
        let extents = self.hosts.extents(wanted).await;
        Ok((groups.into_iter().map(|group| group.describe(&extents)).collect(), read))
    }

    pub(crate) async fn read_groups(
        &self,
        user: Access,
        names: Vec<String>,
    ) -> Result<(Vec<Progress>, Wanted, usize), Failure> {
        let Some(service) = self.streams.service() else { return Ok(Default::default()) };
        let (state, topics) = (service.reader_now()?, self.streams.topics()?);
        let read = move || {
            let shown = |topic: &str| user.allows(&Need::topic(topic, TopicUse::See));
            let (mut groups, mut wanted, mut read, mut positions) =
                (Vec::new(), Wanted::default(), 0, 0);
            while read < names.len() && positions < POSITIONS_READ_MAX {
                let group = Progress::read(&state, &topics, &names[read], &shown, &mut wanted)
                    .map_err(fatal)?;
                positions += 1 + group.as_ref().map_or(0, Progress::partition_count);
                groups.extend(group);
                read += 1;
            }
            Ok((groups, wanted, read))
        };
        spawn_blocking(read).await.map_err(fatal)?
    }

    /// Empty if there are no streams, or they cannot be read: the other metrics matter all the more then.
    async fn series(self) -> Arc<String> {
        let recent = Arc::clone(&self.series);
        if self.streams.service().is_none() {
            return Arc::default();
        }
        let collect = |_| async move {
            let survey = self.survey().await?;
            spawn_blocking(move || survey.text()).await.map_err(fatal)
        };
        recent.get(collect).await.unwrap_or_default()
    }

    /// From the local state of the service group, so that it needs no majority of all members.
    async fn survey(&self) -> Result<Survey, Failure> {
        let (names, idle_groups) = self.groups_by_activity().await?;
        let listed = names.len();
        let (groups, mut wanted, read) = self.read_groups(self.hosts.node.clone(), names).await?;
        let (topics, brokers, of_streams) =
            (self.streams.topics()?, self.streams.brokers()?, self.streams.stream_groups()?);
        topics.iter().for_each(|topic| wanted.add_topic(topic));
        let (extents, routes) =
            tokio::join!(self.hosts.extents(wanted), self.routes(of_streams.iter()));
        let replicas: BTreeMap<_, _> = routes
            .iter()
            .map(|(group, route)| (*group, self.replicas(*group, route, &brokers)))
            .collect();
        let state = |topic: &Arc<Topic>| {
            let with_replicas =
                |(group, extent)| (replicas.get(&group).copied().unwrap_or_default(), extent);
            (topic.name.clone(), partitions_of(topic, &extents).map(with_replicas).collect())
        };
        let members = of_streams.service.and_then(|group| routes.get(&group));
        let mut live = self.brokers()?;
        live.retain(|(store, _)| members.is_some_and(|route| route.reachable.contains(store)));
        live.dedup_by_key(|(store, _)| *store);
        Ok(Survey {
            brokers: live.into_iter().map(|(_, broker)| broker).collect(),
            topics: topics.iter().map(state).collect(),
            groups: groups.into_iter().map(|group| group.describe(&extents)).collect(),
            idle_groups,
            transactions: transactions::unfinished(&self.streams, self.hosts.node.clone()).await?,
            is_truncated: read < listed,
        })
    }

    fn replicas(&self, group: GroupId, route: &GroupRoute, brokers: &Brokers) -> Replicas {
        let record = self
            .hosts
            .node
            .reader_now()
            .ok()
            .and_then(|meta| GroupRecord::read(&meta, group).ok()?);
        let preferred = record.and_then(|record| record.leader);
        Replicas {
            leader: Streams::server(route, brokers)
                .and_then(|it| Some(brokers.records.get(&it)?.id)),
            is_leader_preferred: route
                .leader
                .is_some_and(|leader| preferred.is_none_or(|it| it == leader)),
            all: route.hosts.len(),
            reachable: route.reachable.len(),
        }
    }
}

fn partition_counts(streams: Streams) -> PartitionCounts {
    PartitionCounts(Arc::new(move |name| {
        let topics = streams.topics().ok()?;
        Some(topics.by_name(name)?.partitions.len() as u64)
    }))
}

/// The data group of each partition, and what it holds.
fn partitions_of(
    topic: &Topic,
    extents: &Extents,
) -> impl Iterator<Item = (GroupId, Option<pb::Extent>)> {
    let extent = |index| extents.get(&PartitionId { topic: topic.id, index }).copied();
    topic.partitions.iter().copied().zip((0..).map(extent))
}

fn summary(topic: &Topic, extents: &Extents) -> pb::Topic {
    let known = || partitions_of(topic, extents).filter_map(|(_, extent)| extent);
    let partition_count = count(topic.partitions.iter());
    pb::Topic {
        name: topic.name.clone(),
        id: topic.id.0.to_vec().into(),
        partition_count,
        messages: known().map(|it| it.end_offset.saturating_sub(it.start_offset)).sum(),
        bytes: known().map(|it| it.bytes).sum(),
        unavailable_partitions: partition_count - count(known()),
        quota_bytes: topic.quota_bytes,
        feed: topic.feed.as_ref().map(|it| pb::Feed {
            source: it.source.clone(),
            key_space: it.key_space.clone(),
            user: it.user.clone(),
            stopped_because: it.stop().map(|why| why.to_string()).unwrap_or_default(),
            revision: None,
            keep_history_seconds: it.keep_history_ms / 1000,
        }),
        ..pb::Topic::default()
    }
}

fn fatal(error: impl fmt::Display) -> Failure {
    Failure::Fatal(error.to_string())
}
