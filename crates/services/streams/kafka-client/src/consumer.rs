//! Reads given partitions of one topic, with one fetch in flight at each leader.

use std::collections::BTreeSet;

use bytes::Bytes;
use synod_kafka_wire::fetch::{
    AbortedTransaction, FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData,
};
use synod_kafka_wire::records::{self, BadBatch, Record};
use synod_kafka_wire::{ErrorCode, Response};
use tokio::sync::mpsc;

use crate::client::Retry;
use crate::connection::{Connection, body};
use crate::offsets::READ_COMMITTED;
use crate::{Client, Error, Offsets};

// The defaults of Java's consumer.
const MAX_WAIT_MS: i32 = 500;
const MAX_RESPONSE_BYTES: i32 = 50 << 20;
const MAX_PARTITION_BYTES: i32 = 1 << 20;

/// The most bytes that one batch may decompress to: 256 times the usual limit of a batch.
const MAX_DECOMPRESSED_BYTES: usize = 256 << 20;

/// New batches of one partition.
#[derive(Clone, Debug)]
pub struct Fetched {
    /// The partition.
    pub partition: i32,
    /// The offset at which the consumer continues.
    pub next_offset: i64,
    /// The first batch may begin earlier.
    first_offset: i64,
    batches: Vec<Bytes>,
}

impl Fetched {
    /// Returns the messages with their offsets. It decompresses one batch at a time.
    pub fn messages(&self) -> impl Iterator<Item = Result<(i64, Record), Error>> {
        let all = self.batches.iter().flat_map(|batch| {
            let (records, error) = match records::read(batch, MAX_DECOMPRESSED_BYTES) {
                Ok(records) => (Some(records).filter(|records| !records.is_control), None),
                Err(error) => (None, Some(Err(error))),
            };
            let base = records.as_ref().map_or(0, |records| records.base_offset);
            let place = move |it: Record| (base.saturating_add(it.offset_delta.into()), it);
            records.into_iter().flatten().map(move |record| record.map(place)).chain(error)
        });
        let new = all.filter(|it| !matches!(it, Ok((offset, _)) if *offset < self.first_offset));
        new.map(|message| message.map_err(|error| self.unreadable(error)))
    }

    fn unreadable(&self, error: BadBatch) -> Error {
        let Self { partition, first_offset, next_offset, .. } = self;
        Error::Refused(format!(
            "cannot read partition {partition} between the offsets {first_offset} and {next_offset}: {error}"
        ))
    }
}

/// A consumer of given partitions. It waits for open transactions, and skips aborted ones.
pub struct Consumer {
    client: Client,
    topic: String,
    positions: Offsets,
    /// `None` after a failure. Dropping it discards the responses in flight.
    route: Option<Route>,
    /// Set from a failure until every leader has responded again.
    retry: Option<Retry>,
}

type Arrival = (usize, Result<Response, Error>);

struct Route {
    leaders: Vec<Leader>,
    sender: mpsc::UnboundedSender<Arrival>,
    arrivals: mpsc::UnboundedReceiver<Arrival>,
}

struct Leader {
    connection: Connection,
    partitions: Vec<i32>,
    has_responded: bool,
}

impl Consumer {
    /// Creates a consumer that begins at these offsets.
    #[must_use]
    pub fn new(client: &Client, topic: &str, positions: Offsets) -> Self {
        Self { client: client.clone(), topic: topic.into(), positions, route: None, retry: None }
    }

    /// Returns the offset at which each partition continues.
    #[must_use]
    pub fn positions(&self) -> &Offsets {
        &self.positions
    }

    /// Stops reading a partition.
    pub fn unassign(&mut self, partition: i32) {
        self.positions.remove(&partition);
    }

    /// Waits for new batches; forever, if it has no partitions. Cancelling it loses none.
    ///
    /// # Errors
    /// If an offset is outside its partition, the user lacks the right, or a leader does not
    /// respond.
    pub async fn next(&mut self) -> Result<Vec<Fetched>, Error> {
        loop {
            match self.receive().await {
                Ok(fetched) if fetched.is_empty() => {}
                Ok(fetched) => return Ok(fetched),
                failed => {
                    self.route = None;
                    let retry = self.retry.get_or_insert_with(|| self.client.retry());
                    if let Some(outcome) = retry.settle(failed).await {
                        return outcome;
                    }
                }
            }
        }
    }

    async fn receive(&mut self) -> Result<Vec<Fetched>, Error> {
        if self.route.is_none() {
            self.route = Some(self.connect().await?);
        }
        let route = self.route.as_mut().expect("it has just connected");
        let (index, outcome) = route.arrivals.recv().await.expect("the route has a sender");
        let response: FetchResponse = body(outcome)?;
        Error::check(response.error_code, None)?;
        let mut fetched = Vec::new();
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            if let Some(&position) = self.positions.get(&data.partition_index) {
                fetched.extend(new_batches(data, position)?);
            }
        }
        // Positions change only once the whole response is good.
        self.positions.extend(fetched.iter().map(|new| (new.partition, new.next_offset)));
        route.leaders[index].has_responded = true;
        if route.leaders.iter().all(|leader| leader.has_responded) {
            self.retry = None;
        }
        route.fetch(index, &self.topic, &self.positions);
        Ok(fetched)
    }

    async fn connect(&self) -> Result<Route, Error> {
        let (sender, arrivals) = mpsc::unbounded_channel();
        let mut route = Route { leaders: Vec::new(), sender, arrivals };
        let leaders = self.client.leaders_again(&self.topic).await?;
        for (address, partitions) in leaders.group(self.positions.keys().copied())? {
            let connection = Connection::open(address, &self.client.options).await?;
            route.leaders.push(Leader { connection, partitions, has_responded: false });
            route.fetch(route.leaders.len() - 1, &self.topic, &self.positions);
        }
        Ok(route)
    }
}

impl Route {
    fn fetch(&mut self, index: usize, topic: &str, positions: &Offsets) {
        let leader = &mut self.leaders[index];
        leader.partitions.retain(|partition| positions.contains_key(partition));
        if leader.partitions.is_empty() {
            return;
        }
        // A broker fills its response in the order of the request, so each partition gets its turn.
        leader.partitions.rotate_left(1);
        let ask = |&partition| FetchPartition {
            partition,
            fetch_offset: positions[&partition],
            partition_max_bytes: MAX_PARTITION_BYTES,
            ..FetchPartition::default()
        };
        let partitions = leader.partitions.iter().map(ask).collect();
        let request = FetchRequest {
            max_wait_ms: MAX_WAIT_MS,
            min_bytes: 1,
            max_bytes: MAX_RESPONSE_BYTES,
            isolation_level: READ_COMMITTED,
            topics: vec![FetchTopic { topic: topic.into(), partitions, ..FetchTopic::default() }],
            ..FetchRequest::default()
        };
        let sender = self.sender.clone();
        let reply = move |outcome| drop(sender.send((index, outcome)));
        leader.connection.submit(request.into(), Box::new(reply));
    }
}

fn new_batches(data: PartitionData, position: i64) -> Result<Option<Fetched>, Error> {
    let partition = data.partition_index;
    let outside = (data.error_code == ErrorCode::OFFSET_OUT_OF_RANGE).then(|| {
        format!(
            "partition {partition} has no offset {position}: it was deleted, or lies beyond the end"
        )
    });
    Error::check(data.error_code, outside.as_deref())?;
    let mut rest = data.records.unwrap_or_default();
    let batches: Vec<Bytes> = std::iter::from_fn(|| records::split_batch(&mut rest)).collect();
    let Some(last) = batches.last() else { return Ok(None) };
    let fetched =
        Fetched { partition, next_offset: position, first_offset: position, batches: vec![] };
    let next_offset = records::next_offset(last).map_err(|error| fetched.unreadable(error))?;
    let batches = without_aborted(batches, data.aborted_transactions.unwrap_or_default());
    Ok(Some(Fetched { next_offset: next_offset.max(position), batches, ..fetched }))
}

/// A producer's batches are aborted from the first offset that the broker names until its next marker.
fn without_aborted(mut batches: Vec<Bytes>, mut aborted: Vec<AbortedTransaction>) -> Vec<Bytes> {
    aborted.sort_by_key(|it| std::cmp::Reverse(it.first_offset));
    let mut skipped = BTreeSet::new();
    batches.retain(|batch| {
        let (Some((producer, is_marker)), Ok(end)) =
            (records::transaction_of(batch), records::next_offset(batch))
        else {
            return true;
        };
        while let Some(begun) = aborted.pop_if(|it| it.first_offset < end) {
            skipped.insert(begun.producer_id);
        }
        if is_marker {
            skipped.remove(&producer);
        }
        !skipped.contains(&producer)
    });
    batches
}
