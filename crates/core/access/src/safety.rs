//! Lets the layers below monitoring use its verdict on members: the readiness probe, and the removal of a member.

use crate::CallFuture;
use std::sync::{Arc, OnceLock, Weak};

/// Collects the members' reports, and judges them by [`synod_catalog::Survey::verdicts`].
pub trait Judge: Send + Sync + 'static {
    /// Why this member has not been complete since its node started; `None` once it was.
    fn incompleteness(self: Arc<Self>) -> CallFuture<Option<String>>;

    /// Why no client that verifies certificates can connect to this member; `None` if they can.
    fn expired_certificate(&self) -> Option<String>;

    /// What the removal of a member would put at risk; `None` if nothing.
    fn risk_of_removal(self: Arc<Self>, member: u64) -> CallFuture<Option<String>>;
}

/// The judge of a node. Clones share it. The reference is weak, because the judge refers to the node.
#[derive(Clone, Debug, Default)]
pub struct SharedJudge(Arc<OnceLock<Weak<dyn Judge>>>);

impl SharedJudge {
    /// A node does this before it serves administrators. Only the first call counts.
    pub fn install(&self, judge: Weak<dyn Judge>) {
        self.0.get_or_init(|| judge);
    }

    /// `None` on a node without monitoring.
    #[must_use]
    pub fn get(&self) -> Option<Arc<dyn Judge>> {
        self.0.get()?.upgrade()
    }
}
