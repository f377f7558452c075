//! Why a change did nothing.

use std::fmt;

/// Why a change did nothing. The same on every replica.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Refusal {
    /// The path is not valid, or that of a znode that cannot be deleted.
    BadArguments,
    /// There is no such znode, or no parent for a new one.
    NoNode,
    /// The client has no permission.
    NoAuth,
    /// The znode has another version.
    BadVersion,
    /// The parent is ephemeral.
    NoChildrenForEphemerals,
    /// The znode exists already.
    NodeExists,
    /// The znode has children.
    NotEmpty,
    /// The access list is empty, or has an entry that nobody can match.
    InvalidAcl,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::BadArguments => "the path is not valid",
            Self::NoNode => "there is no such znode",
            Self::NoAuth => "the client has no permission",
            Self::BadVersion => "the znode has another version",
            Self::NoChildrenForEphemerals => "an ephemeral znode has no children",
            Self::NodeExists => "the znode exists already",
            Self::NotEmpty => "the znode has children",
            Self::InvalidAcl => "the access list is not valid",
        })
    }
}

impl std::error::Error for Refusal {}
