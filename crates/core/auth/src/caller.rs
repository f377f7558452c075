//! Who makes a request, and what that user may do.

use crate::accounts::Accounts;
use crate::rights::{Denied, Rights};
use std::net::IpAddr;
use std::sync::Arc;

/// Who makes a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Caller {
    /// A node, for itself.
    Node,
    /// A client without a user.
    Nobody,
    /// A client with an invalid token.
    Unknown,
    /// A user, and the version of the accounts at the login; none for a certificate.
    User(Arc<str>, Option<u64>),
    /// A client that has signed its request with an access key.
    Key {
        /// The key's user.
        user: Arc<str>,
        /// The key's id.
        id: Arc<str>,
        /// [`crate::AccessKey::since`] of the key whose secret has signed.
        since: u64,
    },
}

/// How a request has reached the cluster, for the conditions of policies. `None` is not known, which must never widen access.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Channel {
    /// The address of the client itself, and not that of a proxy.
    pub address: Option<IpAddr>,
    /// Whether the request had TLS all the way.
    pub has_tls: Option<bool>,
}

impl Accounts {
    /// The rights of a caller.
    ///
    /// # Errors
    /// The request needs a user, and this caller is none.
    pub fn authorize(&self, caller: &Caller) -> Result<Arc<Rights>, Denied> {
        let (name, login) = match caller {
            Caller::Node => return Ok(Arc::new(Rights::all())),
            _ if !self.settings.enabled => return Ok(Arc::new(Rights::all())),
            Caller::User(name, login) => (name, login),
            Caller::Key { user, id, since } => {
                let key = self.key(id).filter(|key| key.user == **user && key.since() == *since);
                return key.and_then(|key| self.rights_of(&key.user)).ok_or(Denied::UnknownKey);
            }
            Caller::Unknown => return Err(Denied::InvalidToken),
            Caller::Nobody => return Err(Denied::NoUser),
        };
        match (self.users.get(&**name), login) {
            (Some(user), Some(login)) if user.since > *login => Err(Denied::InvalidToken),
            (None, Some(_)) => Err(Denied::InvalidToken),
            (None, None) => Err(Denied::NotPermitted),
            (Some(_), _) => self.rights_of(name).ok_or(Denied::NotPermitted),
        }
    }

    /// Refuses everybody but administrators.
    ///
    /// # Errors
    /// As [`Self::authorize`], or [`Denied::NotPermitted`].
    pub fn require_root(&self, caller: &Caller) -> Result<(), Denied> {
        let is_root = self.authorize(caller)?.is_root();
        if is_root { Ok(()) } else { Err(Denied::NotPermitted) }
    }
}
