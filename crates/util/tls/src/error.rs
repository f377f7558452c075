//! Errors of certificate and key files, with advice on how to fix them.

use std::fmt;
use std::io;
use std::path::PathBuf;

/// What a file is used for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FileRole {
    /// The certificate chain that this side presents.
    Certificate,
    /// The private key of the first certificate of the chain.
    Key,
    /// The certificate authorities that the other side's certificate is checked against.
    Authority,
}

impl fmt::Display for FileRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Certificate => "certificate file",
            Self::Key => "key file",
            Self::Authority => "file of trusted authorities",
        })
    }
}

/// Why a file cannot be used.
#[derive(Debug)]
pub enum Problem {
    /// The file cannot be read.
    Io(io::Error),
    /// The file is larger than [`crate::limits::FILE_BYTES_MAX`].
    TooLarge,
    /// The file is not PEM, or is damaged.
    NotPem,
    /// The file has no PEM section of the required kind.
    Missing {
        /// The PEM label that files of this role contain.
        wanted: &'static str,
        /// The role whose label the file contains instead, if any.
        looks_like: Option<FileRole>,
    },
    /// The key is encrypted with a password.
    EncryptedKey,
    /// The key belongs to another certificate.
    KeyMismatch,
    /// The certificate expired on this day (`year-month-day`, UTC).
    Expired(String),
    /// The certificate becomes valid on this day (`year-month-day`, UTC).
    NotYetValid(String),
    /// A certificate or key in the file is unusable; the TLS library's reason.
    Unusable(String),
    /// A self-signed certificate could not be generated or written.
    NotGenerated(String),
}

/// A certificate or key file that cannot be used.
#[derive(Debug)]
pub struct TlsError {
    /// What the file is used for.
    pub role: FileRole,
    /// The path of the file.
    pub file: PathBuf,
    /// Why the file cannot be used.
    pub problem: Problem,
}

impl TlsError {
    pub(crate) fn new(role: FileRole, file: impl Into<PathBuf>, problem: Problem) -> Self {
        Self { role, file: file.into(), problem }
    }
}

impl fmt::Display for TlsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { role, file, problem } = self;
        write!(f, "the {role} {}", file.display())?;
        match problem {
            Problem::Io(error) if error.kind() == io::ErrorKind::NotFound => {
                write!(f, " does not exist; relative paths start at the working directory")
            }
            Problem::Io(error) => write!(f, " cannot be read: {error}; check its permissions"),
            Problem::TooLarge => write!(f, " is too large for a file of certificates"),
            Problem::NotPem => write!(f, " is not PEM, or is truncated or damaged"),
            Problem::Missing { wanted, looks_like: Some(role) } => {
                write!(f, " has no section {wanted}; it looks like the {role}: are they swapped?")
            }
            Problem::Missing { wanted, looks_like: None } => {
                write!(
                    f,
                    " has no section {wanted}; it must be PEM, not DER, and needs a byte order mark if it is UTF-16"
                )
            }
            Problem::EncryptedKey => {
                write!(f, " needs a password, which is unsupported: decrypt it with openssl pkey")
            }
            Problem::KeyMismatch => write!(f, " belongs to another certificate than the one given"),
            Problem::Expired(day) => {
                write!(f, " ended on {day}: renew it, or check this machine's clock")
            }
            Problem::NotYetValid(day) => {
                write!(f, " is not valid before {day}; check this machine's clock")
            }
            Problem::Unusable(why) => write!(f, " cannot be used: {why}"),
            Problem::NotGenerated(why) => write!(f, " could not be generated: {why}"),
        }
    }
}

impl std::error::Error for TlsError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match &self.problem {
            Problem::Io(error) => Some(error),
            _ => None,
        }
    }
}
