//! Carries out the effects of a transaction's task on the node.

use super::Transactions;
use crate::handle::HostHandle;
use std::pin::Pin;
use synod_access::{Context, Failure, Refused};
use synod_catalog::{GroupRecord, GroupState};
use synod_consensus::{GroupId, StoreId};
use synod_mvcc::Command;
use synod_transaction::{Answer, Effect, Lost, Query, Rejection, Request, Response};
use tracing::warn;

/// The answer to an effect, once it is there.
pub(super) type Pending<T = Answer> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Starts an effect, through another node if this one does not host its group. A proposal to a hosted group is submitted
/// when this returns.
pub(super) fn begin_anywhere(transactions: &Transactions, effect: Effect) -> Pending {
    let Effect { tag, group, request } = effect;
    let response: Pending<Response> = match transactions.host().hosted(group) {
        Ok(hosted) if transactions.asks_leaders && group != GroupId::DEFAULT => {
            Box::pin(ask_leader(transactions.clone(), (group, hosted.leader()), request))
        }
        Ok(_) => begin(transactions.host(), group, request),
        Err(_) => Box::pin(ask_elsewhere(transactions.clone(), group, request)),
    };
    Box::pin(async move { Answer { tag, response: response.await } })
}

/// Starts a request to a group that this node hosts. A proposal is submitted when this returns.
pub(super) fn begin(host: &HostHandle, group: GroupId, request: Request) -> Pending<Response> {
    match request {
        // Waiting for a leader would keep the commit's keys in other groups locked. The coordinator retries without them.
        Request::Propose(Command::Transaction(command), _)
            if command.part().is_some() && host.leader_of(group).is_none() =>
        {
            Box::pin(std::future::ready(Response::Lost(Lost::Refused)))
        }
        Request::Propose(command, check) => {
            let proposed = host.propose(&Context::new(group).checked(check), &command);
            Box::pin(async move { proposed.await.map_or_else(lost, Response::Applied) })
        }
        Request::Query(query) => {
            let answered = answer(host.clone(), group, query);
            Box::pin(async move { answered.await.unwrap_or(Response::Lost(Lost::Refused)) })
        }
    }
}

fn lost(failure: Failure) -> Response {
    Response::Lost(match failure {
        Failure::Refused(Refused::TooLarge) => Lost::Rejected(Rejection::TooLarge),
        Failure::Refused(Refused::DiskFull) => Lost::Rejected(Rejection::DiskFull),
        Failure::Refused(_) => Lost::Refused,
        Failure::Unknown(_) | Failure::Fatal(_) => Lost::Unknown,
    })
}

async fn answer(host: HostHandle, group: GroupId, query: Query) -> Option<Response> {
    if query.needs_confirmation() {
        host.linearize(group).await.ok()?;
    }
    let answered = query.answer(&host.hosted(group).ok()?.reader());
    answered.inspect_err(|error| warn!(%group, "cannot read for a transaction: {error}")).ok()
}

/// Uses the local replica if the leader has certainly not taken the request.
async fn ask_leader(
    transactions: Transactions,
    (group, leader): (GroupId, Option<StoreId>),
    request: Request,
) -> Response {
    let other = leader.filter(|it| *it != transactions.host().config().store);
    match transactions.ask_hosts(Vec::from_iter(other), group, &request).await {
        Response::Lost(Lost::Refused) => begin(transactions.host(), group, request).await,
        response => response,
    }
}

async fn ask_elsewhere(transactions: Transactions, group: GroupId, request: Request) -> Response {
    match is_deleted(transactions.host(), group).await {
        Some(false) => {
            let hosts = transactions.shared.locator.hosts_of(group, transactions.host().status());
            transactions.ask_hosts(hosts, group, &request).await
        }
        Some(true) => Response::Lost(Lost::Rejected(Rejection::NoSuchGroup)),
        None => Response::Lost(Lost::Refused),
    }
}

/// Whether a group will never answer; `None` if that is not known.
async fn is_deleted(host: &HostHandle, group: GroupId) -> Option<bool> {
    let record = || GroupRecord::read(&host.status().meta().reader(), group).ok();
    if record()?.is_none() {
        // This node may not know it yet.
        host.linearize(GroupId::META).await.ok()?;
    }
    Some(record()?.is_none_or(|record| record.state == GroupState::Deleted))
}
