//! Starts and ends the runners of a node: one for each lane whose source it leads.
//!
//! Leading the source only makes a runner fast. It writes to other groups, where the term is no fence: see `runner.rs`.

use crate::Feeds;
use crate::limits::{IDLE_LIST_INTERVAL, LIST_INTERVAL};
use crate::sources::lanes;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use synod_access::GroupFinder;
use synod_consensus::GroupId;
use synod_kafka_rules::STREAMS;
use synod_kafka_rules::feed::Feed;
use synod_kafka_rules::topics::Topic;
use synod_partitions::TopicId;
use synod_service::{Leader, while_leading_each};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// A topic that has a feed.
#[derive(Debug)]
pub(crate) struct ListedFeed {
    pub(crate) topic: Arc<Topic>,
    pub(crate) feed: Feed,
}

impl ListedFeed {
    pub(crate) fn runs(&self) -> bool {
        self.feed.stop().is_none()
    }
}

/// All feeds of the cluster, also stopped ones, as this node has last read them.
pub(crate) type FeedList = Arc<[ListedFeed]>;

/// The runners of one feed and source. Dropping it ends them.
struct Runners {
    /// The record that they began with.
    topic: Arc<Topic>,
    tasks: JoinSet<()>,
}

impl Runners {
    /// A runner ends by itself only with a panic.
    fn has_failed(&mut self) -> bool {
        self.tasks.try_join_next().is_some()
    }
}

impl Feeds {
    /// Runs until the node stops. It sets no short timer while the cluster has no feeds.
    pub async fn run(self: Arc<Self>) {
        if GroupFinder::new(&self.access_control, &STREAMS).wait().await.is_err() {
            return;
        }
        let never = tokio::select! {
            never = self.keep_list_current() => never,
            never = self.work_while_there_are_feeds() => never,
            never = self.sweep_positions() => never,
            never = self.sweep_streams() => never,
        };
        match never {}
    }

    pub(crate) fn listed(&self) -> FeedList {
        Arc::clone(&self.list.borrow())
    }

    async fn keep_list_current(&self) -> Infallible {
        let mut listed_version = None;
        loop {
            let change = self.streams.next_service_change();
            let topics = self.streams.topics();
            if let Ok(topics) = &topics
                && listed_version != Some(topics.version())
            {
                let feeds = topics.feeds().map(|(topic, feed)| ListedFeed {
                    topic: Arc::clone(topic),
                    feed: feed.clone(),
                });
                self.list.send_replace(feeds.collect());
                listed_version = Some(topics.version());
            }
            self.forget_lags_of_other_leaders();
            let is_idle = topics.is_ok() && self.listed().is_empty();
            // Most changes of the service group are offsets, so it does not look after each.
            sleep(LIST_INTERVAL).await;
            if is_idle {
                _ = timeout(IDLE_LIST_INTERVAL, change).await;
            }
        }
    }

    fn forget_lags_of_other_leaders(&self) {
        let mut sources = self.sources();
        sources.retain(|source| self.streams.leads(*source));
        self.lags.keep_sources(&sources);
    }

    /// The groups that may have a part of a running feed's source.
    fn sources(&self) -> Vec<GroupId> {
        let mut sources = BTreeSet::new();
        for listed in self.listed().iter().filter(|listed| listed.runs()) {
            sources.extend(self.possible_sources(&listed.feed));
        }
        sources.into_iter().collect()
    }

    async fn work_while_there_are_feeds(self: &Arc<Self>) -> Infallible {
        let service_group = || Vec::from_iter(self.streams.service().map(|access| access.group()));
        let run_feeds = |leader| Arc::clone(self).run_feeds_of(leader);
        let watch_stops = |_| Arc::clone(self).watch_stops();
        loop {
            self.until_list(|list| !list.is_empty()).await;
            tokio::select! {
                () = self.until_list(|list| list.is_empty()) => {}
                never = while_leading_each(&self.node, || self.sources(), run_feeds) => return never,
                never = while_leading_each(&self.node, service_group, watch_stops) => return never,
                never = self.watch_lags() => return never,
            }
        }
    }

    async fn until_list(&self, holds: impl FnMut(&FeedList) -> bool) {
        // `self` keeps the sender alive.
        _ = self.list.subscribe().wait_for(holds).await;
    }

    /// Runs the feeds of one source until it is dropped.
    async fn run_feeds_of(self: Arc<Self>, source: Leader) {
        let mut list = self.list.subscribe();
        let mut running = BTreeMap::new();
        loop {
            self.adjust_runners(source.group(), &mut running);
            // A group can also get or lose its part of a table while the list stays.
            _ = timeout(LIST_INTERVAL, list.changed()).await;
        }
    }

    fn adjust_runners(self: &Arc<Self>, source: GroupId, running: &mut BTreeMap<TopicId, Runners>) {
        let list = self.listed();
        let wanted: BTreeMap<TopicId, &ListedFeed> = list
            .iter()
            .filter(|listed| listed.runs() && self.reads(&listed.feed, source))
            .map(|listed| (listed.topic.id, listed))
            .collect();

        running.retain(|id, runners| {
            let is_current = wanted.get(id).is_some_and(|listed| listed.topic == runners.topic);
            is_current && !runners.has_failed()
        });

        let mut tracked = BTreeSet::new();
        for (id, listed) in &wanted {
            tracked.extend(lanes(&listed.topic, source).into_iter().map(|lane| (*id, lane)));
        }
        self.lags.track(source, tracked);

        for (id, listed) in wanted {
            running.entry(id).or_insert_with(|| self.start_runners(listed, source));
        }
    }

    fn start_runners(self: &Arc<Self>, listed: &ListedFeed, source: GroupId) -> Runners {
        let ListedFeed { topic, feed } = listed;
        let mut tasks = JoinSet::new();
        for lane in lanes(topic, source) {
            tasks.spawn(Arc::clone(self).run_lane(Arc::clone(topic), feed.clone(), lane));
        }
        Runners { topic: Arc::clone(topic), tasks }
    }
}
