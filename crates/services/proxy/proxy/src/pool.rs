//! Connections to servers that wait for their next request.

use crate::limits::{IDLE_CONNECTIONS_MAX, IDLE_TIMEOUT};
use crate::sender::Sender;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The unused connections to one server, each with the time since when.
type Idle = VecDeque<(Instant, Sender)>;

/// The unused connections of one thread, by server. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Pool(Arc<Mutex<BTreeMap<u64, Idle>>>);

impl Pool {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Idle>> {
        self.0.lock()
    }

    /// Takes the connection that was used last, so that others can expire. If it was idle for longer than `idle_max`, it is closed: the
    /// caller's new one replaces it.
    pub(crate) fn take(&self, server: u64, idle_max: Duration) -> Option<Sender> {
        let mut pool = self.lock();
        let idle = pool.get_mut(&server)?;
        // Some are not ready, because they still send a body that the server did not wait for.
        let place = idle.iter().rposition(|(_, connection)| connection.is_ready())?;
        let (since, connection) = idle.remove(place)?;
        (since.elapsed() <= idle_max).then_some(connection)
    }

    /// Keeps a connection that the server may have seen as idle `since` then.
    pub(crate) fn put(&self, server: u64, connection: Sender, since: Instant) {
        let now = Instant::now();
        let mut pool = self.lock();
        let idle = pool.entry(server).or_default();
        idle.push_back((since, connection));
        let is_expired = |(since, _): &(Instant, Sender)| now - *since > IDLE_TIMEOUT;
        while idle.len() > IDLE_CONNECTIONS_MAX || idle.front().is_some_and(is_expired) {
            idle.pop_front();
        }
    }

    /// Closes connections that were unused for [`IDLE_TIMEOUT`], including those to servers that are gone.
    pub(crate) fn expire(&self) {
        let now = Instant::now();
        self.lock().retain(|_, idle| {
            idle.retain(|(since, it)| now - *since <= IDLE_TIMEOUT && !it.is_closed());
            !idle.is_empty()
        });
    }
}
