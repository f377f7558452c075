//! The file in the data directory that lists a member's disks. `docs/format/disks.md` describes it.

use crate::store::DiskId;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::{Path, PathBuf};

const FIRST_LINE: &str = "synod disks 1";

/// What the operator wants of a disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Role {
    /// It takes chunks.
    InUse,
    /// It keeps the chunks that it has.
    ReadOnly,
    /// Its chunks move to the other disks, and then it leaves the list.
    Removing,
}

const ROLES: [(Role, &str); 3] =
    [(Role::InUse, "in-use"), (Role::ReadOnly, "read-only"), (Role::Removing, "removing")];

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Entry {
    /// UTF-8 without control characters, except for the built-in disk, whose path is not stored.
    pub(super) path: PathBuf,
    pub(super) role: Role,
    /// Whether a file system was mounted at the path. Then an empty directory there is not the disk.
    pub(super) is_mount_point: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct DiskList {
    pub(super) disks: BTreeMap<DiskId, Entry>,
    /// Configured paths that the operator has removed. A start does not add them again.
    pub(super) removed: BTreeSet<PathBuf>,
}

impl DiskList {
    /// What a member without the file has.
    pub(super) fn only(built_in: &Path) -> Self {
        let entry = Entry { path: built_in.to_owned(), role: Role::InUse, is_mount_point: false };
        Self { disks: BTreeMap::from([(DiskId::BUILT_IN, entry)]), removed: BTreeSet::new() }
    }

    pub(super) fn at(&self, path: &Path) -> Option<(DiskId, &Entry)> {
        self.disks.iter().find(|(_, entry)| entry.path == path).map(|(id, entry)| (*id, entry))
    }

    pub(super) fn has_only_data_directory(&self) -> bool {
        self.disks.iter().all(|(id, entry)| *id == DiskId::BUILT_IN && !entry.is_mount_point)
    }

    pub(super) fn set_mount_point(&mut self, id: DiskId, is_mount_point: bool) {
        if let Some(entry) = self.disks.get_mut(&id) {
            entry.is_mount_point = is_mount_point;
        }
    }

    pub(super) fn set_role(&mut self, id: DiskId, role: Role) {
        if let Some(entry) = self.disks.get_mut(&id) {
            entry.role = role;
        }
    }

    /// Notes that a disk was found at `path`. The one that was expected there gets its path in exchange.
    pub(super) fn relocate(&mut self, id: DiskId, path: &Path) {
        let displaced = self.at(path).map(|(displaced, _)| displaced);
        let Some(entry) = self.disks.get_mut(&id) else { return };
        let vacated = std::mem::replace(&mut entry.path, path.to_owned());
        if let Some(entry) = displaced.and_then(|displaced| self.disks.get_mut(&displaced)) {
            entry.path = vacated;
        }
    }

    pub(super) fn encode(&self) -> String {
        let mut text = format!("{FIRST_LINE}\n");
        for (id, entry) in &self.disks {
            let (_, role) = ROLES.iter().find(|(role, _)| *role == entry.role).expect("it has all");
            let kind = if entry.is_mount_point { "mount-point" } else { "directory" };
            let path =
                if *id == DiskId::BUILT_IN { Path::new(crate::DIRECTORY) } else { &entry.path };
            let _ = writeln!(text, "disk {:016x} {role} {kind} {}", id.0, path.display());
        }
        for path in &self.removed {
            let _ = writeln!(text, "removed {}", path.display());
        }
        let checksum = synod_codec::checksum(text.as_bytes());
        let _ = writeln!(text, "checksum {checksum:08x}");
        text
    }

    pub(super) fn decode(text: &str, built_in: &Path) -> Result<Self, &'static str> {
        const DAMAGED: &str = "it is damaged";
        let (covered, checksum) = text.rsplit_once("checksum ").ok_or(DAMAGED)?;
        if checksum != format!("{:08x}\n", synod_codec::checksum(covered.as_bytes())) {
            return Err(DAMAGED);
        }
        let mut lines = covered.lines();
        if lines.next() != Some(FIRST_LINE) {
            return Err("a newer release has written it");
        }
        let mut list = Self { disks: BTreeMap::new(), removed: BTreeSet::new() };
        for line in lines {
            if let Some(path) = line.strip_prefix("removed ") {
                list.removed.insert(path.into());
                continue;
            }
            let (id, mut entry) = decode_disk(line).ok_or(DAMAGED)?;
            if id == DiskId::BUILT_IN {
                entry.path = built_in.to_owned();
            }
            list.disks.insert(id, entry);
        }
        Ok(list)
    }
}

fn decode_disk(line: &str) -> Option<(DiskId, Entry)> {
    let mut fields = line.strip_prefix("disk ")?.splitn(4, ' ');
    let id = DiskId(u64::from_str_radix(fields.next()?, 16).ok()?);
    let name = fields.next()?;
    let (role, _) = *ROLES.iter().find(|(_, known)| *known == name)?;
    let is_mount_point = fields.next()? == "mount-point";
    Some((id, Entry { path: fields.next()?.into(), role, is_mount_point }))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOLDEN: &str = include_str!("../../tests/golden/disks-list");
    const BUILT_IN: &str = "/data/chunks";

    fn golden() -> DiskList {
        DiskList::decode(GOLDEN, Path::new(BUILT_IN)).unwrap()
    }

    fn paths(list: &DiskList) -> Vec<&str> {
        list.disks.values().map(|entry| entry.path.to_str().unwrap()).collect()
    }

    #[test]
    fn the_list_keeps_its_format() {
        let list = golden();
        assert_eq!(paths(&list), [BUILT_IN, "/mnt/a", "/mnt/disk b"]);
        let expected = Entry { path: "/mnt/a".into(), role: Role::InUse, is_mount_point: true };
        assert_eq!(list.disks[&DiskId(0xa1)], expected);
        assert_eq!(list.encode(), GOLDEN);
    }

    #[test]
    fn a_list_that_is_cut_off_or_changed_is_refused() {
        for position in 0..GOLDEN.len() {
            let mut changed = GOLDEN.as_bytes().to_vec();
            changed[position] ^= 1;
            for text in [&GOLDEN[..position], std::str::from_utf8(&changed).unwrap()] {
                assert!(DiskList::decode(text, Path::new(BUILT_IN)).is_err(), "{text}");
            }
        }
    }

    #[test]
    fn disks_that_are_found_in_each_others_place_exchange_their_paths() {
        let mut list = golden();
        list.relocate(DiskId(0xb2), Path::new("/mnt/a"));
        assert_eq!(paths(&list), [BUILT_IN, "/mnt/disk b", "/mnt/a"]);
        list.relocate(DiskId(0xb2), Path::new("/mnt/a"));
        list.relocate(DiskId(0xa1), Path::new("/mnt/c"));
        assert_eq!(paths(&list), [BUILT_IN, "/mnt/c", "/mnt/a"]);
    }
}
