//! Converts users, roles and rights.

use crate::proto::authpb;
use authpb::permission::Type;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use std::io;
use synod_access::draw;
use synod_auth::{
    Accounts, Change, ForeignRole, ForeignUser, Grant, HashCost, Password, Permission, Resource,
    User,
};
use synod_etcd_file::{self as file, AccountsChange, AccountsRequest, FileError};

/// What a type of right allows.
#[must_use]
pub fn allowed_by(perm_type: Type) -> Permission {
    match perm_type {
        Type::Read => Permission::Read,
        Type::Write => Permission::Write,
        Type::Readwrite => Permission::ReadWrite,
    }
}

/// The inverse of [`allowed_by`].
#[must_use]
pub fn type_allowing(permission: Permission) -> Type {
    match permission {
        Permission::Read => Type::Read,
        Permission::Write => Type::Write,
        Permission::ReadWrite | Permission::Manage => Type::Readwrite,
    }
}

/// Converts a right. A type that etcd does not know gives nothing there, and reading here, which is the
/// smallest right.
pub(crate) fn grant(permission: authpb::Permission) -> Grant {
    let allowed = allowed_by(permission.perm_type());
    let resource = Resource::Keys { key: permission.key, range_end: permission.range_end };
    Grant { resource, permission: allowed }
}

/// Converts a right; `None` if it is not about keys, which are all that etcd knows.
pub(crate) fn permission(grant: &Grant) -> Option<authpb::Permission> {
    let Resource::Keys { key, range_end } = &grant.resource else { return None };
    Some(authpb::Permission {
        perm_type: type_allowing(grant.permission).into(),
        key: key.clone(),
        range_end: range_end.clone(),
    })
}

/// The password of a bcrypt hash, in base64 as between the members of etcd. Nobody can log in with anything
/// else.
pub(crate) fn password(hashed: &str) -> Password {
    BASE64.decode(hashed).map_or_else(|_| Password::locked(), |hash| password_of(&hash))
}

fn password_of(hash: &[u8]) -> Password {
    match str::from_utf8(hash) {
        Ok(hash) if !hash.is_empty() => Password::of_bcrypt(hash.to_owned()),
        _ => Password::locked(),
    }
}

/// The users and roles, as etcd stores them.
pub(crate) fn to_etcd(accounts: &Accounts) -> file::Accounts {
    if accounts.is_new() {
        return file::Accounts::default();
    }
    let settings = accounts.settings();
    let user = |(name, user): (&str, &User)| {
        let hash = user.password.as_ref().and_then(Password::bcrypt).unwrap_or_default();
        authpb::User {
            name: name.to_owned().into(),
            password: hash.to_owned().into(),
            roles: accounts.roles_of(user).map(str::to_owned).collect(),
            options: Some(authpb::UserAddOptions { no_password: user.password.is_none() }),
        }
    };
    let role = |(name, role): (&str, &synod_auth::Role)| authpb::Role {
        name: name.to_owned().into(),
        key_permission: role.grants.iter().filter_map(permission).collect(),
    };
    file::Accounts {
        enabled: settings.enabled,
        revision: settings.revision,
        users: accounts.users().map(user).collect(),
        roles: accounts.roles().map(role).collect(),
    }
}

/// The users and roles of an etcd, with the changes that only its log has. As there, a change that breaks a
/// rule has no effect.
///
/// # Errors
/// The log cannot be read.
pub fn accounts_of_etcd(
    stored: file::Accounts,
    changes: impl Iterator<Item = Result<AccountsChange, FileError>>,
) -> Result<Accounts, FileError> {
    let file::Accounts { enabled, revision, users, roles } = stored;
    let text = |name: Bytes| String::from_utf8_lossy(&name).into_owned();
    let user = |user: authpb::User| ForeignUser {
        name: text(user.name),
        password: match user.options {
            Some(authpb::UserAddOptions { no_password: true }) => None,
            _ => Some(password_of(&user.password)),
        },
        roles: user.roles,
    };
    let role = |role: authpb::Role| ForeignRole {
        name: text(role.name),
        grants: role.key_permission.into_iter().map(grant).collect(),
    };
    let mut accounts = if (enabled, users.len(), roles.len()) == (false, 0, 0) {
        Accounts::default()
    } else {
        let (users, roles) =
            (users.into_iter().map(user).collect(), roles.into_iter().map(role).collect());
        Accounts::foreign(enabled, revision, users, roles)
    };
    for change in changes {
        let AccountsChange { user, request } = change?;
        let may = |accounts: &Accounts| accounts.rights_of(&user).is_some_and(|it| it.is_root());
        if accounts.settings().enabled && !may(&accounts) {
            continue;
        }
        if let Some(change) = logged_change(request)? {
            // etcd refused it, too.
            let _ = accounts.carry_out(&change);
        }
    }
    Ok(accounts)
}

/// What a logged request asks for; `None` if it names nothing.
fn logged_change(request: AccountsRequest) -> io::Result<Option<Change>> {
    Ok(Some(match request {
        AccountsRequest::Enable(_) => Change::Enable,
        AccountsRequest::Disable(_) => Change::Disable,
        AccountsRequest::AddUser(request) => {
            let has_none = request.options.is_some_and(|options| options.no_password);
            let password = if has_none {
                None
            } else {
                Some(logged_password(&request.password, &request.hashed_password)?)
            };
            Change::AddUser { name: request.name, password }
        }
        AccountsRequest::DeleteUser(request) => Change::DeleteUser { name: request.name },
        AccountsRequest::SetPassword(request) => {
            let password = logged_password(&request.password, &request.hashed_password)?;
            Change::SetPassword { name: request.name, password }
        }
        AccountsRequest::GrantRole(request) => {
            Change::GrantRole { user: request.user, role: request.role }
        }
        AccountsRequest::RevokeRole(request) => {
            Change::RevokeRole { user: request.name, role: request.role }
        }
        AccountsRequest::AddRole(request) => Change::AddRole { name: request.name },
        AccountsRequest::DeleteRole(request) => Change::DeleteRole { name: request.role },
        AccountsRequest::GrantRight(request) => {
            let Some(permission) = request.perm else { return Ok(None) };
            Change::GrantRight { role: request.name, grant: grant(permission) }
        }
        AccountsRequest::RevokeRight(request) => {
            let resource = Resource::Keys { key: request.key, range_end: request.range_end };
            Change::RevokeRight { role: request.role, resource }
        }
    }))
}

/// etcd 3.4 logs passwords, and later releases their hashes.
fn logged_password(text: &str, hashed: &str) -> io::Result<Password> {
    if text.is_empty() {
        return Ok(password(hashed));
    }
    let salts = draw().and_then(|first| Ok([first, draw()?])).map_err(io::Error::other)?;
    let hashed = Password::hash(text, HashCost::default(), salts);
    Ok(hashed.unwrap_or_else(Password::locked))
}
