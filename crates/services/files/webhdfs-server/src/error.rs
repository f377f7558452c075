//! The Java exceptions that clients get, and those for the errors of `synod-files-server`.

use crate::head::Head;
use http::StatusCode;
use serde_json::{Value, json};
use synod_access::Failure;
use synod_auth::Denied;
use synod_files_server::{Error as FilesError, Refusal};
use synod_frontend::accounting::{Cause, RequestError};

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Exception {
    AccessControl,
    FileAlreadyExists,
    FileNotFound,
    HadoopIllegalArgument,
    IllegalArgument,
    InvalidPath,
    Io,
    ParentNotDirectory,
    PathIsNotEmptyDirectory,
    /// Clients retry at this node.
    Retriable,
    Runtime,
    Security,
    /// Clients fail over to another node.
    Standby,
    /// A part of the write has taken effect. Clients fail over to another node, which does the rest.
    Unfinished,
    /// The write may have taken effect. Clients do not retry.
    UnknownOutcome,
    UnsupportedOperation,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Error {
    pub(crate) exception: Exception,
    pub(crate) message: String,
}

impl Exception {
    /// `None` if it only answers a client's question, such as whether a file exists.
    pub(crate) fn accounted(self) -> Option<RequestError> {
        let cause = match self {
            Self::Security => Cause::Login,
            Self::AccessControl => Cause::Denied,
            Self::HadoopIllegalArgument | Self::IllegalArgument | Self::InvalidPath | Self::Io => {
                Cause::Invalid
            }
            Self::UnsupportedOperation => Cause::Unsupported,
            Self::Retriable
            | Self::Runtime
            | Self::Standby
            | Self::Unfinished
            | Self::UnknownOutcome => Cause::Unavailable,
            Self::FileAlreadyExists
            | Self::FileNotFound
            | Self::ParentNotDirectory
            | Self::PathIsNotEmptyDirectory => return None,
        };
        Some(cause.named(self.class()))
    }

    pub(crate) fn because(self, message: impl Into<String>) -> Error {
        Error { exception: self, message: message.into() }
    }

    fn class(self) -> &'static str {
        match self {
            Self::AccessControl => "org.apache.hadoop.security.AccessControlException",
            Self::FileAlreadyExists => "org.apache.hadoop.fs.FileAlreadyExistsException",
            Self::FileNotFound => "java.io.FileNotFoundException",
            Self::HadoopIllegalArgument => "org.apache.hadoop.HadoopIllegalArgumentException",
            Self::IllegalArgument => "java.lang.IllegalArgumentException",
            Self::InvalidPath => "org.apache.hadoop.fs.InvalidPathException",
            Self::Io | Self::UnknownOutcome => "java.io.IOException",
            Self::ParentNotDirectory => "org.apache.hadoop.fs.ParentNotDirectoryException",
            Self::PathIsNotEmptyDirectory => {
                "org.apache.hadoop.fs.PathIsNotEmptyDirectoryException"
            }
            Self::Retriable => "org.apache.hadoop.ipc.RetriableException",
            Self::Runtime => "java.lang.RuntimeException",
            Self::Security => "java.lang.SecurityException",
            Self::Standby | Self::Unfinished => "org.apache.hadoop.ipc.StandbyException",
            Self::UnsupportedOperation => "java.lang.UnsupportedOperationException",
        }
    }

    /// As in HDFS, 403 stands for most of `IOException`'s subclasses.
    pub(crate) fn status(self) -> StatusCode {
        match self {
            Self::HadoopIllegalArgument
            | Self::IllegalArgument
            | Self::InvalidPath
            | Self::UnsupportedOperation => StatusCode::BAD_REQUEST,
            Self::Security => StatusCode::UNAUTHORIZED,
            Self::FileNotFound => StatusCode::NOT_FOUND,
            Self::Runtime | Self::Unfinished | Self::UnknownOutcome => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            Self::AccessControl
            | Self::FileAlreadyExists
            | Self::Io
            | Self::ParentNotDirectory
            | Self::PathIsNotEmptyDirectory
            | Self::Retriable
            | Self::Standby => StatusCode::FORBIDDEN,
        }
    }
}

impl Error {
    /// Puts the paths before the message, since Hadoop's shell prints nothing else.
    pub(crate) fn about(self, head: &Head) -> Self {
        let (path, reason) = (&head.path, &self.message);
        let message = match head.text("destination") {
            // Python's client and others recognize this text of HDFS.
            _ if reason.is_empty() => format!("File does not exist: {path}"),
            Some(target) => format!("{path} to {target}: {reason}"),
            None => format!("{path}: {reason}"),
        };
        Self { message, ..self }
    }

    pub(crate) fn is_outcome_unknown(&self) -> bool {
        self.exception.status().is_server_error()
    }

    pub(crate) fn json(&self) -> Value {
        let class = self.exception.class();
        let name = class.rsplit('.').next();
        json!({ "RemoteException": { "exception": name, "javaClassName": class, "message": self.message } })
    }
}

impl From<FilesError> for Error {
    fn from(error: FilesError) -> Self {
        let exception = match error {
            FilesError::Refused(refusal) => return refusal.into(),
            FilesError::Denied(reason) => return denied(reason),
            FilesError::Interrupted(ref cause) => match **cause {
                FilesError::Unavailable(_) | FilesError::Busy => Exception::Unfinished,
                _ => Exception::UnknownOutcome,
            },
            FilesError::Unavailable(_) => Exception::Standby,
            FilesError::Busy => Exception::Retriable,
            FilesError::Unknown => Exception::UnknownOutcome,
            FilesError::Full | FilesError::Lost => Exception::Io,
            FilesError::Internal(_) => Exception::Runtime,
        };
        exception.because(error.to_string())
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        FilesError::from(failure).into()
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        let exception = match refusal {
            Refusal::NoSuchBucket | Refusal::NoSuchKey => {
                return Exception::FileNotFound.because("");
            }
            Refusal::NoSuchParent => Exception::FileNotFound,
            Refusal::InvalidBucketName | Refusal::InvalidKey | Refusal::KeyTooLong => {
                Exception::InvalidPath
            }
            Refusal::MetadataTooLarge => Exception::IllegalArgument,
            Refusal::InvalidSources(_) | Refusal::TooManySources => {
                Exception::HadoopIllegalArgument
            }
            Refusal::AlreadyExists | Refusal::IsDirectory => Exception::FileAlreadyExists,
            Refusal::ParentIsFile => Exception::ParentNotDirectory,
            Refusal::DirectoryNotEmpty => Exception::PathIsNotEmptyDirectory,
            _ if refusal.is_denial() => Exception::AccessControl,
            _ => Exception::Io,
        };
        exception.because(refusal.to_string())
    }
}

fn denied(reason: Denied) -> Error {
    match reason {
        Denied::NoUser => Exception::Security.because(
            "authentication is enabled, and user.name proves nothing: send the token of an access key as delegation=. A client certificate counts only if the setting without-client-certs does not name webhdfs",
        ),
        Denied::UnknownKey | Denied::WrongSignature => Exception::Security
            .because("the token's access key does not exist, or its secret is wrong: `synod user key create` creates one"),
        Denied::NotPermitted => Exception::AccessControl.because("Permission denied: no role of the user has this right. If the top-level directory does not exist yet, creating it needs the right to the whole bucket"),
        _ => Exception::AccessControl.because(reason.to_string()),
    }
}
