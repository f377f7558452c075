//! The sizes of buckets, derived from the history of the group, so that no write has to count.
//!
//! A [`Tally`] is exact for one revision, and follows the events since. The leader saves it from time to time. Only without a saved
//! one that the history still reaches does it count all records.

use crate::codec::{decode_usage, encode_usage};
use crate::limits::FOLLOWED_REVISIONS_MAX;
use crate::state::{blob_of, decoded};
use crate::{Entry, Envelope, Error, Object, Piece, State, keys, piece_in};
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_mvcc::{Event, KeyValue, Range, Revision};

/// What a bucket has. Sizes are those that clients see, of one replica. Bytes that its versions share count once.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// The number of objects.
    pub objects: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// The number of old versions and delete markers.
    pub versions: u64,
    /// Their size in bytes, without what they share with an object or with each other.
    pub version_bytes: u64,
    /// The size of the parts of open uploads, in bytes.
    pub upload_bytes: u64,
    /// The number of objects with the ACL `public-read`, old versions included.
    pub public: u64,
}

impl Usage {
    /// What counts towards the quota.
    #[must_use]
    pub fn total_bytes(&self) -> u64 {
        self.bytes + self.version_bytes + self.upload_bytes
    }

    pub(crate) fn fields(&mut self) -> [&mut u64; 6] {
        let Self { objects, bytes, versions, version_bytes, upload_bytes, public } = self;
        [objects, bytes, versions, version_bytes, upload_bytes, public]
    }
}

/// The sums of a bucket's records.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Sums {
    /// With every version in full.
    pub(crate) usage: Usage,
    /// The size of the [sharers](crate::sharers), without the largest one of each blob.
    pub(crate) shared_bytes: u64,
}

impl Sums {
    fn with_shared_bytes_once(self) -> Usage {
        let Self { mut usage, shared_bytes } = self;
        let of_old_versions = shared_bytes.min(usage.version_bytes);
        usage.version_bytes -= of_old_versions;
        // Two objects share a blob once a renamed one is undeleted.
        usage.bytes = usage.bytes.saturating_sub(shared_bytes - of_old_versions);
        usage
    }
}

/// What one record adds to a tally.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
struct Share {
    usage: Usage,
    shared_bytes: u64,
    master_key: Option<u64>,
}

impl Share {
    /// That of the record of a version; nothing for other records.
    fn of(found: &KeyValue) -> Result<Self, Error> {
        if !keys::ALL_VERSIONS.contains(&&found.key[..1]) {
            return Ok(Self::default());
        }
        let Object { size, properties, .. } = decoded(found, Object::decode)?;
        let usage = Usage { public: properties.is_public.into(), ..Usage::default() };
        let usage = match found.key.starts_with(keys::OBJECTS) {
            true => Usage { objects: 1, bytes: size, ..usage },
            false => Usage { versions: 1, version_bytes: size, ..usage },
        };
        let master_key = properties.envelope.and_then(Envelope::master_key_id);
        Ok(Self { usage, shared_bytes: 0, master_key })
    }

    fn of_parts(upload_bytes: u64) -> Self {
        Self { usage: Usage { upload_bytes, ..Usage::default() }, ..Self::default() }
    }

    fn of_sharers(shared_bytes: u64) -> Self {
        Self { shared_bytes, ..Self::default() }
    }
}

/// The usage of all buckets at one revision.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Tally {
    /// The revision.
    pub revision: Revision,
    /// Those that are not empty.
    pub buckets: BTreeMap<String, Usage>,
    /// The number of versions that need each master key, by its id.
    pub master_keys: BTreeMap<u64, u64>,
    /// What `buckets` follows from.
    sums: BTreeMap<String, Sums>,
}

impl Tally {
    fn new(
        revision: Revision,
        sums: BTreeMap<String, Sums>,
        master_keys: BTreeMap<u64, u64>,
    ) -> Self {
        let buckets = sums.iter().map(|(name, sums)| (name.clone(), sums.with_shared_bytes_once()));
        Self { revision, buckets: buckets.collect(), master_keys, sums }
    }

    /// Advances to a state. Returns `false` if the history of that state no longer reaches back.
    ///
    /// # Errors
    /// The state cannot be read. The tally is useless then.
    pub fn follow(&mut self, state: &State) -> Result<bool, Error> {
        if self.revision < state.0.compact_revision() {
            return Ok(false);
        }
        while self.revision < state.revision() {
            let last = Revision(self.revision.0 + FOLLOWED_REVISIONS_MAX).min(state.revision());
            // The entry of a part writes its piece, and then its upload.
            let mut part = None;
            // The sizes of the sharers that each blob has got, and of those that it has lost.
            let mut sharers = BTreeMap::<Bytes, [u64; 2]>::new();
            for (event, previous) in state.0.events(self.revision.next(), last)? {
                let (key, previous) = (event.key(), previous.as_ref());
                if let Some((blob, size)) = keys::sharer_in(key) {
                    let [added, removed] = sharers.entry(Bytes::copy_from_slice(blob)).or_default();
                    match event {
                        Event::Put(_) if previous.is_some() => {}
                        Event::Put(_) => *added += size,
                        Event::Delete { .. } => *removed += size,
                    }
                    continue;
                }
                let [added, removed] = match &event {
                    Event::Put(new) if piece_in(key).is_some() => {
                        let sizes = [piece_size(new)?, previous.map_or(Ok(0), piece_size)?];
                        part = Some((new.mod_revision, sizes));
                        continue;
                    }
                    Event::Put(new) if key.starts_with(keys::UPLOADS) => {
                        let own = part.take().filter(|(revision, _)| *revision == new.mod_revision);
                        let sizes = own.filter(|_| previous.is_some()).map(|(_, sizes)| sizes);
                        sizes.unwrap_or_default().map(Share::of_parts)
                    }
                    Event::Delete { revision, .. } if key.starts_with(keys::UPLOADS) => {
                        let size = |upload| state.parts_size(upload, Revision(revision.0 - 1));
                        [0, previous.map_or(Ok(0), size)?].map(Share::of_parts)
                    }
                    Event::Put(new) => {
                        [Share::of(new)?, previous.map_or(Ok(Share::default()), Share::of)?]
                    }
                    Event::Delete { .. } => {
                        [Share::default(), previous.map_or(Ok(Share::default()), Share::of)?]
                    }
                };
                self.change(key, added, removed);
            }
            for (blob, [added, removed]) in sharers {
                let largest_before = state.largest_sharer(&blob, self.revision)?;
                let largest = state.largest_sharer(&blob, last)?;
                let [added, removed] =
                    [added + largest_before, removed + largest].map(Share::of_sharers);
                self.change(&blob, added, removed);
            }
            self.revision = last;
        }
        Ok(true)
    }

    fn change(&mut self, key: &[u8], mut added: Share, mut removed: Share) {
        if added == removed {
            return;
        }
        if let Some(id) = added.master_key {
            *self.master_keys.entry(id).or_default() += 1;
        }
        if let Some((id, count)) =
            removed.master_key.and_then(|id| self.master_keys.remove_entry(&id))
        {
            self.master_keys.extend((count > 1).then(|| (id, count - 1)));
        }
        let bucket =
            String::from_utf8_lossy(key[1..].split(|it| *it == 0).next().unwrap_or_default());
        let sums = self.sums.entry(bucket.to_string()).or_default();
        sums.shared_bytes =
            (sums.shared_bytes + added.shared_bytes).saturating_sub(removed.shared_bytes);
        for ((field, added), removed) in
            sums.usage.fields().into_iter().zip(added.usage.fields()).zip(removed.usage.fields())
        {
            *field = (*field + *added).saturating_sub(*removed);
        }
        if *sums == Sums::default() {
            self.sums.remove(&*bucket);
            self.buckets.remove(&*bucket);
        } else {
            self.buckets.insert(bucket.into_owned(), sums.with_shared_bytes_once());
        }
    }
}

fn piece_size(found: &KeyValue) -> Result<u64, Error> {
    Ok(decoded(found, Piece::decode)?.digests.size)
}

impl State {
    /// Reads all records.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn count_tally(&self) -> Result<Tally, Error> {
        let mut tally = Tally::new(self.revision(), BTreeMap::new(), BTreeMap::new());
        for kind in [keys::OBJECTS, keys::VERSIONS, keys::UPLOADS] {
            for found in self.scan(keys::prefixed(kind)) {
                let found = found?;
                let share = match kind {
                    keys::UPLOADS => Share::of_parts(self.parts_size(&found, self.revision())?),
                    _ => Share::of(&found)?,
                };
                tally.change(&found.key, share, Share::default());
            }
        }
        let mut last_blob = Vec::new();
        for found in self.scan(keys::prefixed(keys::SHARERS)) {
            let found = found?;
            let Some((blob, size)) = keys::sharer_in(&found.key) else { continue };
            if last_blob == blob {
                tally.change(blob, Share::of_sharers(size), Share::default());
            }
            last_blob = blob.to_vec();
        }
        Ok(tally)
    }

    fn parts_size(&self, upload: &KeyValue, at: Revision) -> Result<u64, Error> {
        let pieces = Range { revision: Some(at), ..Range::of(keys::pieces_of(blob_of(upload)?)) };
        self.0.range_stale(&pieces)?.keys.iter().map(piece_size).sum()
    }

    /// The revision of the saved tally.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn tally_revision(&self) -> Result<Option<Revision>, Error> {
        let Some(found) = self.find(keys::usage(""))? else { return Ok(None) };
        let counted = Revision(found.value.first_chunk().map_or(0, |it| i64::from_le_bytes(*it)));
        // The entry that saved it changes no size. So an idle group needs no further one.
        Ok(Some(if counted.next() == found.mod_revision { found.mod_revision } else { counted }))
    }

    /// The saved tally.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn saved_tally(&self) -> Result<Option<Tally>, Error> {
        let Some(revision) = self.tally_revision()? else { return Ok(None) };
        let buckets = self.scan(synod_mvcc::KeyRange::below(&keys::usage(""))).map(|found| {
            let found = found?;
            Ok((String::from_utf8_lossy(&found.key[1..]).into(), decoded(&found, decode_usage)?))
        });
        let buckets = buckets.collect::<Result<_, Error>>()?;
        Ok(Some(Tally::new(revision, buckets, self.saved_master_keys()?)))
    }

    /// [`Tally::master_keys`] of the saved tally.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn saved_master_keys(&self) -> Result<BTreeMap<u64, u64>, Error> {
        let value = self.find(keys::usage(""))?.map(|it| it.value).unwrap_or_default();
        let numbers: Vec<_> =
            value.as_chunks().0.iter().skip(1).map(|it| u64::from_le_bytes(*it)).collect();
        Ok(numbers.as_chunks().0.iter().map(|[id, count]| (*id, *count)).collect())
    }

    /// The entry that replaces the saved tally.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn save_tally(&self, tally: &Tally) -> Result<Entry, Error> {
        let mut saved = self.saved_tally()?.map(|it| it.sums).unwrap_or_default();
        let counts = tally.master_keys.iter().flat_map(|(id, count)| [*id, *count]);
        let numbers = [tally.revision.0.unsigned_abs()].into_iter().chain(counts);
        let mut entry =
            Entry::putting(self, keys::usage(""), numbers.flat_map(u64::to_le_bytes).collect());
        for (bucket, sums) in &tally.sums {
            if saved.remove(bucket) != Some(*sums) {
                entry = entry.put(keys::usage(bucket), encode_usage(*sums));
            }
        }
        Ok(saved.keys().map(|bucket| keys::usage(bucket)).fold(entry, Entry::delete))
    }
}
