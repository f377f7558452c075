//! S3's codes for the errors of `synod-files-server` and of the cluster.

use crate::error::{Code, Error};
use synod_access::Failure;
use synod_auth::Denied;
use synod_files_server::{Error as FilesError, Refusal};

impl From<FilesError> for Error {
    fn from(error: FilesError) -> Self {
        let code = match error {
            FilesError::Refused(refusal) => code_of(refusal),
            FilesError::Denied(reason) => return denied(reason),
            FilesError::Unavailable(_) | FilesError::Unknown | FilesError::Interrupted(_) => {
                Code::ServiceUnavailable
            }
            FilesError::Busy => Code::SlowDown,
            FilesError::Full => Code::InsufficientStorage,
            FilesError::Lost | FilesError::Internal(_) => Code::InternalError,
        };
        let converted = code.because(sentence(&error.to_string()));
        match error {
            FilesError::Unknown | FilesError::Interrupted(_) | FilesError::Internal(_) => {
                converted.with_unknown_outcome()
            }
            _ => converted,
        }
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        FilesError::from(refusal).into()
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        FilesError::from(failure).into()
    }
}

fn code_of(refusal: Refusal) -> Code {
    match refusal {
        Refusal::InvalidBucketName | Refusal::InvalidS3BucketName => Code::InvalidBucketName,
        Refusal::InvalidKey | Refusal::InvalidPartNumber => Code::InvalidArgument,
        Refusal::KeyTooLong => Code::KeyTooLongError,
        Refusal::MetadataTooLarge => Code::MetadataTooLarge,
        Refusal::TooLarge => Code::EntityTooLarge,
        Refusal::TooManyBuckets => Code::TooManyBuckets,
        Refusal::NoSuchBucket => Code::NoSuchBucket,
        Refusal::NoSuchKey => Code::NoSuchKey,
        Refusal::NoSuchUpload => Code::NoSuchUpload,
        Refusal::BucketNotEmpty | Refusal::BucketHasVersions => Code::BucketNotEmpty,
        Refusal::NoSuchVersion => Code::NoSuchVersion,
        Refusal::IsDeleteMarker => Code::MethodNotAllowed,
        Refusal::DeniedByPolicy
        | Refusal::NeedsManage
        | Refusal::DeletionNeedsManage
        | Refusal::DeletionNeedsRoot
        | Refusal::PublicAccessBlocked
        | Refusal::Retained(_)
        | Refusal::LegalHold
        | Refusal::WrongCustomerKey => Code::AccessDenied,
        Refusal::QuotaExceeded(_) => Code::QuotaExceeded,
        Refusal::LockNeedsVersioning => Code::InvalidBucketState,
        Refusal::ExistsWithoutLock => Code::BucketAlreadyOwnedByYou,
        Refusal::InvalidRetention(_) => Code::InvalidArgument,
        Refusal::NoObjectLock | Refusal::NeedsCustomerKey | Refusal::UnwantedCustomerKey => {
            Code::InvalidRequest
        }
        Refusal::NoMasterKey => Code::NotImplemented,
        // A download turns `NotModified` into status 304 before it gets here; a copy fails.
        Refusal::PreconditionFailed | Refusal::NotModified => Code::PreconditionFailed,
        Refusal::NoParts => Code::MalformedXML,
        Refusal::InvalidPartOrder => Code::InvalidPartOrder,
        Refusal::InvalidPart(_) => Code::InvalidPart,
        Refusal::PartTooSmall(_) => Code::EntityTooSmall,
        Refusal::ChecksumMismatch => Code::BadDigest,
        Refusal::SizeMismatch | Refusal::PartLacksChecksum(_) | Refusal::UploadNotEncrypted => {
            Code::InvalidRequest
        }
        Refusal::PrincipalIsNoUser => Code::MalformedPolicy,
        // S3 has no directories, renames or streams.
        Refusal::AlreadyExists
        | Refusal::IsDirectory
        | Refusal::IsFile
        | Refusal::ParentIsFile
        | Refusal::NoSuchParent
        | Refusal::DirectoryNotEmpty
        | Refusal::IntoItself
        | Refusal::TooManyObjects
        | Refusal::FileAtTop
        | Refusal::OpenUploads
        | Refusal::NotVersioned
        | Refusal::TooManyVersions
        | Refusal::HasSettings
        | Refusal::NotEncrypted
        | Refusal::ChangedDuringAppend
        | Refusal::InvalidSources(_)
        | Refusal::TooManySources
        | Refusal::StreamTooLong => Code::InvalidRequest,
        // Another node, or another attempt, may succeed.
        Refusal::WriterEnded | Refusal::EncryptionBegan | Refusal::OtherMasterKey(_) => {
            Code::ServiceUnavailable
        }
    }
}

fn denied(reason: Denied) -> Error {
    match reason {
        Denied::UnknownKey => Code::InvalidAccessKeyId.because(
            "The access key does not exist, or was deleted. `synod user key create` creates one.",
        ),
        Denied::NoUser => Code::AccessDenied.because(
            "This is not public, so the request must be signed with the access key of a user.",
        ),
        Denied::NotPermitted => {
            Code::AccessDenied.because("No role of the user has this right to the bucket and key.")
        }
        _ => Code::AccessDenied.because(sentence(&reason.to_string())),
    }
}

/// S3's messages are sentences.
fn sentence(text: &str) -> String {
    let mut characters = text.chars();
    characters
        .next()
        .into_iter()
        .flat_map(char::to_uppercase)
        .chain(characters)
        .chain(['.'])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_retry_only_what_may_succeed() {
        for (error, status, is_unknown) in [
            (FilesError::Busy, 503, false),
            (FilesError::Unknown, 503, true),
            (Refusal::WriterEnded.into(), 503, false),
            (FilesError::Full, 507, false),
            (FilesError::Lost, 500, false),
        ] {
            let error = Error::from(error);
            assert_eq!(
                (error.code.status().as_u16(), error.is_outcome_unknown()),
                (status, is_unknown),
                "{error:?}"
            );
        }
    }
}
