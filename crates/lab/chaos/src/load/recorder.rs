//! Times requests, and collects the history.

use super::node_client::NodeClient;
use crate::{History, KEYS, Operation, Request, Revision, Version, Watch};
use parking_lot::{Mutex, MutexGuard};
use std::time::Instant;

pub(super) struct Recorder {
    pub(super) began: Instant,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    history: History,
    last_value: u64,
    /// For each key, the last change that a response has shown.
    last_revisions: [Revision; KEYS],
}

impl Recorder {
    pub(super) fn new() -> Self {
        Self { began: Instant::now(), state: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(super) fn new_value(&self) -> u64 {
        let mut state = self.state();
        state.last_value += 1;
        state.last_value
    }

    pub(super) fn last_revision_of(&self, key: usize) -> Revision {
        self.state().last_revisions[key]
    }

    /// Sends and records a request, and returns the revision of its response. The caller must not cancel
    /// it, or a write would be missing from the history.
    pub(super) async fn execute(&self, node: &NodeClient, request: Request) -> Option<Revision> {
        let began = self.began.elapsed();
        let outcome = node.execute(request).await;
        let (ended, revision) = (self.began.elapsed(), outcome.revision());
        let operation = Operation { node: node.index, began, ended, request, outcome };
        let mut state = self.state();
        for version in operation.versions_read().iter().chain(&operation.acknowledged()) {
            let last = &mut state.last_revisions[version.key];
            *last = version.revision.max(*last);
        }
        state.history.operations.push(operation);
        revision
    }

    /// Records a new stream, and returns its number.
    pub(super) fn begin_watch(&self, node: usize, from: Revision) -> usize {
        let watches = &mut self.state().history.watches;
        watches.push(Watch { node, from, events: Vec::new() });
        watches.len() - 1
    }

    pub(super) fn record_event(&self, stream: usize, event: Version) {
        self.state().history.watches[stream].events.push(event);
    }

    pub(super) fn take_history(&self) -> History {
        std::mem::take(&mut self.state().history)
    }
}
