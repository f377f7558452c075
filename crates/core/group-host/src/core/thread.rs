//! The core's thread: a tokio runtime of its own, for the core and the links to peers.
//!
//! Messages between peers and the core wake no other thread on their way.
//!
//! # Invariants
//! No client's work runs here, so no request delays a heartbeat. Byte streams from peers are
//! accepted here and served elsewhere.

use super::Core;
use crate::stop_signal::StopSignal;
use crate::trace_point;
use std::io;
use std::thread::JoinHandle;
use synod_consensus::StoreId;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;

/// The core's thread. It serves links to peers from the start, and ends with the core, or when this is
/// dropped before it has one.
pub struct CoreThread {
    runtime: Handle,
    begin: oneshot::Sender<Work>,
    thread: JoinHandle<()>,
}

struct Work {
    core: Core,
    store: StoreId,
    stop_signal: StopSignal,
}

impl CoreThread {
    /// Starts the thread and its runtime.
    ///
    /// # Errors
    /// The operating system provides no thread.
    pub fn start() -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (begin, begun) = oneshot::channel();
        let thread = std::thread::Builder::new().name("synod-core".to_owned());
        let thread = thread.spawn(move || run(runtime, begun))?;
        Ok(Self { runtime: handle, begin, thread })
    }

    /// The runtime for the links to peers.
    pub fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Starts the core. Its panic is reported to `stop_signal`.
    pub(crate) fn begin(
        self,
        core: Core,
        store: StoreId,
        stop_signal: StopSignal,
    ) -> JoinHandle<()> {
        let begun = self.begin.send(Work { core, store, stop_signal });
        assert!(begun.is_ok(), "the thread waits for its core");
        self.thread
    }
}

fn run(runtime: Runtime, begun: oneshot::Receiver<Work>) {
    runtime.block_on(async {
        if let Ok(Work { core, store, stop_signal }) = begun.await {
            trace_point::set_node(store);
            let _guard = stop_signal.watch_thread("core");
            // Before the runtime continues its main future, it polls the sockets once more. A task saves that system call.
            if let Err(ended) = tokio::spawn(core.run()).await {
                std::panic::resume_unwind(ended.into_panic());
            }
        }
    });
    // Does not wait for name lookups in progress.
    runtime.shutdown_background();
}
