//! The last answer to each executor's poll, which is repeated if the poll is.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use ballista_core::serde::protobuf::PollWorkResult;

/// By the id of the executor.
#[derive(Default)]
pub(crate) struct LastAnswers {
    executors: Mutex<BTreeMap<String, Arc<LastAnswer>>>,
}

/// The number of a poll, and its answer.
type LastAnswer = tokio::sync::Mutex<Option<(u64, PollWorkResult)>>;

impl LastAnswers {
    pub(crate) fn of(&self, executor: &str) -> Arc<LastAnswer> {
        let mut executors = self.executors.lock().expect("no holder panics");
        executors.entry(executor.to_owned()).or_default().clone()
    }

    /// Removes a lost executor, which will not poll again.
    pub(crate) fn forget(&self, executor: &str) {
        self.executors.lock().expect("no holder panics").remove(executor);
    }
}
