//! The names that clients give to buckets and objects.

use crate::Refusal;
use std::fmt;
use synod_contract::files::{self, check_object_name};

/// The bucket and key of an object. Both are valid.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Name {
    bucket: String,
    key: String,
}

impl Name {
    /// # Errors
    /// The key is invalid, or no bucket can have this name ([`Refusal::NoSuchBucket`]).
    pub fn new(bucket: impl Into<String>, key: impl Into<String>) -> Result<Self, Refusal> {
        let (bucket, key) = (bucket.into(), key.into());
        check_object_name(&bucket, &key).map_err(Refusal::of_name)?;
        Ok(Self { bucket, key })
    }

    /// The bucket's name.
    #[must_use]
    pub fn bucket(&self) -> &str {
        &self.bucket
    }

    /// The key within the bucket.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.bucket, self.key)
    }
}

/// Checks that a bucket can have this name.
///
/// # Errors
/// [`Refusal::InvalidBucketName`].
pub fn check_bucket_name(name: &str) -> Result<(), Refusal> {
    files::check_bucket_name(name).map_err(Refusal::of_name)
}

/// Checks the name of a new bucket by S3's rules, which make it a valid host name.
///
/// # Errors
/// [`Refusal::InvalidS3BucketName`].
pub fn check_s3_bucket_name(name: &str) -> Result<(), Refusal> {
    let is_label = |label: &str| {
        let is_allowed = |it: u8| it.is_ascii_lowercase() || it.is_ascii_digit() || it == b'-';
        let has_ends = !label.is_empty() && !label.starts_with('-') && !label.ends_with('-');
        has_ends && label.bytes().all(is_allowed)
    };
    let is_number = |label: &str| label.bytes().all(|it| it.is_ascii_digit());
    let is_address = name.split('.').count() == 4 && name.split('.').all(is_number);
    let is_valid = (3..=63).contains(&name.len()) && name.split('.').all(is_label) && !is_address;
    if is_valid { Ok(()) } else { Err(Refusal::InvalidS3BucketName) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_names_follow_the_rules_of_s3() {
        for name in ["abc", "a.b-c", "1.2.3", &"a".repeat(63)] {
            assert_eq!(check_s3_bucket_name(name), Ok(()), "{name}");
        }
        for name in ["ab", "Abc", "a_b", "-ab", "ab.", "a..b", "10.0.0.1", "a\0b", &"a".repeat(64)]
        {
            assert_eq!(check_s3_bucket_name(name), Err(Refusal::InvalidS3BucketName), "{name}");
        }
    }

    #[test]
    fn top_level_directories_may_have_more_names() {
        for name in ["a", "My_Data", ".x", "10.0.0.1", &"a".repeat(255)] {
            assert_eq!(check_bucket_name(name), Ok(()), "{name}");
        }
        for name in ["", ".", "..", "a b", "a/b", "*", "ä", "a\0b", &"a".repeat(256)] {
            assert_eq!(check_bucket_name(name), Err(Refusal::InvalidBucketName), "{name}");
        }
    }

    #[test]
    fn a_key_is_any_text_without_a_zero_byte() {
        assert!(Name::new("abc", "../ä //%+\n").is_ok());
        assert_eq!(Name::new("abc", ""), Err(Refusal::InvalidKey));
        assert_eq!(Name::new("abc", "a\0"), Err(Refusal::InvalidKey));
        assert_eq!(Name::new("abc", "ä".repeat(513)), Err(Refusal::KeyTooLong));
    }
}
