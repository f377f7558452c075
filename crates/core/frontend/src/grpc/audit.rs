//! Names gRPC calls for the audit log.

mod body;
mod resource;

pub(super) use body::FirstMessage;

use crate::peer::Peer;
use bytes::Bytes;
use std::net::IpAddr;
use synod_access::Audited;
use tonic::codegen::http::{Extensions, Uri};

/// The calls of administrators that change nothing and copy no data. Only their refusals are logged.
pub(super) const ONLY_SHOWING: [&str; 20] = [
    "/etcdserverpb.Auth/RoleGet",
    "/etcdserverpb.Auth/RoleList",
    "/etcdserverpb.Auth/UserGet",
    "/etcdserverpb.Auth/UserList",
    "/etcdserverpb.Maintenance/Hash",
    "/etcdserverpb.Maintenance/HashKV",
    "/synod.access.v1.Access/CheckKey",
    "/synod.access.v1.Access/CheckPassword",
    "/synod.access.v1.Access/ListKeys",
    "/synod.access.v1.Access/ListLimits",
    "/synod.access.v1.Access/ListRights",
    "/synod.backup.v1.ScheduledBackups/Show",
    "/synod.cluster.v1.Settings/List",
    "/synod.files.v1.Files/Lost",
    "/synod.files.v1.Files/Status",
    "/synod.monitoring.v1.BackupRecords/List",
    "/synod.monitoring.v1.Monitoring/Describe",
    "/synod.monitoring.v1.Monitoring/Diagnose",
    "/synod.monitoring.v1.Monitoring/History",
    "/synod.monitoring.v1.Monitoring/SlowRequests",
];

/// The message of a call, as far as it has arrived.
pub trait CallMessage: Send + Sync + 'static {
    /// The message without its frame; `None` if it is not known.
    fn get(&self) -> Option<Bytes>;
}

impl CallMessage for Bytes {
    fn get(&self) -> Option<Bytes> {
        Some(self.clone())
    }
}

/// Where a request came from.
#[must_use]
pub fn address_of(extensions: &Extensions) -> Option<IpAddr> {
    extensions.get::<Peer>().and_then(|peer| peer.address)
}

/// A call, as the audit log names it.
pub struct GrpcCall<M> {
    uri: Uri,
    address: Option<IpAddr>,
    message: M,
}

impl<M> GrpcCall<M> {
    /// The call at the path of `uri`.
    pub fn new(uri: Uri, address: Option<IpAddr>, message: M) -> Self {
        Self { uri, address, message }
    }
}

impl<M: CallMessage> Audited for GrpcCall<M> {
    fn address(&self) -> Option<IpAddr> {
        self.address
    }

    fn name(&self) -> String {
        self.uri.path().trim_start_matches('/').to_owned()
    }

    fn resource(&self) -> String {
        resource::of_call(self.uri.path(), self.message.get())
    }
}
