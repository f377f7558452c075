//! What a user may do, and the decision on a command.

use bytes::Bytes;
use std::fmt;
use std::sync::Arc;
use synod_mvcc::{Command, KeyRange, KeySet, KeyUse, LeaseId, RangeEnd};

/// What a grant allows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Permission {
    /// To read.
    Read,
    /// To write.
    Write,
    /// Both.
    ReadWrite,
}

impl Permission {
    fn reads(self) -> bool {
        self != Self::Write
    }

    fn writes(self) -> bool {
        self != Self::Read
    }
}

/// A part of one protocol's names.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Resource {
    /// Keys of the default key space, with etcd's notation: without an end the one key, and with an end
    /// of one zero byte all keys from `key` on.
    Keys {
        /// The first key.
        key: Bytes,
        /// The first key behind them.
        range_end: Bytes,
    },
}

impl Resource {
    /// Whether there can be such a resource.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let Self::Keys { key, range_end } = self;
        !key.is_empty() && (range_end.is_empty() || key < range_end || range_end == &[0][..])
    }

    fn keys(&self) -> KeyRange {
        let Self::Keys { key, range_end } = self;
        let end = match range_end.as_ref() {
            [] => RangeEnd::Single,
            [0] => RangeEnd::Unbounded,
            _ => RangeEnd::Before(range_end.clone()),
        };
        KeyRange { start: key.clone(), end }
    }
}

/// A right that a role gives.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Grant {
    /// What it is about.
    pub resource: Resource,
    /// What it allows.
    pub permission: Permission,
}

/// Why something is not allowed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Denied {
    /// The request names no user.
    NoUser,
    /// The token was not issued here, has expired, or was ended by a change of its user.
    InvalidToken,
    /// The user lacks the right.
    NotPermitted,
    /// A login with a wrong name or password.
    WrongLogin,
    /// A login while authentication is disabled.
    NotEnabled,
    /// A login at a node that only verifies tokens of another issuer.
    VerifiesOnly,
}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoUser => "no login",
            Self::InvalidToken => "the login is invalid, or has ended",
            Self::NotPermitted => "permission denied",
            Self::WrongLogin => "wrong user or password",
            Self::NotEnabled => "authentication is not enabled",
            Self::VerifiesOnly => "this node only verifies tokens",
        })
    }
}

/// What a request needs of its user.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Need {
    /// Any login.
    Login,
    /// The role `root`.
    Root,
    /// The right to read these keys.
    Read(KeyRange),
    /// The right to write these keys.
    Write(KeyRange),
}

/// The rights of one user.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rights {
    /// `None` if the user may do everything.
    keys: Option<KeyRights>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct KeyRights {
    readable: Arc<KeySet>,
    writable: KeySet,
}

impl Rights {
    /// Those of the role `root`.
    #[must_use]
    pub const fn all() -> Self {
        Self { keys: None }
    }

    pub(crate) fn of<'a>(grants: impl Iterator<Item = &'a Grant>) -> Self {
        let (mut readable, mut writable) = (Vec::new(), Vec::new());
        for Grant { resource, permission } in grants {
            if permission.reads() {
                readable.push(resource.keys());
            }
            if permission.writes() {
                writable.push(resource.keys());
            }
        }
        let readable = Arc::new(readable.iter().collect());
        Self { keys: Some(KeyRights { readable, writable: writable.iter().collect() }) }
    }

    /// Whether the user may do everything.
    #[must_use]
    pub const fn is_root(&self) -> bool {
        self.keys.is_none()
    }

    /// The keys that the user may read; `None` for all.
    #[must_use]
    pub fn readable(&self) -> Option<&Arc<KeySet>> {
        self.keys.as_ref().map(|keys| &keys.readable)
    }

    /// Whether the user has what is needed.
    #[must_use]
    pub fn meet(&self, need: &Need) -> bool {
        self.keys.as_ref().is_none_or(|keys| match need {
            Need::Login => true,
            Need::Root => false,
            Need::Read(range) => keys.readable.contains(range),
            Need::Write(range) => keys.writable.contains(range),
        })
    }

    /// Decides on a command. `attached` has the keys of a lease.
    ///
    /// # Errors
    /// [`Denied`], or the error of `attached`.
    pub fn check<E: From<Denied>>(
        &self,
        command: &Command,
        attached: &dyn Fn(LeaseId) -> Result<Vec<Bytes>, E>,
    ) -> Result<(), E> {
        let Some(keys) = &self.keys else { return Ok(()) };
        command.each_use(&mut |used| {
            let permitted = match used {
                KeyUse::Read(range) => keys.readable.contains(range),
                KeyUse::Write(range) => keys.writable.contains(range),
                KeyUse::Attach(lease) | KeyUse::End(lease) => keys.may_write_all(attached(lease)?),
                KeyUse::Compact => false,
            };
            if permitted { Ok(()) } else { Err(Denied::NotPermitted.into()) }
        })
    }

    /// Whether the user may write all of these keys.
    #[must_use]
    pub fn may_write_all(&self, written: Vec<Bytes>) -> bool {
        self.keys.as_ref().is_none_or(|keys| keys.may_write_all(written))
    }
}

impl KeyRights {
    fn may_write_all(&self, written: Vec<Bytes>) -> bool {
        written.into_iter().all(|key| self.writable.contains(&KeyRange::single(key)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_mvcc::{Delete, Put};

    fn grant(key: &'static str, range_end: &'static str, permission: Permission) -> Grant {
        let [key, range_end] = [key, range_end].map(|text| Bytes::from_static(text.as_bytes()));
        Grant { resource: Resource::Keys { key, range_end }, permission }
    }

    fn may(rights: &Rights, command: &Command, attached: &[&'static str]) -> bool {
        let keys = |_| Ok(attached.iter().map(|key| Bytes::from_static(key.as_bytes())).collect());
        rights.check::<Denied>(command, &keys).is_ok()
    }

    #[test]
    fn a_put_needs_the_right_to_everything_that_it_touches() {
        let grants = [grant("a", "b", Permission::Write), grant("r", "", Permission::ReadWrite)];
        let rights = Rights::of(grants.iter());
        let put =
            |key: &'static str| Put { key: Bytes::from_static(key.as_bytes()), ..Put::default() };
        let with_previous = |key| Command::Put(Put { want_previous: true, ..put(key) });
        assert!(may(&rights, &Command::Put(put("a1")), &[]));
        assert!(!may(&rights, &Command::Put(put("b")), &[]));
        assert!(may(&rights, &with_previous("r"), &[]) && !may(&rights, &with_previous("a1"), &[]));
        let leased = Command::Put(Put { lease: LeaseId(7), ..put("a1") });
        assert!(may(&rights, &leased, &["a2", "r"]) && !may(&rights, &leased, &["a2", "secret"]));
        let revoke = Command::LeaseRevoke { lease: LeaseId(7) };
        assert!(may(&rights, &revoke, &["a2"]) && !may(&rights, &revoke, &["secret"]));
        assert!(may(&Rights::all(), &revoke, &["secret"]));
    }

    #[test]
    fn an_open_end_reaches_every_key() {
        let rights = Rights::of([grant("m", "\0", Permission::Write)].iter());
        let delete = |start: &'static str, end| {
            let range = KeyRange { start: Bytes::from_static(start.as_bytes()), end };
            Command::Delete(Delete { range, want_previous: false })
        };
        assert!(may(&rights, &delete("z", RangeEnd::Unbounded), &[]));
        assert!(!may(&rights, &delete("a", RangeEnd::Unbounded), &[]));
        assert!(!may(&rights, &Command::Compact { revision: synod_mvcc::Revision(1) }, &[]));
    }

    #[test]
    fn ranges_are_valid_as_in_etcd() {
        for (key, end, valid) in [
            ("a", "", true),
            ("a", "b", true),
            ("b", "a", false),
            ("b", "b", false),
            ("b", "\0", true),
            ("", "", false),
        ] {
            let resource = grant(key, end, Permission::Read).resource;
            assert_eq!(resource.is_valid(), valid, "{resource:?}");
        }
    }
}
