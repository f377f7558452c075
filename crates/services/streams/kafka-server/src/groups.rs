//! The calls of consumer groups. [`synod_kafka_rules::groups`] decides; this module checks rights, and does its I/O.

mod admin;
mod commit;
mod consumers;
mod fetch;
mod host;
mod mailbox;
mod members;
mod settings;
mod sweep;

pub(crate) use admin::{delete_groups, describe_groups, list_groups, offset_delete};
pub(crate) use commit::{Checked, offset_commit};
pub(crate) use consumers::{consumer_group_describe, consumer_group_heartbeat};
pub(crate) use fetch::offset_fetch;
pub(crate) use host::coordinate;
pub(crate) use mailbox::Mailbox;
pub(crate) use members::{heartbeat, join_group, leave_group, sync_group};
pub(crate) use settings::{GROUP_RESOURCE, alter_settings, describe_settings};

use crate::Call;
use crate::errors::of_coordinator as code_of;
use synod_access::{Failure, Refused};
use synod_auth::{GroupUse, Need, TopicUse};
use synod_kafka_rules::Error;
use synod_kafka_rules::groups::{Request, Response, Unreadable};
use synod_kafka_wire::ErrorCode;
use synod_mvcc::Reader;
use tracing::warn;

fn unreadable(group: &str, error: &Unreadable) -> ErrorCode {
    warn!(consumer_group = group, %error, "cannot serve a consumer group");
    ErrorCode::UNKNOWN_SERVER_ERROR
}

fn explained(code: ErrorCode) -> Error {
    Error::new(code, crate::refusals::reason(code))
}

pub(crate) async fn require(call: &Call, group: &str, right: GroupUse) -> Result<(), ErrorCode> {
    let access = call.access.about(format!("consumer_group={group:.249}"));
    access.require_all(&[Need::consumer_group(group, right)]).await.map_err(|it| code_of(&it))
}

async fn require_topic(call: &Call, topic: &str, right: TopicUse) -> Result<(), ErrorCode> {
    let access = call.access.about(format!("topic={topic:.249}"));
    access.require_all(&[Need::topic(topic, right)]).await.map_err(|failure| match failure {
        Failure::Refused(Refused::Denied(_)) => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        other => code_of(&other),
    })
}

/// The service group with every change that was acknowledged before this call.
pub(crate) async fn current_state(call: &Call) -> Result<Reader, ErrorCode> {
    call.access.linearize_commits().await.map_err(|it| code_of(&it))?;
    call.access.as_node().reader_now().map_err(|it| code_of(&it))
}

/// Passes the request of a client that may use the group to the coordinator.
pub(crate) async fn ask(call: &Call, group: &str, request: Request) -> Response {
    match require(call, group, GroupUse::Use).await {
        Ok(()) => call.streams.0.groups.ask(group, request).await,
        Err(code) => Response::Code(code),
    }
}

/// The code of a response that has nothing else, or is not of the expected kind.
pub(crate) fn code_in(response: &Response) -> ErrorCode {
    match response {
        Response::Code(code) => *code,
        _ => ErrorCode::UNKNOWN_SERVER_ERROR,
    }
}
