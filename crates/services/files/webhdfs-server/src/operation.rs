//! The operations that `op=` selects.

use crate::error::{Exception, Result};
use http::Method;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Operation {
    AclStatus,
    Append,
    BlockLocations,
    CheckAccess,
    Concat,
    ContentSummary,
    Create,
    DelegationToken,
    Delete,
    FileStatus,
    HomeDirectory,
    List,
    ListBatch,
    /// What clients before Hadoop 3.4 send for [`Self::BlockLocations`].
    LocatedBlocks,
    MakeDirectories,
    Open,
    QuotaUsage,
    Rename,
    ServerDefaults,
    SetOwner,
    SetPermission,
    SetReplication,
    SetTimes,
    Status,
    TrashRoot,
}

const SUPPORTED: [(&str, Method, Operation); 26] = [
    ("APPEND", Method::POST, Operation::Append),
    ("CHECKACCESS", Method::GET, Operation::CheckAccess),
    ("CONCAT", Method::POST, Operation::Concat),
    ("CREATE", Method::PUT, Operation::Create),
    ("DELETE", Method::DELETE, Operation::Delete),
    ("GETACLSTATUS", Method::GET, Operation::AclStatus),
    ("GETCONTENTSUMMARY", Method::GET, Operation::ContentSummary),
    ("GETDELEGATIONTOKEN", Method::GET, Operation::DelegationToken),
    ("GETFILEBLOCKLOCATIONS", Method::GET, Operation::BlockLocations),
    ("GETFILELINKSTATUS", Method::GET, Operation::FileStatus),
    ("GETFILESTATUS", Method::GET, Operation::FileStatus),
    ("GETHOMEDIRECTORY", Method::GET, Operation::HomeDirectory),
    ("GETQUOTAUSAGE", Method::GET, Operation::QuotaUsage),
    ("GETSERVERDEFAULTS", Method::GET, Operation::ServerDefaults),
    ("GETSTATUS", Method::GET, Operation::Status),
    ("GETTRASHROOT", Method::GET, Operation::TrashRoot),
    ("GET_BLOCK_LOCATIONS", Method::GET, Operation::LocatedBlocks),
    ("LISTSTATUS", Method::GET, Operation::List),
    ("LISTSTATUS_BATCH", Method::GET, Operation::ListBatch),
    ("MKDIRS", Method::PUT, Operation::MakeDirectories),
    ("OPEN", Method::GET, Operation::Open),
    ("RENAME", Method::PUT, Operation::Rename),
    ("SETOWNER", Method::PUT, Operation::SetOwner),
    ("SETPERMISSION", Method::PUT, Operation::SetPermission),
    ("SETREPLICATION", Method::PUT, Operation::SetReplication),
    ("SETTIMES", Method::PUT, Operation::SetTimes),
];

/// Parts of the names of HDFS's other operations, and why they are refused.
const UNSUPPORTED: [(&[&str], &str); 9] = [
    (
        &["TRUNCATE"],
        "the bytes of a file do not change once they are written: append to it, or replace it",
    ),
    (&["CHECKSUM"], "Synod verifies every block itself; run distcp with -skipcrccheck"),
    (&["ACL"], "`synod role grant-permission` gives rights to files"),
    (&["SNAPSHOT"], "`synod backup create` saves the files of one moment"),
    (&["XATTR"], "files have no extended attributes"),
    (&["SYMLINK", "LINKTARGET"], "there are no symbolic links"),
    (
        &["POLICY", "POLICIES", "ECCODECS", "QUOTA"],
        "there are no storage policies or erasure coding, and `synod files bucket` sets the quota of a top-level directory",
    ),
    (&["DELEGATIONTOKEN"], "a token lasts as long as its access key"),
    (&["TRASHROOTS"], "each user's trash is /user/NAME/.Trash"),
];

impl Operation {
    /// The operation, and its name for metrics and the audit log.
    pub(crate) fn of(method: &Method, op: Option<&str>) -> Result<(&'static str, Self)> {
        let op = op.ok_or_else(|| {
            Exception::UnsupportedOperation.because("the query lacks op=, such as op=LISTSTATUS")
        })?;
        let op = op.to_ascii_uppercase();
        if let Some((name, wanted, operation)) =
            SUPPORTED.into_iter().find(|(name, ..)| *name == op)
        {
            let wrong = || {
                Exception::IllegalArgument.because(format!("op={name} needs the method {wanted}"))
            };
            return if wanted == method { Ok((name, operation)) } else { Err(wrong()) };
        }
        Err(
            match UNSUPPORTED.iter().find(|(parts, _)| parts.iter().any(|part| op.contains(part))) {
                Some((_, why)) => Exception::UnsupportedOperation
                    .because(format!("Synod does not support {op}: {why}")),
                // Hadoop's client recognizes this text, and falls back to an older operation.
                None => Exception::IllegalArgument
                    .because(format!("Invalid value for webhdfs parameter \"op\": {op}")),
            },
        )
    }
}
