//! Sets the quotas of topics, and refuses messages beyond them.

use crate::Streams;
use crate::errors::of_topics;
use futures::future::BoxFuture;
use std::sync::{Arc, OnceLock};
use synod_access::Decision::{Done, Propose};
use synod_access::{Access, FirstState};
use synod_auth::Need;
use synod_kafka_rules::Error;
use synod_kafka_rules::topics::Topic;
use synod_mvcc::Reader;
use synod_partitions::TopicId;
use synod_service::quota::{Measured, RecentSizes};

/// Asks the data groups of a topic for its size, wherever they are.
pub type TopicMeter = Box<dyn Fn(&Topic) -> BoxFuture<'static, Measured> + Send + Sync>;

/// The sizes of the topics with a quota that this node has lately written to.
#[derive(Default)]
pub(crate) struct Sizes {
    meter: OnceLock<TopicMeter>,
    recent: RecentSizes<TopicId>,
}

impl Streams {
    /// Lets this node enforce quotas. Call it once, before the node serves clients.
    pub fn measure_topics_with(&self, meter: TopicMeter) {
        let is_first = self.0.sizes.meter.set(meter).is_ok();
        assert!(is_first, "a node has one way to measure topics");
    }

    /// Refuses messages for a topic that has reached its quota.
    ///
    /// # Errors
    /// The text says how to get space.
    pub async fn check_quota(&self, topic: &Topic) -> Result<(), Error> {
        if topic.quota_bytes.is_none() {
            return Ok(());
        }
        // Boxed, so that the future of every write stays small.
        Box::pin(self.check_size(topic)).await
    }

    async fn check_size(&self, topic: &Topic) -> Result<(), Error> {
        let Sizes { meter, recent } = &self.0.sizes;
        let Some(meter) = meter.get() else { return Ok(()) };
        let used_bytes = recent.bytes(topic.id, || meter(topic)).await;
        let Err(refusal) = topic.check_quota(used_bytes) else { return Ok(()) };
        // The local state may lack a higher quota that was acknowledged.
        let current = self.current_topics().await.unwrap_or_default();
        current.by_id(topic.id).map_or(Err(refusal), |topic| topic.check_quota(used_bytes))
    }

    /// Sets or removes the quota of a topic, for an administrator.
    ///
    /// # Errors
    /// The user is none, there is no such topic, or the cluster cannot do it now.
    pub async fn set_quota(
        &self,
        user: &Access,
        name: &str,
        quota_bytes: Option<u64>,
    ) -> Result<(), Error> {
        let failed = |failure| of_topics(&failure);
        // First, because a cluster without topics has no service group.
        let topics = self.current_topics().await.map_err(failed)?;
        let topic = topics.existing(name)?;
        if quota_bytes.is_some() {
            topic.check_no_stream()?;
        }
        let decide = |_: &Reader| {
            let topics = self.topics()?;
            Ok(match topics.existing(name).map(Arc::as_ref) {
                Ok(topic) if topic.quota_bytes != quota_bytes => {
                    Propose(topics.store(&Topic { quota_bytes, ..topic.clone() }), Ok(()))
                }
                found => Done(found.map(drop)),
            })
        };
        let user = user.in_group(self.running_service().map_err(failed)?.group());
        let _turn = self.0.changing.lock().await;
        user.update(&[Need::Root], FirstState::Confirmed, decide).await.map_err(failed)?
    }
}
