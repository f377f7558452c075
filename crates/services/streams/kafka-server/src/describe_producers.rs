//! `DescribeProducers`, with which Flink's sink and Kafka's tools find the open transactions of a topic.

use crate::Call;
use crate::errors::not_leader;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use synod_auth::TopicUse;
use synod_consensus::GroupId;
use synod_kafka_rules::Error;
use synod_kafka_rules::topics::Topic;
use synod_kafka_wire::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState,
    TopicResponse,
};
use synod_mvcc::Reader;
use synod_partitions::Producer;
use tokio::task::consume_budget;

/// Once a response has so many producers, which take 4 MB, it gets only those with an open transaction.
const PRODUCERS_DESCRIBED_MAX: usize = 100_000;

pub(crate) async fn describe_producers(
    call: &Call,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    // Each partition once: duplicates must not enlarge the response.
    let mut asked = BTreeMap::<String, BTreeSet<i32>>::new();
    for topic in request.topics {
        asked.entry(topic.name).or_default().extend(topic.partition_indexes);
    }
    let mut reading =
        Reading { call, states: BTreeMap::new(), producers_left: PRODUCERS_DESCRIBED_MAX };
    let mut response = DescribeProducersResponse::default();
    let mut is_current = false;
    for (name, indexes) in asked {
        let topic = call.topic(&name, TopicUse::Read, &mut is_current).await;
        let mut partitions = Vec::new();
        for index in indexes {
            partitions.push(partition_response(index, reading.producers(&topic, index).await));
            consume_budget().await;
        }
        response.topics.push(TopicResponse { name, partitions });
    }
    response
}

/// What the partitions of one request share.
struct Reading<'a> {
    call: &'a Call,
    /// `None` for a group that could not confirm its state.
    states: BTreeMap<GroupId, Option<Reader>>,
    producers_left: usize,
}

impl Reading<'_> {
    async fn producers(
        &mut self,
        topic: &Result<Arc<Topic>, Error>,
        index: i32,
    ) -> Result<Vec<ProducerState>, Error> {
        let (id, group) = self.call.partition(topic, index)?;
        let name = &topic.as_ref().map_err(Error::clone)?.name;
        let state = self.confirmed_state(group).await?;
        Call::require(&self.call.access.in_group(group), name, TopicUse::Read).await?;
        let others_max = self.producers_left;
        let producers = self.call.streams.on_disk(move || state.producers(id, others_max)).await?;
        self.producers_left = others_max.saturating_sub(producers.len());
        Ok(producers.iter().map(|(id, producer)| producer_state(*id, producer)).collect())
    }

    /// An old state could hide a transaction that the client must abort.
    async fn confirmed_state(&mut self, group: GroupId) -> Result<Reader, Error> {
        if let Entry::Vacant(state) = self.states.entry(group) {
            let access = self.call.access.in_group(group);
            let confirmed = access.linearize().await.and_then(|()| access.as_node().reader_now());
            state.insert(confirmed.ok());
        }
        self.states[&group].clone().ok_or_else(not_leader)
    }
}

/// A refusal has no text: a short request can name many partitions.
fn partition_response(
    partition_index: i32,
    found: Result<Vec<ProducerState>, Error>,
) -> PartitionResponse {
    let empty =
        PartitionResponse { partition_index, error_message: None, ..PartitionResponse::default() };
    match found {
        Ok(active_producers) => PartitionResponse { active_producers, ..empty },
        Err(error) => PartitionResponse { error_code: error.code, ..empty },
    }
}

fn producer_state(producer_id: i64, producer: &Producer) -> ProducerState {
    ProducerState {
        producer_id,
        producer_epoch: producer.epoch.into(),
        last_sequence: producer.last_sequence().unwrap_or(-1),
        last_timestamp: producer.arrival_ms,
        // Coordinators have no epochs.
        coordinator_epoch: -1,
        current_txn_start_offset: producer.open_at().unwrap_or(-1),
    }
}
