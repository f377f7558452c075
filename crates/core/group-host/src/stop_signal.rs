//! The signal that the node must stop, with the first reason that was given.

use crate::failure::StopReason;
use std::future::Future;
use tokio::sync::watch;
use tokio::task::AbortHandle;

/// The signal that the node must stop. Any thread may set it, and any may wait for it. Clones share it.
#[derive(Clone, Debug)]
pub struct StopSignal {
    reason: watch::Sender<Option<StopReason>>,
}

impl StopSignal {
    pub(crate) fn new() -> Self {
        Self { reason: watch::Sender::new(None) }
    }

    /// Stops the node. Only the first reason is kept.
    pub fn send(&self, reason: StopReason) {
        self.reason.send_if_modified(|kept| {
            let first = kept.is_none();
            if first {
                *kept = Some(reason);
            }
            first
        });
    }

    /// Why the node stops; `None` while it runs.
    pub fn reason(&self) -> Option<StopReason> {
        self.reason.borrow().clone()
    }

    /// Waits until the node stops.
    pub async fn stopped(&self) -> StopReason {
        let mut receiver = self.reason.subscribe();
        loop {
            if let Some(reason) = receiver.borrow_and_update().clone() {
                return reason;
            }
            receiver.changed().await.expect("this holds a sender");
        }
    }

    /// Stops the node if the current thread, called `name`, panics while the guard lives.
    pub(crate) fn watch_thread(&self, name: &'static str) -> PanicGuard {
        PanicGuard { stop_signal: self.clone(), name }
    }

    /// Runs a task that the node needs: its panic stops the node, too.
    pub fn spawn(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> AbortHandle {
        tokio::spawn(self.guard(name, task)).abort_handle()
    }

    /// The same task, whose panic stops the node.
    pub fn guard<F>(&self, name: &'static str, task: F) -> impl Future<Output = ()> + use<F>
    where
        F: Future<Output = ()>,
    {
        let guard = self.watch_thread(name);
        async move {
            let _guard = guard;
            task.await;
        }
    }
}

/// See [`StopSignal::watch_thread`].
#[derive(Debug)]
pub(crate) struct PanicGuard {
    stop_signal: StopSignal,
    name: &'static str,
}

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.stop_signal.send(StopReason::Panicked(self.name));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_reason_counts() {
        let stop_signal = StopSignal::new();
        stop_signal.send(StopReason::Disk("full".to_owned()));
        stop_signal.send(StopReason::Requested);
        assert_eq!(stop_signal.reason(), Some(StopReason::Disk("full".to_owned())));
    }

    #[test]
    fn a_panicking_thread_is_named() {
        let stop_signal = StopSignal::new();
        let guarded = stop_signal.clone();
        let thread = std::thread::spawn(move || {
            let _guard = guarded.watch_thread("apply");
            panic!("on purpose");
        });
        assert!(thread.join().is_err());
        assert_eq!(stop_signal.reason(), Some(StopReason::Panicked("apply")));
    }

    #[tokio::test]
    async fn a_panicking_task_is_named_and_an_aborted_one_is_not() {
        let stop_signal = StopSignal::new();
        stop_signal.spawn("aborted", std::future::pending()).abort();
        stop_signal.spawn("publishing", async {
            tokio::task::yield_now().await;
            panic!("on purpose");
        });
        assert_eq!(stop_signal.stopped().await, StopReason::Panicked("publishing"));
    }
}
