//! TLS for the ports of a node: loads certificates from files or generates them, validates them,
//! and reloads them when the files change.
//!
//! [`ServerTls`] accepts connections, [`ClientTls`] dials them, and [`PeerTls`] does both on the
//! peer port. Each is loaded from [`ServerFiles`] or [`ClientFiles`], returns a [`Stream`] for
//! every completed handshake, and reloads its files while [`ServerTls::watch_files`] or
//! [`ClientTls::watch_files`] runs. [`accept_all`] performs the handshakes of many clients
//! concurrently. [`SelfSigned`] generates certificates where none are given. [`dial()`] opens the TCP connection
//! below, at any address of a host.
//!
//! The crate authenticates but does not authorize: it reports the other side's [`Certificate`] if a
//! trusted authority signed it. It knows neither frames nor HTTP.
//!
//! # Invariants
//! - A handshake checks the other side's certificate against the newest valid files. Sessions are
//!   never resumed.
//! - The built-in CAs count only on a machine that has no store of CAs.
//! - Invalid new files never replace a working configuration.
//! - Files that load are consistent: the key matches the certificate, which is valid today.
//! - The number of concurrent handshakes is bounded, and [`limits`] has the timeout for callers.
//! - Reads and writes keep the order and the backpressure of the socket.
//!
//! # Tests
//! Certificate dates are tested beside their module. `tests/` covers files, and handshakes over
//! loopback with certificates that the tests generate.

mod accept_all;
mod by_name;
mod certificate;
mod client;
mod dates;
mod dial;
mod error;
mod files;
mod handshake;
pub mod limits;
mod peer;
pub mod pem;
mod reload;
mod self_signed;
mod server;
mod stream;
mod subject;
mod system;
mod verify;

pub use accept_all::accept_all;
pub use by_name::HostSigner;
pub use certificate::Certificate;
pub use client::{ClientFiles, ClientTls, Trust, host_of};
pub use dial::{dial, dial_any};
pub use error::{FileRole, Problem, TlsError};
pub use files::Identity;
pub use handshake::{HandshakeError, is_tls};
pub use peer::{AllowedNames, PeerFiles, PeerTls};
pub use reload::FileCheck;
pub use self_signed::SelfSigned;
pub use server::{ServerFiles, ServerTls};
pub use stream::{Layer, ReadHalf, Stream, WriteHalf};
pub use system::fallback_authorities;

use rustls::crypto::CryptoProvider;
use std::sync::Arc;

/// The cryptography provider, `ring`. It is passed explicitly at every use, so that a process-wide
/// default installed by another crate has no effect.
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
