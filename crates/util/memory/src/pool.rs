//! Bytes that requests share.

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

/// So few bytes are not counted. The state of a request takes about as much, and the number of requests has limits of its own.
pub const FREE_BYTES_MAX: usize = 4 << 10;

/// A reservation up to this size passes the larger ones that wait, and may use the twentieth of a pool that they may not.
pub const SMALL_BYTES_MAX: usize = 64 << 10;

/// How long a request waits for memory if its protocol has an error for overload: as long as a write waits for a leader.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(5);

/// While others lack memory, a client may accept no byte of a response for this long: more than a pause of a garbage collector,
/// and less than [`WAIT_TIMEOUT`].
const STALL_TIMEOUT: Duration = Duration::from_secs(2);

/// A number of bytes that requests reserve, in the order in which they ask. Clones share it.
#[derive(Clone, Debug)]
pub struct Pool(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    limit: usize,
    /// A reservation may exceed the limit by this much if it is the only large one.
    spare: usize,
    state: Mutex<State>,
    /// The first that waits holds this lock.
    line: tokio::sync::Mutex<()>,
    released: Notify,
}

#[derive(Debug, Default)]
struct State {
    used: usize,
    waiting: usize,
    /// When a reservation last failed.
    short_at: Option<Instant>,
}

/// Bytes of a pool, which are free again when this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Reservation {
    pool: Pool,
    bytes: usize,
}

/// Counts a request as waiting until it is dropped.
struct Waiting<'a>(&'a Pool);

impl Pool {
    pub(crate) fn new(limit: usize, spare: usize) -> Self {
        let (state, line, released) = Default::default();
        Self(Arc::new(Shared { limit, spare, state, line, released }))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }

    /// The size of the pool.
    #[must_use]
    pub fn limit_bytes(&self) -> usize {
        self.0.limit
    }

    /// The sum of its reservations.
    #[must_use]
    pub fn used_bytes(&self) -> usize {
        self.lock().used
    }

    /// The number of requests that wait for it.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.lock().waiting
    }

    /// Whether one request may ever have so many bytes. Its protocol refuses a larger one.
    #[must_use]
    pub fn fits(&self, bytes: usize) -> bool {
        bytes <= self.0.limit.saturating_add(self.0.spare)
    }

    /// What a reservation takes of the pool. The largest take nine tenths, so that small ones that keep coming cannot starve them.
    fn counted(&self, bytes: usize) -> usize {
        if bytes <= FREE_BYTES_MAX { 0 } else { bytes.min(self.0.limit / 10 * 9) }
    }

    /// Counts bytes that are allocated already, even beyond the limit.
    pub fn charge(&self, bytes: usize) -> Reservation {
        let mut reservation = Reservation { pool: self.clone(), bytes: 0 };
        reservation.resize(bytes);
        reservation
    }

    /// Reserves bytes if that needs no wait.
    #[must_use]
    pub fn try_reserve(&self, bytes: usize) -> Option<Reservation> {
        let mut reservation = self.charge(0);
        reservation.try_resize(bytes).then_some(reservation)
    }

    /// Waits for so many bytes, for as long as that takes.
    pub async fn reserve(&self, bytes: usize) -> Reservation {
        let mut reservation = self.charge(0);
        if !reservation.try_resize(bytes) {
            let _waiting = Waiting::begin(self);
            let _first =
                if bytes > SMALL_BYTES_MAX { Some(self.0.line.lock().await) } else { None };
            self.until(|| reservation.try_resize_as(bytes, true)).await;
        }
        reservation
    }

    /// Waits while [charges](Self::charge) exceed the limit. For responses whose size is known only once they are made.
    pub async fn until_within_limit(&self) {
        let is_within = || self.used_bytes() <= self.0.limit;
        if !is_within() {
            let _waiting = Waiting::begin(self);
            self.until(is_within).await;
        }
    }

    async fn until(&self, mut holds: impl FnMut() -> bool) {
        loop {
            let released = self.0.released.notified();
            if holds() {
                return;
            }
            released.await;
        }
    }

    /// Completes once a client has stalled for too long while others lack memory. Await it beside each write.
    pub async fn stalled(&self) {
        loop {
            sleep(STALL_TIMEOUT).await;
            let state = self.lock();
            if state.waiting > 0 || state.short_at.is_some_and(|at| at.elapsed() < STALL_TIMEOUT) {
                return;
            }
        }
    }
}

impl Reservation {
    /// Its size.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes its size, even beyond the limit of the pool.
    pub fn resize(&mut self, bytes: usize) {
        let (old, new) = (self.pool.counted(self.bytes), self.pool.counted(bytes));
        self.bytes = bytes;
        if old != new {
            let mut state = self.pool.lock();
            state.used = state.used - old + new;
            if new < old && state.waiting > 0 {
                self.pool.0.released.notify_waiters();
            }
        }
    }

    /// Changes its size if that needs no wait.
    #[must_use]
    pub fn try_resize(&mut self, bytes: usize) -> bool {
        self.try_resize_as(bytes, false)
    }

    /// Like [`Reservation::try_resize`], for memory that lasts. Unlike a request, it can never be larger than the pool.
    #[must_use]
    pub fn try_keep(&mut self, bytes: usize) -> bool {
        let is_counted_whole = self.pool.counted(bytes) == bytes || bytes <= FREE_BYTES_MAX;
        is_counted_whole && self.try_resize(bytes)
    }

    fn try_resize_as(&mut self, bytes: usize, is_first: bool) -> bool {
        let (old, new) = (self.pool.counted(self.bytes), self.pool.counted(bytes));
        if new <= old {
            self.resize(bytes);
            return true;
        }
        let mut state = self.pool.lock();
        let (used, limit) = (state.used - old + new, self.pool.0.limit);
        let has_turn = is_first || state.waiting == 0;
        let bound = if bytes <= SMALL_BYTES_MAX { limit } else { limit / 20 * 19 };
        if used > bound || (bytes > SMALL_BYTES_MAX && !has_turn) {
            state.short_at = Some(Instant::now());
            return false;
        }
        (state.used, self.bytes) = (used, bytes);
        true
    }

    /// Returns the same bytes, which keep this reservation at their size until the last of their slices is dropped.
    #[must_use]
    pub fn attach(mut self, bytes: Bytes) -> Bytes {
        self.resize(bytes.len());
        if bytes.len() <= FREE_BYTES_MAX {
            return bytes;
        }
        Bytes::from_owner(Attached { bytes, _reservation: self })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

struct Attached {
    bytes: Bytes,
    _reservation: Reservation,
}

impl AsRef<[u8]> for Attached {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl<'a> Waiting<'a> {
    fn begin(pool: &'a Pool) -> Self {
        pool.lock().waiting += 1;
        Self(pool)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.lock().waiting -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::pin::pin;
    use tokio::time::timeout;

    const MIB: usize = 1 << 20;

    #[tokio::test]
    async fn large_reservations_take_turns_and_small_ones_pass_them() {
        let pool = Pool::new(10 * MIB, 0);
        let held = pool.reserve(5 * MIB).await;
        let mut first = pin!(pool.reserve(8 * MIB));
        assert!(first.as_mut().now_or_never().is_none());
        assert!(pool.try_reserve(MIB).is_none(), "it has passed one that waits");
        let small = pool.try_reserve(SMALL_BYTES_MAX).unwrap();
        drop(held);
        drop((first.await, small));
        assert_eq!((pool.used_bytes(), pool.waiting()), (0, 0));
    }

    #[tokio::test]
    async fn a_reservation_beyond_the_limit_is_alone_but_for_small_ones() {
        let pool = Pool::new(10 * MIB, 90 * MIB);
        assert!(pool.fits(100 * MIB) && !pool.fits(101 * MIB));
        let _small = pool.reserve(SMALL_BYTES_MAX).await;
        let _largest = pool.reserve(100 * MIB).now_or_never().unwrap();
        assert!(pool.try_reserve(MIB).is_none() && pool.try_reserve(SMALL_BYTES_MAX).is_some());
    }

    #[tokio::test]
    async fn renewals_get_through_a_pool_that_is_overdrawn() {
        let pool = Pool::new(10 * MIB, 0);
        let charges = [pool.charge(8 * MIB), pool.charge(8 * MIB)];
        assert!(pool.try_reserve(FREE_BYTES_MAX).is_some());
        assert!(pool.try_reserve(FREE_BYTES_MAX + 1).is_none());
        let mut within = pin!(pool.until_within_limit());
        assert!(within.as_mut().now_or_never().is_none());
        drop(charges);
        within.await;
    }

    #[tokio::test]
    async fn a_request_that_gives_up_lets_the_next_one_go_on() {
        let pool = Pool::new(10 * MIB, 0);
        let _held = pool.reserve(5 * MIB).await;
        let (mut first, mut next) = (Box::pin(pool.reserve(8 * MIB)), pin!(pool.reserve(MIB)));
        assert!(first.as_mut().now_or_never().is_none() && next.as_mut().now_or_never().is_none());
        drop(first);
        assert_eq!(next.await.bytes(), MIB);
    }

    #[test]
    fn bytes_keep_their_reservation_until_their_last_slice_is_gone() {
        let pool = Pool::new(10 * MIB, 0);
        let slice = pool.charge(2 * MIB).attach(vec![7; MIB].into()).slice(..1);
        assert_eq!(pool.used_bytes(), MIB);
        drop(slice);
        assert_eq!(pool.used_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_may_stall_for_as_long_as_nobody_lacks_memory() {
        let pool = Pool::new(10 * MIB, 0);
        let (_held, mut stalled) = (pool.reserve(9 * MIB).await, pin!(pool.stalled()));
        assert!(timeout(STALL_TIMEOUT * 5 / 4, &mut stalled).await.is_err());
        tokio::select! {
            () = stalled => {}
            _ = pool.reserve(MIB) => panic!("the pool is used up"),
        }
    }
}
