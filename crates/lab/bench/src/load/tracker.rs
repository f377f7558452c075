//! Stops loads whose futures are dropped, and waits for their requests in flight. A write that is
//! abandoned instead could arrive after the keys have been deleted.

use tokio::sync::watch;

/// Tracks the loads of a benchmark.
#[derive(Default)]
pub(crate) struct Tracker(watch::Sender<()>);

/// Held by the future of a load. Dropping it stops the load.
pub(super) struct StopOnDrop {
    _sender: watch::Sender<()>,
}

/// Shared by the tasks of a load. The load has ended when it is dropped.
pub(super) struct Running {
    stop: watch::Receiver<()>,
    _tracked: watch::Receiver<()>,
}

impl Tracker {
    pub(super) fn begin(&self) -> (StopOnDrop, Running) {
        let (sender, stop) = watch::channel(());
        (StopOnDrop { _sender: sender }, Running { stop, _tracked: self.0.subscribe() })
    }

    /// Waits until every load has ended.
    pub(crate) async fn ended(&self) {
        self.0.closed().await;
    }
}

impl Running {
    /// Returns whether the load must send no further operation.
    pub(super) fn is_stopped(&self) -> bool {
        self.stop.has_changed().is_err()
    }
}
