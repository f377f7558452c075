//! Opens each disk of the list, takes it out of service when it fails, and brings it back when it works again.
//!
//! # Invariants
//! - The store counts as incomplete from the failure or the return of a disk until the end of a walk that began afterwards.
//! - A disk is opened again only after every thread has let go of it.

use super::change::{clusters, own_marker};
use super::directory::{self, MARKER, Marker};
use super::list::Entry;
use super::{DISK_FAILED, on_own_thread, update_now};
use crate::limits::{DISK_PROBE_INTERVAL, DISK_REST_MAX, TICK};
use crate::repair::scrub;
use crate::service::Failure;
use crate::shared::Shared;
use crate::store::{ChunkDisk, DiskId, Guard, GuardedDisk, Medium, Presence};
use futures::stream::{FuturesUnordered, StreamExt};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use synod_access::MemberProblem;
use synod_backoff::Backoff;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

/// How long a disk rests after it has failed in service.
const REST: Backoff = Backoff { min: DISK_PROBE_INTERVAL, max: DISK_REST_MAX };

const NOT_MOUNTED: &str = "its directory is empty, so the disk is probably not mounted";
const IS_EMPTY: &str =
    "an empty file system is mounted there: `synod disk add` takes it in its place";

/// Runs until it is dropped.
pub(super) async fn supervise_all(shared: &Arc<Shared>, failure: &Failure) {
    let mut lists = shared.disks.list.subscribe();
    let mut supervised = BTreeSet::new();
    let mut supervisors = FuturesUnordered::new();
    loop {
        let ids: Vec<_> = lists.borrow_and_update().disks.keys().copied().collect();
        for id in ids.into_iter().filter(|id| supervised.insert(*id)) {
            supervisors.push(async move {
                Supervisor::new(shared, failure, id).run().await;
                id
            });
        }
        tokio::select! {
            _ = lists.changed() => {}
            Some(ended) = supervisors.next() => {
                supervised.remove(&ended);
            }
        }
    }
}

struct Supervisor<'a> {
    shared: &'a Arc<Shared>,
    failure: &'a Failure,
    id: DiskId,
    /// That of the latest attempt to open the disk.
    guard: Arc<Guard>,
    /// The disk while it is in service.
    disk: Option<Arc<ChunkDisk>>,
    /// The entry by which it was last opened.
    entry: Option<Entry>,
    /// The number of failures in service, each soon after the one before.
    failures: u32,
}

impl<'a> Supervisor<'a> {
    fn new(shared: &'a Arc<Shared>, failure: &'a Failure, id: DiskId) -> Self {
        let disk = shared.store.disk(id);
        let guard = disk.as_ref().map(|disk| Arc::clone(disk.guard())).unwrap_or_default();
        Self { shared, failure, id, guard, disk, entry: None, failures: 0 }
    }

    /// Ends after the disk has left the list.
    async fn run(mut self) {
        let (mut lists, id) = (self.shared.disks.list.subscribe(), self.id);
        let is_removed = async { _ = lists.wait_for(|list| !list.disks.contains_key(&id)).await };
        tokio::select! {
            () = is_removed => {}
            never = self.keep_in_service() => match never {},
        }
        self.retire().await;
    }

    async fn keep_in_service(&mut self) -> Infallible {
        loop {
            let begun = Instant::now();
            let mut retry = self.shared.disks.retry.subscribe();
            let cause = self.serve().await;
            let rest = self.take_out(&cause, begun.elapsed());
            self.until_released().await;
            let _ = timeout(rest, retry.changed()).await;
            self.guard = Arc::default();
        }
    }

    /// Opens the disk, and completes with the cause once it is unusable.
    async fn serve(&mut self) -> String {
        let Some(entry) = self.shared.disks.list().disks.remove(&self.id) else {
            return std::future::pending().await;
        };
        self.clear_problem_unless_at(Some(&entry.path));
        self.entry = Some(entry.clone());
        let disk = match self.disk.clone() {
            Some(disk) => disk,
            None => match self.open(entry.clone()).await {
                Ok(disk) => self.put_in(disk),
                Err(cause) => return cause,
            },
        };
        if disk.is_guarded() {
            return tokio::select! {
                cause = self.guard.watch() => cause,
                never = probe(&disk) => match never {},
                never = scrub(self.shared, &disk) => match never {},
            };
        }
        let cause = tokio::select! {
            cause = self.guard.failed() => cause,
            never = scrub(self.shared, &disk) => match never {},
        };
        self.failure.send_replace(Some(super::fatal(&entry.path, &cause)));
        std::future::pending().await
    }

    async fn open(&self, entry: Entry) -> Result<ChunkDisk, String> {
        let (shared, guard, id) = (Arc::clone(self.shared), Arc::clone(&self.guard), self.id);
        let opened = on_own_thread(move || {
            let medium = guard.time(|| locate(&shared, id, &entry, &guard))?;
            let policy = Arc::clone(&shared.store.policy);
            ChunkDisk::open(medium, shared.disks.cache_bytes(), policy, guard)
                .map_err(io::Error::other)
        });
        tokio::select! {
            opened = opened => opened.map_err(|error| explain(error.to_string())),
            cause = self.guard.watch() => Err(cause),
        }
    }

    fn put_in(&mut self, disk: ChunkDisk) -> Arc<ChunkDisk> {
        let disk = Arc::new(disk);
        self.shared.store.set_presence(self.id, Presence::Open(Arc::clone(&disk)));
        self.shared.backlog.require_walk();
        self.shared.store.needs_tidying.notify_one();
        self.clear_problem_unless_at(None);
        Arc::clone(self.disk.insert(disk))
    }

    /// Returns how long the disk rests.
    fn take_out(&mut self, cause: &str, served: Duration) -> Duration {
        self.guard.fail(cause.to_owned());
        if self.disk.is_some() {
            // Also before, so that the store does not count as complete in between.
            self.shared.backlog.require_walk();
        }
        self.shared.store.set_presence(self.id, Presence::Failed(cause.to_owned()));
        let path = self.entry.as_ref().expect("it was opened by one").path.display();
        self.shared.cluster.meta.environment().problems.raise(MemberProblem {
            kind: DISK_FAILED,
            subject: path.to_string(),
            is_critical: false,
            text: format!("Its disk {path} is out of service: {cause}."),
            remedy: "The member fetches those chunks onto its other disks, if it has any. Mount or repair the disk, and it \
                     returns by itself. Otherwise run `synod disk add` for a new one in its place, or `synod disk remove`.",
        });
        if self.disk.take().is_none() {
            return DISK_PROBE_INTERVAL;
        }
        self.shared.backlog.require_walk();
        self.failures = if served > DISK_REST_MAX { 1 } else { self.failures.saturating_add(1) };
        REST.after(self.failures)
    }

    fn clear_problem_unless_at(&self, path: Option<&Path>) {
        if let Some(entry) = self.entry.as_ref().filter(|entry| Some(&*entry.path) != path) {
            let problems = &self.shared.cluster.meta.environment().problems;
            problems.clear(DISK_FAILED, &entry.path.display().to_string());
        }
    }

    async fn until_released(&self) {
        while Arc::strong_count(&self.guard) > 1 {
            sleep(TICK / 5).await;
        }
    }

    /// Deletes the index of a disk that has left the list, and clears the disk if it was emptied.
    async fn retire(mut self) {
        self.clear_problem_unless_at(None);
        // What it had counts as lost now, unless others have it.
        self.shared.backlog.require_walk();
        let mut emptied = None;
        if let Some(disk) = self.disk.take() {
            disk.close().await;
            emptied = self.entry.take().filter(|_| disk.usage().chunks == 0);
        }
        self.guard.fail("it was removed".into());
        self.until_released().await;
        let (index, id) = (self.shared.disks.index_directory(self.id), self.id);
        let cleared = on_own_thread(move || {
            directory::unless_absent(fs::remove_dir_all(index))?;
            emptied.map_or(Ok(()), |entry| clear_if_marked(&entry.path, id))
        });
        if let Err(error) = cleared.await {
            warn!(%error, "cannot delete what is left of a removed disk");
        }
        self.shared.disks.retiring.lock().remove(&id);
    }
}

async fn probe(disk: &ChunkDisk) -> Infallible {
    loop {
        sleep(DISK_PROBE_INTERVAL).await;
        disk.probe(MARKER).await;
    }
}

fn clear_if_marked(path: &Path, id: DiskId) -> io::Result<()> {
    let marked = Marker::read(path)?.map_or(DiskId::BUILT_IN, |marker| marker.disk);
    if marked == id { directory::clear(path) } else { Ok(()) }
}

/// Checks that the disk is at its path, before anything is written there.
fn locate(shared: &Shared, id: DiskId, entry: &Entry, guard: &Arc<Guard>) -> io::Result<Medium> {
    if id == DiskId::BUILT_IN {
        return locate_built_in(shared, entry, guard);
    }
    let path = &entry.path;
    let locked = directory::lock(path)?;
    let marker = Marker::read(path)?.ok_or_else(|| unmarked(path))?;
    if marker.disk != id {
        return Err(follow_other_disk(shared, marker, path));
    }
    if !clusters(shared).contains(&marker.cluster) {
        return Err(io::Error::other(format!("it belongs to the cluster {:x}", marker.cluster)));
    }
    let locked = locked.ok_or_else(|| io::Error::other("another node is using it"))?;
    // After a recovery the cluster has another id.
    if marker != own_marker(shared, id) {
        own_marker(shared, id).write(path)?;
    }
    let segments = Arc::new(GuardedDisk::open(path, locked, guard)?);
    let other_user = directory::other_user(segments.device(), shared.disks.data_directory())?;
    Ok(Medium::Guarded {
        segments,
        index: shared.disks.index_directory(id),
        is_dedicated: other_user.is_none(),
    })
}

fn unmarked(path: &Path) -> io::Error {
    if directory::has_store(path) {
        return io::Error::other("its marker is gone");
    }
    let is_mounted = directory::is_mount_point(path).unwrap_or(false);
    io::Error::other(if is_mounted { IS_EMPTY } else { NOT_MOUNTED })
}

/// If the disk at `path` is another one of this member, the list follows. Returns why the expected one cannot be opened now.
fn follow_other_disk(shared: &Shared, marker: Marker, path: &Path) -> io::Error {
    if !shared.disks.list().disks.contains_key(&marker.disk) {
        return io::Error::other(format!("another disk is there, of {}", owner_of(shared, marker)));
    }
    if shared.store.disk(marker.disk).is_some() {
        return io::Error::other("another disk of this member is mounted there, too");
    }
    info!(path = %path.display(), "a disk has changed its path");
    match update_now(shared, |list| list.relocate(marker.disk, path)) {
        Ok(()) => io::Error::other("it has changed its path"),
        Err(error) => error,
    }
}

fn owner_of(shared: &Shared, Marker { cluster, member, .. }: Marker) -> String {
    if !clusters(shared).contains(&cluster) {
        return format!("the cluster {cluster:x}");
    }
    match shared.cluster.meta.members().into_iter().find(|it| it.id == member) {
        Some(owner) => format!("the member {}", owner.name),
        None => format!("the former member {member:x}"),
    }
}

/// Says what to do about a lack of rights, whichever file has met it.
fn explain(cause: String) -> String {
    if cause.contains("Permission denied") {
        return format!("{cause}: give the directory and all its files to the node's user");
    }
    cause
}

/// `chunks/` has no marker, so that another member can take it over. Only its being a mount point is remembered.
fn locate_built_in(shared: &Shared, entry: &Entry, guard: &Arc<Guard>) -> io::Result<Medium> {
    let path = &entry.path;
    let is_mount_point = directory::is_mount_point(path)?;
    // If it has segments, the operator has moved them to the data directory.
    if entry.is_mount_point && !is_mount_point && !directory::has_store(path) {
        return Err(io::Error::other(NOT_MOUNTED));
    }
    if path.join(MARKER).exists() {
        return Err(io::Error::other("a disk that belongs at another path is mounted there"));
    }
    if entry.is_mount_point != is_mount_point {
        update_now(shared, |list| list.set_mount_point(DiskId::BUILT_IN, is_mount_point))?;
    }
    if !is_mount_point {
        return Ok(Medium::Directory(path.clone()));
    }
    let segments = Arc::new(GuardedDisk::open(path, File::open(path)?, guard)?);
    Ok(Medium::Guarded { segments, index: path.clone(), is_dedicated: false })
}
