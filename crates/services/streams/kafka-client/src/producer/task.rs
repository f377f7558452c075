//! The task that sends a producer's batches.

use std::collections::{BTreeMap, BTreeSet};

use synod_kafka_wire::Response;
use synod_kafka_wire::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use synod_kafka_wire::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};
use synod_kafka_wire::records::{Codec, Sequence};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::Offered;
use super::queue::Queue;
use crate::client::{BACKOFF, Leaders};
use crate::connection::{Connection, body};
use crate::{Client, Error};

/// The most requests in flight at a leader. It remembers the last five batches of a producer.
const MAX_IN_FLIGHT: usize = 5;

/// The most bytes of a request with several batches, as Java's `max.request.size`.
const MAX_REQUEST_BYTES: usize = 1 << 20;

struct Task {
    client: Client,
    topic: String,
    codec: Codec,
    offered: mpsc::UnboundedReceiver<Offered>,
    queues: BTreeMap<i32, Queue>,
    /// The partitions with batches, so that idle ones cost nothing.
    busy: BTreeSet<i32>,
    admitted: u64,
    /// The first sequence of a partition that is new to the producer.
    fresh: Option<Sequence>,
}

/// The partition and the number of each batch of a request.
type Contents = Vec<(i32, u64)>;

struct Arrival {
    leader: String,
    contents: Contents,
    outcome: Result<Response, Error>,
}

struct Round {
    leaders: Leaders,
    /// The connection to each leader, and the number of its requests in flight.
    links: BTreeMap<String, (Connection, usize)>,
    sender: mpsc::UnboundedSender<Arrival>,
    arrivals: mpsc::UnboundedReceiver<Arrival>,
}

impl Round {
    fn is_idle(&self) -> bool {
        self.links.values().all(|(_, in_flight)| *in_flight == 0)
    }
}

pub(super) async fn run(
    client: Client,
    topic: String,
    codec: Codec,
    offered: mpsc::UnboundedReceiver<Offered>,
) {
    let (queues, busy) = (BTreeMap::new(), BTreeSet::new());
    let mut task = Task { client, topic, codec, offered, queues, busy, admitted: 0, fresh: None };
    if let Err(error) = task.work().await {
        task.offered.close();
        task.queues.into_values().for_each(|queue| queue.fail(&error));
        while let Some(offered) = task.offered.recv().await {
            drop(offered.waiter.outcome.send(Err(error.clone())));
        }
    }
}

impl Task {
    /// Runs rounds until the producer is dropped, or fails for good.
    async fn work(&mut self) -> Result<(), Error> {
        let Some(first) = self.offered.recv().await else { return Ok(()) };
        self.admit(first);
        loop {
            match self.round().await {
                Err(Error::Unavailable(_)) if !self.has_timed_out() => sleep(BACKOFF).await,
                outcome => return outcome,
            }
        }
    }

    fn has_timed_out(&self) -> bool {
        let oldest = self.queues.values().filter_map(Queue::waiting_since).min();
        oldest.is_some_and(|since| since.elapsed() >= self.client.options.timeout)
    }

    fn admit(&mut self, Offered { partition, batch, waiter }: Offered) {
        let count = batch.count();
        let bytes = batch.finish(self.codec, Sequence::NONE);
        let queue = self.queues.entry(partition).or_insert_with(|| {
            let mut queue = Queue::new();
            queue.next = self.fresh;
            queue
        });
        queue.push(self.admitted, bytes, count, waiter);
        self.busy.insert(partition);
        self.admitted += 1;
    }

    async fn round(&mut self) -> Result<(), Error> {
        let leaders = self.client.leaders_again(&self.topic).await?;
        self.identify().await?;
        self.queues.values_mut().for_each(Queue::rewind);
        let (sender, arrivals) = mpsc::unbounded_channel();
        let mut round = Round { leaders, links: BTreeMap::new(), sender, arrivals };
        let mut outcome = self.stream(&mut round).await;
        while !round.is_idle() {
            let arrival = round.arrivals.recv().await.expect("the round has a sender");
            outcome = graver(outcome, self.settle(&mut round, arrival));
        }
        outcome
    }

    /// Gives a new producer id to the partitions that have none.
    async fn identify(&mut self) -> Result<(), Error> {
        if self.queues.values().all(|queue| queue.next.is_some()) {
            return Ok(());
        }
        let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
        let id: InitProducerIdResponse = self.client.any_broker().await?.call(request).await?;
        Error::check(id.error_code, None)?;
        self.fresh =
            Some(Sequence { producer_id: id.producer_id, epoch: id.producer_epoch, first: 0 });
        for queue in self.queues.values_mut() {
            queue.next = queue.next.or(self.fresh);
        }
        Ok(())
    }

    async fn stream(&mut self, round: &mut Round) -> Result<(), Error> {
        loop {
            while let Ok(offered) = self.offered.try_recv() {
                self.admit(offered);
            }
            while self.send_requests(round).await? {}
            let is_idle = round.is_idle();
            tokio::select! {
                Some(arrival) = round.arrivals.recv(), if !is_idle => self.settle(round, arrival)?,
                Some(offered) = self.offered.recv() => self.admit(offered),
                else => return Ok(()),
            }
        }
    }

    /// Sends a request to each leader that has room for one. Returns whether it sent any.
    async fn send_requests(&mut self, round: &mut Round) -> Result<bool, Error> {
        let sendable = self.busy.iter().copied().filter(|it| self.queues[it].sendable().is_some());
        let mut has_sent = false;
        for (leader, partitions) in round.leaders.group(sendable)? {
            if !round.links.contains_key(leader) {
                let connection = Connection::open(leader, &self.client.options).await?;
                round.links.insert(leader.to_owned(), (connection, 0));
            }
            let (connection, in_flight) = round.links.get_mut(leader).expect("it is connected");
            if *in_flight < MAX_IN_FLIGHT {
                let (request, contents) = self.request(partitions);
                let (sender, leader) = (round.sender.clone(), leader.to_owned());
                let reply = move |outcome| drop(sender.send(Arrival { leader, contents, outcome }));
                connection.submit(request.into(), Box::new(reply));
                *in_flight += 1;
                has_sent = true;
            }
        }
        Ok(has_sent)
    }

    /// Takes the next batch of each of these partitions, the oldest first, as long as they fit.
    fn request(&mut self, mut partitions: Vec<i32>) -> (ProduceRequest, Contents) {
        partitions.sort_by_key(|partition| self.queues[partition].sendable());
        let (mut partition_data, mut contents, mut bytes) = (Vec::new(), Vec::new(), 0);
        for index in partitions {
            let queue = self.queues.get_mut(&index).expect("a busy partition has a queue");
            let Some((number, length)) = queue.sendable() else { continue };
            bytes += length;
            if bytes > MAX_REQUEST_BYTES && !contents.is_empty() {
                break;
            }
            partition_data.push(PartitionProduceData { index, records: Some(queue.send()) });
            contents.push((index, number));
        }
        let request = ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: self.client.options.attempt_timeout_ms(),
            topic_data: vec![TopicProduceData { name: self.topic.clone(), partition_data }],
        };
        (request, contents)
    }

    fn settle(&mut self, round: &mut Round, arrival: Arrival) -> Result<(), Error> {
        round.links.get_mut(&arrival.leader).expect("links last for their round").1 -= 1;
        let response: ProduceResponse = body(arrival.outcome)?;
        let results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        let results: BTreeMap<_, _> = results.map(|result| (result.index, result)).collect();
        let mut outcome = Ok(());
        for (partition, number) in arrival.contents {
            let queue = self.queues.get_mut(&partition).expect("queues stay");
            let result = results.get(&partition).ok_or_else(Error::incomplete);
            outcome = graver(outcome, result.and_then(|result| queue.settle(number, result)));
            if queue.waiting_since().is_none() {
                self.busy.remove(&partition);
            }
        }
        outcome
    }
}

/// A refusal outweighs an error that a retry may overcome; otherwise the first error stays.
fn graver(first: Result<(), Error>, second: Result<(), Error>) -> Result<(), Error> {
    match (&first, &second) {
        (Ok(()), _) | (Err(Error::Unavailable(_)), Err(Error::Refused(_))) => second,
        _ => first,
    }
}
