//! `ListTransactions` and `DescribeTransactions`, for Kafka's tools.

use super::{code_of, require};
use crate::Call;
use crate::groups::current_state;
use crate::limits::TRANSACTIONAL_IDS_PAGE_MAX;
use std::collections::{BTreeMap, BTreeSet};
use synod_auth::{GroupUse, Need, TopicUse};
use synod_kafka_rules::groups::is_valid_name;
use synod_kafka_rules::transactions::{State, TransactionalId};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, TopicData, TransactionState,
};
use synod_kafka_wire::list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse, TransactionState as Listed,
};
use synod_mvcc::{ReadError, Reader};
use synod_partitions::PartitionId;
use tokio::task::consume_budget;

const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

fn unreadable(_: ReadError) -> ErrorCode {
    ErrorCode::UNKNOWN_SERVER_ERROR
}

/// Kafka's name of an id's state, and the partitions that wait for its transaction.
fn standing(
    state: &Reader,
    id: &TransactionalId,
) -> Result<(&'static str, Vec<PartitionId>), ErrorCode> {
    let endings = id.unfinished(state).map_err(unreadable)?;
    let name = match (&id.state, endings.first().map(|it| it.marker.commits)) {
        (State::Open(open), _) => {
            return Ok(("Ongoing", open.partitions.keys().copied().collect()));
        }
        (_, Some(true)) => "PrepareCommit",
        (_, Some(false)) => "PrepareAbort",
        (State::Empty, None) => "Empty",
        (State::Committed, None) => "CompleteCommit",
        (State::Aborted | State::TimedOut, None) => "CompleteAbort",
    };
    Ok((name, endings.into_iter().flat_map(|it| it.marker.partitions).collect()))
}

pub(crate) async fn list(
    call: &Call,
    request: ListTransactionsRequest,
) -> ListTransactionsResponse {
    let listed = listed(call, &request).await;
    ListTransactionsResponse {
        throttle_time_ms: 0,
        error_code: listed
            .as_ref()
            .map_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, |_| ErrorCode::NONE),
        unknown_state_filters: request
            .state_filters
            .into_iter()
            .filter(|it| !STATES.contains(&it.as_str()))
            .collect(),
        transaction_states: listed.unwrap_or_default(),
    }
}

/// Clients ask every broker and concatenate the lists, so only the coordinator names ids.
async fn listed(call: &Call, request: &ListTransactionsRequest) -> Result<Vec<Listed>, ErrorCode> {
    call.coordinator().await.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    let (mut all, mut last) = (Vec::new(), String::new());
    if !call.streams.coordinates() {
        return Ok(all);
    }
    let state = current_state(call).await?;
    call.access.reach_rights().await.map_err(|it| code_of(&it))?;
    let states: BTreeSet<&str> = request.state_filters.iter().map(String::as_str).collect();
    let producers: BTreeSet<i64> = request.producer_id_filters.iter().copied().collect();
    loop {
        let ids =
            TransactionalId::page(&state, &last, TRANSACTIONAL_IDS_PAGE_MAX).map_err(unreadable)?;
        let Some(id) = ids.last() else { return Ok(all) };
        last = id.name.clone();
        for id in ids {
            let (name, producer_id) = (standing(&state, &id)?.0, id.holder.producer);
            if (states.is_empty() || states.contains(name))
                && (producers.is_empty() || producers.contains(&producer_id))
                && call.access.allows(&Need::transactional_id(&id.name, GroupUse::See))
            {
                all.push(Listed {
                    transactional_id: id.name,
                    producer_id,
                    transaction_state: name.to_owned(),
                });
            }
            consume_budget().await;
        }
    }
}

pub(crate) async fn describe(
    call: &Call,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let (state, mut transaction_states) = (current_state(call).await, Vec::new());
    // Each once: duplicates must not enlarge the response.
    for transactional_id in BTreeSet::from_iter(request.transactional_ids) {
        let failed = |error_code| TransactionState { error_code, ..TransactionState::default() };
        let found = described(call, &state, &transactional_id).await.unwrap_or_else(failed);
        transaction_states.push(TransactionState { transactional_id, ..found });
        consume_budget().await;
    }
    DescribeTransactionsResponse { throttle_time_ms: 0, transaction_states }
}

async fn described(
    call: &Call,
    state: &Result<Reader, ErrorCode>,
    name: &str,
) -> Result<TransactionState, ErrorCode> {
    let state = state.as_ref().map_err(|code| *code)?;
    require(call, name, GroupUse::See).await?;
    let id = if is_valid_name(name) {
        TransactionalId::read(state, name).map_err(unreadable)?
    } else {
        None
    };
    let id = id.ok_or(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND)?;
    let ((standing, partitions), known) =
        (standing(state, &id)?, call.streams.topics().map_err(|it| code_of(&it))?);
    let mut topics = BTreeMap::<&str, Vec<i32>>::new();
    for partition in partitions {
        let topic = known
            .by_id(partition.topic)
            .filter(|it| call.access.allows(&Need::topic(&it.name, TopicUse::See)));
        topic
            .into_iter()
            .for_each(|it| topics.entry(&it.name).or_default().push(partition.index.cast_signed()));
    }
    Ok(TransactionState {
        transaction_state: standing.to_owned(),
        transaction_timeout_ms: id.timeout_ms,
        transaction_start_time_ms: id.transaction().map_or(-1, |_| id.since_ms),
        producer_id: id.holder.producer,
        producer_epoch: id.holder.epoch,
        topics: topics
            .into_iter()
            .map(|(topic, partitions)| TopicData { topic: topic.to_owned(), partitions })
            .collect(),
        ..TransactionState::default()
    })
}
