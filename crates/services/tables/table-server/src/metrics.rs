//! The metrics of tables. They name no table, because users may see only their own.

use crate::Tables;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use synod_metrics::Text;
use synod_service::Leader;
use synod_table_rules::{Cluster, Size};

/// What the background work of this node has done and measured.
#[derive(Default)]
pub(crate) struct Counters {
    moves: AtomicU64,
    expired_items: AtomicU64,
    /// The size of all tables at this node's last survey. It is current only while the node leads the catalog.
    size: Mutex<Size>,
}

impl Counters {
    pub(crate) fn count_move(&self) {
        self.moves.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn count_expired(&self, items: u64) {
        self.expired_items.fetch_add(items, Ordering::Relaxed);
    }

    pub(crate) fn set_size(&self, size: Size) {
        *self.size.lock() = size;
    }
}

impl Tables {
    /// Writes the metrics, unless the cluster has never had a table.
    pub fn write_metrics(&self, text: &mut Text) {
        let Ok(groups) = self.node.groups() else { return };
        let Some(catalog) = groups.service else { return };
        let counters = &self.node.shared.counters;
        text.single(
            "synod_table_moves_total",
            "counter",
            "Moves of shards that this member has begun.",
            counters.moves.load(Ordering::Relaxed),
        );
        text.single(
            "synod_table_expired_items_total",
            "counter",
            "Items that this member has deleted by their time to live.",
            counters.expired_items.load(Ordering::Relaxed),
        );
        if Leader::of(&self.node.access_to(catalog)).is_some() {
            self.write_cluster_metrics(text);
        }
    }

    /// Writes the gauges of the whole cluster, which only the leader of the catalog reports.
    fn write_cluster_metrics(&self, text: &mut Text) {
        let Ok(entries) = self.as_node().entries() else { return };
        let busy = entries.iter().filter(|entry| entry.table.is_busy()).count();
        let size = *self.node.shared.counters.size.lock();
        text.single("synod_tables", "gauge", "Tables of the cluster.", entries.len() as u64);
        text.single(
            "synod_tables_busy",
            "gauge",
            "Tables with a move or a backfill in progress.",
            busy as u64,
        );
        text.single("synod_table_items", "gauge", "Items of all tables.", size.items);
        text.single(
            "synod_table_bytes",
            "gauge",
            "Estimated size of the items of all tables.",
            size.bytes,
        );
    }
}
