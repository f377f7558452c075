//! An idempotent producer of one topic.
//!
//! Its task works in rounds. A round finds the leaders, and sends until something fails. It then
//! waits for the requests in flight, and the next round begins with the oldest batch that is not
//! acknowledged. Sequence numbers let the broker drop what it already has.

mod queue;
mod task;

use std::sync::Arc;

use synod_kafka_wire::records::{BatchBuilder, Codec};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::{Client, Error};

/// The most bytes of batches that are not acknowledged, as Java's `buffer.memory`.
const BUFFER_BYTES: u32 = 32 << 20;

/// What a batch costs besides its bytes, roughly.
const BATCH_OVERHEAD_BYTES: usize = 512;

/// An idempotent producer that waits for all replicas (`acks=all`). Clones share it.
#[derive(Clone)]
pub struct Producer {
    batches: mpsc::UnboundedSender<Offered>,
    space: Arc<Semaphore>,
}

/// A batch on its way to the task.
struct Offered {
    partition: i32,
    batch: BatchBuilder,
    waiter: Waiter,
}

struct Waiter {
    outcome: oneshot::Sender<Result<i64, Error>>,
    _space: OwnedSemaphorePermit,
}

/// The pending outcome of a batch.
#[derive(Debug)]
pub struct Receipt(oneshot::Receiver<Result<i64, Error>>);

impl Receipt {
    /// Waits until the batch is written, and returns the offset of its first record.
    ///
    /// # Errors
    /// If this batch or another one failed. Only after [`Error::Unknown`] can it have been written.
    pub async fn offset(self) -> Result<i64, Error> {
        self.0.await.unwrap_or_else(|_| Err(Error::Unavailable("an earlier batch failed".into())))
    }
}

impl Producer {
    /// Starts a producer of a topic that exists. It connects when it has the first batch.
    #[must_use]
    pub fn start(client: &Client, topic: &str, codec: Codec) -> Self {
        let (batches, offered) = mpsc::unbounded_channel();
        tokio::spawn(task::run(client.clone(), topic.to_owned(), codec, offered));
        Self { batches, space: Arc::new(Semaphore::new(BUFFER_BYTES as usize)) }
    }

    /// Whether a batch has failed, so that all later ones fail.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.batches.is_closed()
    }

    /// Queues a batch of at least one record. Waits while the producer's buffer is full.
    pub async fn send(&self, partition: i32, batch: BatchBuilder) -> Receipt {
        let cost = u32::try_from(batch.bytes() + BATCH_OVERHEAD_BYTES).unwrap_or(u32::MAX);
        let (outcome, receipt) = oneshot::channel();
        if let Ok(space) = self.space.clone().acquire_many_owned(cost.min(BUFFER_BYTES)).await {
            let waiter = Waiter { outcome, _space: space };
            // If the task has ended, the receipt says so.
            drop(self.batches.send(Offered { partition, batch, waiter }));
        }
        Receipt(receipt)
    }
}
