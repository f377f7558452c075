//! The directory `pki/` of a member: its mirror of the CAs, and its certificates.

use crate::checksum::{self, Checksum, with_checksum};
use crate::limits::{BACKDATE_SECONDS, RENEWAL_AGE_SECONDS};
use crate::records::encode;
use crate::{Authority, ClusterRecord, Error, NodeKey, PRIVATE, replace_file};
use rcgen::KeyPair;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use synod_tls::Identity;
use tracing::info;

const DIRECTORY: &str = "pki";
const MIRROR_FILE: &str = "cluster.json";
const ENROLLMENT_KEY_FILE: &str = "enrollment.key";

/// Who connects to a port.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Port {
    /// Clients of any protocol.
    Clients,
    /// Other members.
    Peers,
}

impl Port {
    /// As in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Clients => "clients",
            Self::Peers => "peers",
        }
    }
}

/// The host names and addresses of a member's certificates.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Hosts {
    /// Where clients reach it.
    pub clients: Vec<String>,
    /// Where other members reach it.
    pub peers: Vec<String>,
}

/// The time by which certificates age.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Moment {
    /// The machine's clock, since 1970. TLS checks dates by it, and it is known without a quorum.
    pub seconds: u64,
    /// How far a cluster for tests has stepped its time. Steps make a renewal due, but change no date.
    pub stepped_seconds: u64,
}

impl Moment {
    /// Now, without steps.
    #[must_use]
    pub fn now() -> Self {
        Self { seconds: synod_clock::machine_time().as_secs(), stepped_seconds: 0 }
    }
}

/// The first line of a certificate's file. PEM allows text before the first section.
#[derive(Serialize, Deserialize)]
struct Header {
    issuer: String,
    hosts: Vec<String>,
    signed: Moment,
}

impl Header {
    fn needs_no_renewal(&self, wanted: &Self) -> bool {
        let (then, now) = (self.signed, wanted.signed);
        let stepped = now.stepped_seconds.saturating_sub(then.stepped_seconds);
        let age = now.seconds.saturating_sub(then.seconds) + stepped;
        let has_begun = now.seconds + BACKDATE_SECONDS >= then.seconds;
        let is_same = self.issuer == wanted.issuer && self.hosts == wanted.hosts;
        is_same && has_begun && age < RENEWAL_AGE_SECONDS
    }
}

/// The directory `pki/` of a member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pki(PathBuf);

impl Pki {
    /// The one in this data directory. It may not exist.
    #[must_use]
    pub fn of(data_directory: &Path) -> Self {
        Self(data_directory.join(DIRECTORY))
    }

    /// Its path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The certificate and key of a port. They share a file, so that a crash cannot separate them.
    #[must_use]
    pub fn identity(&self, port: Port) -> Identity {
        let file = self.0.join(format!("{}.pem", port.name()));
        Identity { certificate: file.clone(), key: file }
    }

    /// The file with the CAs that the peer port trusts.
    #[must_use]
    pub fn peer_authorities(&self) -> PathBuf {
        self.0.join("peers-ca.pem")
    }

    /// The file in which `synod init` leaves root's password. The node deletes it once the user exists.
    #[must_use]
    pub fn first_password(&self) -> PathBuf {
        self.0.join("root-password")
    }

    /// Reads the mirror. A new member has none until it has caught up.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn mirror(&self) -> Result<Option<ClusterRecord>, Error> {
        let path = self.0.join(MIRROR_FILE);
        let read = match fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => Err(error.to_string()),
            Ok(text) if checksum::verify(&text) == Checksum::Differs => {
                Err("it is damaged: its checksum differs".to_owned())
            }
            Ok(text) => ClusterRecord::decode(text.as_bytes()).map_err(|error| error.to_string()),
        };
        read.map(Some).map_err(|why| {
            let path = path.display();
            Error::Refused(format!("cannot read {path}: {why}. Every member has the same file, so copy that of another one"))
        })
    }

    /// Writes the mirror.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn save_mirror(&self, record: &ClusterRecord) -> Result<(), Error> {
        replace_file(&self.0.join(MIRROR_FILE), &with_checksum(&encode(record)), PRIVATE).map(drop)
    }

    /// Brings all files up to date. Returns how many certificates it has signed.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn refresh(
        &self,
        record: &ClusterRecord,
        hosts: &Hosts,
        now: Moment,
    ) -> Result<u64, Error> {
        self.save_mirror(record)?;
        replace_file(&self.peer_authorities(), &record.trusted(Port::Peers).concat(), PRIVATE)?;
        let clients = self.renew(record.signing(Port::Clients), &hosts.clients, now)?;
        let peers = self.renew(record.signing(Port::Peers), &hosts.peers, now)?;
        // No certificate has this key any more.
        _ = fs::remove_file(self.0.join(ENROLLMENT_KEY_FILE));
        Ok(u64::from(clients) + u64::from(peers))
    }

    fn renew(&self, issuer: &Authority, hosts: &[String], now: Moment) -> Result<bool, Error> {
        // One host outside of the constraints would make the certificate invalid for all.
        let hosts = hosts.iter().filter(|host| issuer.names.permits(host)).cloned().collect();
        let wanted = Header { issuer: issuer.fingerprint(), hosts, signed: now };
        if self.header(issuer.port).is_some_and(|it| it.needs_no_renewal(&wanted)) {
            return Ok(false);
        }
        let key = NodeKey::generate()?;
        let certificate = issuer.sign(key.public(), &wanted.hosts, now.seconds)?;
        let text = format!("{}\n{certificate}{}", encode(&wanted), key.0.serialize_pem());
        replace_file(&self.identity(issuer.port).certificate, &with_checksum(&text), PRIVATE)?;
        info!(port = issuer.port.name(), "signed a new certificate with the built-in CA");
        Ok(true)
    }

    /// `None` unless the whole file is known to be intact.
    fn header(&self, port: Port) -> Option<Header> {
        let text = fs::read_to_string(self.identity(port).certificate).ok()?;
        if checksum::verify(&text) != Checksum::Matches {
            return None;
        }
        serde_json::from_str(text.lines().next()?).ok()
    }

    /// Stores the first certificate of a new member with its key. The member replaces it as soon as it can sign.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn save_identity(&self, port: Port, certificate: &str, key: &NodeKey) -> Result<(), Error> {
        let text = format!("{certificate}{}", key.0.serialize_pem());
        replace_file(&self.identity(port).certificate, &text, PRIVATE).map(drop)
    }

    /// Returns the key of a new member's first certificates. It is kept, so that a repeated `synod join` uses its token only once.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn enrollment_key(&self) -> Result<NodeKey, Error> {
        let path = self.0.join(ENROLLMENT_KEY_FILE);
        let kept = fs::read_to_string(&path).ok().and_then(|it| KeyPair::from_pem(&it).ok());
        let key = kept.map_or_else(NodeKey::generate, |key| Ok(NodeKey(key)))?;
        replace_file(&path, &key.0.serialize_pem(), PRIVATE)?;
        Ok(key)
    }
}
