//! Decides on changes of buckets.

use crate::codec::encode_bucket;
use crate::entry::{Witness, is_empty};
use crate::limits::{ABORTED_UPLOADS_MAX, BUCKETS_MAX, CORS_BYTES_MAX, LIFECYCLE_BYTES_MAX};
use crate::{
    Action, Decision, DefaultRetention, Document, Entry, Error, Lifecycle, Now, Policy,
    PublicAccessBlock, Receipt, Refusal, Settings, State, Versioning, check_bucket_name, keys,
};
use bytes::Bytes;

/// A change of one setting. `None` removes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BucketChange {
    /// See [`Document::Cors`].
    Cors(Option<Bytes>),
    /// See [`Document::Tags`].
    Tags(Option<Bytes>),
    /// The policy.
    Policy(Option<Policy>),
    /// The lifecycle rules.
    Lifecycle(Option<Lifecycle>),
    /// Enables or suspends versioning.
    Versioning(bool),
    /// Enables or suspends versioning, and sets [`Settings::names_mfa_delete`].
    VersioningWithMfaDelete(bool),
    /// See [`Settings::block`].
    Block(Option<PublicAccessBlock>),
    /// See [`Settings::has_public_acl`].
    PublicAcl(bool),
    /// Enables object lock for good, with this default.
    Lock(Option<DefaultRetention>),
    /// See [`Settings::encrypts`].
    Encryption(bool),
    /// Sets [`Settings::encrypts`] and [`Settings::has_bucket_key`].
    EncryptionWithBucketKey,
    /// See [`Settings::quota_bytes`].
    Quota(Option<u64>),
}

/// What a bucket is created with.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NewBucket {
    /// Whether it has versioning and object lock.
    pub has_lock: bool,
    /// See [`Document::Tags`].
    pub tags: Option<Bytes>,
    /// See [`Document::Location`].
    pub location: Option<Bytes>,
}

impl BucketChange {
    /// The change without what is only reported back, which members before cluster version 6 cannot read.
    #[must_use]
    pub fn without_reported_settings(mut self) -> Self {
        match &mut self {
            Self::VersioningWithMfaDelete(is_enabled) => return Self::Versioning(*is_enabled),
            Self::EncryptionWithBucketKey => return Self::Encryption(true),
            Self::Lifecycle(Some(Lifecycle(rules))) => {
                rules.iter_mut().for_each(|rule| rule.has_needless_and = false);
            }
            _ => {}
        }
        self
    }

    /// What the caller must be allowed.
    #[must_use]
    pub fn action(&self) -> Action {
        match self {
            Self::Cors(_) => Action::PUT_BUCKET_CORS,
            Self::Tags(_) => Action::PUT_BUCKET_TAGGING,
            Self::Policy(Some(_)) => Action::PUT_BUCKET_POLICY,
            Self::Policy(None) => Action::DELETE_BUCKET_POLICY,
            Self::Lifecycle(_) => Action::PUT_LIFECYCLE,
            Self::Versioning(_) | Self::VersioningWithMfaDelete(_) => Action::PUT_VERSIONING,
            Self::Block(_) => Action::PUT_PUBLIC_ACCESS_BLOCK,
            Self::PublicAcl(_) => Action::PUT_BUCKET_ACL,
            Self::Lock(_) => Action::PUT_LOCK_CONFIGURATION,
            Self::Encryption(_) | Self::EncryptionWithBucketKey => Action::PUT_ENCRYPTION,
            Self::Quota(_) => Action::ROOT,
        }
    }

    fn document(&self) -> Option<(Document, Option<Bytes>)> {
        Some(match self {
            Self::Cors(rules) => (Document::Cors, rules.clone()),
            Self::Tags(tags) => (Document::Tags, tags.clone()),
            Self::Policy(policy) => (Document::Policy, policy.as_ref().map(Policy::text)),
            Self::Lifecycle(rules) => (Document::Lifecycle, rules.as_ref().map(Lifecycle::encode)),
            _ => return None,
        })
    }

    fn applied_to(&self, old: Settings) -> Result<Settings, Refusal> {
        Ok(match *self {
            Self::Cors(_) | Self::Tags(_) | Self::Lifecycle(_) => old,
            Self::Policy(ref policy) => {
                let has_public_policy = policy.as_ref().is_some_and(Policy::is_public);
                if has_public_policy && old.blocked().refuses_policy {
                    return Err(Refusal::PublicAccessBlocked);
                }
                Settings { has_policy: policy.is_some(), has_public_policy, ..old }
            }
            Self::Versioning(true) => Settings { versioning: Versioning::Enabled, ..old },
            Self::Versioning(false) if old.has_lock => return Err(Refusal::LockNeedsVersioning),
            Self::Versioning(false) => Settings { versioning: Versioning::Suspended, ..old },
            Self::VersioningWithMfaDelete(is_enabled) => {
                Settings { names_mfa_delete: true, ..Self::Versioning(is_enabled).applied_to(old)? }
            }
            Self::Block(block) => Settings { block, ..old },
            Self::PublicAcl(true) if old.blocked().refuses_acls => {
                return Err(Refusal::PublicAccessBlocked);
            }
            Self::PublicAcl(has_public_acl) => Settings { has_public_acl, ..old },
            Self::Lock(_) if old.versioning != Versioning::Enabled => {
                return Err(Refusal::LockNeedsVersioning);
            }
            Self::Lock(default_retention) => Settings { has_lock: true, default_retention, ..old },
            Self::Encryption(encrypts) => Settings { encrypts, has_bucket_key: false, ..old },
            Self::EncryptionWithBucketKey => {
                Settings { encrypts: true, has_bucket_key: true, ..old }
            }
            Self::Quota(quota_bytes) => Settings { quota_bytes, ..old },
        })
    }
}

impl Settings {
    /// What the deletion of a bucket needs beside [`Action::DELETE_BUCKET`]. Deleting and recreating a bucket removes its
    /// settings, so it needs the right to change them.
    #[must_use]
    pub fn action_to_delete(self) -> Option<Action> {
        if self.quota_bytes.is_some() {
            return Some(Action::ROOT);
        }
        (self != Self::default()).then_some(Action::DELETE_CONFIGURED_BUCKET)
    }
}

impl State {
    /// Creates a bucket, unless it exists.
    ///
    /// # Errors
    /// [`Refusal::InvalidBucketName`] or [`Refusal::TooManyBuckets`].
    pub fn create_bucket(&self, name: &str, now: Now) -> Result<Decision<()>, Error> {
        self.create_bucket_with(name, NewBucket::default(), now)
    }

    /// Creates a bucket with its settings in one entry. A bucket that exists only gets the tags.
    ///
    /// # Errors
    /// As [`State::create_bucket`], and [`Refusal::ExistsWithoutLock`] or [`Refusal::MetadataTooLarge`].
    pub fn create_bucket_with(
        &self,
        name: &str,
        NewBucket { has_lock, tags, location }: NewBucket,
        now: Now,
    ) -> Result<Decision<()>, Error> {
        if let Some(existing) = self.find_bucket(name)? {
            if has_lock && !existing.bucket.settings.has_lock {
                return Err(Refusal::ExistsWithoutLock.into());
            }
            return match tags {
                Some(_) => self.change_bucket(name, &BucketChange::Tags(tags), now),
                None => Ok(Decision::Done(())),
            };
        }
        let versioning = if has_lock { Versioning::Enabled } else { Versioning::Never };
        let settings = Settings { versioning, has_lock, ..Settings::default() };
        let entry = Entry::putting(self, keys::bucket(name), self.new_bucket(name, settings, now)?);
        let mut entry = entry.needing([Action::CREATE_BUCKET.in_bucket(name)]);
        for (kind, text) in [(Document::Tags, tags), (Document::Location, location)] {
            if text.is_some() {
                entry = with_document(entry, name, kind, text)?;
            }
        }
        Ok(Decision::Propose(entry, ()))
    }

    /// The record of a bucket that does not exist yet.
    pub(crate) fn new_bucket(
        &self,
        name: &str,
        settings: Settings,
        now: Now,
    ) -> Result<Bytes, Error> {
        check_bucket_name(name)?;
        if self.count(keys::BUCKETS)? >= BUCKETS_MAX {
            return Err(Refusal::TooManyBuckets.into());
        }
        Ok(encode_bucket(now.time_ms, now.write_id, settings))
    }

    /// Deletes a bucket and aborts its uploads in one entry. If they are too many for that, the entry only aborts some, and another
    /// must follow. The result says whether the bucket is gone.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`], [`Refusal::BucketNotEmpty`] or [`Refusal::BucketHasVersions`].
    pub fn delete_bucket(&self, name: &str, now: Now) -> Result<Decision<bool>, Error> {
        let bucket = self.stored_bucket(name)?;
        let [objects, versions, uploads] = [keys::OBJECTS, keys::VERSIONS, keys::UPLOADS]
            .map(|kind| keys::prefixed(&keys::within(kind, name, "")));
        if self.first(objects.clone())?.is_some() {
            return Err(Refusal::BucketNotEmpty.into());
        }
        if self.first(versions.clone())?.is_some() {
            return Err(Refusal::BucketHasVersions.into());
        }
        let action = bucket.bucket.settings.action_to_delete();
        let guarded = |mut entry: Entry| {
            entry.rights.extend(action.map(|it| it.in_bucket(name)));
            let entry = entry.needing([Action::DELETE_BUCKET.in_bucket(name)]).within(&bucket);
            entry.only_if(is_empty(objects)).only_if(is_empty(versions))
        };
        if let Some(surplus) = self.scan(uploads.clone()).nth(ABORTED_UPLOADS_MAX) {
            let entry = guarded(Receipt::unique(now).entry(self, now));
            let first = (uploads.start..surplus?.key).into();
            return Ok(Decision::Propose(self.aborting_all(entry, first, now)?, false));
        }
        let key = keys::bucket(name);
        let entry = guarded(Entry::new(self, key.clone(), Witness::DeletionOfEmpty));
        let entry = self.aborting_all(entry, uploads, now)?;
        let documents = Document::ALL.map(|kind| keys::document(kind, name));
        Ok(Decision::Propose(documents.into_iter().fold(entry.delete(key), Entry::delete), true))
    }

    /// Changes a setting of a bucket.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`], [`Refusal::MetadataTooLarge`], [`Refusal::PublicAccessBlocked`] or
    /// [`Refusal::LockNeedsVersioning`].
    pub fn change_bucket(
        &self,
        name: &str,
        change: &BucketChange,
        now: Now,
    ) -> Result<Decision<()>, Error> {
        let bucket = self.stored_bucket(name)?;
        let (old, document) = (bucket.bucket.settings, change.document());
        let settings = change.applied_to(old)?;
        let is_same = match &document {
            Some((kind, text)) => self.document(name, *kind)? == *text,
            None => settings == old,
        };
        if is_same {
            return Ok(Decision::Done(()));
        }
        // The record changes with every document too, which refuses the entries that were decided by the old one.
        let record = encode_bucket(bucket.bucket.created_ms, now.write_id, settings);
        let entry = Entry::putting(self, keys::bucket(name), record);
        let Some((kind, text)) = document else { return Ok(Decision::Propose(entry, ())) };
        Ok(Decision::Propose(with_document(entry, name, kind, text)?, ()))
    }
}

/// Adds the change of a bucket's document. `None` removes it.
fn with_document(
    mut entry: Entry,
    bucket: &str,
    kind: Document,
    text: Option<Bytes>,
) -> Result<Entry, Refusal> {
    let bytes_max = if kind == Document::Lifecycle { LIFECYCLE_BYTES_MAX } else { CORS_BYTES_MAX };
    let key = keys::document(kind, bucket);
    if kind == Document::Lifecycle {
        entry = admitted_on_full_disk(entry, &key);
    }
    match text {
        Some(text) if text.len() > bytes_max => Err(Refusal::MetadataTooLarge),
        Some(text) => Ok(entry.put(key, text)),
        None => Ok(entry.delete(key)),
    }
}

/// A node with a nearly full disk admits only entries with a deletion, but lifecycle rules free space too. So their entry
/// deletes the key behind theirs, which never exists.
fn admitted_on_full_disk(entry: Entry, key: &[u8]) -> Entry {
    entry.delete(keys::next(key))
}
