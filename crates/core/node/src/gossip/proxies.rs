//! Proxies that report to this member or to another one.

use crate::limits::PROXIES_MAX;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::time::Duration;
use synod_access::{BroadcastMessage, NodeView, PROXIES_TOPIC, PROXY_REPORT_INTERVAL, ProxyReport};
use tokio::time::Instant;

/// A proxy that says nothing for so long is gone. A single report may be lost.
const SILENCE_MAX: Duration = Duration::from_secs(3 * PROXY_REPORT_INTERVAL.as_secs());

/// The last report of each, with the time.
#[derive(Debug, Default)]
pub(crate) struct Proxies(Mutex<BTreeMap<u64, (Instant, ProxyReport)>>);

impl Proxies {
    /// The proxies that are there.
    fn present(&self, now: Instant) -> MutexGuard<'_, BTreeMap<u64, (Instant, ProxyReport)>> {
        let mut known = self.0.lock();
        known.retain(|_, (heard_at, _)| now.duration_since(*heard_at) < SILENCE_MAX);
        known
    }

    /// Takes note of a message if it is a report.
    pub(super) fn hear(&self, now: Instant, message: &BroadcastMessage) {
        if message.topic != PROXIES_TOPIC {
            return;
        }
        let Ok(report) = ProxyReport::decode(message.content.clone()) else { return };
        let mut known = self.present(now);
        if known.len() < PROXIES_MAX || known.contains_key(&report.id) {
            known.insert(report.id, (now, report));
        }
    }

    pub(super) fn view(&self, now: Instant) -> Vec<NodeView> {
        let view = |(_, report): &(Instant, ProxyReport)| NodeView {
            id: report.id,
            name: report.name.clone(),
            is_alive: true,
            is_unable: false,
            zone: String::new(),
            release: report.release.clone(),
            load_percent: report.load_percent,
            unreached: report.left_out.clone(),
            service: report.service.clone(),
        };
        self.present(now).values().map(view).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(id: u64) -> BroadcastMessage {
        let content = ProxyReport { id, ..ProxyReport::default() }.encode();
        BroadcastMessage { topic: PROXIES_TOPIC.to_owned(), content }
    }

    #[test]
    fn a_proxy_is_there_while_it_reports() {
        let (proxies, begun) = (Proxies::default(), Instant::now());
        let ids = |now| proxies.view(now).iter().map(|it| it.id).collect::<Vec<_>>();
        proxies.hear(begun, &BroadcastMessage { topic: "other".to_owned(), ..report(1) });
        proxies.hear(begun, &report(1));
        proxies.hear(begun, &report(2));
        proxies.hear(begun + SILENCE_MAX / 2, &report(2));
        assert_eq!(ids(begun + SILENCE_MAX / 2), [1, 2]);
        assert_eq!(ids(begun + SILENCE_MAX), [2]);
    }

    #[test]
    fn there_is_space_for_so_many_only() {
        let (proxies, now) = (Proxies::default(), Instant::now());
        (0..=PROXIES_MAX as u64).for_each(|id| proxies.hear(now, &report(id)));
        assert_eq!(proxies.view(now).len(), PROXIES_MAX);
    }
}
