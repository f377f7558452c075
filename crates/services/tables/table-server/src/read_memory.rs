//! The memory that a read reserves for the largest response that it can get.
//!
//! A read holds it only while it asks a host. While it waits for a group without a leader, other reads get it.

use synod_memory::{Pool, Reservation, WAIT_TIMEOUT};
use synod_table_rules::{Error, Result};
use tokio::sync::Mutex;
use tokio::time::timeout;

/// The reservation of one request. See [`Tables::with_memory`](crate::Tables::with_memory).
#[derive(Debug)]
pub struct ReadMemory {
    pool: Pool,
    held: Mutex<Held>,
}

#[derive(Debug)]
struct Held {
    reservation: Reservation,
    /// The size of the parsed request.
    request_bytes: usize,
    /// The size of the items that it has read, and keeps while it waits.
    kept_bytes: usize,
    /// The size of all that it can read.
    response_bytes_max: usize,
}

impl ReadMemory {
    /// Waits for the memory of a request and of its largest response.
    ///
    /// # Errors
    /// [`Error::Overloaded`] if the pool does not have it in time.
    pub async fn reserve(
        pool: &Pool,
        request_bytes: usize,
        response_bytes_max: usize,
    ) -> Result<Self> {
        let reservation = reserve_in_time(pool, request_bytes + response_bytes_max).await?;
        let held = Held { reservation, request_bytes, kept_bytes: 0, response_bytes_max };
        Ok(Self { pool: pool.clone(), held: Mutex::new(held) })
    }

    /// Returns the memory that a response of at most this size does not need.
    pub async fn limit_to(&self, response_bytes_max: usize) {
        let mut held = self.held.lock().await;
        held.response_bytes_max = held.response_bytes_max.min(response_bytes_max);
        let bytes = held.reservation.bytes().min(held.request_bytes + held.response_bytes_max);
        held.reservation.resize(bytes);
    }

    /// Notes the size of the items that the request keeps while it reads further ones.
    pub async fn keep(&self, bytes: usize) {
        let mut held = self.held.lock().await;
        held.kept_bytes = bytes.min(held.response_bytes_max);
    }

    /// Returns what is not in use.
    pub(crate) async fn release(&self) {
        let mut held = self.held.lock().await;
        let bytes = held.reservation.bytes().min(held.request_bytes + held.kept_bytes);
        held.reservation.resize(bytes);
    }

    /// Waits for what was released. It holds nothing meanwhile, since it might otherwise wait for its own bytes.
    pub(crate) async fn regain(&self) -> Result<()> {
        let mut held = self.held.lock().await;
        let bytes = held.request_bytes + held.response_bytes_max;
        if held.reservation.bytes() < bytes {
            held.reservation.resize(0);
            held.reservation = reserve_in_time(&self.pool, bytes).await?;
        }
        Ok(())
    }
}

async fn reserve_in_time(pool: &Pool, bytes: usize) -> Result<Reservation> {
    timeout(WAIT_TIMEOUT, pool.reserve(bytes)).await.map_err(|_| Error::Overloaded)
}
