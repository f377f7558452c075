//! Restores buckets, and compares their settings with those of a backup.

use crate::codec::encode_bucket;
use crate::{
    Bucket, Decision, Document, Documents, Entry, Error, Now, RestoreScope, Settings, State,
    Versioning, keys,
};

impl State {
    /// Creates a bucket as it was.
    ///
    /// Applications create their buckets when they start, also while the cluster `awaits_files`. Such a bucket, or an empty one,
    /// gets from a whole backup each setting that it has not set itself.
    ///
    /// # Errors
    /// As [`State::create_bucket`].
    pub fn restore_bucket(
        &self,
        (saved, documents): (&Bucket, &Documents),
        scope: RestoreScope,
        awaits_files: bool,
        now: Now,
    ) -> Result<Decision<()>, Error> {
        let name = &saved.name;
        let mut documents = documents.clone();
        let mut settings = saved.settings;
        if let Some(stored) = self.find_bucket(name)? {
            let is_empty = self.merged(keys::ALL_VERSIONS, name, "", &[]).next().is_none();
            let is_substitute =
                stored.bucket.created_ms != saved.created_ms && (awaits_files || is_empty);
            if scope != RestoreScope::Whole || !is_substitute {
                return Ok(Decision::Done(()));
            }
            let own_documents = self.documents(name)?;
            documents.retain(|kind, _| !own_documents.contains_key(kind));
            settings = completed(stored.bucket.settings, saved.settings);
        } else {
            self.new_bucket(name, settings, now)?;
        }
        let record = encode_bucket(saved.created_ms, now.write_id, settings);
        let mut entry = Entry::putting(self, keys::bucket(name), record);
        for (kind, text) in documents {
            entry = entry.put(keys::document(kind, name), text);
        }
        Ok(Decision::Propose(entry, ()))
    }

    /// The names of the settings in which a bucket differs from a saved one; none if it does not exist.
    pub(super) fn differences(
        &self,
        saved: &Bucket,
        documents: &Documents,
    ) -> Result<Vec<&'static str>, Error> {
        let Some(stored) = self.find_bucket(&saved.name)? else { return Ok(Vec::new()) };
        let own = stored.bucket.settings;
        let own_documents = self.documents(&saved.name)?;
        let differs = |kind| own_documents.get(&kind) != documents.get(&kind);
        let Settings {
            versioning,
            block,
            has_public_acl,
            has_policy: _,
            has_public_policy: _,
            has_lock,
            default_retention,
            encrypts,
            has_bucket_key: _,
            names_mfa_delete: _,
            quota_bytes,
        } = saved.settings;
        let compared = [
            ("versioning", own.versioning != versioning),
            ("object lock", own.has_lock != has_lock),
            ("default retention", own.default_retention != default_retention),
            ("encryption", own.encrypts != encrypts),
            ("policy", differs(Document::Policy)),
            ("public access block", own.block != block),
            ("ACL", own.has_public_acl != has_public_acl),
            ("quota", own.quota_bytes != quota_bytes),
            ("lifecycle rules", differs(Document::Lifecycle)),
            ("CORS rules", differs(Document::Cors)),
            ("tags", differs(Document::Tags)),
        ];
        Ok(compared.into_iter().filter_map(|(name, differs)| differs.then_some(name)).collect())
    }
}

/// The settings of a bucket, with the saved ones in the place of defaults.
fn completed(own: Settings, saved: Settings) -> Settings {
    let has_lock = own.has_lock || saved.has_lock;
    let with_policy = if own.has_policy { own } else { saved };
    Settings {
        versioning: match own.versioning {
            _ if has_lock => Versioning::Enabled,
            Versioning::Never => saved.versioning,
            chosen => chosen,
        },
        block: if own.block == Settings::default().block { saved.block } else { own.block },
        has_public_acl: own.has_public_acl || saved.has_public_acl,
        has_policy: with_policy.has_policy,
        has_public_policy: with_policy.has_public_policy,
        names_mfa_delete: own.names_mfa_delete || saved.names_mfa_delete,
        has_lock,
        default_retention: own.default_retention.or(saved.default_retention),
        encrypts: own.encrypts || saved.encrypts,
        has_bucket_key: if own.encrypts { own.has_bucket_key } else { saved.has_bucket_key },
        quota_bytes: own.quota_bytes.or(saved.quota_bytes),
    }
}
