//! Decides on changes of buckets.

use crate::codec::encode_bucket;
use crate::entry::{Witness, is_empty};
use crate::limits::{BUCKETS_MAX, CORS_BYTES_MAX};
use crate::{Decision, Entry, Error, Now, Refusal, State, check_bucket_name, keys};
use bytes::Bytes;

impl State {
    /// Creates a bucket, unless it exists.
    ///
    /// # Errors
    /// [`Refusal::InvalidBucketName`] or [`Refusal::TooManyBuckets`].
    pub fn create_bucket(&self, name: &str, now: Now) -> Result<Decision<()>, Error> {
        if self.find(keys::bucket(name))?.is_some() {
            return Ok(Decision::Done(()));
        }
        Ok(Decision::Propose(
            Entry::putting(self, keys::bucket(name), self.new_bucket(name, now)?),
            (),
        ))
    }

    /// The record of a bucket that does not exist yet.
    pub(crate) fn new_bucket(&self, name: &str, now: Now) -> Result<Bytes, Error> {
        check_bucket_name(name)?;
        if self.count(keys::BUCKETS)? >= BUCKETS_MAX {
            return Err(Refusal::TooManyBuckets.into());
        }
        Ok(encode_bucket(now.time_ms, now.write_id))
    }

    /// Takes the next step of deleting a bucket: aborts one of its uploads, or deletes it. The result says whether it is gone.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`] or [`Refusal::BucketNotEmpty`].
    pub fn delete_bucket(&self, name: &str, now: Now) -> Result<Decision<bool>, Error> {
        let bucket = self.bucket_key(name)?;
        let [objects, uploads] = [keys::OBJECTS, keys::UPLOADS]
            .map(|kind| keys::prefixed(&keys::within(kind, name, "")));
        if !self.page(objects.clone(), 1)?.keys.is_empty() {
            return Err(Refusal::BucketNotEmpty.into());
        }
        if let Some(upload) = self.page(uploads.clone(), 1)?.keys.first() {
            return Ok(Decision::Propose(self.abortion(upload, now)?, false));
        }
        let entry = Entry::new(self, bucket.key.clone(), Witness::DeletionOfEmpty)
            .if_unchanged(bucket.key.clone())
            .only_if(is_empty(objects))
            .only_if(is_empty(uploads));
        Ok(Decision::Propose(entry.delete(bucket.key).delete(keys::cors(name)), true))
    }

    /// Replaces or deletes the CORS configuration of a bucket.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`] or [`Refusal::MetadataTooLarge`].
    pub fn set_cors(&self, name: &str, cors: Option<&Bytes>) -> Result<Decision<()>, Error> {
        let (bucket, key) = (self.bucket_key(name)?, keys::cors(name));
        let entry = match cors {
            _ if self.cors(name)?.as_ref() == cors => return Ok(Decision::Done(())),
            Some(cors) if cors.len() > CORS_BYTES_MAX => {
                return Err(Refusal::MetadataTooLarge.into());
            }
            Some(cors) => Entry::putting(self, key, cors.clone()),
            None => Entry::new(self, key.clone(), Witness::Deletion)
                .if_unchanged(key.clone())
                .delete(key),
        };
        Ok(Decision::Propose(entry.if_created(bucket.key, bucket.create_revision), ()))
    }
}
