//! What clients may do to the tree, and what they get.

use crate::{AclEntry, Znode};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};

/// How long a znode lives.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub enum Kind {
    /// Until it is deleted.
    #[default]
    Persistent,
    /// As long as its session.
    Ephemeral,
    /// Until it has lost its last child.
    Container,
    /// Until it had no children and no change of its data for this long, in milliseconds.
    Ttl(u64),
}

mod tag {
    pub(super) const PERSISTENT: u8 = 1;
    pub(super) const EPHEMERAL: u8 = 2;
    pub(super) const CONTAINER: u8 = 3;
    pub(super) const TTL: u8 = 4;
}

impl Kind {
    /// The longest time of a [`Kind::Ttl`]; there is no shorter one than a millisecond.
    const TTL_MS_MAX: u64 = (1 << 40) - 1;

    /// Encodes it.
    pub fn write(self, out: &mut Writer) {
        match self {
            Self::Persistent => out.u8(tag::PERSISTENT),
            Self::Ephemeral => out.u8(tag::EPHEMERAL),
            Self::Container => out.u8(tag::CONTAINER),
            Self::Ttl(ttl_ms) => out.u8(tag::TTL).varint(ttl_ms),
        };
    }

    /// Decodes what [`Kind::write`] wrote.
    ///
    /// # Errors
    /// It is damaged, or of a later version.
    pub fn read(fields: &mut Reader) -> Result<Self, DecodeError> {
        Ok(match fields.u8()? {
            tag::PERSISTENT => Self::Persistent,
            tag::EPHEMERAL => Self::Ephemeral,
            tag::CONTAINER => Self::Container,
            tag::TTL => Self::Ttl(fields.varint()?),
            other => return Err(DecodeError::UnknownTag("kind of znode", other.into())),
        })
    }

    pub(crate) fn is_valid(self) -> bool {
        match self {
            Self::Ttl(ttl_ms) => (1..=Self::TTL_MS_MAX).contains(&ttl_ms),
            Self::Persistent | Self::Ephemeral | Self::Container => true,
        }
    }
}

/// A znode to create.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Create {
    /// Its path, without its number.
    pub path: Bytes,
    /// Its data; ZooKeeper tells null from nothing.
    pub data: Option<Bytes>,
    /// Who may do what with it.
    pub acl: Vec<AclEntry>,
    /// How long it lives.
    pub kind: Kind,
    /// Whether the number of children that its parent ever had is added to its path.
    pub is_sequential: bool,
}

/// One change. A version of `None` matches any.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Change {
    /// Create a znode.
    Create(Create),
    /// Delete a znode without children.
    Delete {
        /// Its path.
        path: Bytes,
        /// Its version.
        version: Option<i32>,
    },
    /// Write the data of a znode.
    SetData {
        /// Its path.
        path: Bytes,
        /// The data.
        data: Option<Bytes>,
        /// Its version.
        version: Option<i32>,
    },
    /// Write the access list of a znode.
    SetAcl {
        /// Its path.
        path: Bytes,
        /// The list.
        acl: Vec<AclEntry>,
        /// The version of the list.
        version: Option<i32>,
    },
    /// Check the version of a znode.
    Check {
        /// Its path.
        path: Bytes,
        /// Its version.
        version: Option<i32>,
    },
}

impl Change {
    /// The path of the znode, without a number that it gets.
    #[must_use]
    pub fn path(&self) -> &Bytes {
        match self {
            Self::Create(create) => &create.path,
            Self::Delete { path, .. }
            | Self::SetData { path, .. }
            | Self::SetAcl { path, .. }
            | Self::Check { path, .. } => path,
        }
    }
}

/// What a change returns.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Done {
    /// A znode was created.
    Created {
        /// Its path, with its number.
        path: String,
        /// Its state.
        znode: Znode,
    },
    /// Data or an access list was written.
    Written(Znode),
    /// A znode was deleted, or had the right version.
    Nothing,
}
