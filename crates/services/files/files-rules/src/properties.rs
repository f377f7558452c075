//! What a version has beside its bytes and headers: its ACL, tags, locks and encryption.

use crate::{
    Action, Decision, Envelope, Error, Name, Now, Object, Refusal, Right, Settings, State,
    VersionId,
};

/// Keys and values. No key occurs twice.
pub type Tags = Vec<(String, String)>;

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Properties {
    /// Whether it has the ACL `public-read`.
    pub is_public: bool,
    /// Its tags.
    pub tags: Tags,
    /// Until when it is locked.
    pub retention: Option<Retention>,
    /// Whether it is locked without an end; `None` if that was never set.
    pub legal_hold: Option<bool>,
    /// Set if its bytes are encrypted.
    pub envelope: Option<Envelope>,
}

/// Who can end a retention early.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Mode {
    /// A user with the right to bypass it, on request.
    Governance = 1,
    /// No user can, not even `root`.
    Compliance = 2,
}

/// A lock that ends by itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Retention {
    /// Who can end it early.
    pub mode: Mode,
    /// Its end, in milliseconds since 1970.
    pub until_ms: u64,
}

/// A change of one property.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ObjectChange {
    /// Replaces the tags.
    Tags(Tags),
    /// Deletes them.
    NoTags,
    /// See [`Properties::is_public`].
    PublicAcl(bool),
    /// Replaces or removes the retention.
    Retention {
        /// The new one.
        retention: Option<Retention>,
        /// Whether the request asks to bypass [`Mode::Governance`].
        bypasses: bool,
    },
    /// Sets or releases the legal hold.
    LegalHold(bool),
}

impl ObjectChange {
    /// What the caller must be allowed.
    #[must_use]
    pub fn right(&self, name: &Name, version: Option<VersionId>) -> Right {
        let right = match self {
            Self::Tags(tags) => Action::PUT_OBJECT_TAGGING.on(name).setting_tags(tags),
            Self::NoTags => Action::DELETE_OBJECT_TAGGING.on(name),
            Self::PublicAcl(_) => Action::PUT_OBJECT_ACL.on(name),
            Self::Retention { .. } => Action::PUT_RETENTION.on(name),
            Self::LegalHold(true) => Action::PUT_LEGAL_HOLD.on(name),
            Self::LegalHold(false) => Action::RELEASE_LEGAL_HOLD.on(name),
        };
        Right { version, ..right }
    }
}

impl Properties {
    /// What a caller needs to write an object with these.
    #[must_use]
    pub fn rights(&self, name: &Name) -> Vec<Right> {
        let actions = [
            (true, Action::PUT_OBJECT),
            (self.is_public, Action::PUT_OBJECT_ACL),
            (!self.tags.is_empty(), Action::PUT_OBJECT_TAGGING),
            (self.retention.is_some(), Action::PUT_RETENTION),
            (self.legal_hold.is_some(), Action::PUT_LEGAL_HOLD),
        ];
        actions
            .iter()
            .filter(|(is_needed, _)| *is_needed)
            .map(|(_, action)| action.on(name).setting_tags(&self.tags))
            .collect()
    }

    /// Those that a copy gets. As in S3, it is private and has no locks of its source.
    #[must_use]
    pub fn of_copy(self) -> Self {
        Self { tags: self.tags, envelope: self.envelope, ..Self::default() }
    }

    /// Refuses what a bucket does not take from a client.
    pub(crate) fn check(&self, settings: &Settings) -> Result<(), Refusal> {
        if self.is_public && settings.blocked().refuses_acls {
            return Err(Refusal::PublicAccessBlocked);
        }
        let has_lock = self.retention.is_some() || self.legal_hold.is_some();
        if has_lock && !settings.has_lock { Err(Refusal::NoObjectLock) } else { Ok(()) }
    }

    /// The retention, unless it has certainly ended. While the cluster time is in doubt, none ends.
    fn retention_at(&self, now: Now) -> Option<Retention> {
        self.retention.filter(|it| now.confirmed_ms.is_none_or(|time_ms| time_ms < it.until_ms))
    }

    /// Refuses to give up a locked version. Returns whether the caller needs the right to bypass its retention.
    pub(crate) fn check_unlocked(&self, bypasses: bool, now: Now) -> Result<bool, Refusal> {
        if self.legal_hold == Some(true) {
            return Err(Refusal::LegalHold);
        }
        self.check_unretained(bypasses, now)
    }

    fn check_unretained(&self, bypasses: bool, now: Now) -> Result<bool, Refusal> {
        match self.retention_at(now) {
            None => Ok(false),
            Some(Retention { mode: Mode::Governance, .. }) if bypasses => Ok(true),
            Some(Retention { mode, .. }) => Err(Refusal::Retained(mode)),
        }
    }
}

impl State {
    /// Changes a property of a version, by default of the current one.
    ///
    /// # Errors
    /// The version is absent or a delete marker, the bucket does not take the property, or a lock forbids the change.
    pub fn change_object(
        &self,
        name: &Name,
        version: Option<VersionId>,
        change: &ObjectChange,
        now: Now,
    ) -> Result<Decision<Object>, Error> {
        let history = self.history(name)?;
        let old = history.object(version)?;
        let (settings, mut new, mut is_bypassed) =
            (history.settings(), old.properties.clone(), false);
        match *change {
            ObjectChange::Tags(ref tags) => new.tags.clone_from(tags),
            ObjectChange::NoTags => new.tags.clear(),
            ObjectChange::PublicAcl(is_public) => {
                Properties { is_public, ..Properties::default() }.check(&settings)?;
                new.is_public = is_public;
            }
            ObjectChange::Retention { .. } | ObjectChange::LegalHold(_) if !settings.has_lock => {
                return Err(Refusal::NoObjectLock.into());
            }
            ObjectChange::Retention { retention, bypasses } => {
                // Compliance mode would take from administrators the right to bypass.
                let is_extension = |(old, new): (Retention, Retention)| {
                    new.mode == old.mode && new.until_ms >= old.until_ms
                };
                if !new.retention.zip(retention).is_some_and(is_extension) {
                    is_bypassed = new.check_unretained(bypasses, now)?;
                }
                new.retention = retention;
            }
            ObjectChange::LegalHold(is_on) => new.legal_hold = Some(is_on),
        }
        if new == old.properties {
            return Ok(Decision::Done(old));
        }
        let right = change.right(name, version);
        let (entry, object) = history.updating(Object { properties: new, ..old }, [right], now);
        Ok(Decision::Propose(
            entry.needing_if(is_bypassed, Action::BYPASS_GOVERNANCE, name),
            object,
        ))
    }
}
