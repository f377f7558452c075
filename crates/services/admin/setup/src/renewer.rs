//! The task of each member that follows the cluster's CAs, renews its certificates, and advances a rotation.

use crate::limits::{CA_WARNING_SECONDS, CHECK_INTERVAL, CHECK_INTERVAL_MIN, DAY_SECONDS};
use crate::records::Records;
use crate::{ClusterRecord, Error, Hosts, Moment, PUBLIC, Pki, Port, replace_file};
use parking_lot::{Mutex, MutexGuard};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use synod_access::{Access, FindingKind, Live, MemberProblem};
use synod_metrics::Text;
use synod_tls::HostSigner;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::debug;

const CERTIFICATE_NOT_RENEWED: FindingKind = FindingKind::new("certificate-not-renewed");
const HOST_NOT_CERTIFIED: FindingKind = FindingKind::new("host-not-certified");
const CA_EXPIRING: FindingKind = FindingKind::new("ca-expiring");
const AUTHENTICATION_DISABLED: FindingKind = FindingKind::new("authentication-disabled");

/// The published file with the CAs that clients should trust.
pub const CA_FILE: &str = "ca.pem";

/// The published file with the client URLs of all members, this one first.
pub const ENDPOINTS_FILE: &str = "endpoints";

/// What a member's certificates are for, and where they are.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RenewerOptions {
    /// Their directory.
    pub pki: Pki,
    /// Their hosts.
    pub hosts: Hosts,
    /// Where to keep [`CA_FILE`] and [`ENDPOINTS_FILE`] current, for clients on this machine.
    pub publish_directory: Option<PathBuf>,
}

impl RenewerOptions {
    fn hosts_with(&self, further: &Live<Vec<String>>) -> Hosts {
        let mut hosts = self.hosts.clone();
        hosts.clients.extend(further.get());
        hosts
    }
}

/// Keeps the certificates of one member valid.
pub struct Renewer {
    options: RenewerOptions,
    /// The hosts for clients that the cluster's settings add.
    further_hosts: Live<Vec<String>>,
    /// The last confirmed record. The local replica can be older after a start.
    record: Mutex<Option<ClusterRecord>>,
    renewals: AtomicU64,
}

impl Renewer {
    /// Renews what is due, before the node loads its certificates.
    ///
    /// # Errors
    /// The directory was never set up, or cannot be used.
    pub fn open(
        options: RenewerOptions,
        further_hosts: Live<Vec<String>>,
    ) -> Result<Arc<Self>, Error> {
        let (pki, hosts) = (&options.pki, &options.hosts_with(&further_hosts));
        let record = pki.mirror()?;
        let renewals = match &record {
            Some(record) => pki.refresh(record, hosts, Moment::now())?,
            None if pki.peer_authorities().exists() => 0,
            None => {
                return Err(Error::Refused(format!(
                    "{} has no certificates: check that the right disk is mounted, or set this machine up with \
                     `synod init` or `synod join`. After a restore from a directory, repeat that with --new-cas",
                    pki.path().display()
                )));
            }
        };
        Ok(Arc::new(Self {
            options,
            further_hosts,
            record: Mutex::new(record),
            renewals: renewals.into(),
        }))
    }

    /// Runs as long as the node. `meta` is the node's access to group 0. `reload` returns once the ports use the current files.
    pub async fn run(self: Arc<Self>, meta: Access, reload: impl Fn() + Clone + Send + 'static) {
        let mut changed = meta.revision_changed().ok();
        loop {
            let hosts_changed = self.further_hosts.changed();
            let followed = self.follow(&meta).await;
            let is_applied = self.apply(&meta, reload.clone()).await;
            let done = match followed {
                Ok(()) if is_applied => self.acknowledge(&meta).await,
                followed => followed,
            };
            sleep(CHECK_INTERVAL_MIN).await;
            match (done, &mut changed) {
                (Err(error), _) => debug!("cannot follow the built-in CAs yet: {error}"),
                (Ok(()), None) => changed = meta.revision_changed().ok(),
                (Ok(()), Some(changed)) => tokio::select! {
                    _ = changed.changed() => {}
                    () = hosts_changed => {}
                    () = meta.environment().clock.sleep(CHECK_INTERVAL) => {}
                },
            }
        }
    }

    fn record(&self) -> MutexGuard<'_, Option<ClusterRecord>> {
        self.record.lock()
    }

    /// Adopts the cluster's record. The first member of a new or restored cluster writes its own.
    async fn follow(&self, meta: &Access) -> Result<(), Error> {
        let own = self.record().clone();
        if Records::read(&meta.reader_now()?)?.cluster != own {
            let confirmed = Records::update(meta, |records| {
                records.cluster = records.cluster.take().or_else(|| own.clone());
                Ok(records.cluster.clone())
            });
            let confirmed = confirmed.await?;
            *self.record() = confirmed;
        }
        Ok(())
    }

    /// Returns whether the ports use the record.
    async fn apply(self: &Arc<Self>, meta: &Access, reload: impl Fn() + Send + 'static) -> bool {
        let Some(record) = self.record().clone() else { return false };
        let (this, meta) = (Arc::clone(self), meta.clone());
        let applied = spawn_blocking(move || {
            let RenewerOptions { pki, publish_directory, .. } = &this.options;
            let hosts = &this.options.hosts_with(&this.further_hosts);
            let stepped_seconds = meta.environment().clock.stepped().as_secs();
            let published = publish_directory.as_ref().map(|it| publish(it, &record, &meta));
            let signed = pki.refresh(&record, hosts, Moment { stepped_seconds, ..Moment::now() });
            reload();
            this.renewals.fetch_add(*signed.as_ref().unwrap_or(&0), Ordering::Relaxed);
            let is_applied = signed.is_ok();
            report(&meta, &record, hosts, signed.and(published.transpose()).err());
            is_applied
        });
        applied.await.unwrap_or(false)
    }

    /// Records that this member uses its record. The last member to do so takes the next step of a rotation.
    async fn acknowledge(&self, meta: &Access) -> Result<(), Error> {
        let Some(version) = self.record().as_ref().map(|it| it.version) else { return Ok(()) };
        let change = |records: &mut Records| {
            let members = meta.members();
            records.applied.insert(meta.identity().member_id, version);
            records.applied.retain(|id, _| members.iter().any(|member| member.id == *id));
            if !members.is_empty() && records.waiting_for(&members).is_empty() {
                records.cluster()?.advance_peers();
            }
            Ok(())
        };
        // An idle member asks no other one.
        let local = Records::read(&meta.reader_now()?)?;
        let mut wanted = local.clone();
        change(&mut wanted)?;
        if wanted == local { Ok(()) } else { Records::update(meta, change).await }
    }

    /// Writes its part of `/metrics`.
    pub fn write_metrics(&self, text: &mut Text) {
        let help = "Certificates that this member has signed for itself with the built-in CAs.";
        let renewals = self.renewals.load(Ordering::Relaxed);
        text.single("synod_certificate_renewals_total", "counter", help, renewals);
        let Some(record) = &*self.record() else { return };
        let help = "When the built-in CA for clients expires, since 1970.";
        let expires_at = record.signing(Port::Clients).expires_at;
        text.single("synod_ca_expiry_timestamp_seconds", "gauge", help, expires_at);
        let help = "Whether a rotation of the built-in CAs is unfinished.";
        text.single("synod_ca_rotating", "gauge", help, u64::from(record.is_rotating()));
    }
}

/// Covers `BUCKET.localhost`. OpenSSL and webpki accept no wildcard before a single label, so `*.localhost` would not.
impl HostSigner for Renewer {
    fn sign(&self, host: &str, public_key: &[u8]) -> Option<String> {
        if !host.ends_with(".localhost") {
            return None;
        }
        let issuer = self.record().as_ref()?.signing(Port::Clients).clone();
        issuer.sign(public_key, &[host.to_owned()], Moment::now().seconds).ok()
    }
}

fn publish(directory: &Path, record: &ClusterRecord, meta: &Access) -> Result<(), Error> {
    replace_file(&directory.join(CA_FILE), &record.trusted(Port::Clients).concat(), PUBLIC)?;
    let mut members = meta.members();
    members.sort_by_key(|member| member.id != meta.identity().member_id);
    let urls: Vec<String> = members.into_iter().flat_map(|member| member.client_urls).collect();
    if !urls.is_empty() {
        replace_file(&directory.join(ENDPOINTS_FILE), &(urls.join(",") + "\n"), PUBLIC)?;
    }
    Ok(())
}

/// Whether an administrator has disabled authentication. A node that knows no users yet refuses all clients.
fn is_open(meta: &Access) -> bool {
    let accounts = (!meta.checks_rights()).then(|| meta.known_accounts());
    accounts.is_some_and(|it| !it.is_new() && !it.settings().enabled)
}

/// Raises and clears the findings of health.
fn report(meta: &Access, record: &ClusterRecord, hosts: &Hosts, failure: Option<Error>) {
    let problems = &meta.environment().problems;
    let set = |kind, text: Option<String>, remedy| match text {
        Some(text) => problems.raise(MemberProblem { kind, text, remedy, ..Default::default() }),
        None => problems.clear(kind, ""),
    };
    let issuer = record.signing(Port::Clients);
    set(
        CERTIFICATE_NOT_RENEWED,
        failure.map(|error| format!("The node cannot keep its certificates current: {error}.")),
        "Let the node's user write there, or free disk space. The node retries by itself.",
    );
    let outside = hosts.clients.iter().find(|host| !issuer.names.permits(host));
    set(
        HOST_NOT_CERTIFIED,
        outside.map(|host| {
            format!("The node's certificate lacks {host}, for which the CA may not sign.")
        }),
        "Use another host, or permit this one with `synod ca rotate --names`.",
    );
    let seconds_left = issuer.expires_at.saturating_sub(Moment::now().seconds);
    set(
        CA_EXPIRING,
        (seconds_left < CA_WARNING_SECONDS)
            .then(|| format!("The CA for clients expires in {} days.", seconds_left / DAY_SECONDS)),
        "Run `synod ca rotate`.",
    );
    set(
        AUTHENTICATION_DISABLED,
        is_open(meta)
            .then(|| "The node gives full access to everybody who can connect.".to_owned()),
        "Run `synod auth enable`.",
    );
}
