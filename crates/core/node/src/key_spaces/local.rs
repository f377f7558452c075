//! What only this node knows of the key spaces: its ports, its restores, and the members' last reports.

use super::health::Reports;
use crate::handle::NodeHandle;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::GroupId;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct LocalKeySpaces {
    /// Where the ports are opened.
    pub(super) listen_hosts: Vec<String>,
    port_problems: Mutex<BTreeMap<GroupId, String>>,
    restores: Mutex<BTreeSet<GroupId>>,
    /// Locked while the members are asked, so that concurrent requests share one round.
    pub(super) reports: tokio::sync::Mutex<Option<Reports>>,
}

impl LocalKeySpaces {
    pub(crate) fn new(listen_hosts: Vec<String>) -> Self {
        Self { listen_hosts, ..Self::default() }
    }

    /// Why the ports of these key spaces are not open.
    pub(crate) fn port_problems(&self) -> MutexGuard<'_, BTreeMap<GroupId, String>> {
        self.port_problems.lock()
    }

    /// The groups that this process is filling from backups.
    pub(super) fn restores(&self) -> MutexGuard<'_, BTreeSet<GroupId>> {
        self.restores.lock()
    }
}

impl NodeHandle {
    /// Notes why the ports of these key spaces cannot be opened, for lists and status. All others are open.
    pub fn set_port_problems(&self, problems: BTreeMap<GroupId, String>) {
        *self.shared.key_spaces.port_problems() = problems;
    }
}
