//! Why a request is not carried out. Protocols have their own codes for these.

use crate::Mode;
use crate::limits::*;
use std::fmt;
use synod_contract::files::NameError;
use synod_mvcc::ReadError;

/// Why a request is certainly not carried out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// See [`crate::check_bucket_name`].
    InvalidBucketName,
    /// See [`crate::check_s3_bucket_name`].
    InvalidS3BucketName,
    /// The key is empty or contains a zero byte.
    InvalidKey,
    /// The key is longer than [`KEY_BYTES_MAX`].
    KeyTooLong,
    /// The headers are larger than [`HEADERS_BYTES_MAX`], or a CORS configuration than [`CORS_BYTES_MAX`].
    MetadataTooLarge,
    /// A put or part is larger than [`PIECE_BYTES_MAX`].
    TooLarge,
    /// There are [`BUCKETS_MAX`] buckets already.
    TooManyBuckets,
    /// The bucket does not exist.
    NoSuchBucket,
    /// The object does not exist.
    NoSuchKey,
    /// The upload was completed or aborted, or never existed.
    NoSuchUpload,
    /// The bucket has objects.
    BucketNotEmpty,
    /// A condition does not hold.
    PreconditionFailed,
    /// The reader has this version of the object already.
    NotModified,
    /// A part number is 0 or above [`PARTS_MAX`].
    InvalidPartNumber,
    /// A completion lists no part.
    NoParts,
    /// A completion does not list its parts in ascending order.
    InvalidPartOrder,
    /// This part was not uploaded, or has another ETag or checksum than the completion lists.
    InvalidPart(u16),
    /// This part is not the last one, and smaller than [`PART_BYTES_MIN`].
    PartTooSmall(u16),
    /// The completion of an upload with a composite checksum lists this part without its checksum.
    PartLacksChecksum(u16),
    /// The object does not have the declared checksum.
    ChecksumMismatch,
    /// The object does not have the declared size.
    SizeMismatch,
    /// The gateway lost its lease during the upload, so stores may have freed the chunks.
    WriterEnded,
    /// A file or directory has this path.
    AlreadyExists,
    /// The path is that of a directory, and a file is required.
    IsDirectory,
    /// The path is that of a file, and a directory is required.
    IsFile,
    /// A file has the path of a directory above this one.
    ParentIsFile,
    /// The directory that would contain the new name does not exist.
    NoSuchParent,
    /// The directory has objects.
    DirectoryNotEmpty,
    /// The new name of a directory lies below it.
    IntoItself,
    /// The directory has more than [`RENAMED_OBJECTS_MAX`] objects.
    TooManyObjects,
    /// A file would have the path of a bucket.
    FileAtTop,
    /// A bucket that would be renamed has open uploads.
    OpenUploads,
    /// A stream has more than [`PARTS_MAX`] pieces.
    StreamTooLong,
    /// A `Deny` in the bucket's policy applies.
    DeniedByPolicy,
    /// The user lacks the right `manage`.
    NeedsManage,
    /// The user lacks the right `manage`, which the deletion of a bucket with settings needs.
    DeletionNeedsManage,
    /// The user is no administrator, which the deletion of a bucket with a quota needs.
    DeletionNeedsRoot,
    /// The bucket's [`PublicAccessBlock`](crate::PublicAccessBlock) refuses it.
    PublicAccessBlocked,
    /// The bucket would exceed its quota of so many bytes.
    QuotaExceeded(u64),
    /// The name has no version with this id.
    NoSuchVersion,
    /// The version is a delete marker.
    IsDeleteMarker,
    /// The bucket has never had versioning.
    NotVersioned,
    /// The bucket has old versions or delete markers.
    BucketHasVersions,
    /// A directory with versions has more than [`RENAMED_VERSIONS_MAX`] objects, or too long names for one entry.
    TooManyVersions,
    /// A bucket that would be renamed has settings.
    HasSettings,
    /// The version is locked by a retention.
    Retained(Mode),
    /// The version is locked by a legal hold.
    LegalHold,
    /// The bucket has no object lock.
    NoObjectLock,
    /// A bucket would have object lock without versioning.
    LockNeedsVersioning,
    /// A bucket that is to be created with object lock exists without it.
    ExistsWithoutLock,
    /// A retention ends in the past, or later than so many days from now.
    InvalidRetention(u64),
    /// The node has no master key.
    NoMasterKey,
    /// The node lacks the master key with this id.
    OtherMasterKey(u64),
    /// The object needs a customer's key, and the request has none.
    NeedsCustomerKey,
    /// The request has another key than the object.
    WrongCustomerKey,
    /// The request has a customer's key, and the object needs none.
    UnwantedCustomerKey,
    /// The bucket encrypts by default, and these bytes are not encrypted.
    NotEncrypted,
    /// The bucket began to encrypt by default during the upload.
    EncryptionBegan,
    /// An upload that is not encrypted would get bytes that must be.
    UploadNotEncrypted,
    /// A policy names a role or an access key in the place of a user.
    PrincipalIsNoUser,
    /// Another request has changed the file since the append began.
    ChangedDuringAppend,
    /// The sources of a concatenation do not fit its target, for this reason.
    InvalidSources(&'static str),
    /// A concatenation has more than [`CONCAT_SOURCES_MAX`] sources, or too large records for one entry.
    TooManySources,
}

impl Refusal {
    /// Whether a right, a policy, a lock or a key forbids the request. The audit log gets these.
    #[must_use]
    pub fn is_denial(self) -> bool {
        use Refusal::*;
        matches!(
            self,
            DeniedByPolicy
                | NeedsManage
                | DeletionNeedsManage
                | DeletionNeedsRoot
                | PublicAccessBlocked
                | Retained(_)
                | LegalHold
                | WrongCustomerKey
        )
    }

    pub(crate) fn of_name(error: NameError) -> Self {
        match error {
            NameError::InvalidBucketName => Self::InvalidBucketName,
            NameError::NoSuchBucket => Self::NoSuchBucket,
            NameError::InvalidKey => Self::InvalidKey,
            NameError::KeyTooLong => Self::KeyTooLong,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InvalidBucketName => NameError::InvalidBucketName.fmt(f),
            Self::InvalidS3BucketName => f.write_str(
                "a bucket name has 3 to 63 lower-case letters, digits, dots and hyphens, begins and ends with a letter or digit, and is no IP address",
            ),
            Self::InvalidKey => NameError::InvalidKey.fmt(f),
            Self::KeyTooLong => NameError::KeyTooLong.fmt(f),
            Self::MetadataTooLarge => write!(
                f,
                "an object has at most {HEADERS_BYTES_MAX} bytes of headers, a CORS configuration {CORS_BYTES_MAX} bytes, and lifecycle rules {LIFECYCLE_BYTES_MAX} bytes"
            ),
            Self::TooLarge => f.write_str("a put or part has at most 5 GiB: use a multipart upload with smaller parts"),
            Self::TooManyBuckets => write!(f, "a cluster has at most {BUCKETS_MAX} buckets: use prefixes instead"),
            Self::NoSuchBucket => NameError::NoSuchBucket.fmt(f),
            Self::NoSuchKey => f.write_str("the object does not exist"),
            Self::NoSuchUpload => f.write_str("the upload does not exist: it may have been completed or aborted"),
            Self::BucketNotEmpty => f.write_str("the bucket has objects: delete them first"),
            Self::PreconditionFailed => f.write_str("the object does not meet a condition of the request"),
            Self::NotModified => f.write_str("the object was not modified"),
            Self::InvalidPartNumber => write!(f, "a part number is between 1 and {PARTS_MAX}"),
            Self::NoParts => f.write_str("an upload needs at least one part"),
            Self::InvalidPartOrder => f.write_str("parts must be listed in ascending order, each once"),
            Self::InvalidPart(part) => write!(f, "part {part} was not uploaded, or has another ETag or checksum"),
            Self::PartTooSmall(part) => write!(f, "part {part} is too small: every part but the last has at least 5 MiB"),
            Self::PartLacksChecksum(part) => write!(f, "the upload has a composite checksum, but part {part} is listed without its own: add the checksum that UploadPart has returned"),
            Self::ChecksumMismatch => f.write_str("the object does not have the declared checksum"),
            Self::SizeMismatch => f.write_str("the object does not have the declared size"),
            Self::WriterEnded => f.write_str("this node lost contact with the cluster during the upload: upload again"),
            Self::AlreadyExists => f.write_str("a file or directory with this name exists already"),
            Self::IsDirectory => f.write_str("this is a directory, not a file"),
            Self::IsFile => f.write_str("this is a file, not a directory"),
            Self::ParentIsFile => f.write_str("a parent of this path is a file, not a directory"),
            Self::NoSuchParent => f.write_str("the parent directory of the new name does not exist, or was just deleted or renamed"),
            Self::DirectoryNotEmpty => f.write_str("the directory is not empty"),
            Self::IntoItself => f.write_str("a directory cannot move into itself"),
            Self::TooManyObjects => write!(f, "one rename moves at most {RENAMED_OBJECTS_MAX} files and directories: rename the parts of this directory separately"),
            Self::FileAtTop => f.write_str("a file cannot be directly in /, where each directory is a bucket: use a path such as /data/NAME"),
            Self::OpenUploads => f.write_str("the bucket has open uploads: `synod files uploads` lists and aborts them"),
            Self::StreamTooLong => write!(f, "a file has at most {PARTS_MAX} pieces, one for each GiB and for each append: split it, or copy it"),
            Self::DeniedByPolicy => f.write_str("permission denied by the bucket's policy"),
            Self::NeedsManage => f.write_str("permission denied: this needs `synod role grant-permission ROLE manage --files BUCKET`, or a policy that allows it"),
            Self::DeletionNeedsManage => f.write_str("permission denied: the bucket has settings, such as versioning, a policy or encryption, so its deletion needs `synod role grant-permission ROLE manage --files BUCKET`, or a policy that allows it"),
            Self::DeletionNeedsRoot => f.write_str("permission denied: the bucket has a quota, so only an administrator can delete it: ask one to delete it, or to remove the quota"),
            Self::PublicAccessBlocked => f.write_str("the bucket blocks public access: `synod files bucket BUCKET --public-access allowed` lifts the block, as does DeletePublicAccessBlock"),
            Self::QuotaExceeded(bytes) => write!(f, "the bucket would exceed its quota of {bytes} bytes: delete objects, old versions or uploads, or raise it with `synod files bucket BUCKET --quota SIZE`"),
            Self::NoSuchVersion => f.write_str("the object has no version with this id"),
            Self::IsDeleteMarker => f.write_str("this version is a delete marker"),
            Self::NotVersioned => f.write_str("the bucket keeps no versions: `synod backup restore --files --only` brings objects back from a backup"),
            Self::BucketHasVersions => f.write_str("the bucket has old versions or delete markers: delete them first, by their ids or with a lifecycle rule"),
            Self::TooManyVersions => write!(f, "in a bucket with versions, one rename moves at most {RENAMED_VERSIONS_MAX} files and directories, and fewer with long names: rename the parts of this directory separately"),
            Self::HasSettings => f.write_str("a bucket with versions, a policy or other settings is not renamed: create another one, and move its directories"),
            Self::Retained(Mode::Governance) => f.write_str("object lock retains this version in governance mode: wait for the end of its retention, or bypass it as a user who may manage the bucket"),
            Self::Retained(Mode::Compliance) => f.write_str("object lock retains this version in compliance mode: nobody can delete or change it before its retention ends"),
            Self::LegalHold => f.write_str("this version has a legal hold: a user who may manage the bucket must release it first"),
            Self::NoObjectLock => f.write_str("the bucket has no object lock: enable versioning, and then PutObjectLockConfiguration"),
            Self::LockNeedsVersioning => f.write_str("a bucket with object lock needs versioning, which cannot be suspended afterwards"),
            Self::ExistsWithoutLock => f.write_str("the bucket exists, without object lock: enable versioning, and then PutObjectLockConfiguration"),
            Self::InvalidRetention(days) => write!(f, "a retention must end in the future, and within {days} days, which --files-retention-max sets"),
            Self::NoMasterKey => f.write_str("this node has no master key for files: start every node with the same --files-key-file"),
            Self::OtherMasterKey(id) => write!(f, "this node lacks the master key {id:016x}, which objects are encrypted with: start every node with the same --files-key-file"),
            Self::NeedsCustomerKey => f.write_str("the object is encrypted with a customer's key (SSE-C), which an S3 request must bring"),
            Self::WrongCustomerKey => f.write_str("the object is encrypted with another key"),
            Self::UnwantedCustomerKey => f.write_str("the object is not encrypted with a customer's key: send none"),
            Self::NotEncrypted => f.write_str("the bucket encrypts its objects, and this one is not encrypted: copy it, which encrypts it, instead of a rename or before an append"),
            Self::EncryptionBegan => f.write_str("the bucket has begun to encrypt its objects during the upload: upload again"),
            Self::UploadNotEncrypted => f.write_str("the upload is not encrypted, but its bucket or the source of the copy is: begin it again, with `x-amz-server-side-encryption: AES256` (`--sse AES256`)"),
            Self::PrincipalIsNoUser => f.write_str("a principal of the policy is a role or the id of an access key, so its statement would apply to no request: name users instead, which `synod user list` shows"),
            Self::ChangedDuringAppend => f.write_str("another client has changed the file during the append, so nothing was appended"),
            Self::InvalidSources(why) => write!(f, "nothing was concatenated, because {why}"),
            Self::TooManySources => write!(f, "one concatenation takes at most {CONCAT_SOURCES_MAX} sources, and fewer with much metadata: concatenate them in several steps"),
        }
    }
}

/// Why a state gives no result.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Error {
    /// The state refuses the request.
    #[error("{0}")]
    Refused(Refusal),
    /// The state cannot be read; the text is for the operator.
    #[error("cannot read the metadata of files: {0}")]
    Unreadable(String),
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        Self::Unreadable(error.to_string())
    }
}
