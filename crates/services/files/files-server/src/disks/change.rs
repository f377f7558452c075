//! Adds and removes disks, for an operator or by the configuration.

use super::directory::{self, Marker, Owner, inspect};
use super::list::{DiskList, Entry, Role};
use super::vet::{Facts, NewDisk, Verdict, vet};
use super::{DISK_REFUSED, on_own_thread, update};
use crate::Error;
use crate::cluster::confirm;
use crate::limits::{DISK_FAILED_SECONDS, DISK_PATH_BYTES_MAX, DISK_STALLED_SECONDS, TICK};
use crate::repair::{are_others_complete, store_facts};
use crate::shared::{Shared, random};
use crate::store::{DiskId, Presence};
use std::collections::BTreeMap;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use synod_access::MemberProblem;
use synod_mvcc::Revision;
use tokio::time::{sleep, timeout};
use tracing::{debug, info};

/// A change of the disks of a member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DiskChange {
    /// Adds a disk, replaces a failed one, or lets one take chunks again.
    Add(NewDisk),
    /// Moves the chunks of a disk to the others, and then forgets it.
    Remove {
        /// Its directory on the member's machine.
        path: String,
        /// Whether to forget a failed disk although chunks are still missing.
        forces: bool,
    },
}

/// Why the disks of a member have not changed, or may not have.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DiskError {
    /// The change is wrong, for this reason.
    #[error("{0}")]
    Refused(String),
    /// The member may have made the change.
    #[error("the member has not responded: see `synod disk list` for whether the change was made")]
    Silent,
    /// The change was not made.
    #[error(transparent)]
    Failed(#[from] Error),
}

impl From<String> for DiskError {
    fn from(reason: String) -> Self {
        Self::Refused(reason)
    }
}

/// Makes a change on this member.
pub(crate) async fn change(shared: &Arc<Shared>, change: &DiskChange) -> Result<(), DiskError> {
    change_within(shared, change, Duration::from_secs(DISK_STALLED_SECONDS)).await
}

/// `patience` limits each access to the directory.
async fn change_within(
    shared: &Arc<Shared>,
    change: &DiskChange,
    patience: Duration,
) -> Result<(), DiskError> {
    let _changing = shared.disks.changing.lock().await;
    let (path, verb, changed) = match change {
        DiskChange::Add(asked) => (&asked.path, "added", add(shared, asked, patience).await),
        DiskChange::Remove { path, forces } => {
            (path, "removed", remove(shared, path, *forces).await)
        }
    };
    if let Err(DiskError::Refused(reason)) = changed {
        return Err(format!("{} cannot be {verb}: {reason}", path.escape_debug()).into());
    }
    changed
}

/// Checks the form of the path of a disk, and drops what does not change its meaning.
///
/// # Errors
/// What is wrong with it.
pub fn disk_path(text: &str) -> Result<PathBuf, String> {
    let path = Path::new(text);
    if !path.is_absolute() || path.components().any(|part| part == Component::ParentDir) {
        return Err("the path of a disk must be absolute, and without `..`".into());
    }
    if text.chars().any(char::is_control) || text.len() > DISK_PATH_BYTES_MAX {
        return Err(format!(
            "the path of a disk has at most {DISK_PATH_BYTES_MAX} bytes, and no control characters"
        ));
    }
    Ok(path.components().collect())
}

async fn add(shared: &Arc<Shared>, asked: &NewDisk, patience: Duration) -> Result<(), DiskError> {
    let path = disk_path(&asked.path)?;
    let listed = shared.disks.list().at(&path).map(|(id, entry)| (id, entry.role));
    match listed.and_then(|(id, role)| Some((id, role, shared.store.presence(id)?))) {
        Some((_, Role::InUse, Presence::Open(_) | Presence::Opening)) => {
            return Err(DiskError::Refused("the member has this disk already".into()));
        }
        Some((id, _, Presence::Open(_) | Presence::Opening)) => {
            update(shared, move |list| list.set_role(id, Role::InUse)).await?;
        }
        _ if path == shared.disks.built_in => add_built_in(shared, asked, patience).await?,
        _ => add_directory(shared, asked, path.clone(), patience).await?,
    }
    info!(path = %path.display(), "added a disk for files");
    forget_refusal(shared, &path);
    shared.disks.retry.send_replace(());
    Ok(())
}

async fn add_built_in(
    shared: &Arc<Shared>,
    asked: &NewDisk,
    patience: Duration,
) -> Result<(), DiskError> {
    let path = shared.disks.built_in.clone();
    let looked_at = path.clone();
    let is_mount_point = in_time(patience, move || directory::is_mount_point(&looked_at)).await?;
    if !is_mount_point && !asked.shares {
        let reason = "it is on the file system of the data directory. Mount the disk, or add it \
                      with --shared if that is intended";
        return Err(DiskError::Refused(reason.into()));
    }
    let entry = Entry { path, role: Role::InUse, is_mount_point };
    Ok(update(shared, |list| _ = list.disks.insert(DiskId::BUILT_IN, entry)).await?)
}

async fn add_directory(
    shared: &Arc<Shared>,
    asked: &NewDisk,
    path: PathBuf,
    patience: Duration,
) -> Result<(), DiskError> {
    let (looked_at, data_directory) = (path.clone(), shared.disks.data_directory().to_owned());
    let (found, locked) = in_time(patience, move || inspect(&looked_at, &data_directory)).await?;
    // After the marker was read: a member that the confirmed state lacks was removed, and is not one that has just joined.
    confirm(&shared.cluster.meta).await?;
    if let Verdict::Found(id) = vet(asked, &found, &facts(shared))? {
        let relocate = move |list: &mut DiskList| {
            list.relocate(id, &path);
            list.set_role(id, Role::InUse);
        };
        return Ok(update(shared, relocate).await?);
    }

    if shared.disks.list().at(&path).is_some()
        && !asked.forces
        && may_have_last_copies(shared).await?
    {
        let reason = "the failed disk at this path may have last copies, because a member lacks chunks or \
                      does not respond. See `synod files status`. --force gives that disk up";
        return Err(DiskError::Refused(reason.into()));
    }

    let id = DiskId(random()?.max(1));
    let (marker, marked) = (own_marker(shared, id), path.clone());
    in_time(patience, move || marker.write(&marked).inspect(|()| drop(locked))).await?;
    let role_of_built_in = role_beside_first_disk(shared);
    let insert = move |list: &mut DiskList| {
        list.disks.retain(|_, replaced| replaced.path != path);
        list.removed.remove(&path);
        list.disks
            .insert(id, Entry { path, role: Role::InUse, is_mount_point: found.is_mount_point });
        if let Some(role) = role_of_built_in {
            list.set_role(DiskId::BUILT_IN, role);
        }
    };
    Ok(update(shared, insert).await?)
}

pub(super) fn own_marker(shared: &Shared, disk: DiskId) -> Marker {
    Marker { cluster: shared.options.cluster, member: shared.cluster.own.0, disk }
}

/// This cluster, and the one that it continues.
pub(super) fn clusters(shared: &Shared) -> Vec<u64> {
    [shared.options.cluster].into_iter().chain(shared.options.recovered_from).collect()
}

fn facts(shared: &Shared) -> Facts {
    let list = shared.disks.list();
    let device_if_open = |id: &DiskId| match shared.store.presence(*id)? {
        Presence::Open(disk) => Some((*id, disk.device())),
        Presence::Opening => Some((*id, None)),
        Presence::Failed(_) => None,
    };
    Facts {
        open: list.disks.keys().filter_map(device_if_open).collect(),
        list,
        clusters: clusters(shared),
        own: shared.cluster.own.0,
        members: shared.cluster.meta.members().into_iter().map(|it| (it.id, it.name)).collect(),
    }
}

/// The first disk relieves the data directory, whose drive is usually the small and fast one.
fn role_beside_first_disk(shared: &Shared) -> Option<Role> {
    if !shared.disks.has_only_data_directory()
        || shared.options.disks.contains(&shared.disks.built_in)
    {
        return None;
    }
    Some(if shared.store.usage().chunks == 0 { Role::Removing } else { Role::ReadOnly })
}

/// Runs I/O on a directory that may hang.
async fn in_time<T: Send + 'static>(
    patience: Duration,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, String> {
    let ended = timeout(patience, on_own_thread(work)).await;
    let ended = ended.map_err(|_| "it does not respond. Check the disk".to_owned())?;
    ended.map_err(|error| explain(&error))
}

fn explain(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::NotFound => {
            "it does not exist on the member's machine. Mount the disk there".into()
        }
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => format!(
            "{error}. Give the directory to the node's user, and list it in ReadWritePaths= if systemd runs the node"
        ),
        _ => error.to_string(),
    }
}

/// Checks the disks of a node that has never run, as far as that is possible without its cluster. It writes nothing.
///
/// # Errors
/// The node would refuse one, for this reason.
pub fn check_new_disks(
    paths: &[PathBuf],
    data_directory: &Path,
    joins: bool,
) -> Result<(), String> {
    let built_in = data_directory.join(crate::DIRECTORY);
    let mut facts = Facts {
        list: DiskList::only(&built_in),
        open: BTreeMap::new(),
        clusters: Vec::new(),
        own: 0,
        members: BTreeMap::new(),
    };
    for (id, path) in (1..).map(DiskId).zip(paths).filter(|(_, path)| **path != built_in) {
        let refusal = |reason: String| format!("{} cannot be added: {reason}", path.display());
        let (found, _) = inspect(path, data_directory).map_err(|error| refusal(explain(&error)))?;
        if let Owner::Marked(marker) = found.owner
            && joins
        {
            facts.clusters.push(marker.cluster);
        }
        let asked = NewDisk::at(path);
        vet(&asked, &found, &facts).map_err(refusal)?;
        facts
            .list
            .disks
            .insert(id, Entry { path: path.clone(), role: Role::InUse, is_mount_point: false });
        facts.open.insert(id, Some(found.device));
    }
    Ok(())
}

async fn remove(shared: &Arc<Shared>, path: &str, forces: bool) -> Result<(), DiskError> {
    let path = disk_path(path)?;
    let list = shared.disks.list();
    let Some((id, entry)) = list.at(&path) else {
        let reason = if shared.options.disks.contains(&path) {
            "it is not in use. Take it out of --files-disks, and restart the node"
        } else {
            "the member has no such disk. Write the path as `synod disk list` shows it"
        };
        return Err(DiskError::Refused(reason.into()));
    };
    if !list.disks.iter().any(|(other, entry)| *other != id && entry.role == Role::InUse) {
        return Err(DiskError::Refused(
            "no other disk of the member takes chunks. Add one first".into(),
        ));
    }
    match shared.store.presence(id) {
        Some(Presence::Open(_)) if entry.role == Role::Removing => {
            let is_stuck = shared.disks.obstacle.lock().is_some();
            if forces && is_stuck { Ok(forget(shared, id).await?) } else { Ok(()) }
        }
        Some(Presence::Open(disk)) => {
            let moving_bytes = disk.usage().bytes + bytes_being_moved(shared, &list);
            require_room(moving_bytes, shared.store.spare_bytes_beside(&disk))?;
            info!(path = %path.display(), "moving the chunks of a disk to the others");
            Ok(update(shared, move |list| list.set_role(id, Role::Removing)).await?)
        }
        Some(Presence::Opening) => {
            Err(DiskError::Refused("it is being opened. Retry later".into()))
        }
        Some(Presence::Failed(_)) | None => {
            if !forces {
                require_repair_to_have_ended(shared).await?;
            }
            if shared.store.disk(id).is_some() {
                return Err(DiskError::Refused("it has just returned. Repeat the command".into()));
            }
            Ok(forget(shared, id).await?)
        }
    }
}

fn bytes_being_moved(shared: &Shared, list: &DiskList) -> u64 {
    let removing = list.disks.iter().filter(|(_, entry)| entry.role == Role::Removing);
    removing.filter_map(|(id, _)| shared.store.disk(*id)).map(|disk| disk.usage().bytes).sum()
}

fn require_room(moving_bytes: u64, spare_bytes: u64) -> Result<(), String> {
    if moving_bytes <= spare_bytes {
        return Ok(());
    }
    Err(format!(
        "{} MiB of chunks would have to move, and the member's other disks have room for {} MiB. \
         Add a disk first, or delete files",
        moving_bytes.div_ceil(1 << 20),
        spare_bytes >> 20
    ))
}

async fn is_complete(shared: &Arc<Shared>) -> Result<bool, Error> {
    let facts = store_facts(shared).await?;
    Ok(facts.examined_rows > Revision(0) && facts.lacking == 0)
}

/// Whether a failed disk may have chunks that are nowhere else.
async fn may_have_last_copies(shared: &Arc<Shared>) -> Result<bool, Error> {
    if shared.cluster.placement()?.members().len() == 1 {
        return Ok(!is_complete(shared).await?);
    }
    Ok(!are_others_complete(shared).await)
}

async fn require_repair_to_have_ended(shared: &Arc<Shared>) -> Result<(), DiskError> {
    if is_complete(shared).await? && are_others_complete(shared).await {
        return Ok(());
    }
    let reason = "it has failed, and a member lacks chunks or does not respond, so it may \
                  have last copies. See `synod files status`, and wait. --force gives the disk up";
    Err(DiskError::Refused(reason.into()))
}

/// Takes a disk off the list. The caller holds [`super::Disks::changing`].
pub(super) async fn forget(shared: &Arc<Shared>, id: DiskId) -> Result<(), Error> {
    let configured = shared.options.disks.clone();
    let in_service = shared.store.disk(id).map(|_| Arc::clone(shared));
    update(shared, move |list| {
        let Some(Entry { path, .. }) = list.disks.remove(&id) else { return };
        info!(path = %path.display(), "removed a disk for files");
        if let Some(shared) = in_service {
            shared.disks.retiring.lock().insert(id, path.clone());
        }
        if configured.contains(&path) {
            list.removed.insert(path);
        }
    })
    .await
}

/// Adds the configured disks that the list does not know. One that is refused is not tried again: the operator may be about to
/// create its mount point.
pub(super) async fn add_configured(shared: &Arc<Shared>) {
    let paths = shared.disks.unknown_among(&shared.options.disks);
    if paths.is_empty() {
        return;
    }
    shared.cluster.node_once_ready().await;
    // A new path may be that of a known disk, which must first be missed at its old one.
    while shared.store.is_opening_a_disk() {
        sleep(TICK / 10).await;
    }
    for path in &paths {
        add_one_configured(shared, path).await;
    }
    shared.disks.publish(&shared.store);
    shared.store.set_awaits_disks(false);
}

async fn add_one_configured(shared: &Arc<Shared>, path: &Path) {
    let asked = NewDisk::at(path);
    let asked = DiskChange::Add(asked);
    while shared.disks.list().at(path).is_none() {
        // No operator waits, and the disk may be spinning up.
        match change_within(shared, &asked, Duration::from_secs(DISK_FAILED_SECONDS)).await {
            Ok(()) => {}
            Err(DiskError::Refused(reason)) => {
                shared.disks.bar_data_directory();
                return report_refusal(shared, path, reason);
            }
            Err(error) => {
                debug!(path = %path.display(), "cannot add a disk yet: {error}");
                sleep(TICK).await;
            }
        }
    }
}

fn report_refusal(shared: &Shared, path: &Path, reason: String) {
    shared.cluster.meta.environment().problems.raise(MemberProblem {
        kind: DISK_REFUSED,
        subject: path.display().to_string(),
        is_critical: false,
        text: format!("Of its --files-disks, {reason}."),
        remedy: "Correct the cause, and run `synod disk add`. Or take the path out of the configuration, and restart the node.",
    });
    shared.disks.refused.lock().insert(path.to_owned(), reason);
}

fn forget_refusal(shared: &Shared, path: &Path) {
    shared.disks.refused.lock().remove(path);
    shared.cluster.meta.environment().problems.clear(DISK_REFUSED, &path.display().to_string());
}
