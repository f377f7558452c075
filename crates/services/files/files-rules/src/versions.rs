//! The versions of one name. Every entry that writes, renames or deletes a single object is built here.
//!
//! The newest version is the *head*: an object under the name's own key, or a delete marker under a fixed key beside the older
//! versions. So reads and listings of objects never pass over old versions.
//!
//! # Invariants
//! - An entry requires the bucket's settings unchanged, and every key that it changes.
//! - An entry that changes the head requires both of its keys unchanged. So the orders of a name's versions ascend.
//! - A name has at most one version `null`.
//! - Only [`History::releasing`] gives up the bytes of a version, and it refuses a locked one.
//! - Only [`History::writing`] makes a client's object the head. It applies the bucket's guards, and notes rights and growth in the entry.
//! - A version with an id keeps its name and its bytes until it is deleted by that id, or expires.

use crate::entry::Witness;
use crate::staging::is_staged;
use crate::state::{StoredBucket, decoded};
use crate::{
    Action, Decision, Entry, Error, Name, Now, Object, Refusal, Right, Settings, State, Versioning,
    keys,
};
use bytes::Bytes;
use std::fmt;
use synod_mvcc::KeyRange;

/// The number of random bits below the time in [`Version::order`]. They keep the id of a deleted version from being used again.
const RANDOM_BITS: u32 = 16;

/// The place of an object among the versions of its name. The default is that of an object in a bucket without versioning.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Version {
    /// Newer versions have greater ones. It begins with the time at which the version became the head; 0 before versioning.
    pub order: u64,
    /// Whether the order is its id. Otherwise it is the version `null`.
    pub has_id: bool,
    /// Whether it is a delete marker, which has no bytes.
    pub is_marker: bool,
    /// When it ceased to be the head, in milliseconds since 1970; `None` for the head.
    pub replaced_ms: Option<u64>,
}

impl Version {
    /// Its id.
    #[must_use]
    pub fn id(self) -> VersionId {
        if self.has_id { VersionId::Order(self.order) } else { VersionId::Null }
    }
}

/// What clients call a version.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum VersionId {
    /// The version that was written before versioning was enabled, or while it was suspended.
    Null,
    /// See [`Version::order`].
    Order(u64),
}

impl VersionId {
    /// The id that is displayed as `text`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let is_hex = text.len() == 16 && text.bytes().all(|it| it.is_ascii_hexdigit());
        let order = u64::from_str_radix(text, 16).ok().filter(|_| is_hex);
        order.map(Self::Order).or((text == "null").then_some(Self::Null))
    }
}

impl fmt::Display for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Order(order) => write!(f, "{order:016x}"),
        }
    }
}

impl Object {
    /// When it became the head of its name, in milliseconds since 1970.
    pub(crate) fn since_ms(&self) -> u64 {
        if self.version.order == 0 { self.modified_ms } else { self.version.order >> RANDOM_BITS }
    }

    /// Whether it was written before a version of the same name.
    pub(crate) fn precedes(&self, other: Version) -> bool {
        match self.version.order {
            0 => self.last_modified_ms() < other.order >> RANDOM_BITS,
            order => order < other.order,
        }
    }
}

/// What the size of a new head means for the quota of its bucket.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Size {
    Added,
    /// The bucket has had these bytes as parts, or under a name that gives them up.
    Counted,
    /// It is a [sharer](crate::sharers) of a blob of which the bucket counts so many bytes already.
    Shared(u64),
}

impl Size {
    /// That of a version whose blob another one of the same bucket has, with so many bytes.
    pub(crate) fn beside(bytes: u64, now: Now) -> Self {
        if now.indexes_sharing { Self::Shared(bytes) } else { Self::Added }
    }

    /// How many of a version's bytes are new to its bucket.
    pub(crate) fn added_bytes(self, object: &Object) -> u64 {
        match self {
            Self::Added => object.size,
            Self::Counted => 0,
            Self::Shared(counted_bytes) => object.size.saturating_sub(counted_bytes),
        }
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub struct History<'a> {
    pub(crate) state: &'a State,
    /// `None` if the entry creates it.
    bucket: Option<StoredBucket>,
    pub(crate) name: Name,
    pub(crate) head: Option<Object>,
}

impl State {
    /// The versions of a name.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`].
    pub fn history(&self, name: &Name) -> Result<History<'_>, Error> {
        let history = self.history_in_any_bucket(name)?;
        if history.bucket.is_some() { Ok(history) } else { Err(Refusal::NoSuchBucket.into()) }
    }

    /// The same for an entry that creates the bucket if it is missing.
    pub(crate) fn history_in_any_bucket(&self, name: &Name) -> Result<History<'_>, Error> {
        let (bucket, head) =
            (self.find_bucket(name.bucket())?, self.object_at(keys::object(name))?);
        let mut history = History { state: self, bucket, name: name.clone(), head };
        if history.head.is_none() && history.settings().is_versioned() {
            history.head = self.object_at(keys::versions(name))?;
        }
        Ok(history)
    }

    /// Deletes a version for good, and returns it. If it was the head, the next older one becomes that.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`], a condition on the version does not hold, or it is locked.
    pub fn delete_version(
        &self,
        name: &Name,
        (id, conditions): (VersionId, &crate::Conditions),
        bypasses: bool,
        now: Now,
    ) -> Result<Decision<Option<Version>>, Error> {
        let history = self.history(name)?;
        let found = history.find(Some(id))?;
        conditions.check_write(found.as_ref().filter(|it| !it.version.is_marker))?;
        let Some(found) = found else { return Ok(Decision::Done(None)) };
        let is_versioned = history.settings().is_versioned();
        let action = if is_versioned { Action::DELETE_VERSION } else { Action::DELETE_OBJECT };
        let entry = history.erasing(&found, bypasses, now)?.needing([action.on(name)]);
        Ok(Decision::Propose(entry, Some(found.version)))
    }
}

impl History<'_> {
    /// The settings of the bucket.
    #[must_use]
    pub fn settings(&self) -> Settings {
        self.bucket.as_ref().map(|it| it.bucket.settings).unwrap_or_default()
    }

    /// The head, unless it is a delete marker.
    #[must_use]
    pub fn current(&self) -> Option<&Object> {
        self.head.as_ref().filter(|it| !it.version.is_marker)
    }

    /// A version or delete marker, by default the head.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn find(&self, id: Option<VersionId>) -> Result<Option<Object>, Error> {
        let Some(id) = id.filter(|id| self.head.as_ref().is_none_or(|it| it.version.id() != *id))
        else {
            return Ok(self.head.clone());
        };
        let order = if let VersionId::Order(order) = id { order } else { 0 };
        match self.state.object_at(keys::old_version(&self.name, order))? {
            // A version that was written while versioning was suspended may have any order.
            None if id == VersionId::Null => {
                self.older().find(|it| !it.as_ref().is_ok_and(|it| it.version.has_id)).transpose()
            }
            found => Ok(found.filter(|it| it.version.id() == id)),
        }
    }

    /// A version with bytes, by default the current one.
    ///
    /// # Errors
    /// [`Refusal::NoSuchKey`], or with an id [`Refusal::NoSuchVersion`] or [`Refusal::IsDeleteMarker`].
    pub fn object(&self, id: Option<VersionId>) -> Result<Object, Error> {
        Err(Error::from(match (self.find(id)?, id) {
            (Some(found), _) if !found.version.is_marker => return Ok(found),
            (_, None) => Refusal::NoSuchKey,
            (None, Some(_)) => Refusal::NoSuchVersion,
            (Some(_), Some(_)) => Refusal::IsDeleteMarker,
        }))
    }

    /// The versions below the head, the newest first.
    pub(crate) fn older(&self) -> impl Iterator<Item = Result<Object, Error>> + use<> {
        let range = KeyRange::below(&keys::versions(&self.name));
        self.state.scan(range).map(|found| decoded(&found?, Object::decode))
    }

    fn key_of(&self, object: &Object) -> Bytes {
        keys::version(&self.name, object.version)
    }

    fn within_bucket(&self, entry: Entry) -> Entry {
        self.bucket.iter().fold(entry, Entry::within)
    }

    pub(crate) fn if_head_unchanged(&self, entry: Entry) -> Entry {
        let entry = self.within_bucket(entry).if_unchanged(keys::object(&self.name));
        if self.settings().is_versioned() {
            entry.if_unchanged(keys::versions(&self.name))
        } else {
            entry
        }
    }

    /// Whether a new head gets an id.
    fn gives_ids(&self) -> bool {
        self.settings().versioning == Versioning::Enabled && !is_staged(self.name.key())
    }

    /// Whether the head becomes an old version when the name is written or deleted.
    pub(crate) fn keeps_head(&self) -> bool {
        self.head.as_ref().is_some_and(|head| head.version.has_id || self.gives_ids())
    }

    /// Whether a deletion of the name adds a delete marker.
    pub(crate) fn deletes_with_marker(&self) -> bool {
        // Older releases have given versions to staged names, too.
        let has_versions = || self.keeps_head() || self.older().next().is_some();
        self.settings().is_versioned() && (!is_staged(self.name.key()) || has_versions())
    }

    /// The place of a new head.
    pub(crate) fn next_version(&self, is_marker: bool, now: Now) -> Version {
        if !self.settings().is_versioned() {
            return Version::default();
        }
        let by_time = now.time_ms << RANDOM_BITS | now.write_id >> (u64::BITS - RANDOM_BITS);
        let order = by_time.max(self.head.as_ref().map_or(0, |it| it.version.order) + 1);
        Version { order, has_id: self.gives_ids(), is_marker, replaced_ms: None }
    }

    /// Applies the guards of the bucket to a new version: refuses it, or notes its rights and gives it the default retention.
    pub(crate) fn guarding(
        &self,
        entry: Entry,
        object: &mut Object,
        now: Now,
    ) -> Result<Entry, Error> {
        let settings = self.settings();
        object.properties.check(&settings)?;
        settings.check_encrypted(object)?;
        let entry = entry.needing(object.properties.rights(&self.name));
        if object.properties.retention.is_none() && self.gives_ids() {
            object.properties.retention =
                settings.default_retention.map(|default| default.at(now.time_ms));
        }
        Ok(entry)
    }

    /// Makes an object the head, and returns it as it is stored.
    pub(crate) fn writing(
        &self,
        entry: Entry,
        mut object: Object,
        size: Size,
        now: Now,
    ) -> Result<(Entry, Object), Error> {
        let entry = self.guarding(entry, &mut object, now)?;
        let growth = size.added_bytes(&object).saturating_sub(self.freed_bytes()?);
        let entry = entry.growing(self.name.bucket(), growth);
        let object =
            Object { write_id: now.write_id, version: self.next_version(false, now), ..object };
        let mut entry = self.pushing(entry, &object, now)?;
        if let Size::Shared(_) = size {
            entry = self.indexing(entry, &object, now);
        }
        Ok((self.releasing_head(entry, now)?, object))
    }

    /// Deletes the name: with a delete marker, which it returns, if the bucket has versions.
    pub(crate) fn deleting(
        &self,
        entry: Entry,
        now: Now,
    ) -> Result<(Entry, Option<Version>), Error> {
        let (entry, marker) = self.unlinking(entry, now)?;
        Ok((self.releasing_head(entry, now)?, marker))
    }

    /// Like [`History::deleting`], but the caller sees to the bytes of the head.
    fn unlinking(&self, entry: Entry, now: Now) -> Result<(Entry, Option<Version>), Error> {
        let entry = entry.needing([Action::DELETE_OBJECT.on(&self.name)]);
        if !self.deletes_with_marker() {
            return Ok((self.if_head_unchanged(entry).delete(keys::object(&self.name)), None));
        }
        let marker = Object { version: self.next_version(true, now), ..Object::empty(now) };
        Ok((self.pushing(entry, &marker, now)?, Some(marker.version)))
    }

    /// Gives up the bytes of a head that is replaced, unless it is kept.
    fn releasing_head(&self, entry: Entry, now: Now) -> Result<Entry, Error> {
        match &self.head {
            Some(head) if !self.keeps_head() => self.releasing(entry, head, false, now),
            _ => Ok(entry),
        }
    }

    fn pushing(&self, entry: Entry, new: &Object, now: Now) -> Result<Entry, Error> {
        let mut entry = self.if_head_unchanged(entry).put_unique(self.key_of(new), new.encode());
        let Some(old) = &self.head else { return Ok(entry) };
        if old.version.is_marker != new.version.is_marker {
            entry = entry.delete(self.key_of(old));
        }
        if !self.keeps_head() {
            return Ok(entry);
        }
        if !new.version.has_id
            && let Some(null) = self.find(Some(VersionId::Null))?
        {
            let key = self.key_of(&null);
            entry =
                self.releasing(entry.if_unchanged(key.clone()).delete(key), &null, false, now)?;
        }
        Ok(self.keeping(entry, old, new.since_ms()))
    }

    /// Writes the record that a head has as an old version.
    pub(crate) fn keeping(&self, entry: Entry, head: &Object, replaced_ms: u64) -> Entry {
        let version = Version { replaced_ms: Some(replaced_ms), ..head.version };
        let old = Object { version, ..head.clone() };
        entry.put(self.key_of(&old), old.encode())
    }

    /// Has the effect of S3's copy to another name and deletion of this one, but moves no bytes.
    pub(crate) fn moving(
        &self,
        entry: Entry,
        to: &Self,
        now: Now,
    ) -> Result<(Entry, Object), Error> {
        let object = self.object(None)?;
        let has_tags = !object.properties.tags.is_empty();
        let entry = entry.needing([Action::GET_OBJECT.on(&self.name)]);
        let mut entry = entry.needing_if(has_tags, Action::GET_OBJECT_TAGGING, &self.name);
        let leaves_bucket = self.name.bucket() != to.name.bucket();
        entry = self.unlinking(entry, now)?.0;
        if self.keeps_head() {
            entry = self.sharing(entry, &object, now);
        } else {
            object.properties.check_unlocked(false, now)?;
            entry = self.unindexing(entry, &object);
        }
        let is_sharer = now.indexes_sharing
            && to.settings().is_versioned()
            && (self.keeps_head() || self.state.is_shared(object.blob)?);
        let size = match (is_sharer, leaves_bucket) {
            (true, true) => Size::Shared(to.counted_bytes(object.blob)?),
            (true, false) => Size::Shared(object.size),
            (false, false) if !self.keeps_head() => Size::Counted,
            (false, _) => Size::Added,
        };
        let copy = Object { properties: object.properties.of_copy(), ..object };
        to.writing(entry, copy.arriving(now), size, now)
    }

    /// The entry that replaces the record of a version, and the new record.
    pub(crate) fn updating(
        &self,
        object: Object,
        rights: impl IntoIterator<Item = Right>,
        now: Now,
    ) -> (Entry, Object) {
        let object = Object { write_id: now.write_id, ..object };
        let entry = Entry::putting(self.state, self.key_of(&object), object.encode());
        (self.within_bucket(entry).needing(rights), object)
    }

    /// The entry that deletes a version for good.
    pub(crate) fn erasing(
        &self,
        object: &Object,
        bypasses: bool,
        now: Now,
    ) -> Result<Entry, Error> {
        let is_head = object.version.replaced_ms.is_none();
        let next = is_head.then(|| self.older().next()).flatten().transpose()?;
        self.erasing_above(object, next, bypasses, now)
    }

    /// Like [`History::erasing`], with the record that the next older version gets as the new head.
    pub(crate) fn erasing_above(
        &self,
        object: &Object,
        next: Option<Object>,
        bypasses: bool,
        now: Now,
    ) -> Result<Entry, Error> {
        let key = self.key_of(object);
        let entry = match next {
            Some(next) => {
                let (old_key, version) =
                    (self.key_of(&next), Version { replaced_ms: None, ..next.version });
                let head = Object { write_id: now.write_id, version, ..next };
                let entry = Entry::blank(self.state).if_unchanged(old_key.clone()).delete(old_key);
                let entry =
                    self.if_head_unchanged(entry).put_unique(self.key_of(&head), head.encode());
                if self.key_of(&head) == key { entry } else { entry.delete(key) }
            }
            None => {
                let entry = Entry::new(self.state, key.clone(), Witness::ConditionalDeletion);
                self.within_bucket(entry).if_unchanged(key.clone()).delete(key)
            }
        };
        self.releasing(entry, object, bypasses, now)
    }

    /// Gives up the bytes of a version.
    pub(crate) fn releasing(
        &self,
        entry: Entry,
        object: &Object,
        bypasses: bool,
        now: Now,
    ) -> Result<Entry, Error> {
        let is_bypassed = object.properties.check_unlocked(bypasses, now)?;
        let entry = entry.needing_if(is_bypassed, Action::BYPASS_GOVERNANCE, &self.name);
        self.state.disowning(self.unindexing(entry, object), &self.name, object, now)
    }
}
