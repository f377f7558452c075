//! The messages and consumer offsets of a commit.

use super::Client;
use super::errors::{aborted_in, certain, quoted, refused};
use super::plan::Plan;
use crate::streams::status_of;
use std::collections::BTreeSet;
use synod_access::{Failure, Refused, Share};
use synod_api::synod::transactions::v1 as pb;
use synod_auth::{Denied, Need, TopicUse};
use synod_etcd_server::errors::failure;
use synod_kafka_rules::commits::{Advance, Produce};
use synod_kafka_rules::topics::check_name;
use synod_kafka_server::Streams;
use synod_kafka_wire::records::{Header, Record};
use synod_mvcc::{Part, Refusal};
use synod_transaction::{Reason, Rejection};
use tonic::{Code, Status};

pub(super) fn produce(message: &pb::Produce) -> Result<Produce, Status> {
    let pb::Produce { topic, key, value, headers, partition } = message.clone();
    check_name(&topic).map_err(status_of)?;
    let headers =
        headers.into_iter().map(|it| Header { key: it.name.into(), value: it.value }).collect();
    Ok(Produce { topic, partition, record: Record { key, value, headers, ..Record::default() } })
}

pub(super) fn advance(advance: &pb::Advance, condition: usize) -> Result<Advance, Status> {
    let pb::Advance { consumer_group: group, topic, partition, from_offset: from, to_offset: to } =
        advance.clone();
    check_name(&topic).map_err(status_of)?;
    Ok(Advance {
        group,
        topic,
        partition,
        from,
        to,
        condition: condition.try_into().unwrap_or(u32::MAX),
    })
}

/// Each key and value also takes at least a byte for its length.
pub(super) fn bytes_of(Produce { record, .. }: &Produce) -> usize {
    let headers = record.headers.iter().flat_map(|it| [Some(&it.key), it.value.as_ref()]);
    headers
        .chain([record.key.as_ref(), record.value.as_ref()])
        .map(|it| 1 + it.map_or(0, |it| it.len()))
        .sum()
}

/// Names the topics of a commit, for errors.
pub(super) fn topics(plan: &Plan) -> String {
    let names =
        plan.messages.iter().map(|it| &*it.topic).chain(plan.advances.iter().map(|it| &*it.topic));
    let names = Vec::from_iter(names.collect::<BTreeSet<_>>());
    format!(
        "the topic{} {}",
        if names.len() == 1 { "" } else { "s" },
        quoted(names.join(", ").as_bytes())
    )
}

/// Why a group of streams did not take its part.
pub(super) fn aborted(plan: &Plan, reason: Reason) -> Status {
    let (code, why) = match reason {
        Reason::Refused(Refusal::BlockedByIntent(_)) => (
            Code::Unavailable,
            "other commits kept holding a partition or an offset: retry, and use more partitions",
        ),
        Reason::Rejected(Rejection::DiskFull) => {
            (Code::ResourceExhausted, "a disk is nearly full: shorten the retention, or add space")
        }
        _ => return aborted_in(&topics(plan), &Part::default(), reason),
    };
    refused(code, &format!("{}: {why}", topics(plan)))
}

impl Client {
    /// Checks the rights first, so that a user without them cannot tell which topics exist.
    pub(super) async fn stream_shares(
        &self,
        streams: &Streams,
        plan: &Plan,
        is_retry: bool,
    ) -> Result<Vec<Share>, Status> {
        let user = &self.call.access;
        for need in
            Streams::needs(&plan.messages, &plan.advances).into_iter().filter(|it| !user.allows(it))
        {
            user.require_all(std::slice::from_ref(&need))
                .await
                .map_err(|failed| self.denied(&need, failed))?;
        }
        streams
            .shares(user, (&plan.messages, &plan.advances), is_retry)
            .await
            .map_err(|it| certain(status_of(it)))
    }

    fn denied(&self, need: &Need, failed: Failure) -> Status {
        let is_denied = failed == Failure::Refused(Refused::Denied(Denied::NotPermitted));
        let (what, name) = match need {
            Need::Topic(name, TopicUse::Write) if is_denied => ("write the topic", name),
            Need::Topic(name, _) if is_denied => ("read the topic", name),
            Need::ConsumerGroup(name, _) if is_denied => ("use the consumer group", name),
            _ => return certain(failure(failed)),
        };
        let user = quoted(self.call.access.user().unwrap_or_default().as_bytes());
        refused(
            Code::PermissionDenied,
            &format!(
                "permission denied: the user {user} may not {what} {}",
                quoted(name.as_bytes())
            ),
        )
    }
}
