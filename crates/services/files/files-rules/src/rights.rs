//! Decides who may do what with files: roles, bucket policies and ACLs together, for every protocol.
//!
//! 1. A `Deny` in the bucket's policy refuses, except that `root` may always read and change the policy.
//! 2. Otherwise a role of the user, an `Allow` in the policy, or a public ACL is enough.
//!
//! A condition that cannot be evaluated counts against the caller.
//!
//! [Staged names](crate::staging) have rules of their own.

use crate::policy::{Facts, Requester};
use crate::staging::is_staged;
use crate::{Blob, Document, Error, Name, Object, Policy, Settings, State, Tags, VersionId, keys};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use synod_auth::{Channel, FileNeed, Need};

/// Something that a request does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Action {
    /// Its name in policies, without `s3:`; empty if they cannot name it.
    pub(crate) name: &'static str,
    /// Its name if the request names a version.
    pub(crate) versioned_name: &'static str,
    /// Whether policies apply it to objects, and not to the bucket.
    pub(crate) is_on_objects: bool,
    role: Role,
}

/// The right of a role that allows an action.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Role {
    /// Everybody, unless a policy denies it.
    Undenied,
    Login,
    /// Any right at or below the key.
    Any,
    Read,
    Write,
    Manage,
    Root,
}

macro_rules! actions {
    ($($is_on_objects:literal, $role:ident: $($constant:ident $name:literal $($versioned:literal)?),+;)+) => {
        impl Action {
            $($(
                #[doc = concat!("`s3:", $name, "`.")]
                pub const $constant: Self = Self {
                    name: $name,
                    versioned_name: [$($versioned,)? $name][0],
                    is_on_objects: $is_on_objects,
                    role: Role::$role,
                };
            )+)+

            /// Those that policies can name.
            pub(crate) const NAMED: &[Self] = &[$($(Self::$constant,)+)+];
        }
    };
}

actions! {
    true, Read: GET_OBJECT "GetObject" "GetObjectVersion", GET_OBJECT_ACL "GetObjectAcl" "GetObjectVersionAcl",
        GET_OBJECT_ATTRIBUTES "GetObjectAttributes" "GetObjectVersionAttributes",
        GET_OBJECT_TAGGING "GetObjectTagging" "GetObjectVersionTagging", GET_RETENTION "GetObjectRetention",
        GET_LEGAL_HOLD "GetObjectLegalHold";
    true, Write: PUT_OBJECT "PutObject", DELETE_OBJECT "DeleteObject", ABORT_UPLOAD "AbortMultipartUpload",
        LIST_PARTS "ListMultipartUploadParts", PUT_OBJECT_ACL "PutObjectAcl" "PutObjectVersionAcl",
        PUT_OBJECT_TAGGING "PutObjectTagging" "PutObjectVersionTagging",
        DELETE_OBJECT_TAGGING "DeleteObjectTagging" "DeleteObjectVersionTagging", PUT_RETENTION "PutObjectRetention",
        PUT_LEGAL_HOLD "PutObjectLegalHold";
    true, Manage: DELETE_VERSION "DeleteObjectVersion", BYPASS_GOVERNANCE "BypassGovernanceRetention",
        RELEASE_LEGAL_HOLD "PutObjectLegalHold";
    false, Any: GET_BUCKET_LOCATION "GetBucketLocation", GET_BUCKET_ACL "GetBucketAcl", GET_BUCKET_CORS "GetBucketCORS",
        GET_BUCKET_POLICY "GetBucketPolicy", GET_POLICY_STATUS "GetBucketPolicyStatus", GET_BUCKET_TAGGING "GetBucketTagging",
        GET_VERSIONING "GetBucketVersioning", GET_PUBLIC_ACCESS_BLOCK "GetBucketPublicAccessBlock",
        GET_LOCK_CONFIGURATION "GetBucketObjectLockConfiguration", GET_LIFECYCLE "GetLifecycleConfiguration",
        GET_ENCRYPTION "GetEncryptionConfiguration";
    false, Read: LIST_BUCKET "ListBucket", LIST_VERSIONS "ListBucketVersions", LIST_UPLOADS "ListBucketMultipartUploads";
    true, Undenied: STAT_OBJECT "GetObject";
    false, Undenied: LIST_BY_RENAME "ListBucket";
    false, Write: CREATE_BUCKET "CreateBucket", DELETE_BUCKET "DeleteBucket", PUT_BUCKET_CORS "PutBucketCORS",
        PUT_BUCKET_TAGGING "PutBucketTagging", LIST_UPLOADS_AS_WRITER "ListBucketMultipartUploads";
    false, Manage: DELETE_CONFIGURED_BUCKET "DeleteBucket", PUT_BUCKET_ACL "PutBucketAcl", PUT_BUCKET_POLICY "PutBucketPolicy", DELETE_BUCKET_POLICY "DeleteBucketPolicy",
        PUT_VERSIONING "PutBucketVersioning", PUT_PUBLIC_ACCESS_BLOCK "PutBucketPublicAccessBlock",
        PUT_LOCK_CONFIGURATION "PutBucketObjectLockConfiguration", PUT_LIFECYCLE "PutLifecycleConfiguration",
        PUT_ENCRYPTION "PutEncryptionConfiguration";
}

impl Action {
    /// What every user may do.
    pub const LOGIN: Self = Self::unnamed(Role::Login);
    /// To learn that a bucket or directory exists. Any right in it is enough.
    pub const SEE: Self = Self::unnamed(Role::Any);
    /// What only administrators may do.
    pub const ROOT: Self = Self::unnamed(Role::Root);

    const fn unnamed(role: Role) -> Self {
        Self { name: "", versioned_name: "", is_on_objects: false, role }
    }

    /// This action on an object.
    #[must_use]
    pub fn on(self, name: &Name) -> Right {
        Right { is_prefix: false, ..self.below(name.bucket(), name.key()) }
    }

    /// This action on all keys with a prefix.
    #[must_use]
    pub fn below(self, bucket: &str, prefix: &str) -> Right {
        Right {
            action: self,
            bucket: bucket.into(),
            key: prefix.into(),
            is_prefix: true,
            version: None,
            delimiter: String::new(),
            tags: RightTags::Stored,
        }
    }

    /// This action on a whole bucket.
    #[must_use]
    pub fn in_bucket(self, bucket: &str) -> Right {
        self.below(bucket, "")
    }

    /// This action without a bucket.
    #[must_use]
    pub fn anywhere(self) -> Right {
        self.in_bucket("")
    }

    /// Whether conditions see the tags of its object. As in AWS, those of puts and deletions do not.
    pub(crate) fn has_existing_tags(self) -> bool {
        let is_of_property =
            ["Acl", "Tagging", "Retention", "LegalHold"].iter().any(|end| self.name.ends_with(end));
        self.is_on_objects
            && (self.name.starts_with("Get") || is_of_property)
            && self != Self::BYPASS_GOVERNANCE
    }

    pub(crate) fn sets_tags(self) -> bool {
        [Self::PUT_OBJECT, Self::PUT_OBJECT_TAGGING].contains(&self)
    }

    fn is_listing(self) -> bool {
        !self.is_on_objects && self.name.starts_with("List")
    }

    fn is_about_policy(self) -> bool {
        [Self::GET_BUCKET_POLICY, Self::PUT_BUCKET_POLICY, Self::DELETE_BUCKET_POLICY]
            .contains(&self)
    }
}

/// What a request needs of its caller.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Right {
    /// What it does.
    pub action: Action,
    /// The bucket; empty for none.
    pub bucket: String,
    /// An object's key, or a prefix.
    pub key: String,
    /// Whether it is about all keys that begin with `key`.
    pub is_prefix: bool,
    /// The version that the request names.
    pub version: Option<VersionId>,
    /// The delimiter of a listing; empty for none.
    pub delimiter: String,
    /// What the conditions on tags see.
    pub tags: RightTags,
}

/// The tags that a [`Right`] is about.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RightTags {
    /// The request sets none, and the state has those of its object.
    Stored,
    /// The request sets these.
    Requested(Tags),
    /// The objects have these.
    Existing(Tags),
    /// The request reads the object with this blob. It had these tags when it was opened, which count once it is gone.
    Opened(Blob, Tags),
    /// The conditions on tags count against the caller.
    Unknown,
    /// The conditions on tags count for the caller. Only for an early check of a request whose entry has the exact rights.
    Deferred,
}

impl Right {
    /// This right for a listing with a delimiter.
    #[must_use]
    pub fn with_delimiter(self, delimiter: &str) -> Self {
        Self { delimiter: delimiter.to_owned(), ..self }
    }

    /// This right for a request that sets tags.
    #[must_use]
    pub fn setting_tags(self, tags: &Tags) -> Self {
        if tags.is_empty() || !self.action.sets_tags() {
            return self;
        }
        Self { tags: RightTags::Requested(tags.clone()), ..self }
    }

    /// See [`RightTags::Deferred`].
    #[must_use]
    pub fn deferring_tags(self) -> Self {
        Self { tags: RightTags::Deferred, ..self }
    }

    /// See [`RightTags::Opened`].
    #[must_use]
    pub fn of_opened(self, object: &Object) -> Self {
        Self { tags: RightTags::Opened(object.blob, object.properties.tags.clone()), ..self }
    }

    /// What conditions see. `stored` is the version that the right names, if a condition needs it.
    pub(crate) fn facts<'a>(&'a self, stored: Option<&'a Object>) -> Facts<'a> {
        let none: &[(String, String)] = &[];
        let stored_tags = stored.map_or(none, |object| &object.properties.tags);
        let existing_tags = match &self.tags {
            _ if !self.action.has_existing_tags() => Some(none),
            RightTags::Existing(tags) => Some(&tags[..]),
            RightTags::Opened(blob, tags) if stored.is_none_or(|object| object.blob != *blob) => {
                Some(&tags[..])
            }
            // A directory is renamed only to a prefix without objects.
            RightTags::Requested(_) if self.is_prefix => Some(none),
            _ if self.is_prefix => None,
            RightTags::Unknown => None,
            _ => Some(stored_tags),
        };
        let requested_tags = match &self.tags {
            RightTags::Requested(tags) => Some(&tags[..]),
            RightTags::Unknown => None,
            _ => Some(none),
        };
        Facts {
            prefix: self.action.is_listing().then_some(&self.key),
            delimiter: self.action.is_listing().then_some(&self.delimiter),
            existing_tags,
            requested_tags,
            defers_tags: self.tags == RightTags::Deferred,
        }
    }

    /// Whether only the rules of staged names apply. Users may list and delete those like any others.
    fn is_of_staging(&self, caller: Principal<'_>) -> bool {
        let is_deletion = [Action::DELETE_OBJECT, Action::DELETE_VERSION].contains(&self.action);
        let is_reserved = self.action.is_on_objects && !is_deletion;
        is_staged(&self.key) && (is_reserved || (caller.meets)(&Need::Root))
    }

    /// What a role must have, if anything.
    fn need(&self) -> Option<Need> {
        let (bucket, key) = (self.bucket.clone(), self.key.clone());
        Some(Need::Files(match self.action.role {
            Role::Undenied => return None,
            Role::Login => return Some(Need::Login),
            Role::Root => return Some(Need::Root),
            Role::Any => FileNeed::Enter { bucket, key },
            Role::Read => FileNeed::Read { bucket, key },
            Role::Write => FileNeed::Write { bucket, key },
            Role::Manage => FileNeed::Manage { bucket, key },
        }))
    }
}

/// Who makes a request.
#[derive(Clone, Copy)]
pub struct Principal<'a> {
    /// The name of the user, if there is one.
    pub user: Option<&'a str>,
    /// Whether the user's roles meet a need.
    pub meets: &'a dyn Fn(&Need) -> bool,
}

/// Where a request comes from, for the conditions of policies.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Source {
    /// A client.
    Client(Channel),
    /// A node, for itself or for a client whose rights it has checked.
    Node,
    /// Work for a user that no client has begun. A statement with a condition on the address or on TLS does not apply to it.
    Background,
}

impl Source {
    fn channel(self) -> Option<Channel> {
        match self {
            Self::Client(channel) => Some(channel),
            Self::Node | Self::Background => None,
        }
    }
}

/// What a bucket contributes to a decision.
struct Guards {
    settings: Settings,
    policy: Option<Arc<Policy>>,
}

impl State {
    /// Like [`State::needs_from`], for [`Source::Background`].
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn needs<'a>(
        &self,
        rights: impl IntoIterator<Item = &'a Right>,
        caller: Principal<'_>,
    ) -> Result<Option<Vec<Need>>, Error> {
        self.needs_from(Source::Background, rights, caller)
    }

    /// What the caller's roles must meet for a request; `None` if a policy denies it. Needs nothing if all of it is public.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn needs_from<'a>(
        &self,
        source: Source,
        rights: impl IntoIterator<Item = &'a Right>,
        caller: Principal<'_>,
    ) -> Result<Option<Vec<Need>>, Error> {
        let is_node = source == Source::Node;
        let requester = Requester { user: caller.user, channel: source.channel(), is_node };
        let (mut buckets, mut needs) = (BTreeMap::new(), Vec::new());
        for right in rights {
            let need = if right.is_of_staging(caller) { Some(Need::Root) } else { right.need() };
            if matches!(need, Some(Need::Login | Need::Root)) {
                needs.extend(need);
                continue;
            }
            let found = match buckets.entry(&right.bucket) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(self.guards(&right.bucket)?),
            };
            let Some(Guards { settings, policy }) = found else {
                needs.extend(need);
                continue;
            };
            let reads_tags = right.action.has_existing_tags()
                && policy.as_ref().is_some_and(|policy| policy.reads_existing_tags());
            let stored = if reads_tags { self.named_version(right)? } else { None };
            let facts = right.facts(stored.as_ref());
            let is_denied =
                policy.as_ref().is_some_and(|policy| policy.denies(requester, right, facts));
            let is_exempt = || right.action.is_about_policy() && (caller.meets)(&Need::Root);
            if is_denied && !is_exempt() {
                return Ok(None);
            }
            let Some(need) = need else { continue };
            let blocked = settings.blocked();
            let allows = |principal, requester| {
                let policy = policy.as_ref();
                policy.is_some_and(|policy| policy.allows(principal, requester, right, facts))
            };
            let allows_everybody = |requester| !blocked.ignores_policy && allows("*", requester);
            if (caller.meets)(&need) {
                needs.push(need);
            } else if caller.user.is_some_and(|user| allows(user, requester)) {
                // The user and the access key must still exist.
                needs.push(Need::Login);
            } else {
                let is_public = allows_everybody(Requester { user: None, ..requester })
                    || (!blocked.ignores_acls
                        && self.acl_allows(settings.has_public_acl, right)?);
                if !is_public {
                    // A statement for everybody may depend on the user's name, which must be proven too.
                    needs.push(if allows_everybody(requester) { Need::Login } else { need });
                }
            }
        }
        Ok(Some(needs))
    }

    /// The names of users in the policies of all buckets, each with its bucket.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn principals(&self) -> Result<Vec<(String, String)>, Error> {
        let mut principals = Vec::new();
        for found in self.scan(keys::prefixed(&keys::document(Document::Policy, ""))) {
            let bucket = String::from_utf8_lossy(&found?.key[1..]).into_owned();
            let Some(policy) = self.policy(&bucket)? else { continue };
            principals.extend(policy.principals().map(|user| (bucket.clone(), user.to_owned())));
        }
        Ok(principals)
    }

    fn guards(&self, bucket: &str) -> Result<Option<Guards>, Error> {
        let Some(stored) = self.find_bucket(bucket)? else { return Ok(None) };
        let settings = stored.bucket.settings;
        if !settings.has_policy {
            return Ok(Some(Guards { settings, policy: None }));
        }
        let missing = || Error::Unreadable(format!("the policy of {bucket} is missing"));
        Ok(Some(Guards { settings, policy: Some(self.policy(bucket)?.ok_or_else(missing)?) }))
    }

    /// The version that a right is about; `None` if it does not exist, and for a prefix.
    fn named_version(&self, right: &Right) -> Result<Option<Object>, Error> {
        match Name::new(&right.bucket, &right.key) {
            Ok(name) if !right.is_prefix => self.history(&name)?.find(right.version),
            _ => Ok(None),
        }
    }

    fn acl_allows(&self, is_bucket_public: bool, right: &Right) -> Result<bool, Error> {
        if [Action::SEE, Action::LIST_BUCKET, Action::LIST_VERSIONS].contains(&right.action) {
            return Ok(is_bucket_public);
        }
        if right.action != Action::GET_OBJECT {
            return Ok(false);
        }
        Ok(self.named_version(right)?.is_some_and(|it| it.properties.is_public))
    }
}
