//! The last answer to each executor's poll, which is repeated if the poll is.

use std::collections::BTreeMap;
use std::sync::Arc;

use ballista_core::serde::protobuf::PollWorkResult;
use parking_lot::Mutex;

/// By the id of the executor.
#[derive(Default)]
pub(crate) struct LastAnswers {
    executors: Mutex<BTreeMap<String, Arc<LastAnswer>>>,
}

/// The number of a poll, and its answer.
type LastAnswer = tokio::sync::Mutex<Option<(u64, PollWorkResult)>>;

impl LastAnswers {
    pub(crate) fn of(&self, executor: &str) -> Arc<LastAnswer> {
        let mut executors = self.executors.lock();
        executors.entry(executor.to_owned()).or_default().clone()
    }

    /// Removes a lost executor, which will not poll again.
    pub(crate) fn forget(&self, executor: &str) {
        self.executors.lock().remove(executor);
    }
}
