//! What a restored cluster takes over besides the data: users, secrets, settings and the protocol.

use super::groups::accounts;
use crate::{ClusterRestore, Error};
use bytes::Bytes;
use synod_auth::Accounts;
use synod_backup::{Manifest, Record};
use synod_catalog::{Copies, Inherited, Settings};
use synod_consensus::Protocol;
use synod_node::bootstrap::RestoredFrom;
use synod_node::{ClusterId, FirstMember};

/// The setting with the services that sagas may call.
const SAGA_URLS: &str = "saga-urls";
const ALERT_URLS: [&str; 2] = ["alert-webhook", "heartbeat-url"];

/// The addresses that a new cluster inherits. The original may still use them, so only a live cluster does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OutsideAddresses {
    /// Those of the services that sagas call.
    pub of_sagas: bool,
    /// Those for alerts.
    pub of_alerts: bool,
}

impl ClusterRestore<'_> {
    /// The settings of the new cluster. The operator's services replace the saved ones also for the members that join.
    #[must_use]
    pub fn settings(&self) -> Settings {
        let mut settings = settings_of(self.backup.manifest());
        if let Some(urls) = &self.saga_urls
            && settings.0.remove(SAGA_URLS).is_some()
            && !urls.is_empty()
        {
            settings.0.insert(SAGA_URLS.to_owned(), urls.clone());
        }
        settings
    }

    /// What waits until the cluster is declared the live one.
    #[must_use]
    pub fn outside_addresses(&self) -> OutsideAddresses {
        let has_setting = settings_of(self.backup.manifest()).get(SAGA_URLS).is_some();
        OutsideAddresses {
            of_sagas: (has_setting || self.configures_saved_saga_urls) && self.saga_urls.is_none(),
            of_alerts: self
                .secrets
                .settings()
                .any(|(key, _)| ALERT_URLS.iter().any(|name| key.ends_with(name.as_bytes()))),
        }
    }

    /// The users of the new cluster.
    ///
    /// # Errors
    /// They cannot be read, or [`ClusterRestore::master_secret`] is not theirs.
    pub fn accounts(&self) -> Result<Accounts, Error> {
        let mut accounts = accounts(self.backup, self.backup.manifest().first())?;
        if let Some(secret) = &self.master_secret {
            if !accounts.restore_master_secret(secret.clone()) {
                return Err(Error::Refused(
                    "the access keys of this backup were not derived from the secret in --key-secret-file: it is of another \
                     cluster, or of another time. Give the right file, or omit the flag and create the keys anew"
                        .to_owned(),
                ));
            }
        } else if let Some(secret) = self.secrets.master_secret() {
            // It was read together with these accounts, so it matches their keys.
            let _ = accounts.restore_master_secret(secret);
        }
        Ok(accounts)
    }

    /// The record of group 0 that keeps the cluster from using its outside addresses.
    pub(super) fn waiting_record(&self) -> Option<Record> {
        let OutsideAddresses { of_sagas, of_alerts } = self.outside_addresses();
        let value = if self.saga_urls.is_some() { Inherited::ONLY_ALERTS } else { Bytes::new() };
        (of_sagas || of_alerts).then_some((Inherited::OutsideAddresses.key(), value))
    }

    /// The member begins as that of a copy, whatever its role will be.
    pub(super) fn first_member(&self) -> Result<FirstMember, Error> {
        let manifest = self.backup.manifest();
        let mut records = self.secrets.records();
        if has_five_copies(manifest) {
            records.push((Inherited::FiveCopies.key(), Bytes::new()));
        }
        records.extend(self.settings().records());
        records.extend(self.waiting_record());
        let defaults_version =
            manifest.cluster.settings.as_ref().map(|saved| saved.defaults_version);
        Ok(FirstMember {
            accounts: self.accounts()?,
            consensus: self.consensus()?,
            restored_from: RestoredFrom {
                backup: self.backup.fingerprint(),
                cluster: ClusterId(manifest.origin().id_for_clients()),
            },
            awaits_files: self.restores_files()?,
            lacks_files: self.omissions.files && manifest.mentions_files(),
            records,
            defaults_version: defaults_version.filter(|version| *version > 0),
            inventories: self.inventories.clone(),
            ..self.member.first_member()
        })
    }

    fn consensus(&self) -> Result<Protocol, Error> {
        match (self.member.consensus, &self.backup.manifest().cluster.consensus) {
            (None, Some(saved)) => saved.parse().map_err(|_| {
                Error::Refused(format!(
                    "the backup names the protocol {saved}: choose one with --consensus"
                ))
            }),
            (chosen, _) => Ok(chosen.unwrap_or_default()),
        }
    }
}

fn settings_of(manifest: &Manifest) -> Settings {
    Settings::of_lines(manifest.cluster.settings.iter().flat_map(|saved| &saved.shared))
}

/// Whether the cluster of a backup kept five copies.
#[must_use]
pub fn has_five_copies(manifest: &Manifest) -> bool {
    let copies = manifest.cluster.settings.as_ref().map(|saved| u64::from(saved.copies));
    copies.and_then(Copies::of_count) == Some(Copies::Five)
}
