//! Carries the identity of a client from the node that has admitted it to the leader, which checks its rights.

use std::sync::Arc;

use prost::Message;
use synod_access::{Access, AccessControl, AuditedRequest, Context};
use synod_auth::{Caller, Channel};
use synod_consensus::GroupId;
use tonic::metadata::{MetadataMap, MetadataValue};

use crate::wire::{self, caller::Kind};

/// The metadata key of the caller. Only the server for other nodes reads it.
const CALLER_KEY: &str = "synod-caller-bin";

impl wire::Caller {
    /// The caller of an access.
    pub(crate) fn of(access: &Access) -> Self {
        let address = access.address().map(|it| it.to_string()).unwrap_or_default();
        let user = access.user().unwrap_or_default().to_owned();
        let (kind, login, access_key) = match access.caller() {
            Caller::Node => (Kind::Node, None, ""),
            Caller::Nobody => (Kind::Nobody, None, ""),
            Caller::Unknown => (Kind::Unknown, None, ""),
            Caller::User(_, login) => (Kind::User, *login, ""),
            Caller::Key { id, since, .. } => (Kind::User, Some(*since), &**id),
        };
        let Channel { address: source, has_tls } = access.channel();
        Self {
            kind: kind.into(),
            user,
            login,
            access_key: access_key.to_owned(),
            address,
            source_address: source.map(|source| source.to_string()).unwrap_or_default(),
            has_tls,
        }
    }

    /// The caller's access on this node. `request` names the request in the audit log.
    pub(crate) fn access(&self, access_control: &AccessControl, request: &str) -> Access {
        let user = Arc::from(self.user.as_str());
        let caller = match self.kind() {
            Kind::Node => Caller::Node,
            Kind::Nobody => Caller::Nobody,
            Kind::Unknown => Caller::Unknown,
            Kind::User if self.access_key.is_empty() => Caller::User(user, self.login),
            Kind::User => Caller::Key {
                user,
                id: self.access_key.as_str().into(),
                since: self.login.unwrap_or_default(),
            },
        };
        let audited = AuditedRequest::new(self.address.parse().ok(), request, String::new());
        let channel = Channel { address: self.source_address.parse().ok(), has_tls: self.has_tls };
        let access = access_control.on_behalf_of(Context::new(GroupId::DEFAULT), caller);
        access.over(channel).for_request(audited)
    }

    /// Adds the caller to a request for another node.
    pub(crate) fn attach(&self, metadata: &mut MetadataMap) {
        metadata.insert_bin(CALLER_KEY, MetadataValue::from_bytes(&self.encode_to_vec()));
    }

    /// The caller of a request from another node. Released nodes name none, and forward only the requests of administrators.
    pub(crate) fn attached_to(metadata: &MetadataMap) -> Self {
        match metadata.get_bin(CALLER_KEY) {
            None => Self { kind: Kind::Node.into(), ..Self::default() },
            Some(value) => {
                value.to_bytes().ok().and_then(|it| Self::decode(it).ok()).unwrap_or_default()
            }
        }
    }
}
