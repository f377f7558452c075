//! Synod's own Streams service: shows topics, messages, consumer groups and transactions, creates and deletes topics and feeds, sets
//! quotas, resets and restores offsets, and aborts transactions.

use crate::limits::{HISTORY_STEP_SECONDS, STREAMS_PAGE_MAX};
use crate::{StreamsMonitor, messages, reset, restore, transactions};
use std::time::Duration;
use synod_access::{Failure, Feature, Refused};
use synod_api::etcdserverpb::ResponseHeader;
use synod_api::synod::streams::v1 as pb;
use synod_auth::{Denied, GroupUse, Need, TopicUse};
use synod_feed_server::{NewFeed, WantedStart};
use synod_frontend::grpc::status;
use synod_kafka_rules::Error;
use synod_kafka_rules::settings::Settings;
use synod_kafka_wire::ErrorCode;
use synod_service::errors::{failure, not_here};
use synod_service::{Call, ServiceBase, header};
use tonic::{Code, Request, Response, Status};

/// The service. The port of a team's key space has no streams.
pub(crate) struct Streams(pub(crate) ServiceBase, pub(crate) Option<StreamsMonitor>);

impl Streams {
    /// Refuses a caller who lacks `need`, by rights that are as new as the request.
    async fn monitor_for(&self, call: &Call, need: Need) -> Result<&StreamsMonitor, Status> {
        call.access.depend_on(need.clone());
        call.access.confirm_rights().await.map_err(failure)?;
        call.access.require_all(&[need]).await.map_err(failure)?;
        self.1.as_ref().ok_or_else(not_here)
    }

    async fn manager_of(&self, call: &Call, topic: &str) -> Result<&StreamsMonitor, Status> {
        self.monitor_for(call, Need::topic(topic, TopicUse::Manage)).await
    }
}

#[tonic::async_trait]
impl pb::streams_server::Streams for Streams {
    async fn list_brokers(
        &self,
        request: Request<pb::ListBrokersRequest>,
    ) -> Result<Response<pb::ListBrokersResponse>, Status> {
        let (call, pb::ListBrokersRequest {}) = self.0.admit(request)?;
        let monitor = self.monitor_for(&call, Need::Login).await?;
        monitor.streams().current_topics().await.map_err(failure)?;
        let brokers = monitor.brokers().map_err(failure)?.into_iter().map(|(_, it)| it).collect();
        Ok(Response::new(pb::ListBrokersResponse { header: header_of(&call), brokers }))
    }

    async fn list_topics(
        &self,
        request: Request<pb::ListTopicsRequest>,
    ) -> Result<Response<pb::ListTopicsResponse>, Status> {
        let (call, pb::ListTopicsRequest { after }) = self.0.admit(request)?;
        let monitor = self.monitor_for(&call, Need::Login).await?;
        let all = monitor.streams().current_topics().await.map_err(failure)?;
        let mut shown = all.iter().filter(|it| {
            it.name > after && call.access.allows(&Need::topic(&it.name, TopicUse::See))
        });
        let page: Vec<_> = shown.by_ref().take(STREAMS_PAGE_MAX).cloned().collect();
        let more = shown.next().is_some();
        let topics = monitor.summaries(&page).await;
        Ok(Response::new(pb::ListTopicsResponse { header: header_of(&call), topics, more }))
    }

    async fn describe_topic(
        &self,
        request: Request<pb::DescribeTopicRequest>,
    ) -> Result<Response<pb::DescribeTopicResponse>, Status> {
        let (call, pb::DescribeTopicRequest { topic: name }) = self.0.admit(request)?;
        let monitor = self.monitor_for(&call, Need::topic(&name, TopicUse::See)).await?;
        let topic = match monitor.streams().current_topics().await.map_err(failure)?.by_name(&name)
        {
            Some(topic) => Some(monitor.details(topic).await),
            None => None,
        };
        Ok(Response::new(pb::DescribeTopicResponse { header: header_of(&call), topic }))
    }

    async fn get_topic_id(
        &self,
        request: Request<pb::GetTopicIdRequest>,
    ) -> Result<Response<pb::GetTopicIdResponse>, Status> {
        let (call, pb::GetTopicIdRequest { topic: name }) = self.0.admit(request)?;
        let monitor = self.monitor_for(&call, Need::topic(&name, TopicUse::See)).await?;
        let topics = monitor.streams().current_topics().await.map_err(failure)?;
        let topic = topics.existing(&name).map_err(status_of)?;
        let is_supported = call.access.as_node().status().supports(Feature::OffsetTopicId);
        let id = if is_supported { topic.id.0.to_vec() } else { Vec::new() };
        Ok(Response::new(pb::GetTopicIdResponse { header: header_of(&call), id: id.into() }))
    }

    async fn create_topic(
        &self,
        request: Request<pb::CreateTopicRequest>,
    ) -> Result<Response<pb::CreateTopicResponse>, Status> {
        let (call, pb::CreateTopicRequest { topic, partitions, settings }) =
            self.0.admit(request)?;
        let monitor = self.manager_of(&call, &topic).await?;
        let partitions = partition_count(monitor, partitions);
        let settings = parse_settings(&settings);
        let creating =
            monitor.streams().create_topic(&call.access, &topic, partitions, settings, None);
        creating.await.map_err(status_of)?;
        Ok(Response::new(pb::CreateTopicResponse { header: header_of(&call) }))
    }

    async fn create_feed(
        &self,
        request: Request<pb::CreateFeedRequest>,
    ) -> Result<Response<pb::CreateTopicResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        let pb::CreateFeedRequest {
            topic,
            partitions,
            settings,
            source,
            key_space,
            start,
            keep_history_seconds,
        } = request;
        let monitor = self.manager_of(&call, &topic).await?;
        let keep_history =
            (keep_history_seconds > 0).then(|| Duration::from_secs(keep_history_seconds));
        let partitions = partition_count(monitor, partitions);
        let settings = parse_settings(&settings);
        let new = NewFeed {
            topic: topic.clone(),
            partitions,
            settings: settings.clone(),
            key_space,
            source,
            keep_history,
        };
        let feed =
            monitor.feeds.define(&call.access, new, &wanted(start)).await.map_err(status_of)?;
        let creating =
            monitor.streams().create_topic(&call.access, &topic, partitions, settings, Some(feed));
        creating.await.map_err(status_of)?;
        Ok(Response::new(pb::CreateTopicResponse { header: header_of(&call) }))
    }

    async fn stop_feed(
        &self,
        request: Request<pb::StopFeedRequest>,
    ) -> Result<Response<pb::StopFeedResponse>, Status> {
        let (call, pb::StopFeedRequest { topic }) = self.0.admit(request)?;
        self.manager_of(&call, &topic)
            .await?
            .feeds
            .stop(&call.access, &topic)
            .await
            .map_err(status_of)?;
        Ok(Response::new(pb::StopFeedResponse { header: header_of(&call) }))
    }

    async fn resume_feed(
        &self,
        request: Request<pb::ResumeFeedRequest>,
    ) -> Result<Response<pb::ResumeFeedResponse>, Status> {
        let (call, pb::ResumeFeedRequest { topic, start, from_now }) = self.0.admit(request)?;
        let feeds = &self.manager_of(&call, &topic).await?.feeds;
        let resumed = match from_now {
            true => feeds.restart(&call.access, &topic, &wanted(start)).await,
            false => feeds.resume(&call.access, &topic, &wanted(start)).await,
        };
        resumed.map_err(status_of)?;
        Ok(Response::new(pb::ResumeFeedResponse { header: header_of(&call) }))
    }

    async fn delete_topic(
        &self,
        request: Request<pb::DeleteTopicRequest>,
    ) -> Result<Response<pb::DeleteTopicResponse>, Status> {
        let (call, pb::DeleteTopicRequest { topic }) = self.0.admit(request)?;
        let streams = self.manager_of(&call, &topic).await?.streams();
        // A cluster without topics must not get the groups of streams for this.
        let exists = streams.current_topics().await.map_err(failure)?.by_name(&topic).is_some();
        let deleted = exists
            && match streams.delete_topic(&call.access, &topic, None).await {
                Err(error) if error.code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => false,
                deleted => deleted.map(|_| true).map_err(status_of)?,
            };
        Ok(Response::new(pb::DeleteTopicResponse { header: header_of(&call), deleted }))
    }

    async fn set_topic_quota(
        &self,
        request: Request<pb::SetTopicQuotaRequest>,
    ) -> Result<Response<pb::SetTopicQuotaResponse>, Status> {
        let (call, pb::SetTopicQuotaRequest { topic, quota_bytes }) = self.0.admit(request)?;
        let streams = self.monitor_for(&call, Need::Root).await?.streams();
        let quota_bytes = quota_bytes.filter(|bytes| *bytes > 0);
        streams.set_quota(&call.access, &topic, quota_bytes).await.map_err(status_of)?;
        Ok(Response::new(pb::SetTopicQuotaResponse { header: header_of(&call) }))
    }

    async fn list_consumer_groups(
        &self,
        request: Request<pb::ListConsumerGroupsRequest>,
    ) -> Result<Response<pb::ListConsumerGroupsResponse>, Status> {
        let (call, pb::ListConsumerGroupsRequest { after }) = self.0.admit(request)?;
        let monitor = self.monitor_for(&call, Need::Login).await?;
        monitor.streams().current_topics().await.map_err(failure)?;
        let mut names = monitor.group_names().await.map_err(failure)?;
        names.retain(|name| {
            Some(name) > after.as_ref()
                && call.access.allows(&Need::consumer_group(name, GroupUse::See))
        });
        let listed = names.len();
        names.truncate(STREAMS_PAGE_MAX);
        let (groups, read) = monitor.consumer_groups(&call.access, names).await.map_err(failure)?;
        let summary =
            |group| pb::ConsumerGroup { members: Vec::new(), positions: Vec::new(), ..group };
        let (consumer_groups, more) = (groups.into_iter().map(summary).collect(), read < listed);
        Ok(Response::new(pb::ListConsumerGroupsResponse {
            header: header_of(&call),
            consumer_groups,
            more,
        }))
    }

    async fn describe_consumer_group(
        &self,
        request: Request<pb::DescribeConsumerGroupRequest>,
    ) -> Result<Response<pb::DescribeConsumerGroupResponse>, Status> {
        let (call, pb::DescribeConsumerGroupRequest { consumer_group: name }) =
            self.0.admit(request)?;
        let monitor = self.monitor_for(&call, Need::consumer_group(&name, GroupUse::See)).await?;
        monitor.streams().current_topics().await.map_err(failure)?;
        let consumer_group =
            monitor.consumer_groups(&call.access, vec![name]).await.map_err(failure)?.0.pop();
        Ok(Response::new(pb::DescribeConsumerGroupResponse {
            header: header_of(&call),
            consumer_group,
        }))
    }

    async fn list_transactions(
        &self,
        request: Request<pb::ListTransactionsRequest>,
    ) -> Result<Response<pb::ListTransactionsResponse>, Status> {
        let (call, pb::ListTransactionsRequest {}) = self.0.admit(request)?;
        let streams = self.monitor_for(&call, Need::Login).await?.streams();
        streams.current_topics().await.map_err(failure)?;
        let mut transactions =
            transactions::unfinished(streams, call.access.clone()).await.map_err(failure)?;
        let more = transactions.len() > STREAMS_PAGE_MAX;
        transactions.truncate(STREAMS_PAGE_MAX);
        Ok(Response::new(pb::ListTransactionsResponse {
            header: header_of(&call),
            transactions,
            more,
        }))
    }

    async fn reset_consumer_group(
        &self,
        request: Request<pb::ResetConsumerGroupRequest>,
    ) -> Result<Response<pb::ResetConsumerGroupResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        let need = Need::consumer_group(&request.consumer_group, GroupUse::Use);
        let changes =
            reset::reset(self.monitor_for(&call, need).await?, &call.access, request).await?;
        Ok(Response::new(pb::ResetConsumerGroupResponse { header: header_of(&call), changes }))
    }

    async fn restore_offsets(
        &self,
        request: Request<pb::RestoreOffsetsRequest>,
    ) -> Result<Response<pb::RestoreOffsetsResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        let need = Need::consumer_group(&request.consumer_group, GroupUse::Use);
        let monitor = self.monitor_for(&call, need).await?;
        let skipped = restore::restore(monitor, &call.access, request).await?;
        Ok(Response::new(pb::RestoreOffsetsResponse { header: header_of(&call), skipped }))
    }

    async fn read_messages(
        &self,
        request: Request<pb::ReadMessagesRequest>,
    ) -> Result<Response<pb::ReadMessagesResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        let monitor = self.monitor_for(&call, Need::topic(&request.topic, TopicUse::Read)).await?;
        let page = messages::read(monitor, request).await?;
        Ok(Response::new(pb::ReadMessagesResponse { header: header_of(&call), ..page }))
    }

    async fn history(
        &self,
        request: Request<pb::HistoryRequest>,
    ) -> Result<Response<pb::HistoryResponse>, Status> {
        let (call, pb::HistoryRequest { subject }) = self.0.admit(request)?;
        let points = match subject {
            Some(pb::history_request::Subject::Topic(name)) => {
                let monitor = self.monitor_for(&call, Need::topic(&name, TopicUse::See)).await?;
                monitor.history().points(None, |topic| topic == name)
            }
            Some(pb::history_request::Subject::ConsumerGroup(name)) => {
                let need = Need::consumer_group(&name, GroupUse::See);
                let monitor = self.monitor_for(&call, need).await?;
                let shown = |topic: &str| call.access.allows(&Need::topic(topic, TopicUse::See));
                monitor.history().points(Some(&name), shown)
            }
            None => {
                self.monitor_for(&call, Need::Login).await?;
                let text = "synod: a history needs the name of a topic or of a consumer group";
                return Err(status(Code::InvalidArgument, text, true));
            }
        };
        let (header, step_seconds) = (header_of(&call), HISTORY_STEP_SECONDS);
        Ok(Response::new(pb::HistoryResponse { header, points, step_seconds }))
    }

    async fn abort_transaction(
        &self,
        request: Request<pb::AbortTransactionRequest>,
    ) -> Result<Response<pb::AbortTransactionResponse>, Status> {
        let (call, pb::AbortTransactionRequest { transactional_id: name }) =
            self.0.admit(request)?;
        let streams =
            self.monitor_for(&call, Need::transactional_id(&name, GroupUse::Use)).await?.streams();
        let aborted = streams.abort_transaction(&call.access, &name).await.map_err(failure)?;
        Ok(Response::new(pb::AbortTransactionResponse { header: header_of(&call), aborted }))
    }
}

/// 0 asks for the default.
fn partition_count(monitor: &StreamsMonitor, asked: u32) -> i32 {
    match asked {
        0 => monitor.streams().options().num_partitions,
        count => count.try_into().unwrap_or(i32::MAX),
    }
}

fn parse_settings(settings: &[pb::Setting]) -> Result<Settings, Error> {
    Settings::parse(settings.iter().map(|setting| (&*setting.name, &*setting.value)))
}

fn wanted(start: Option<pb::FeedStart>) -> WantedStart {
    let pb::FeedStart { snapshot, revision, key_space_user: name, key_space_password: password } =
        start.unwrap_or_default();
    let revision = (revision != 0).then_some(synod_mvcc::Revision(revision));
    WantedStart {
        has_snapshot: snapshot,
        revision,
        login: (!name.is_empty()).then_some((name, password)),
    }
}

fn header_of(call: &Call) -> Option<ResponseHeader> {
    Some(header::without_revision(call))
}

pub(crate) fn status_of(Error { code, text }: Error) -> Status {
    let (code, is_refused) = match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => {
            return failure(Failure::Refused(Refused::Denied(Denied::NotPermitted)));
        }
        ErrorCode::TOPIC_ALREADY_EXISTS => (Code::AlreadyExists, true),
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED => (Code::PermissionDenied, true),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => (Code::NotFound, true),
        ErrorCode::POLICY_VIOLATION => (Code::ResourceExhausted, true),
        ErrorCode::MESSAGE_TOO_LARGE
        | ErrorCode::INVALID_RECORD
        | ErrorCode::INVALID_TOPIC_EXCEPTION
        | ErrorCode::INVALID_CONFIG
        | ErrorCode::INVALID_REQUEST
        | ErrorCode::INVALID_PARTITIONS => (Code::InvalidArgument, true),
        ErrorCode::LEADER_NOT_AVAILABLE => (Code::Unavailable, true),
        _ => (Code::Unavailable, false),
    };
    status(code, &format!("synod: {text}"), is_refused)
}

pub(crate) fn count<T>(items: impl Iterator<Item = T>) -> u32 {
    items.count().try_into().unwrap_or(u32::MAX)
}
