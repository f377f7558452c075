//! What can be configured for a bucket. `buckets.rs` decides on changes.

use crate::limits::DAY_MS;
use crate::{Mode, Retention};

/// The settings that requests need, in the bucket's own record. Every entry for an object requires that record unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Settings {
    /// Whether old versions are kept.
    pub versioning: Versioning,
    /// Whether a client has set S3's `MfaDelete` to `Disabled`. It is only reported back.
    pub names_mfa_delete: bool,
    /// `None` once it was deleted, which blocks nothing.
    pub block: Option<PublicAccessBlock>,
    /// Whether the bucket has the ACL `public-read`, which lets everybody list it.
    pub has_public_acl: bool,
    /// Whether it has a [`Document::Policy`].
    pub has_policy: bool,
    /// Whether that policy allows something to everybody.
    pub has_public_policy: bool,
    /// Whether its versions can be locked. This cannot be undone.
    pub has_lock: bool,
    /// The retention of new versions that bring none.
    pub default_retention: Option<DefaultRetention>,
    /// Whether new objects are encrypted by default.
    pub encrypts: bool,
    /// Whether the default encryption has S3's `BucketKeyEnabled`. It is only reported back.
    pub has_bucket_key: bool,
    /// The limit of [`Usage::total_bytes`](crate::Usage::total_bytes).
    pub quota_bytes: Option<u64>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            versioning: Versioning::Never,
            names_mfa_delete: false,
            block: Some(PublicAccessBlock::ALL),
            has_public_acl: false,
            has_policy: false,
            has_public_policy: false,
            has_lock: false,
            default_retention: None,
            encrypts: false,
            has_bucket_key: false,
            quota_bytes: None,
        }
    }
}

impl Settings {
    /// Whether the bucket can have old versions.
    #[must_use]
    pub fn is_versioned(&self) -> bool {
        self.versioning != Versioning::Never
    }

    /// What is blocked.
    #[must_use]
    pub fn blocked(&self) -> PublicAccessBlock {
        self.block.unwrap_or_default()
    }

    /// Whether the bucket's policy or ACL gives a right to everybody. Single objects may be public without that.
    #[must_use]
    pub fn is_public(&self) -> bool {
        (self.has_public_policy && !self.blocked().ignores_policy)
            || (self.has_public_acl && !self.blocked().ignores_acls)
    }
}

/// The versioning of a bucket. It never returns to [`Versioning::Never`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Versioning {
    /// A write replaces the object.
    Never = 0,
    /// A write adds a version with an id.
    Enabled = 1,
    /// A write replaces the version `null`, and keeps the others.
    Suspended = 2,
}

/// What keeps a bucket from becoming public.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PublicAccessBlock {
    /// New public ACLs are refused.
    pub refuses_acls: bool,
    /// Existing public ACLs have no effect.
    pub ignores_acls: bool,
    /// A new public policy is refused.
    pub refuses_policy: bool,
    /// What the policy allows to everybody has no effect.
    pub ignores_policy: bool,
}

impl PublicAccessBlock {
    /// That of a new bucket.
    pub const ALL: Self =
        Self { refuses_acls: true, ignores_acls: true, refuses_policy: true, ignores_policy: true };
}

/// See [`Settings::default_retention`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DefaultRetention {
    /// The mode.
    pub mode: Mode,
    /// The number of days or years.
    pub count: u32,
    /// Whether it counts years, of 365 days each.
    pub is_in_years: bool,
}

impl DefaultRetention {
    /// The retention of a version that is written at this time.
    #[must_use]
    pub fn at(self, time_ms: u64) -> Retention {
        let days = u64::from(self.count) * if self.is_in_years { 365 } else { 1 };
        Retention { mode: self.mode, until_ms: time_ms.saturating_add(days.saturating_mul(DAY_MS)) }
    }
}

/// The large settings of a bucket, each with a key of its own.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Document {
    /// CORS rules, as their protocol has stored them.
    Cors,
    /// A policy, as JSON.
    Policy,
    /// [Lifecycle rules](crate::Lifecycle).
    Lifecycle,
    /// Tags, as their protocol has stored them.
    Tags,
    /// The region that the bucket's creator has named. It is only reported back.
    Location,
}

impl Document {
    /// All kinds.
    pub const ALL: [Self; 5] =
        [Self::Cors, Self::Policy, Self::Lifecycle, Self::Tags, Self::Location];
}
