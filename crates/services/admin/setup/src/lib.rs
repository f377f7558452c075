//! The built-in CAs of a cluster that `synod init` has created: certificates, their renewal and rotation. Join tokens
//! also serve clusters whose certificates the operator signs.
//!
//! Group 0 has the [`ClusterRecord`], with one CA for clients and one for peers. Each member's [`Renewer`] mirrors it into the
//! [`Pki`] directory, and signs the member's own certificates from there. [`Setup`] carries out the requests of operators and of
//! new machines. `docs/format/setup.md` describes the records and files.
//!
//! # Invariants
//! - No request returns a CA's key. A new member gets the keys by replication.
//! - Only a machine with a valid token gets the master keys of encrypted objects.
//! - Renewal needs no other member, so a cluster starts even if all its certificates have expired.
//! - A CA signs for peers only after every member trusts it, and is dropped only after no member presents its certificates.
//! - The CA for clients constrains host names. Members also sign only for the IP addresses of its networks.
//!
//! # Tests
//! `tests/builtin_ca.rs` covers the rules and the files. `tests/cluster/test_setup.py` of the system tests runs real nodes.

mod authority;
mod checksum;
mod cluster_record;
mod error;
mod file;
pub mod limits;
mod names;
mod pki;
mod records;
mod renewer;
mod requests;
mod token;

pub use authority::{Authority, NodeKey, fingerprint};
pub use cluster_record::ClusterRecord;
pub use error::Error;
pub use file::{PRIVATE, PUBLIC, replace_file};
pub use names::{NameConstraints, Subtree};
pub use pki::{Hosts, Moment, Pki, Port};
pub use records::CLUSTER_KEY;
pub use renewer::{CA_FILE, ENDPOINTS_FILE, Renewer, RenewerOptions};
pub use requests::{
    CaStatus, Enrolled, Enrollment, FilesKeys, Setup, Signer, invite_before_first_start,
};
pub use token::{Invitation, JoinToken, Tokens};

fn sha256(bytes: &[u8]) -> String {
    hex::encode(ring::digest::digest(&ring::digest::SHA256, bytes).as_ref())
}
