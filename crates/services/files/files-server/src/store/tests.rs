//! A store of two directories.

use super::*;
use futures::FutureExt;
use std::sync::mpsc;
use synod_chunk_store::{Blocks, INDEX_CACHE_BYTES, IndexEntry, NAME_BYTES};
use synod_files_rules::limits::COMPARED_CHUNKS_MAX;
use tempfile::TempDir;

struct TwoDisks {
    store: Arc<Store>,
    disks: [Arc<ChunkDisk>; 2],
    directory: TempDir,
}

fn two_disks() -> TwoDisks {
    let directory = tempfile::tempdir().unwrap();
    let options =
        FilesOptions { reserve_bytes: Some(0), ..FilesOptions::new(directory.path().into()) };
    let store = Arc::new(Store::new(&options, Arc::default()));
    store.set_admission(Admission::Open);
    store.set_disks(&BTreeMap::from([(DiskId(0), true), (DiskId(1), true)]));
    let disks = [0, 1].map(|number| {
        let medium = Medium::Directory(directory.path().join(number.to_string()));
        let disk =
            ChunkDisk::open(medium, INDEX_CACHE_BYTES, Arc::clone(&store.policy), Arc::default());
        let disk = Arc::new(disk.unwrap());
        store.set_presence(DiskId(number), Presence::Open(Arc::clone(&disk)));
        disk
    });
    TwoDisks { store, disks, directory }
}

fn chunk(number: usize) -> Chunk {
    let mut name = ChunkName([0; NAME_BYTES]);
    name.0[..8].copy_from_slice(&(number as u64).to_be_bytes());
    Chunk { name, slot: 1, blocks: Blocks::of(format!("the chunk {number:05}").into()) }
}

fn entry(chunk: &Chunk) -> IndexEntry {
    IndexEntry { name: chunk.name, slot: chunk.slot, length: chunk.blocks.data.len() as u32 }
}

/// Blocks the writer of a disk until the result is dropped.
fn block_writer(disk: &ChunkDisk) -> mpsc::Sender<()> {
    let (release, released) = mpsc::channel::<()>();
    let wait = disk.run(move |_| {
        let _ = released.recv();
        Ok(())
    });
    assert!(wait.now_or_never().is_none());
    release
}

impl TwoDisks {
    async fn put_on_both(&self, chunk: &Chunk) {
        for disk in &self.disks {
            disk.put(chunk.clone(), false).await.unwrap();
        }
    }

    async fn confirms(&self, name: ChunkName) -> bool {
        self.store.decide(move |decisions| decisions.has_copy(name)).await.unwrap()
    }

    fn counts(&self) -> [u64; 2] {
        self.disks.each_ref().map(|disk| disk.usage().chunks)
    }

    fn damage(&self, disk: usize) {
        let segments = std::fs::read_dir(self.directory.path().join(format!("{disk}/segments")));
        let segment = segments.unwrap().next().unwrap().unwrap().path();
        let mut bytes = std::fs::read(&segment).unwrap();
        let position = bytes.windows(9).position(|window| window == b"the chunk").unwrap();
        bytes[position] ^= 1;
        std::fs::write(segment, bytes).unwrap();
    }
}

#[tokio::test]
async fn a_copy_is_not_confirmed_after_the_decision_to_free_it_while_its_disk_is_behind() {
    let two = two_disks();
    let name = chunk(1).name;
    two.put_on_both(&chunk(1)).await;
    assert!(two.confirms(name).await);

    let blocked = block_writer(&two.disks[1]);
    let (decided, decision) = tokio::sync::oneshot::channel();
    let free = two.store.decide(move |decisions| {
        decisions.free(&[name]);
        decided.send(()).unwrap();
    });
    let meanwhile = async {
        decision.await.unwrap();
        assert!(!two.confirms(name).await);
        assert_eq!(two.store.list_now(Span::ALL).unwrap(), []);
        assert_eq!(two.counts()[1], 1, "the disk has yet to erase it");
        drop(blocked);
    };
    tokio::join!(free, meanwhile).0.unwrap();
    assert_eq!(two.counts(), [0, 0]);
}

#[tokio::test]
async fn two_decisions_for_different_keepers_leave_one_copy() {
    let two = two_disks();
    two.put_on_both(&chunk(1)).await;
    for keeper in &two.disks {
        two.store.keep_only(vec![Keeper::only(chunk(1).name, Arc::clone(keeper))]).await.unwrap();
    }
    assert_eq!(two.counts(), [1, 0]);
}

#[tokio::test]
async fn of_two_copies_the_intact_one_stays() {
    for damaged in [0, 1] {
        let two = two_disks();
        two.put_on_both(&chunk(1)).await;
        two.damage(damaged);
        assert!(!two.store.is_damaged(entry(&chunk(1))).await.unwrap());
        assert_eq!((two.counts()[damaged], two.counts()[1 - damaged]), (0, 1));
        two.damage(1 - damaged);
        assert!(two.store.is_damaged(entry(&chunk(1))).await.unwrap());
        two.store.put(chunk(1), true).await.unwrap();
        assert_eq!(two.store.usage().chunks, 1);
        assert!(!two.store.is_damaged(entry(&chunk(1))).await.unwrap());
    }
}

#[tokio::test]
async fn a_chunk_leaves_a_disk_that_fails_under_it_and_that_disk_confirms_nothing() {
    let two = two_disks();
    two.disks[0].put(chunk(1), false).await.unwrap();
    let _blocked = block_writer(&two.disks[0]);
    let puts = try_join_all((2..6).map(|number| two.store.put(chunk(number), false)));
    let fail = async {
        assert!(two.disks[0].queued_bytes() > 0, "the shorter queue has got a chunk");
        two.disks[0].guard().fail("it is broken".into());
    };
    tokio::join!(biased; puts, fail).0.unwrap();
    assert_eq!(two.counts(), [1, 4]);
    assert!(!two.confirms(chunk(1).name).await);

    two.store.set_presence(DiskId(0), Presence::Failed("it is broken".into()));
    assert_eq!(two.store.list_now(Span::ALL).unwrap().len(), 4);
    assert!(
        two.store.read(chunk(1).name, 0, 1).await.is_err(),
        "the chunk is not known to be lost"
    );
    two.store.set_disks(&BTreeMap::from([(DiskId(1), true)]));
    assert_eq!(two.store.read(chunk(1).name, 0, 1).await, Ok(Err(ReadError::Missing)));
}

#[tokio::test]
async fn a_listing_has_the_first_chunks_of_all_disks_once_and_notes_spare_copies() {
    let two = two_disks();
    let numbers = 0..3 * COMPARED_CHUNKS_MAX;
    let disk_of = |number: usize| &two.disks[usize::from(number.is_multiple_of(3))];
    try_join_all(numbers.map(|number| disk_of(number).put(chunk(number), false))).await.unwrap();
    two.put_on_both(&chunk(7)).await;
    two.put_on_both(&chunk(9)).await;
    let expected: Vec<_> = (0..COMPARED_CHUNKS_MAX).map(|number| entry(&chunk(number))).collect();
    assert!(two.store.list_now(Span::ALL).unwrap() == expected);
    assert_eq!(
        two.store.take_spare_copies(),
        Some(Span { first: chunk(7).name, last: chunk(9).name })
    );
}
