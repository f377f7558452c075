//! What pages and gRPC layers say in the words of the API that they stand before.

use synod_access::{Failure, Member};
use tonic::Status;

/// The texts that clients and monitors of etcd expect outside of its services.
#[derive(Clone, Copy, Debug)]
pub struct Dialect {
    /// The version in the metric `etcd_server_version`.
    pub version: &'static str,
    /// Writes the page `/version` of a cluster with these members.
    pub version_page: fn(&[Member]) -> String,
    /// Converts a failure to its code and text.
    pub status_of: fn(Failure) -> Status,
}
