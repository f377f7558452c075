//! Removes this node's map outputs once their job no longer runs.
//!
//! The node asks the leader, and the leader sends no order. So one rule covers every end of a job, also one that happens while
//! this node is cut off, or under another leader.

use synod_access::Context;
use synod_consensus::GroupId;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tonic::{Code, Request};

use super::Gateway;
use crate::mapreduce::MapStore;
use crate::mapreduce::limits::RETENTION_CHECK_INTERVAL;
use crate::wire::JobName;
use crate::wire::job::State;
use crate::wire::jobs_server::Jobs;

impl Gateway {
    /// Never returns.
    pub(crate) async fn remove_unused_map_outputs(self, outputs: MapStore) {
        loop {
            sleep(RETENTION_CHECK_INTERVAL).await;
            for job in outputs.jobs() {
                if self.has_stopped(&job).await {
                    let outputs = outputs.clone();
                    // The next check finds what remains.
                    let _removed = spawn_blocking(move || outputs.remove(&job)).await;
                }
            }
        }
    }

    /// Returns `false` if no leader answers: the next one may continue the job.
    async fn has_stopped(&self, job: &str) -> bool {
        let mut request = Request::new(JobName { id: job.to_owned() });
        let node = self.inner.access_control.as_node(Context::new(GroupId::DEFAULT));
        request.extensions_mut().insert(node);
        match self.show(request).await {
            Ok(job) => job.get_ref().state() != State::Running,
            Err(status) => status.code() == Code::NotFound,
        }
    }
}
