//! The release that members and proxies publish.

/// The etcd release whose behaviour the API has. Clients read it in `Status`.
pub const ETCD_VERSION: &str = "3.7.4";

/// Separates Synod's release from [`ETCD_VERSION`] in [`published_release`].
pub const SEPARATOR: &str = "+etcd.";

/// The text that a member publishes as its release, so that the others know its [`ETCD_VERSION`].
#[must_use]
pub fn published_release(synod: &str) -> String {
    format!("{synod}{SEPARATOR}{ETCD_VERSION}")
}
