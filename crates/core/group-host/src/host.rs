//! A running host: its threads, and how it stops them.

use crate::error::HostError;
use crate::flush_thread::FlushSignal;
use crate::handle::HostHandle;
use crate::queue::Queue;
use crate::trace_point;
use crate::transactions::Transactions;
use std::convert::Infallible;
use std::sync::Arc;
use std::thread::JoinHandle;

/// The threads that run a node's groups. They run until [`Host::close`].
#[derive(Debug)]
pub struct Host {
    pub(crate) handle: HostHandle,
    pub(crate) transactions: Transactions,
    pub(crate) flush: Arc<FlushSignal>,
    pub(crate) end_of_scrub: Arc<Queue<Infallible>>,
    pub(crate) threads: Vec<JoinHandle<()>>,
}

impl Host {
    /// The handle to the groups.
    #[must_use]
    pub fn handle(&self) -> &HostHandle {
        &self.handle
    }

    /// Transactions over several groups.
    #[must_use]
    pub fn transactions(&self) -> &Transactions {
        &self.transactions
    }

    /// Stops every thread, and ends every pending request. Does not wait.
    pub fn close(&self) {
        let shared = &self.handle.shared;
        shared.inbox.stop();
        shared.log.close();
        shared.apply.close();
        shared.snapshots.close();
        self.flush.end();
        self.end_of_scrub.close();
        shared.requests.close();
    }

    /// Takes the threads, to wait for them after [`Host::close`].
    pub fn take_threads(&mut self) -> Vec<JoinHandle<()>> {
        std::mem::take(&mut self.threads)
    }

    /// Starts a thread whose panic stops the node. If that fails, stops the others.
    pub(crate) fn spawn(
        &mut self,
        name: &'static str,
        work: impl FnOnce() + Send + 'static,
    ) -> Result<(), HostError> {
        let stop_signal = self.handle.stop_signal().clone();
        let store = self.handle.config().store;
        let guarded = move || {
            trace_point::set_node(store);
            let _guard = stop_signal.watch_thread(name);
            work();
        };
        let builder = std::thread::Builder::new().name(format!("synod-{name}"));
        match builder.spawn(guarded) {
            Ok(thread) => {
                self.threads.push(thread);
                Ok(())
            }
            Err(error) => {
                self.close();
                Err(HostError::System(error))
            }
        }
    }
}
