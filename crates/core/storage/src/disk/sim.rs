//! An in-memory disk that fails like a real one, reproducibly by seed.
//!
//! After a power loss, unsynced data may be present, lost or partly present: any subset of the
//! 512-byte sectors, in any order. The same holds for a file's length and for creations, removals
//! and renames in a directory. Sectors after the durable end may contain garbage. Synced data
//! stays, unless a test damages it on purpose.
//!
//! Not modelled: two unsynced writes to one sector of which only the first survives, torn sectors,
//! and a disk that reports a sync without doing it.
//!
//! # Invariants
//!
//! Equal seeds and equal operations give equal disks, byte for byte.

mod file;
mod state;
mod tree;

use super::{Disk, DiskFile, Space};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use state::State;
use std::fmt;
use std::io;
use std::sync::Arc;
use synod_codec::{Writer, checksum};
use tree::FileId;

/// Prefix of the message of every injected error.
const INJECTED: &str = "injected";

/// The size that a disk without a capacity reports: more than any reserve.
const UNLIMITED_BYTES: u64 = 1 << 40;

/// What a power loss does to unsynced data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CrashPolicy {
    /// Loses all of it.
    LoseAll,
    /// Keeps all of it.
    KeepAll,
    /// Decides by seed, for each sector and each name.
    Random,
}

/// A simulated disk. Clones are handles on the same disk.
#[derive(Clone)]
pub struct SimDisk {
    shared: Arc<Mutex<State>>,
}

impl SimDisk {
    /// Creates an empty disk whose failures are drawn from `seed`.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { shared: Arc::new(Mutex::new(State::new(seed))) }
    }

    /// Copies the disk with its contents, its unsynced changes and its future random choices.
    #[must_use]
    pub fn fork(&self) -> Self {
        let state = self.lock().clone();
        Self { shared: Arc::new(Mutex::new(state)) }
    }

    /// Returns how many operations that change or sync something have been started.
    #[must_use]
    pub fn operations(&self) -> u64 {
        self.lock().operations
    }

    /// Schedules a power loss during the `nth` changing operation from now, counted from 1. It and
    /// all later calls fail until [`SimDisk::crash`].
    pub fn crash_at_operation(&self, nth: u64) {
        assert!(nth > 0, "operations are counted from 1");
        let mut state = self.lock();
        state.crash_at = Some(state.operations + nth);
    }

    /// Returns whether power is lost, so that every call fails.
    #[must_use]
    pub fn is_down(&self) -> bool {
        self.lock().is_down
    }

    /// Loses power (unless it is lost already), applies `policy` to unsynced data, and restarts.
    /// Open files become invalid.
    pub fn crash(&self, policy: CrashPolicy) {
        self.lock().crash(policy);
    }

    /// Ends the process without a power loss: its writes stay visible, and unsynced ones can still
    /// be lost later. Open files become invalid.
    pub fn kill(&self) {
        self.lock().restart();
    }

    /// Makes the next sync of a file fail and leave only part of the data durable. Reads still
    /// return all of it, and a later sync does not write the rest.
    pub fn fail_next_sync(&self) {
        self.lock().fails_next_sync = true;
    }

    /// Limits the total size of all files. A write beyond it writes what fits and fails.
    pub fn set_capacity_bytes(&self, capacity: Option<u64>) {
        self.lock().capacity_bytes = capacity;
    }

    /// Injects bit rot: flips one bit of a file.
    pub fn flip_bit(&self, path: &str, offset: u64, bit: u8) -> io::Result<()> {
        assert!(bit < 8, "a byte has eight bits");
        let mut state = self.lock();
        let id = state.id_of(path)?;
        state.file(id).flip_bit(offset as usize, bit);
        Ok(())
    }

    /// Injects a lost write: it was acknowledged, but the disk holds zeros in its place.
    pub fn lose_write(&self, path: &str, offset: u64, length: u64) -> io::Result<()> {
        let mut state = self.lock();
        let id = state.id_of(path)?;
        state.file(id).overwrite(offset as usize, &vec![0; length as usize]);
        Ok(())
    }

    /// Injects a misdirected write: copies the bytes at `from` to `to`.
    pub fn misdirect(&self, path: &str, from: u64, to: u64, length: u64) -> io::Result<()> {
        let mut state = self.lock();
        let id = state.id_of(path)?;
        let file = state.file(id);
        let end = ((from + length) as usize).min(file.visible.len());
        let bytes = file.visible.get(from as usize..end).unwrap_or_default().to_vec();
        file.overwrite(to as usize, &bytes);
        Ok(())
    }

    /// Returns the total size of all files without their punched holes, in bytes.
    #[must_use]
    pub fn used_bytes(&self) -> u64 {
        self.lock().used_bytes()
    }

    /// Returns the limit of the total size, if there is one.
    #[must_use]
    pub fn capacity_bytes(&self) -> Option<u64> {
        self.lock().capacity_bytes
    }

    /// Returns the path and length in bytes of every file in a directory, sorted by name.
    #[must_use]
    pub fn files(&self, directory: &str) -> Vec<(String, u64)> {
        let state = self.lock();
        let named = |name: String| {
            let path = format!("{directory}/{name}");
            let id = state.id_of(&path).expect("it was just listed");
            let length = state.files[&id].visible.len() as u64;
            (path, length)
        };
        state.tree.list(directory).into_iter().map(named).collect()
    }

    /// Truncates a file to `length`, durably.
    pub fn cut_file(&self, path: &str, length: u64) -> io::Result<()> {
        let mut state = self.lock();
        let id = state.id_of(path)?;
        state.file(id).cut(length as usize);
        Ok(())
    }

    /// Removes a file, durably.
    pub fn lose_file(&self, path: &str) -> io::Result<()> {
        let mut state = self.lock();
        state.id_of(path)?;
        state.tree.uninstall(path);
        Ok(())
    }

    /// Returns the contents that a reader of the file sees.
    pub fn contents(&self, path: &str) -> io::Result<Vec<u8>> {
        let mut state = self.lock();
        let id = state.id_of(path)?;
        Ok(state.file(id).visible.clone())
    }

    /// Creates a durable file with its directory, to set up a test.
    pub fn install_file(&self, path: &str, contents: &[u8]) {
        let mut state = self.lock();
        state.tree.add_directory(tree::directory_of(path));
        let id = state.new_file();
        state.file(id).write(0, contents);
        state.file(id).sync();
        state.tree.install(path, id);
    }

    /// Returns a checksum of everything that a process or a power loss could expose. Two disks that
    /// differ in it have different checksums, except by a chance of one in four billion.
    #[must_use]
    pub fn fingerprint(&self) -> u32 {
        let state = self.lock();
        let mut out = Writer::new();
        for names in [&state.tree.visible, &state.tree.durable] {
            out.varint(names.len() as u64);
            for (path, id) in names {
                let file = &state.files[id];
                out.string(path).bytes(&file.visible).bytes(&file.durable);
            }
        }
        checksum(out.as_slice())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.shared.lock()
    }

    fn handle(&self, id: FileId, incarnation: u64) -> Arc<dyn DiskFile> {
        Arc::new(SimHandle { disk: self.clone(), id, incarnation })
    }
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.lock();
        write!(f, "SimDisk({} files, {} operations)", state.files.len(), state.operations)
    }
}

impl Disk for SimDisk {
    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.lock();
        let id = state.create(path)?;
        Ok(self.handle(id, state.incarnation))
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        let state = self.lock();
        state.check_power()?;
        Ok(self.handle(state.id_of(path)?, state.incarnation))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.lock().remove(path)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.lock().rename(from, to)
    }

    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        let state = self.lock();
        state.check_power()?;
        if !state.tree.has_directory(directory) {
            return Err(io::ErrorKind::NotFound.into());
        }
        Ok(state.tree.list(directory))
    }

    fn create_directory(&self, directory: &str) -> io::Result<()> {
        let mut state = self.lock();
        state.check_power()?;
        state.tree.add_directory(directory);
        Ok(())
    }

    fn sync_directory(&self, directory: &str) -> io::Result<()> {
        self.lock().sync_directory(directory)
    }

    fn space(&self) -> io::Result<Space> {
        let state = self.lock();
        state.check_power()?;
        let total_bytes = state.capacity_bytes.unwrap_or(UNLIMITED_BYTES);
        Ok(Space { free_bytes: total_bytes.saturating_sub(state.used_bytes()), total_bytes })
    }
}

/// An open file. It becomes invalid when the disk restarts.
struct SimHandle {
    disk: SimDisk,
    id: FileId,
    incarnation: u64,
}

impl SimHandle {
    fn state(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.disk.lock();
        state.check_power()?;
        if state.incarnation == self.incarnation {
            Ok(state)
        } else {
            Err(io::Error::other(format!("{INJECTED}: the file was open before a crash")))
        }
    }
}

impl fmt::Debug for SimHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimHandle({})", self.id)
    }
}

impl DiskFile for SimHandle {
    fn read_at(&self, offset: u64, length: usize) -> io::Result<Bytes> {
        let mut state = self.state()?;
        let start = usize::try_from(offset).map_err(|_| io::ErrorKind::UnexpectedEof)?;
        let end = start.checked_add(length).ok_or(io::ErrorKind::UnexpectedEof)?;
        let bytes = state.file(self.id).visible.get(start..end);
        Ok(Bytes::copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?))
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.state()?.write(self.id, offset, bytes)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.state()?.sync_file(self.id)
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.state()?.set_length(self.id, length)
    }

    fn punch(&self, offset: u64, length: u64) -> io::Result<()> {
        self.state()?.punch(self.id, offset, length)
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.state()?.file(self.id).visible.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk_with_unsynced_bytes(seed: u64) -> SimDisk {
        let disk = SimDisk::new(seed);
        disk.create_directory("d").unwrap();
        let file = disk.create("d/a").unwrap();
        file.write_at(0, &[1; 2048]).unwrap();
        file.sync_data().unwrap();
        disk.sync_directory("d").unwrap();
        file.write_at(1024, &[2; 4096]).unwrap();
        disk
    }

    #[test]
    fn what_was_synced_survives_every_policy() {
        for policy in [CrashPolicy::LoseAll, CrashPolicy::KeepAll, CrashPolicy::Random] {
            let disk = disk_with_unsynced_bytes(1);
            disk.crash(policy);
            assert_eq!(disk.contents("d/a").unwrap()[..1024], [1; 1024], "{policy:?}");
        }
    }

    #[test]
    fn the_policies_decide_about_what_was_not_synced() {
        let lost = disk_with_unsynced_bytes(1);
        lost.crash(CrashPolicy::LoseAll);
        assert_eq!(lost.contents("d/a").unwrap(), [1; 2048]);
        let kept = disk_with_unsynced_bytes(1);
        kept.crash(CrashPolicy::KeepAll);
        assert_eq!(kept.contents("d/a").unwrap()[1024..], [2; 4096]);
        let torn = (0..50).any(|seed| {
            let disk = disk_with_unsynced_bytes(seed);
            disk.crash(CrashPolicy::Random);
            let contents = disk.contents("d/a").unwrap();
            let sectors: Vec<bool> = contents.chunks(512).map(|s| s[0] == 2).collect();
            // A later sector there, an earlier one not: pages go in any order.
            sectors.windows(2).skip(2).any(|pair| pair == [false, true])
        });
        assert!(torn, "some seed tears the write out of order");
    }

    #[test]
    fn equal_seeds_give_equal_disks() {
        let crash = |seed| {
            let disk = disk_with_unsynced_bytes(seed);
            disk.crash(CrashPolicy::Random);
            disk.fingerprint()
        };
        assert_eq!(crash(7), crash(7));
        assert!((0..20).any(|seed| crash(seed) != crash(7)), "the seed matters");
    }

    #[test]
    fn names_are_lost_until_their_directory_is_synced() {
        let disk = SimDisk::new(1);
        disk.create_directory("d").unwrap();
        disk.create("d/a").unwrap().sync_data().unwrap();
        disk.fork().crash(CrashPolicy::KeepAll);
        disk.crash(CrashPolicy::LoseAll);
        assert_eq!(disk.list("d").unwrap(), [""; 0]);
        disk.create("d/a").unwrap();
        disk.sync_directory("d").unwrap();
        disk.rename("d/a", "d/b").unwrap();
        assert_eq!(disk.list("d").unwrap(), ["b"]);
        disk.crash(CrashPolicy::LoseAll);
        assert_eq!(disk.list("d").unwrap(), ["a"], "the rename was not synced");
    }

    #[test]
    fn after_the_chosen_operation_everything_fails_until_the_crash() {
        let disk = disk_with_unsynced_bytes(1);
        let file = disk.open("d/a").unwrap();
        disk.crash_at_operation(2);
        file.write_at(0, b"first").unwrap();
        assert!(file.sync_data().is_err(), "power fails in the second operation");
        assert!(file.read_at(0, 1).is_err() && disk.open("d/a").is_err());
        disk.crash(CrashPolicy::LoseAll);
        assert!(file.read_at(0, 1).is_err(), "an old handle is void");
        assert!(disk.open("d/a").unwrap().read_at(0, 1).is_ok());
    }

    #[test]
    fn a_failed_sync_cannot_be_mended_by_another() {
        let lost = (0..50).any(|seed| {
            let disk = disk_with_unsynced_bytes(seed);
            let file = disk.open("d/a").unwrap();
            disk.fail_next_sync();
            assert!(file.sync_data().is_err());
            file.sync_data().unwrap();
            disk.crash(CrashPolicy::KeepAll);
            let contents = disk.contents("d/a").unwrap();
            contents.len() < 5120 || contents[1024..] != [2; 4096]
        });
        assert!(lost, "some seed loses what the failed sync covered");
    }

    #[test]
    fn a_full_disk_takes_what_fits_and_refuses_the_rest() {
        let disk = disk_with_unsynced_bytes(1);
        disk.set_capacity_bytes(Some(6000));
        let file = disk.open("d/a").unwrap();
        let error = file.write_at(5120, &[3; 1000]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert_eq!(file.length().unwrap(), 6000);
        file.write_at(0, &[4; 10]).unwrap();
    }

    #[test]
    fn a_hole_makes_space_and_is_lost_until_it_is_synced() {
        let disk = disk_with_unsynced_bytes(1);
        disk.set_capacity_bytes(Some(5120));
        let file = disk.open("d/a").unwrap();
        file.punch(512, 1024).unwrap();
        assert_eq!(file.read_at(511, 1026).unwrap(), [&[1][..], &[0; 1024], &[2]].concat());
        assert_eq!(disk.space().unwrap(), Space { free_bytes: 1024, total_bytes: 5120 });
        file.write_at(5120, &[3; 1024]).unwrap();
        assert_eq!(file.write_at(6144, &[3]).unwrap_err().kind(), io::ErrorKind::StorageFull);
        disk.crash(CrashPolicy::LoseAll);
        assert_eq!((disk.contents("d/a").unwrap(), disk.used_bytes()), (vec![1; 2048], 2048));
    }

    #[test]
    fn a_killed_process_leaves_its_writes_to_be_seen_and_to_be_lost() {
        let disk = disk_with_unsynced_bytes(1);
        disk.kill();
        assert_eq!(disk.contents("d/a").unwrap().len(), 5120);
        disk.crash(CrashPolicy::LoseAll);
        assert_eq!(disk.contents("d/a").unwrap().len(), 2048);
    }
}
