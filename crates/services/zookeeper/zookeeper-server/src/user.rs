//! Who the client of a connection is to the cluster.
//!
//! Clients log in once for each connection, and ZooKeeper never tells them to do it again. So a connection whose login
//! would have another result today is closed: its client connects again, logs in, and restores its watches.

use synod_access::Access;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct User {
    pub(crate) access: Access,
    /// Whether a login was not verified, because authentication was off.
    has_unverified: bool,
    /// The version of the users at which a login was refused.
    refused_at: Option<u64>,
}

/// How a login ended.
#[derive(Debug)]
pub(crate) enum Login {
    Accepted(Access),
    /// Authentication is off.
    Unverified,
    /// The name or the password is wrong, by the users of this version or a later one.
    Refused(u64),
}

impl User {
    /// A client that has not logged in, except with a certificate.
    pub(crate) fn new(access: Access) -> Self {
        Self { access, has_unverified: false, refused_at: None }
    }

    /// A client whose login is not accepted remains who it is.
    pub(crate) fn note(&mut self, login: Login) {
        match login {
            Login::Accepted(access) => *self = Self::new(access),
            Login::Unverified => self.has_unverified = true,
            Login::Refused(version) => self.refused_at = Some(version),
        }
    }

    /// Whether the client should log in again.
    pub(crate) fn is_outdated(&self) -> bool {
        let Self { access, has_unverified, refused_at } = self;
        let may_be_accepted = || {
            access.user().is_none() && refused_at.is_some_and(|it| it != access.accounts_version())
        };
        access.checks_rights()
            && (*has_unverified || may_be_accepted() || access.refuse_bad_token().is_err())
    }
}
