//! The messages and consumer offsets of a commit.

use crate::StreamsMonitor;
use crate::calls::status_of;
use crate::limits::COMMIT_MESSAGES_MAX;
use futures::future::BoxFuture;
use std::collections::BTreeSet;
use synod_access::{Access, Failure, Feature, Refused, Share};
use synod_api::synod::transactions::v1::{self as pb, operation::Kind};
use synod_auth::{Denied, Need, TopicUse};
use synod_commit_server::errors::{aborted, certain, check_size, quoted, refused};
use synod_commit_server::{Abort, Committing, ConditionNumbers, Participant, ServicePlan};
use synod_kafka_rules::commits::{Advance, Produce};
use synod_kafka_rules::topics::check_name;
use synod_kafka_server::Streams;
use synod_kafka_wire::records::{Header, Record};
use synod_mvcc::{Part, Refusal};
use synod_partitions::TopicId;
use synod_service::errors::failure;
use synod_service::{Call, Limits};
use synod_transaction::{Reason, Rejection};
use tonic::{Code, Status};

struct StreamsPlan {
    streams: Streams,
    messages: Vec<Produce>,
    advances: Vec<Advance>,
}

impl Participant for StreamsMonitor {
    fn new_plan(&self) -> Box<dyn ServicePlan> {
        let streams = self.streams().clone();
        Box::new(StreamsPlan { streams, messages: Vec::new(), advances: Vec::new() })
    }
}

impl StreamsPlan {
    /// Names the topics of the commit, for errors.
    fn topics(&self) -> String {
        let written = self.messages.iter().map(|message| &*message.topic);
        let read = self.advances.iter().map(|advance| &*advance.topic);
        let names = Vec::from_iter(written.chain(read).collect::<BTreeSet<_>>());
        let noun = if names.len() == 1 { "topic" } else { "topics" };
        format!("the {noun} {}", quoted(names.join(", ").as_bytes()))
    }

    /// A member of release 0.5 would ignore the id of a topic if a retry reached it.
    fn check_cluster_version(&self, user: &Access) -> Result<(), Status> {
        let has_ids = self.advances.iter().any(|advance| advance.topic_id.is_some());
        if !has_ids || user.as_node().status().supports(Feature::OffsetTopicId) {
            return Ok(());
        }
        let text = "the id of a topic in a commit needs cluster version 6: upgrade all members, and run `synod cluster upgrade`";
        Err(refused(Code::FailedPrecondition, text))
    }

    async fn check_rights(&self, user: &Access) -> Result<(), Status> {
        for need in Streams::needs(&self.messages, &self.advances) {
            if !user.allows(&need) {
                // The right may have been granted through another member.
                let confirmed = user.require_all(std::slice::from_ref(&need)).await;
                confirmed.map_err(|failed| denied(user, &need, failed))?;
            }
        }
        Ok(())
    }
}

impl ServicePlan for StreamsPlan {
    fn content(&self) -> &'static str {
        "messages or offsets"
    }

    fn add_operation(
        &mut self,
        operation: &Kind,
        numbers: &mut ConditionNumbers,
    ) -> Result<bool, Status> {
        match operation {
            Kind::Produce(message) => self.messages.push(produce(message)?),
            Kind::Advance(given) => self.advances.push(advance(given, numbers.take())?),
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.advances.is_empty()
    }

    fn check(&self, limits: &Limits) -> Result<(), Status> {
        check_size("topics", self.messages.len(), "messages", COMMIT_MESSAGES_MAX)?;
        let bytes = self.messages.iter().map(bytes_of).sum();
        check_size(&self.topics(), bytes, "bytes", limits.request_bytes_max)?;
        check_size("consumer groups", self.advances.len(), "operations", limits.txn_operations_max)
    }

    fn shares<'a>(
        &'a self,
        call: &'a Call,
        is_retry: bool,
    ) -> BoxFuture<'a, Result<Vec<Share>, Status>> {
        Box::pin(async move {
            // First, so that a user without the rights cannot tell which topics exist.
            self.check_rights(&call.access).await?;
            self.check_cluster_version(&call.access)?;
            let changes = (&self.messages[..], &self.advances[..]);
            let shares = self.streams.shares(&call.access, changes, is_retry).await;
            shares.map_err(|error| certain(status_of(error)))
        })
    }

    fn in_turn<'a>(&'a self, shares: &'a [Share], commit: Committing<'a>) -> Committing<'a> {
        if self.messages.is_empty() {
            return commit;
        }
        Box::pin(self.streams.in_turn(shares, commit))
    }

    fn after_abort(&self, Abort { reason, .. }: Abort<'_>) -> Result<(), Status> {
        let (code, why) = match reason {
            Reason::Refused(Refusal::BlockedByIntent(_)) => (
                Code::Unavailable,
                "other commits kept holding a partition or an offset: retry, and use more partitions",
            ),
            Reason::Rejected(Rejection::DiskFull) => (
                Code::ResourceExhausted,
                "a disk is nearly full: shorten the retention, or add space",
            ),
            _ => return Err(aborted(&self.topics(), &Part::default(), reason)),
        };
        Err(refused(code, &format!("{}: {why}", self.topics())))
    }
}

fn produce(message: &pb::Produce) -> Result<Produce, Status> {
    let pb::Produce { topic, key, value, headers, partition } = message.clone();
    check_name(&topic).map_err(status_of)?;
    let headers = headers
        .into_iter()
        .map(|header| Header { key: header.name.into(), value: header.value })
        .collect();
    Ok(Produce { topic, partition, record: Record { key, value, headers, ..Record::default() } })
}

/// `condition` is the number of the condition that the offset is still the old one.
fn advance(advance: &pb::Advance, condition: u32) -> Result<Advance, Status> {
    let pb::Advance {
        consumer_group: group,
        topic,
        partition,
        from_offset: from,
        to_offset: to,
        topic_id,
    } = advance.clone();
    check_name(&topic).map_err(status_of)?;
    Ok(Advance {
        group,
        topic,
        topic_id: parse_topic_id(&topic_id)?,
        partition,
        from,
        to,
        condition,
    })
}

fn parse_topic_id(given: &[u8]) -> Result<Option<TopicId>, Status> {
    if given.is_empty() {
        return Ok(None);
    }
    let id = given.try_into().map_err(|_| {
        let text =
            format!("the id of a topic has 16 bytes, not {}: take it from GetTopicId", given.len());
        refused(Code::InvalidArgument, &text)
    })?;
    Ok(Some(TopicId(id)))
}

/// Each key and value also takes at least a byte for its length.
fn bytes_of(Produce { record, .. }: &Produce) -> usize {
    let headers =
        record.headers.iter().flat_map(|header| [Some(&header.key), header.value.as_ref()]);
    let fields = headers.chain([record.key.as_ref(), record.value.as_ref()]);
    fields.map(|field| 1 + field.map_or(0, |bytes| bytes.len())).sum()
}

fn denied(user: &Access, need: &Need, failed: Failure) -> Status {
    let is_denied = failed == Failure::Refused(Refused::Denied(Denied::NotPermitted));
    let (what, name) = match need {
        Need::Topic(name, TopicUse::Write) if is_denied => ("write the topic", name),
        Need::Topic(name, _) if is_denied => ("read the topic", name),
        Need::ConsumerGroup(name, _) if is_denied => ("use the consumer group", name),
        _ => return certain(failure(failed)),
    };
    let user = quoted(user.user().unwrap_or_default().as_bytes());
    let name = quoted(name.as_bytes());
    refused(
        Code::PermissionDenied,
        &format!("permission denied: the user {user} may not {what} {name}"),
    )
}
