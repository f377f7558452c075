//! Names gRPC calls for the audit log, and logs the outcome of administrative ones. `Access` logs refusals.

mod body;
mod resource;

pub(crate) use body::FirstMessage;

use crate::call::Call;
use crate::socket::Peer;
use bytes::Bytes;
use std::net::IpAddr;
use synod_backend::{Access, Audit, AuditResult, Audited};
use tonic::Status;
use tonic::codegen::http::{Extensions, Uri};

/// The calls of administrators that change nothing and copy no data. Only their refusals are logged.
const ONLY_SHOWING: [&str; 6] = [
    "/etcdserverpb.Auth/RoleGet",
    "/etcdserverpb.Auth/RoleList",
    "/etcdserverpb.Auth/UserGet",
    "/etcdserverpb.Auth/UserList",
    "/etcdserverpb.Maintenance/Hash",
    "/etcdserverpb.Maintenance/HashKV",
];

/// The message of a call, as far as it has arrived.
pub(crate) trait CallMessage: Send + Sync + 'static {
    fn get(&self) -> Option<Bytes>;
}

impl CallMessage for Bytes {
    fn get(&self) -> Option<Bytes> {
        Some(self.clone())
    }
}

/// Where a request came from.
pub(crate) fn address_of(extensions: &Extensions) -> Option<IpAddr> {
    extensions.get::<Peer>().and_then(|peer| peer.address)
}

/// A call, as the audit log names it.
pub(crate) struct GrpcCall<M> {
    uri: Uri,
    address: Option<IpAddr>,
    message: M,
}

impl<M> GrpcCall<M> {
    pub(crate) fn new(uri: Uri, address: Option<IpAddr>, message: M) -> Self {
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

/// A call that has no response yet, and may turn out to be administrative.
pub(crate) struct Administration(Option<(Access, Audit)>);

impl Administration {
    pub(crate) fn begin(call: &Call, audit: &Audit, path: &str) -> Self {
        Self((!ONLY_SHOWING.contains(&path)).then(|| (call.access.clone(), audit.clone())))
    }

    /// Logs how the call ended, as far as the head of its response tells.
    pub(crate) async fn answered(mut self, error: Option<&Status>) {
        let Some((access, audit)) = &self.0 else { return };
        let failed = |error: &Status| AuditResult::Failed(error.message().to_owned());
        let result = || error.map_or(AuditResult::Done, failed);
        if let Some(event) = access.administrative_event(result) {
            audit.administrative(event).await;
        }
        self.0 = None;
    }
}

impl Drop for Administration {
    /// The client has left. What it asked for may happen all the same.
    fn drop(&mut self) {
        if let Some((access, audit)) = &self.0
            && let Some(event) = access.administrative_event(|| AuditResult::Unknown)
        {
            audit.refusal(event);
        }
    }
}
