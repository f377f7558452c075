//! A group without replication, and the requests of its clients.

use bytes::Bytes;
use std::cell::Cell;
use std::sync::Arc;
use synod_consensus::{Ballot, EntryKind, GroupId, Origin};
use synod_files_rules::{
    Blob, BucketChange, Conditions, Content, Decision, Digests, Entry, Error, Hasher, Leased,
    ListRequest, Listed, Name, Now, Object, Path, Piece, Properties, PutOptions, Stamp, State,
    Usage, VersionId, WriterId,
};
use synod_mvcc::{Applied, Command, KeySpace};
use synod_storage::MemoryEngine;

pub(crate) const BUCKET: &str = "bucket";
pub(crate) const WRITER: Leased = Leased::Writer(WriterId(14));

pub(crate) struct Group {
    space: KeySpace,
    drawn: Cell<u64>,
    /// `false` for a cluster before version 6.
    pub(crate) indexes_sharing: bool,
}

impl Group {
    pub(crate) fn empty() -> Self {
        let space = KeySpace::open(Arc::new(MemoryEngine::new()), GroupId(16), 1).unwrap();
        Self { space, drawn: Cell::new(0), indexes_sharing: true }
    }

    /// With a bucket and a writer.
    pub(crate) fn new() -> Self {
        let mut group = Self::empty();
        group.run(|state, now| state.create_bucket(BUCKET, now)).unwrap();
        group.begin(WRITER);
        group
    }

    pub(crate) fn state(&self) -> State {
        State(self.space.reader())
    }

    pub(crate) fn now(&self) -> Now {
        self.drawn.set(self.drawn.get() + 1);
        let time_ms = 1000 * self.drawn.get();
        Now {
            time_ms,
            write_id: self.drawn.get(),
            confirmed_ms: Some(time_ms),
            indexes_sharing: self.indexes_sharing,
        }
    }

    pub(crate) fn pass_days(&self, days: u64) {
        self.drawn.set(self.drawn.get() + days * 86_400);
    }

    pub(crate) fn change(&mut self, change: &BucketChange) {
        self.run(|state, now| state.change_bucket(BUCKET, change, now)).unwrap();
    }

    /// All versions and delete markers of the bucket, read in small pages.
    pub(crate) fn versions(&self) -> Vec<(String, Object)> {
        let mut all: Vec<(String, Object)> = Vec::new();
        loop {
            let (after, version) =
                all.last().map(|(key, it)| (key.clone(), it.version.id())).unzip();
            let (bucket, after) = (BUCKET.into(), after.unwrap_or_default());
            let request = ListRequest { bucket, after, results_max: 2, ..ListRequest::default() };
            let page = self.state().list_versions(&request, version).unwrap();
            for listed in page.results {
                let Listed::Key(key, object) = listed else { panic!("a prefix") };
                all.push((key, object));
            }
            if !page.is_truncated {
                return all;
            }
        }
    }

    pub(crate) fn put_with(&mut self, key: &str, properties: Properties) -> Result<Object, Error> {
        let (options, blob) = (PutOptions { properties, ..PutOptions::default() }, self.blob());
        self.run(|state, now| state.put(&name(key), &options, (blob, &inline("x")), now))
    }

    pub(crate) fn blob(&self) -> Blob {
        Blob::new(self.now().time_ms, [7; 10])
    }

    pub(crate) fn apply(&mut self, command: &Command) -> Applied {
        let (index, kind) = (self.space.applied().next(), EntryKind::Command);
        let (ballot, origin, payload) = (Ballot::ZERO, Origin::default(), command.encode());
        self.space
            .apply(&synod_consensus::Entry { index, ballot, origin, kind, payload })
            .unwrap()
            .unwrap()
    }

    pub(crate) fn collect_history(&mut self) -> synod_mvcc::GarbageCollection {
        self.space.collect_garbage(100).unwrap()
    }

    pub(crate) fn begin(&mut self, key: Leased) {
        key.begin().iter().for_each(|command| assert!(self.apply(command).result.is_ok()));
    }

    /// Returns whether the entry took effect.
    pub(crate) fn commit(&mut self, entry: &Entry) -> bool {
        Entry::effects(&self.apply(&Entry::command(std::slice::from_ref(entry)))).unwrap()[0]
    }

    /// Decides without applying.
    pub(crate) fn entry<T>(
        &self,
        decide: impl FnOnce(&State, Now) -> Result<Decision<T>, Error>,
    ) -> Entry {
        let Decision::Propose(entry, _) = decide(&self.state(), self.now()).unwrap() else {
            panic!("no entry")
        };
        entry
    }

    pub(crate) fn run<T>(
        &mut self,
        decide: impl FnOnce(&State, Now) -> Result<Decision<T>, Error>,
    ) -> Result<T, Error> {
        Ok(match decide(&self.state(), self.now())? {
            Decision::Done(result) => result,
            Decision::Propose(entry, result) => {
                assert!(self.commit(&entry));
                result
            }
        })
    }

    pub(crate) fn put_entry(&self, key: &str, content: &Content, conditions: Conditions) -> Entry {
        let options = PutOptions { conditions, ..PutOptions::default() };
        self.entry(|state, now| state.put(&name(key), &options, (self.blob(), content), now))
    }

    pub(crate) fn put(&mut self, key: &str, content: &Content) -> Object {
        assert!(self.commit(&self.put_entry(key, content, Conditions::default())));
        self.object(key).unwrap()
    }

    pub(crate) fn delete(&mut self, key: &str) {
        self.run(|state, now| state.delete(&name(key), &Conditions::default(), now)).unwrap();
    }

    pub(crate) fn erase(&mut self, key: &str, id: VersionId) {
        self.run(|state, now| {
            state.delete_version(&name(key), (id, &Conditions::default()), false, now)
        })
        .unwrap();
    }

    pub(crate) fn rename(&mut self, from: &str, to: &str) -> Object {
        self.run(|state, now| state.rename(&name(from), &name(to), &Conditions::default(), now))
            .unwrap()
    }

    /// Appends a piece to the blob of a file.
    pub(crate) fn append(&mut self, key: &str, size: u64) -> Object {
        let begun = self.object(key).unwrap();
        let contents = [Content::Piece(self.piece(size))];
        self.run(|state, now| state.append(&name(key), &begun, (begun.blob, &contents), now))
            .unwrap()
    }

    /// What counts towards the bucket's quota.
    pub(crate) fn total_bytes(&self) -> u64 {
        self.state().count_tally().unwrap().buckets.get(BUCKET).map_or(0, Usage::total_bytes)
    }

    pub(crate) fn rename_directory(&mut self, from: &str, to: &str) {
        let [from, to] = [from, to].map(|key| Path::new(BUCKET, key).unwrap());
        self.run(|state, now| state.rename_prefix(&from, &to, now)).unwrap();
    }

    pub(crate) fn object(&self, key: &str) -> Option<Object> {
        self.state().object(&name(key)).unwrap()
    }

    /// A piece of the writer in slot 0, whose chunks have one byte. Its hashes are those of other bytes.
    pub(crate) fn piece(&self, size: u64) -> Piece {
        let Now { time_ms, write_id, .. } = self.now();
        let stamp = Stamp { writer: WRITER.id(), number: write_id.try_into().unwrap() };
        let digests = Digests { size, ..digests(&write_id.to_le_bytes()) };
        Piece { stamp, slot: 0, chunk_bytes: 1, written_ms: time_ms, digests }
    }

    /// Deletes the pieces of all deleted blobs, and checks the records. Returns the number of entries.
    pub(crate) fn collect(&mut self) -> usize {
        let mut entries = 0;
        while let Some(command) = self.state().collect(u64::MAX).unwrap() {
            self.apply(&command);
            entries += 1;
        }
        let check = self.state().check().unwrap();
        assert_eq!((check.broken, check.orphans), (0, 0));
        entries
    }
}

pub(crate) fn name(key: &str) -> Name {
    Name::new(BUCKET, key).unwrap()
}

pub(crate) fn digests(bytes: &[u8]) -> Digests {
    let mut hasher = Hasher::new([]);
    hasher.update(bytes);
    hasher.finish()
}

pub(crate) fn inline(text: &str) -> Content {
    Content::Inline(Bytes::from(text.to_owned()), digests(text.as_bytes()))
}
