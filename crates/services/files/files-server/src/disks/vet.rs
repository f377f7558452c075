//! Decides whether a directory may become a disk of this member. It does no I/O.
//!
//! # Invariants
//! A cluster deletes the chunks that none of its files uses. So it takes chunks of unknown origin only if the operator says so.

use super::directory::{Inspection, Marker, Owner};
use super::list::DiskList;
use crate::limits::DISKS_MAX;
use crate::store::DiskId;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// What the operator has asked to add.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewDisk {
    /// Its directory on the member's machine.
    pub path: String,
    /// Whether to take it although it has chunks that may be another cluster's.
    pub adopts: bool,
    /// Whether to take it although it has no file system of its own.
    pub shares: bool,
    /// Whether to replace a failed disk although that may have last copies.
    pub forces: bool,
}

impl NewDisk {
    /// Without any option.
    pub(super) fn at(path: &Path) -> Self {
        Self { path: path.display().to_string(), adopts: false, shares: false, forces: false }
    }
}

/// What the member knows.
pub(super) struct Facts {
    pub(super) list: DiskList,
    /// The disks in service, with their devices.
    pub(super) open: BTreeMap<DiskId, Option<u64>>,
    /// This cluster, and the one that it was recovered from.
    pub(super) clusters: Vec<u64>,
    pub(super) own: u64,
    /// The names of the members, by a confirmed state.
    pub(super) members: BTreeMap<u64, String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    /// It gets a new marker.
    Claim,
    /// It is this disk of the list, which is out of service.
    Found(DiskId),
}

/// The error completes "PATH cannot be added:".
pub(super) fn vet(asked: &NewDisk, found: &Inspection, facts: &Facts) -> Result<Verdict, String> {
    if let Some(container) = &found.inside {
        return Err(format!(
            "it lies inside {}, which is in use. Choose a directory outside",
            container.display()
        ));
    }
    if let Owner::Marked(marker) = found.owner
        && facts.clusters.contains(&marker.cluster)
        && let Some(listed) = facts.list.disks.get(&marker.disk)
    {
        if facts.open.contains_key(&marker.disk) {
            return Err(format!(
                "it is the same disk as {}, or a copy of it",
                listed.path.display()
            ));
        }
        return Ok(Verdict::Found(marker.disk));
    }
    match found.owner {
        Owner::Nobody => vet_unmarked(asked, found, facts)?,
        Owner::Unknown => require_adoption(asked, "its marker is damaged")?,
        Owner::Marked(marker) => vet_marked(asked, marker, found, facts)?,
    }
    if found.is_in_use {
        return Err("another node is using it".into());
    }
    let replaces = facts.list.at(Path::new(&asked.path)).is_some();
    if facts.list.disks.len() >= DISKS_MAX && !replaces {
        return Err(format!("a member has at most {DISKS_MAX} disks. Remove one first"));
    }
    Ok(Verdict::Claim)
}

fn vet_marked(
    asked: &NewDisk,
    marker: Marker,
    found: &Inspection,
    facts: &Facts,
) -> Result<(), String> {
    if !facts.clusters.contains(&marker.cluster) {
        return require_adoption(asked, &format!("it belongs to the cluster {:x}", marker.cluster));
    }
    match facts.members.get(&marker.member) {
        Some(name) if marker.member != facts.own && found.is_in_use => {
            Err(format!("it belongs to the member {name}. Remove the disk there first"))
        }
        Some(name) if marker.member != facts.own => {
            require_adoption(asked, &format!("it belongs to the member {name}"))
        }
        // The chunks are this cluster's. The store keeps those that it needs.
        _ if found.has_segments => Ok(()),
        _ => require_own_file_system(asked, found, facts),
    }
}

fn vet_unmarked(asked: &NewDisk, found: &Inspection, facts: &Facts) -> Result<(), String> {
    if let Some(name) = &found.other_file {
        return Err(format!("it is not empty, but has {name:?}. Name an empty directory"));
    }
    if found.has_segments {
        return require_adoption(asked, "it has chunks, but no marker");
    }
    require_own_file_system(asked, found, facts)
}

fn require_adoption(asked: &NewDisk, doubt: &str) -> Result<(), String> {
    if asked.adopts {
        return Ok(());
    }
    Err(format!(
        "{doubt}. Check the path. `synod disk add --adopt` takes it anyway, and deletes every chunk \
         on it that no file of this cluster uses"
    ))
}

/// An empty mount point looks like any other directory of the file system below it.
fn require_own_file_system(
    asked: &NewDisk,
    found: &Inspection,
    facts: &Facts,
) -> Result<(), String> {
    let was_mount_point =
        facts.list.at(Path::new(&asked.path)).is_some_and(|(_, it)| it.is_mount_point);
    let doubt = if was_mount_point && !found.is_mount_point {
        "a disk was mounted there, and none is now".to_owned()
    } else if let Some(user) = found.other_user {
        format!("it is on the file system of {user}")
    } else if let Some(other) = disk_on(found.device, facts) {
        format!("it is on the file system of {}", other.display())
    } else {
        return Ok(());
    };
    if asked.shares {
        return Ok(());
    }
    Err(format!("{doubt}. Mount the disk, or run `synod disk add --shared` if that is intended"))
}

fn disk_on(device: u64, facts: &Facts) -> Option<&PathBuf> {
    let (id, _) = facts.open.iter().find(|(_, of_disk)| **of_disk == Some(device))?;
    facts.list.disks.get(id).map(|entry| &entry.path)
}

#[cfg(test)]
mod tests {
    use super::super::list::{Entry, Role};
    use super::*;

    const OPEN: DiskId = DiskId(1);
    const FAILED: DiskId = DiskId(2);

    fn facts() -> Facts {
        let mut list = DiskList::only(Path::new("/data/chunks"));
        for (id, path) in [(OPEN, "/open"), (FAILED, "/failed")] {
            list.disks
                .insert(id, Entry { path: path.into(), role: Role::InUse, is_mount_point: true });
        }
        let members = BTreeMap::from([(1, "n1".into()), (2, "n2".into())]);
        Facts {
            list,
            open: BTreeMap::from([(OPEN, Some(7))]),
            clusters: vec![10, 11],
            own: 1,
            members,
        }
    }

    fn marked(cluster: u64, member: u64, disk: DiskId) -> Inspection {
        let owner = Owner::Marked(Marker { cluster, member, disk });
        Inspection { owner, has_segments: true, ..Inspection::default() }
    }

    /// The refusal without options, and the option that lifts it.
    fn refusal(path: &str, found: &Inspection) -> (String, &'static str) {
        let with = |adopts, shares| {
            vet(&NewDisk { path: path.into(), adopts, shares, forces: false }, found, &facts())
        };
        let option = match (with(true, false).is_ok(), with(false, true).is_ok()) {
            (true, _) => "--adopt",
            (_, true) => "--shared",
            _ => "",
        };
        let text = with(false, false).unwrap_err();
        assert!(text.contains(option), "{text}");
        (text.split('.').next().unwrap().to_owned(), option)
    }

    #[test]
    fn empty_directories_and_disks_of_former_members_are_taken() {
        let asked = NewDisk::at(Path::new("/new"));
        for found in [
            Inspection::default(),
            marked(10, 3, DiskId(9)),
            marked(11, 4, DiskId(9)),
            marked(10, 1, DiskId(9)),
        ] {
            assert_eq!(vet(&asked, &found, &facts()), Ok(Verdict::Claim), "{found:?}");
        }
        assert_eq!(vet(&asked, &marked(10, 1, FAILED), &facts()), Ok(Verdict::Found(FAILED)));
    }

    #[test]
    fn every_other_directory_is_refused_with_its_reason() {
        let empty = Inspection::default;
        let cases = [
            (marked(12, 1, DiskId(9)), "it belongs to the cluster c", "--adopt"),
            (
                Inspection { is_in_use: true, ..marked(12, 1, DiskId(9)) },
                "it belongs to the cluster c",
                "",
            ),
            (marked(10, 2, DiskId(9)), "it belongs to the member n2", "--adopt"),
            (
                Inspection { is_in_use: true, ..marked(10, 2, DiskId(9)) },
                "it belongs to the member n2",
                "",
            ),
            (marked(12, 1, FAILED), "it belongs to the cluster c", "--adopt"),
            (marked(10, 1, OPEN), "it is the same disk as /open, or a copy of it", ""),
            (Inspection { owner: Owner::Unknown, ..empty() }, "its marker is damaged", "--adopt"),
            (
                Inspection { has_segments: true, ..empty() },
                "it has chunks, but no marker",
                "--adopt",
            ),
            (
                Inspection { other_file: Some("x".into()), ..empty() },
                "it is not empty, but has \"x\"",
                "",
            ),
            (
                Inspection { inside: Some("/open".into()), ..empty() },
                "it lies inside /open, which is in use",
                "",
            ),
            (Inspection { device: 7, ..empty() }, "it is on the file system of /open", "--shared"),
            (
                Inspection { other_user: Some("X"), ..empty() },
                "it is on the file system of X",
                "--shared",
            ),
        ];
        for (found, text, option) in cases {
            assert_eq!(refusal("/new", &found), (text.to_owned(), option));
        }
        let unmounted = ("a disk was mounted there, and none is now".to_owned(), "--shared");
        assert_eq!(refusal("/failed", &empty()), unmounted);
    }
}
