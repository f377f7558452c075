//! Pins the cluster, and writes what has changed as one point.

mod saver;
mod secrets;
mod states;

pub(crate) use saver::Saver;
pub use secrets::{ACCESS_KEYS_SECRET, FILES_KEYS_SECRET};
pub(crate) use secrets::{Secrets, missing_master_keys};
pub use states::{FilesState, GroupState, KeysState, ServiceState, States};

use crate::files::{self, FileSource, SavedFiles, inventory_of_files};
use crate::limits::{FILES_SLICE, FIRST_FILES_SLICE};
use crate::member::Member;
use crate::waiter::unavailable;
use saver::Saved;
use std::collections::BTreeMap;
use synod_access::{BackupSource, PinnedCluster};
use synod_api::synod::backup::v1::{GroupInventory, GroupRevision};
use synod_backup::repository::{Chain, PointName, PointWriter};
use synod_backup::{BackupError, Cluster, ClusterSettings, Manifest, Part};
use synod_catalog::Skipped;
use synod_consensus::GroupId;
use synod_files_server::{Export, State};
use synod_mvcc::{Inventory, Reader};

/// A group can lose acknowledged writes, and go on under its id, only once so many of its hosts were removed from the cluster.
const REMOVALS_BEFORE_RECOVERY: usize = 2;

/// Stands for the id of a group in the inventory of the files.
const FILES_INVENTORY: u64 = 0;

/// How a point is made.
pub(crate) struct Attempt<'a> {
    pub(crate) member: &'a Member,
    /// Whether no deleted file is freed meanwhile.
    pub(crate) holds_files: bool,
    /// Whether it goes on without the groups that cannot be read.
    pub(crate) may_be_incomplete: bool,
    /// Whether it goes on without the files that it cannot copy in time.
    pub(crate) may_be_provisional: bool,
    /// Whether it counts and hashes the records of each group, for a rehearsal to compare with.
    pub(crate) takes_inventory: bool,
    /// The members at the time of the newest complete point, or else of the first point.
    pub(crate) earlier_members: &'a [u64],
    /// The members at the time of the last point, if this runner has written it.
    pub(crate) last_members: Option<&'a [u64]>,
}

/// A point that is in the store.
pub(crate) struct Written {
    pub(crate) name: PointName,
    pub(crate) read_bytes: u64,
    /// Why it is incomplete, if it is.
    pub(crate) lack: Option<String>,
    /// Whether it lacks a master key, which another member may have.
    pub(crate) lacks_key: bool,
    /// Whether the next point must go on with the first copy of the files.
    pub(crate) is_provisional: bool,
    /// Whether the cluster had all its states at the same time.
    pub(crate) is_one_moment: bool,
    /// The cluster's members at its time.
    pub(crate) members: Vec<u64>,
    /// What it has of the groups of services.
    pub(crate) revisions: Vec<GroupRevision>,
    pub(crate) inventories: Option<Vec<GroupInventory>>,
}

impl Written {
    pub(crate) fn is_complete(&self) -> bool {
        self.lack.is_none() && !self.is_provisional
    }
}

/// The states that a point saves.
pub(crate) struct Pins {
    cluster: PinnedCluster,
    /// Keeps deleted files from being freed.
    hold: Option<Export>,
}

impl Pins {
    /// Whether this member could not confirm its replica of a service's own group, which every member hosts.
    pub(crate) fn lacks_service(&self) -> bool {
        self.cluster.services.iter().any(|service| service.state.is_err())
    }
}

impl Attempt<'_> {
    /// Fails if this member cannot confirm its replicas of group 0 and of the default key space.
    pub(crate) fn pin(&self) -> Result<Pins, BackupError> {
        let hold = self.hold_deleted_files()?;
        let cluster = self.member.waiter.ask(self.member.backups.meta.pin_cluster(Vec::new()))?;
        Ok(Pins { cluster, hold })
    }

    pub(crate) fn write(&self, pins: Pins, chain: &mut Chain) -> Result<Written, BackupError> {
        let meta = &self.member.backups.meta;
        let Pins { cluster: pinned, hold: _hold } = pins;
        let mut point = chain.begin(self.time_after_pinning_ms()?)?;
        point.inventories = self.takes_inventory.then(BTreeMap::new);

        let secrets = Secrets::read(&meta.reader_now().map_err(unavailable)?, &pinned.accounts)?;
        let skipped_buckets = Skipped::of(&pinned.source.settings).buckets;
        let states = States::from(pinned);
        let members: Vec<_> = meta.members().into_iter().map(|member| member.id).collect();
        for group in states.placed_groups() {
            self.reread_if_possibly_recovered(&mut point, group, &members);
        }
        let mut saver = Saver::new(&self.member.waiter, point, self.may_be_incomplete);
        let is_provisional = match saver.save_groups(states)? {
            FilesState::Pinned(state) => self.save_files(&mut saver, state, &skipped_buckets)?,
            FilesState::None | FilesState::LeftOut => false,
        };
        let Saver { mut point, mut manifest, mut lack, .. } = saver;

        let own_keys = self.member.backups.files.master_keys();
        let (secrets, missing_key) = secrets.with_master_keys(own_keys, &point, &manifest)?;
        point.accounts(GroupId::META.0, secrets)?;
        if let Some(id) = missing_key {
            lack = Some(format!(
                "encrypted objects need the master key {id:016x}: add it to the --files-key-file of every member"
            ));
        }
        if lack.is_some() {
            // It may have older states of some groups.
            manifest.is_one_moment = false;
        }

        point.await_chunks()?;
        self.announce_if_still_the_runner(&point)?;
        let read_bytes = point.read_bytes;
        let is_one_moment = manifest.is_one_moment;
        let revisions = revisions_of_services(&manifest);
        let inventories = point.inventories.take().map(list_inventories);
        let name = point.finish(manifest)?;
        Ok(Written {
            name,
            read_bytes,
            lack,
            lacks_key: missing_key.is_some(),
            is_provisional,
            is_one_moment,
            members,
            revisions,
            inventories,
        })
    }

    /// Has a group saved whole if an operator may have recovered it from one lagging replica. It may then have lost writes that the
    /// point before has, so no delta can build on that.
    fn reread_if_possibly_recovered(
        &self,
        point: &mut PointWriter<'_>,
        group: GroupId,
        members: &[u64],
    ) {
        let removals = self.earlier_members.iter().filter(|it| !members.contains(it)).count();
        let was_reread_by_last_point =
            self.last_members == Some(members) && !point.was_stale(group.0);
        if removals >= REMOVALS_BEFORE_RECOVERY && !was_reread_by_last_point {
            point.reread(group.0);
        }
    }

    /// Returns whether the point lacks files because their first copy is under way.
    fn save_files(
        &self,
        saver: &mut Saver<'_, '_>,
        state: Result<Reader, String>,
        skipped_buckets: &[String],
    ) -> Result<bool, BackupError> {
        let copied = state
            .map_err(unavailable)
            .and_then(|it| self.copy_files(&mut saver.point, it, skipped_buckets));
        match saver.tolerate_unreadable(copied, "the files")? {
            Saved::Yes(SavedFiles::None) => {}
            Saved::Yes(SavedFiles::All(part)) => saver.manifest.files = Some(part),
            Saved::Yes(SavedFiles::Some) => {
                saver.manifest.leaves_out_files = true;
                return Ok(true);
            }
            Saved::No { .. } => {
                saver.manifest.files = saver.point.keep_stale_files();
                saver.manifest.leaves_out_files = saver.manifest.files.is_none();
            }
        }
        Ok(false)
    }

    fn copy_files(
        &self,
        point: &mut PointWriter<'_>,
        state: Reader,
        skipped_buckets: &[String],
    ) -> Result<SavedFiles, BackupError> {
        let Member { backups, waiter, .. } = self.member;
        let state = &State(state);
        let source = FileSource {
            waiter,
            files: &backups.files,
            access: &backups.meta,
            state,
            skipped_buckets,
        };
        let slice = if point.has_predecessor() { FILES_SLICE } else { FIRST_FILES_SLICE };
        let saved = files::save(source, point, self.may_be_provisional.then_some(slice))?;
        if let SavedFiles::All(_) = saved
            && let Some(inventories) = &mut point.inventories
        {
            inventories.insert(
                FILES_INVENTORY,
                inventory_of_files(state, skipped_buckets).map_err(unavailable)?,
            );
        }
        Ok(saved)
    }

    /// Keeps deleted files from being freed while the result exists, if this attempt should.
    fn hold_deleted_files(&self) -> Result<Option<Export>, BackupError> {
        if !self.holds_files {
            return Ok(None);
        }
        let backups = &self.member.backups;
        let export = self.member.waiter.wait(backups.files.export(&backups.meta))?;
        // It is safe to go on without a hold: reading an object that was freed fails the attempt.
        Ok(export.unwrap_or(None))
    }

    /// The time of the point: the next millisecond, which no write of the pinned states has.
    fn time_after_pinning_ms(&self) -> Result<u64, BackupError> {
        let clock = &self.member.backups.meta.environment().clock;
        Ok(self.member.waiter.wait(clock.stamp_ms())? + 1)
    }

    /// Records which point is about to be written. If this runner dies before it records the outcome, the next one still knows that
    /// the point is this cluster's, and not that of a clone.
    fn announce_if_still_the_runner(&self, point: &PointWriter<'_>) -> Result<(), BackupError> {
        let id = point.id();
        self.member.record(|progress| {
            progress.announced_sequence = id.sequence;
            progress.announced_ms = id.time_ms;
        })
    }
}

/// What a manifest says of a cluster.
fn cluster_of(source: &BackupSource) -> Cluster {
    let settings = ClusterSettings {
        defaults_version: source.defaults_version.unwrap_or(0),
        copies: source.copies.count() as u32,
        shared: source.settings.lines(),
    };
    Cluster {
        id: source.cluster,
        predecessor: source.predecessor,
        consensus: Some(source.consensus.to_string()),
        settings: Some(settings),
    }
}

fn revisions_of_services(manifest: &Manifest) -> Vec<GroupRevision> {
    let parts =
        manifest.services.iter().flat_map(|service| service.data.iter().chain([&service.part]));
    let revision =
        |part: &Part| GroupRevision { group: part.source.group, revision: part.source.revision };
    parts.map(revision).collect()
}

fn list_inventories(inventories: BTreeMap<u64, Inventory>) -> Vec<GroupInventory> {
    let entry = |(group, Inventory { records, digest })| GroupInventory { group, records, digest };
    inventories.into_iter().map(entry).collect()
}
