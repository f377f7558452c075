//! The limits of objects, and the rules for their names.

use std::fmt;

/// The region that clients should use. Any other works too, but some of Amazon's libraries accept only regions that AWS has.
pub const REGION: &str = "us-east-1";

/// The longest key of an object, in bytes, as in S3.
pub const KEY_BYTES_MAX: usize = 1024;

/// The longest name of a bucket, in bytes: that of a directory in HDFS.
pub const BUCKET_BYTES_MAX: usize = 255;

/// The largest single put or part, in bytes, as in S3.
pub const PIECE_BYTES_MAX: u64 = 5 << 30;

/// The smallest part except for the last one, in bytes, as in S3.
pub const PART_BYTES_MIN: u64 = 5 << 20;

/// The highest part number, as in S3.
pub const PARTS_MAX: u16 = 10_000;

/// The number of names in the report of a check. More would not help its reader.
pub const REPORTED_NAMES_MAX: usize = 1000;

/// Why no bucket or object can have a name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NameError {
    /// See [`check_bucket_name`].
    InvalidBucketName,
    /// The object's bucket does not exist.
    NoSuchBucket,
    /// The key is empty, or contains a zero byte.
    InvalidKey,
    /// The key is longer than [`KEY_BYTES_MAX`].
    KeyTooLong,
}

impl fmt::Display for NameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InvalidBucketName => write!(
                f,
                "the name of a bucket, or top-level directory, has 1 to {BUCKET_BYTES_MAX} ASCII letters, digits, dots, hyphens and underscores"
            ),
            Self::NoSuchBucket => f.write_str("the bucket does not exist"),
            Self::InvalidKey => f.write_str("a key is not empty and contains no zero byte"),
            Self::KeyTooLong => write!(f, "a key has at most {KEY_BYTES_MAX} bytes"),
        }
    }
}

/// Checks that a bucket can have this name. Buckets are also the top-level directories of Hadoop's users.
///
/// # Errors
/// [`NameError::InvalidBucketName`].
pub fn check_bucket_name(name: &str) -> Result<(), NameError> {
    let is_allowed = |it: u8| it.is_ascii_alphanumeric() || b".-_".contains(&it);
    let is_valid = !matches!(name, "" | "." | "..")
        && name.len() <= BUCKET_BYTES_MAX
        && name.bytes().all(is_allowed);
    if is_valid { Ok(()) } else { Err(NameError::InvalidBucketName) }
}

/// Checks that an object can have this name.
///
/// # Errors
/// The key is invalid, or no bucket can have this name ([`NameError::NoSuchBucket`]).
pub fn check_object_name(bucket: &str, key: &str) -> Result<(), NameError> {
    check_bucket_name(bucket).map_err(|_| NameError::NoSuchBucket)?;
    if key.len() > KEY_BYTES_MAX {
        return Err(NameError::KeyTooLong);
    }
    if key.is_empty() || key.contains('\0') {
        return Err(NameError::InvalidKey);
    }
    Ok(())
}
