//! What backups read from the cluster, and their records in group 0.

use crate::MemoryMember;
use crate::member::{CLUSTER_ID, CLUSTER_VERSION};
use crate::state::{READABLE, State};
use synod_access::{BackupRecord, BackupSource, PinnedCluster, PinnedService, PinnedState};
use synod_auth::Accounts;
use synod_catalog::{BackupRecords, Copies, Service, is_restore_pending};
use synod_consensus::{GroupId, Protocol};
use synod_mvcc::Reader;

impl State {
    /// Describes the cluster as of `meta`, a state of group 0.
    pub(crate) fn backup_source(&self, meta: &Reader) -> BackupSource {
        let mut services = Vec::new();
        for &service in &self.services {
            if let Some(group) = service.running_groups(meta).expect(READABLE).service {
                services.push((service, group));
            }
        }
        BackupSource {
            cluster: CLUSTER_ID,
            predecessor: None,
            consensus: Protocol::default(),
            cluster_version: CLUSTER_VERSION,
            defaults_version: Some(CLUSTER_VERSION),
            settings: synod_catalog::Settings::default(),
            copies: Copies::default(),
            port_of: None,
            key_spaces: Vec::new(),
            is_restore_pending: is_restore_pending(meta).expect(READABLE),
            services,
        }
    }

    /// Pins the newest state of every group, except those of the `skipped` services. Unlike a node, it does not wait for the
    /// commits over several groups that are under way.
    pub(crate) fn pin(&self, skipped: &[&str]) -> PinnedCluster {
        let source = self.backup_source(&self.meta());
        let services = source
            .services
            .iter()
            .filter(|(service, _)| !skipped.contains(&service.name))
            .map(|(service, group)| self.pin_service(service, *group))
            .collect();
        PinnedCluster {
            source,
            is_one_moment: true,
            accounts: Accounts::default(),
            keys: self.groups[&GroupId::DEFAULT].reader(),
            key_spaces: Vec::new(),
            services,
        }
    }

    fn pin_service(&self, service: &'static Service, service_group: GroupId) -> PinnedService {
        let mut data = Vec::new();
        for group in service.running_groups(&self.meta()).expect(READABLE).data {
            let state: Box<dyn PinnedState> = Box::new(self.groups[&group].reader());
            data.push((group, Some(state)));
        }
        PinnedService { service, state: Ok(self.groups[&service_group].reader()), data }
    }

    pub(crate) fn add_backup_record(&mut self, record: &BackupRecord) {
        let records = BackupRecords::read(&self.meta()).expect(READABLE);
        if let Some(command) = records.add(record) {
            self.change_meta(&command);
        }
    }
}

impl MemoryMember {
    /// The state of group 0 as far as this member has seen it.
    pub(crate) fn known_meta(&self) -> Reader {
        self.state().groups[&GroupId::META].replicas[&self.store].reader.clone()
    }

    pub(crate) fn known_backup_records(&self) -> Vec<BackupRecord> {
        let records = BackupRecords::read(&self.known_meta()).expect(READABLE);
        records.iter().cloned().collect()
    }
}
