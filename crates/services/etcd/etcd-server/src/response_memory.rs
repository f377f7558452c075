//! Keeps the responses of reads within their pool of memory.
//!
//! The size of a response is known only once it is read. So a read reserves more as it goes. If it cannot, it only measures the
//! rest, releases everything, waits for the whole amount, and reads again.

use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use synod_frontend::grpc::{out_of_memory, status};
use synod_memory::{Pool, Reservation, WAIT_TIMEOUT};
use synod_mvcc::{Keep, ReadMeter};
use synod_service::Call;
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Status};

/// What a key takes beside its bytes: its fields in the reply and in the message, and their allocations.
const KEY_OVERHEAD_BYTES: usize = 256;

/// Runs `read` until its whole response fits. Returns it with the memory for it and for its encoding.
pub(crate) async fn within_pool<T, F: Future<Output = Result<T, Status>>>(
    call: &Call,
    read: impl Fn(Arc<dyn ReadMeter>) -> F,
) -> Result<(T, Reservation), Status> {
    let pool = call.responses();
    let (mut reservation, mut deadline) = (pool.charge(0), None);
    loop {
        let state = State { reservation, needed: 0, is_short: false };
        let meter = Arc::new(Meter { pool: pool.clone(), state: Mutex::new(state) });
        let response = read(Arc::clone(&meter) as _).await?;
        let needed = {
            let mut state = meter.lock();
            let held = std::mem::replace(&mut state.reservation, pool.charge(0));
            if !state.is_short {
                assert!(held.bytes() >= state.needed, "a whole response has its memory reserved");
                return Ok((response, held));
            }
            drop(response);
            state.needed
        };
        if !pool.fits(needed) {
            return Err(too_large(pool));
        }
        let deadline = *deadline.get_or_insert_with(|| Instant::now() + WAIT_TIMEOUT);
        let reserved = timeout_at(deadline, pool.reserve(with_margin(needed))).await;
        reservation = reserved.map_err(|_| out_of_memory())?;
    }
}

/// Leaves space for the next keys, and for those that are written before a second attempt.
fn with_margin(bytes: usize) -> usize {
    bytes + bytes / 16
}

fn too_large(pool: &Pool) -> Status {
    let text = format!(
        "synod: the response would need more than the {} MiB that this member has for all responses; read in pages with a \
         limit and without sorting or filters, delete without prev_kv or in smaller ranges, or raise --memory-bytes",
        pool.limit_bytes() >> 20
    );
    status(Code::ResourceExhausted, &text, true)
}

struct Meter {
    pool: Pool,
    state: Mutex<State>,
}

struct State {
    reservation: Reservation,
    needed: usize,
    /// Whether the response lacks keys.
    is_short: bool,
}

impl Meter {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl ReadMeter for Meter {
    fn add(&self, bytes: usize) -> Keep {
        let mut state = self.lock();
        // The keys and their encoding exist at the same time.
        let needed = state.needed + 2 * bytes + KEY_OVERHEAD_BYTES;
        state.needed = needed;
        if !self.pool.fits(needed) {
            state.is_short = true;
            return Keep::Stop;
        }
        if !state.is_short && needed > state.reservation.bytes() {
            state.is_short = !state.reservation.try_resize(with_margin(needed));
        }
        if state.is_short { Keep::Skip } else { Keep::Key }
    }
}
