//! Sets a machine up as the first member of a restored cluster:
//!
//! 1. [`MachineFlags::resolve`](crate::MachineFlags::resolve) checks the machine.
//! 2. [`RestoredMachine::new`] adds the CAs and settings of the backup.
//! 3. The caller restores the data directory, with the users.
//! 4. [`RestoredMachine::finish`] does the rest of what `synod init` does. The node writes the CAs back to group 0 at its first start.

use crate::install::{self, PRIVATE_DIRECTORY};
use crate::launch::launch;
use crate::{Machine, Summary, incomplete};
use std::pin::Pin;
use synod_cli::Global;
use synod_cli::problem::Problem;
use synod_setup::{CLUSTER_KEY, ClusterRecord, Error, Moment, NameConstraints, Port};

/// The CAs and settings in a backup.
#[derive(Debug)]
pub struct SavedSetup {
    record: ClusterRecord,
}

impl crate::MachineFlags {
    /// The services that the operator lets sagas call.
    #[must_use]
    pub fn saga_urls(&self) -> Option<&str> {
        self.set.iter().rev().find_map(|setting| setting.strip_prefix("saga-urls="))
    }
}

impl SavedSetup {
    /// New CAs for a backup that has none.
    ///
    /// # Errors
    /// No key can be generated.
    pub fn generate() -> Result<Self, Problem> {
        let names = NameConstraints::of(&[]).map_err(incomplete)?;
        let record = ClusterRecord::generate(names, Vec::new(), Moment::now().seconds);
        Ok(Self { record: record.map_err(incomplete)? })
    }

    /// Whether the configuration of every node names services for sagas.
    #[must_use]
    pub fn has_saga_urls(&self) -> bool {
        self.record.settings.iter().any(|setting| setting.starts_with("saga-urls="))
    }

    /// Reads the records that the cluster had below `setup/`, with their whole keys. Returns `None` if it had no built-in CAs.
    ///
    /// # Errors
    /// A record is damaged.
    pub fn of_records<K: AsRef<[u8]>, V: AsRef<[u8]>>(
        records: &[(K, V)],
    ) -> Result<Option<Self>, Problem> {
        let found = records.iter().find(|(key, _)| key.as_ref() == CLUSTER_KEY.as_bytes());
        let decoded = found.map(|(_, value)| ClusterRecord::decode(value.as_ref()));
        let record = decoded.transpose().map_err(|error| Problem::Refused(error.to_string()))?;
        Ok(record.map(|record| Self { record }))
    }
}

/// A machine with the configuration and the CAs that it will have.
#[derive(Debug)]
pub struct RestoredMachine {
    /// The machine.
    pub machine: Machine,
    /// The CAs and settings of the new cluster; `None` if the operator brings the certificates.
    pub record: Option<ClusterRecord>,
    keeps_ca: bool,
}

impl RestoredMachine {
    /// Clients keep their CA file, unless that CA may not sign for this machine. The cluster then gets a new one. Writes nothing.
    ///
    /// # Errors
    /// The saved settings do not fit the machine.
    pub fn new(
        machine: &Machine,
        SavedSetup { record: saved }: SavedSetup,
    ) -> Result<Self, Problem> {
        let host = machine.client_host();
        let keeps_ca = saved.signing(Port::Clients).names.permits(&host);
        let now = Moment::now().seconds;
        let record = if keeps_ca { saved.restored(now) } else { widened(saved, &host, now) };
        let mut record = record.map_err(|error| Problem::Refused(error.to_string()))?;
        // The data directory has the protocol, which the restore may have changed.
        record.settings.retain(|setting| !setting.starts_with("consensus="));
        let machine = machine.with_shared(&record.settings);
        let machine = machine.map_err(|problem| Problem::Refused(problem.reason().to_owned()))?;
        Ok(Self { machine, record: Some(record), keeps_ca })
    }

    /// For a machine that has the operator's certificates.
    ///
    /// # Errors
    /// Its flags do not fit each other.
    pub fn with_own_certificates(machine: &Machine) -> Result<Self, Problem> {
        Ok(Self { machine: machine.with_shared(&[])?, record: None, keeps_ca: true })
    }

    /// Writes `pki/`, the configuration and the profile, and starts the node unless `--no-start` is set. The caller must have
    /// closed the data directory.
    #[must_use]
    pub fn finish<'a>(
        &'a self,
        global: &'a Global,
    ) -> Pin<Box<dyn Future<Output = Result<Summary, Problem>> + 'a>> {
        let Self { machine, record, keeps_ca } = self;
        Box::pin(async move {
            let authorities = match (record, &machine.flags.certificates) {
                (Some(record), _) => {
                    let pki = machine.directories.pki();
                    install::create_directory(pki.path(), PRIVATE_DIRECTORY)?;
                    pki.save_mirror(record).map_err(incomplete)?;
                    record.trusted(Port::Clients).concat()
                }
                (None, own) => {
                    own.as_ref().expect("it has the operator's certificates").authorities()?
                }
            };
            install::configure(machine, &authorities)?;
            let mut summary = launch(machine, global).await?;
            if !keeps_ca {
                summary.advise(format!(
                    "The old CA may not sign for {}, so clients need the new CA file. If the other machines\n\
                     have new addresses too, permit them first with `synod ca rotate --names`, and invite them anew.",
                    machine.client_host()
                ));
            }
            if record.is_none() {
                summary.advise("Each other machine needs certificates of its own: give `synod join` their directory with --certs.");
            }
            summary.advise("Root's password is the old one.");
            Ok(summary)
        })
    }
}

/// New CAs, which may also sign for `host`.
fn widened(saved: ClusterRecord, host: &str, now: u64) -> Result<ClusterRecord, Error> {
    let mut names = saved.signing(Port::Clients).names.subtrees().to_vec();
    names.push(host.parse().map_err(Error::Refused)?);
    ClusterRecord::generate(NameConstraints::of(&names)?, saved.settings, now)
}
