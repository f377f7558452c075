//! The warnings about the quotas of topics, tables and buckets. Health shows those of the last measurement, so it measures nothing.

use crate::limits::MEASUREMENT_GRACE;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use synod_service::growth::Growth;
use synod_service::quota::nearly_full;
use synod_service::{Finding, RunningServices};

/// The warnings of each service, by its position in the node's list.
#[derive(Debug, Default)]
pub(super) struct QuotaWarnings(Mutex<BTreeMap<usize, Vec<Finding>>>);

impl QuotaWarnings {
    /// Measures all objects that have a quota, and returns their sizes in bytes. A service that does not respond keeps its warnings.
    pub(super) async fn refresh(
        &self,
        services: &RunningServices,
        growth: &Growth,
    ) -> Vec<(String, u64)> {
        let mut sizes = Vec::new();
        for (position, uses) in services.quota_uses(MEASUREMENT_GRACE).await.into_iter().enumerate()
        {
            let Some(uses) = uses else { continue };
            self.by_service().insert(position, nearly_full(&uses, growth));
            sizes.extend(uses.into_iter().map(|quota| (quota.warning.object, quota.used_bytes)));
        }
        sizes
    }

    pub(super) fn current(&self) -> Vec<Finding> {
        self.by_service().values().flatten().cloned().collect()
    }

    fn by_service(&self) -> MutexGuard<'_, BTreeMap<usize, Vec<Finding>>> {
        self.0.lock()
    }
}
