//! The users and roles of an etcd, and the changes of them in its log.

use crate::request::Sender;
use bytes::Bytes;
use prost::Message;
use synod_api::authpb::{Role, User};
use synod_api::etcdserverpb as pb;

/// The users and roles of an etcd.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Accounts {
    /// Whether requests need a user.
    pub enabled: bool,
    /// Grows with every change.
    pub revision: u64,
    /// The users, by name.
    pub users: Vec<User>,
    /// The roles, by name.
    pub roles: Vec<Role>,
}

/// A change that etcd has logged. It may have been refused.
#[derive(Clone, PartialEq, Debug)]
pub struct AccountsChange {
    /// Who asked for it; empty if nobody needed a name.
    pub user: String,
    /// What was asked for.
    pub request: AccountsRequest,
}

/// What an administrator may ask of etcd.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum AccountsRequest {
    /// Requests need a user from now on.
    #[prost(message, tag = "1000")]
    Enable(pb::AuthEnableRequest),
    /// Requests need no user any more.
    #[prost(message, tag = "1011")]
    Disable(pb::AuthDisableRequest),
    /// Adds a user.
    #[prost(message, tag = "1100")]
    AddUser(pb::AuthUserAddRequest),
    /// Deletes a user.
    #[prost(message, tag = "1101")]
    DeleteUser(pb::AuthUserDeleteRequest),
    /// Sets a password.
    #[prost(message, tag = "1103")]
    SetPassword(pb::AuthUserChangePasswordRequest),
    /// Gives a role to a user.
    #[prost(message, tag = "1104")]
    GrantRole(pb::AuthUserGrantRoleRequest),
    /// Takes a role from a user.
    #[prost(message, tag = "1105")]
    RevokeRole(pb::AuthUserRevokeRoleRequest),
    /// Adds a role.
    #[prost(message, tag = "1200")]
    AddRole(pb::AuthRoleAddRequest),
    /// Deletes a role.
    #[prost(message, tag = "1201")]
    DeleteRole(pb::AuthRoleDeleteRequest),
    /// Gives a right to a role.
    #[prost(message, tag = "1203")]
    GrantRight(pb::AuthRoleGrantPermissionRequest),
    /// Takes a right from a role.
    #[prost(message, tag = "1204")]
    RevokeRight(pb::AuthRoleRevokePermissionRequest),
}

/// An entry of the log, as far as it is about users.
#[derive(Clone, PartialEq, prost::Message)]
struct Logged {
    #[prost(message, optional, tag = "100")]
    sender: Option<Sender>,
    #[prost(
        oneof = "AccountsRequest",
        tags = "1000, 1011, 1100, 1101, 1103, 1104, 1105, 1200, 1201, 1203, 1204"
    )]
    request: Option<AccountsRequest>,
}

impl AccountsChange {
    /// Reads the data of an entry; `None` if it is about something else.
    pub(crate) fn of_entry(data: Bytes) -> Result<Option<Self>, prost::DecodeError> {
        let Logged { sender, request } = Logged::decode(data)?;
        let user = sender.unwrap_or_default().user;
        Ok(request.map(|request| Self { user, request }))
    }
}
