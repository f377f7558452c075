//! The results of the checks behind `/livez` and `/readyz`, each of which may be asked for alone.

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use synod_metrics::Text;

/// The results of every check that has run. Only probes and the page lock them, never a call.
#[derive(Debug, Default)]
pub(super) struct Checks(Mutex<BTreeMap<CheckId, Results>>);

/// `livez` or `readyz`, and the name of the check.
type CheckId = (&'static str, &'static str);

#[derive(Debug, Default)]
struct Results {
    /// The newest result.
    good: bool,
    successes: u64,
    errors: u64,
}

impl Checks {
    pub(super) fn count(&self, kind: &'static str, name: &'static str, good: bool) {
        let mut checks = self.lock();
        let results = checks.entry((kind, name)).or_default();
        results.good = good;
        *(if good { &mut results.successes } else { &mut results.errors }) += 1;
    }

    pub(super) fn write(&self, text: &mut Text) {
        let checks = self.lock();
        let metric = "etcd_server_healthcheck";
        text.family(metric, "gauge", "The result of each kind of healthcheck.");
        for ((kind, name), results) in &*checks {
            text.sample(metric, &[("name", name), ("type", kind)], u8::from(results.good));
        }
        let metric = "etcd_server_healthchecks_total";
        text.family(metric, "counter", "The total number of each kind of healthcheck.");
        for ((kind, name), results) in &*checks {
            let counts = [("error", results.errors), ("success", results.successes)];
            // As in etcd, a status is reported once it has occurred.
            for (status, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
                text.sample(metric, &[("name", name), ("status", status), ("type", kind)], count);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<CheckId, Results>> {
        self.0.lock()
    }
}
