//! One request, as its handler sees it.

use crate::Streams;
use crate::errors::{not_leader, of_partition};
use crate::transactions::Channel;
use std::sync::{Arc, OnceLock};
use synod_access::Access;
use synod_auth::{Need, TopicUse};
use synod_consensus::GroupId;
use synod_frontend::accounting::Object;
use synod_kafka_rules::Error;
use synod_kafka_rules::brokers::{Broker, Listener};
use synod_kafka_rules::topics::{Topic, unknown_topic};
use synod_kafka_wire::{ErrorCode, RequestHeader};
use synod_memory::Pool;
use synod_mvcc::Revision;
use synod_partitions::{PartitionId, TopicId};

/// Who asks, and in which version.
#[derive(Clone)]
pub(crate) struct Call {
    pub(crate) streams: Streams,
    /// The client's access to the service group.
    pub(crate) access: Access,
    pub(crate) header: RequestHeader,
    /// A revision of the service group that the node had applied before the request reached it.
    pub(crate) arrived_after: Revision,
    pub(crate) channel: Channel,
    /// Selects the addresses to which the client is sent.
    pub(crate) listener: Listener,
    /// The first refusal in the response, for the accounting.
    pub(crate) refusal: Arc<OnceLock<(Object, ErrorCode)>>,
}

impl Call {
    /// A request that has come through the first listener without TLS.
    pub(crate) fn new(
        streams: Streams,
        access: Access,
        header: RequestHeader,
        arrived_after: Revision,
        channel: Channel,
    ) -> Self {
        let (listener, refusal) = (Listener::default(), Arc::default());
        Self { streams, access, header, arrived_after, channel, listener, refusal }
    }

    /// The memory for responses.
    pub(crate) fn responses(&self) -> &Pool {
        &self.access.environment().memory.kafka_responses
    }

    /// The coordinator of consumer groups, if there is one now.
    pub(crate) async fn coordinator(&self) -> Option<Broker> {
        self.streams.coordinator(self.listener).await
    }

    /// Refuses a user who may not use a topic so, by rights that are as new as the local state of `access`'s group.
    pub(crate) async fn require(
        access: &Access,
        name: &str,
        needed: TopicUse,
    ) -> Result<(), Error> {
        let access = access.about(format!("topic={name:.249}"));
        access
            .require_all(&[Need::topic(name, needed)])
            .await
            .map_err(|failure| of_partition(&failure))
    }

    /// A topic that the user may use so. A user without the right cannot tell whether it exists. This only preselects, by
    /// the rights that the node knows: the partition's group decides.
    pub(crate) async fn topic(
        &self,
        name: &str,
        needed: TopicUse,
        is_current: &mut bool,
    ) -> Result<Arc<Topic>, Error> {
        if !self.access.allows(&Need::topic(name, needed)) {
            Self::require(&self.access, name, needed).await?;
        }
        let known = self.streams.topics().map_err(|_| not_leader())?;
        if let Some(topic) = known.by_name(name) {
            return Ok(Arc::clone(topic));
        }
        if std::mem::replace(is_current, true) {
            return Err(unknown_topic(name));
        }
        let current = self.streams.current_topics().await;
        *is_current = current.is_ok();
        current.map_err(|_| not_leader())?.existing(name).cloned()
    }

    /// Like [`Call::topic`], for a request that has only the id. A new topic with the same name has another one.
    pub(crate) async fn topic_with_id(
        &self,
        id: TopicId,
        needed: TopicUse,
        is_current: &mut bool,
    ) -> Result<Arc<Topic>, Error> {
        let mut topics = self.streams.topics().map_err(|_| not_leader())?;
        if topics.by_id(id).is_none() && !*is_current {
            topics = self.streams.current_topics().await.map_err(|_| not_leader())?;
            *is_current = true;
        }
        let topic = topics
            .by_id(id)
            .ok_or_else(|| Error::new(ErrorCode::UNKNOWN_TOPIC_ID, "no topic has this id"))?;
        if !self.access.allows(&Need::topic(&topic.name, needed)) {
            Self::require(&self.access, &topic.name, needed).await?;
        }
        Ok(Arc::clone(topic))
    }

    /// A partition that this node serves, and its group.
    pub(crate) fn partition(
        &self,
        topic: &Result<Arc<Topic>, Error>,
        index: i32,
    ) -> Result<(PartitionId, GroupId), Error> {
        let topic = topic.as_ref().map_err(Error::clone)?;
        let (id, group) = topic.existing_partition(index.into())?;
        if self.streams.serves(group) { Ok((id, group)) } else { Err(not_leader()) }
    }

    /// The term to which a change of a group's partitions is bound; `None` if this node stands in for the leader.
    pub(crate) fn term(&self, group: GroupId) -> Result<Option<u64>, Error> {
        match self.streams.term_as_leader(group) {
            None if !self.streams.needs_substitute(group) => Err(not_leader()),
            term => Ok(term),
        }
    }
}
