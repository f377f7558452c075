//! The list of files at the end of a manifest of format 10. With it, a backup is verified and removed without its key.

use crate::chunk::{bytes_of, sha256};
use crate::files::{io_error, open_uncached};
use crate::manifest_text::{END, Labels};
use crate::repository::{ChunkId, PointName, sequence_in};
use crate::{BackupError, Manifest};
use ring::digest::{Context, SHA256};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

/// The folder of a backup directory that has the objects, with the names that they have in a store.
pub(crate) const REPOSITORY_DIRECTORY: &str = "repository";

/// Begins the line before that of a file.
const BYTES: &str = "# bytes: ";

/// The longest line that is read, in bytes. A setting can be as large as a request.
const LINE_BYTES_MAX: u64 = 16 << 20;

/// The part of a backup that needs a file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Section {
    /// The point itself and the cluster's secrets, without which nothing is restored.
    Point,
    /// The state and the users of a group.
    Group(u64),
    /// The records of buckets and objects.
    Index,
    /// The bytes of objects.
    Objects,
}

impl Section {
    pub(crate) fn title(self) -> String {
        match self {
            Self::Point => "# files of the point:".to_owned(),
            Self::Group(group) => format!("# files of group {group}:"),
            Self::Index => "# files of the index of objects:".to_owned(),
            Self::Objects => "# files of objects:".to_owned(),
        }
    }

    /// What it is of, for people.
    pub(crate) fn describe(self, manifest: &Manifest) -> String {
        match self {
            Self::Point => "the whole backup".to_owned(),
            Self::Group(group) => {
                let part = manifest.all_parts().find(|(part, _)| part.source.group == group);
                part.map_or_else(|| format!("group {group}"), |(_, description)| description)
            }
            Self::Index | Self::Objects => "files".to_owned(),
        }
    }

    pub(crate) fn of_title(title: &str) -> Option<Self> {
        let group = title.strip_prefix("# files of group ").and_then(|rest| rest.strip_suffix(':'));
        let group = group.and_then(|digits| digits.parse().ok()).map(Self::Group);
        let mut sections = [Self::Point, Self::Index, Self::Objects].into_iter().chain(group);
        sections.find(|section| section.title() == title)
    }
}

/// An object of the repository. Its name is a safe relative path.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Object {
    Point(PointName),
    Chunk { cluster: u64, id: ChunkId },
}

impl Object {
    pub(crate) fn of_name(name: &str) -> Option<Self> {
        if let Some(point) = PointName::of_object(name) {
            return Some(Self::Point(point));
        }
        let (cluster, id) = name.split_once("/chunks/")?;
        let chunk =
            Self::Chunk { cluster: u64::from_str_radix(cluster, 16).ok()?, id: bytes_of(id)? };
        (chunk.name() == name).then_some(chunk)
    }

    /// Reads a path in the backup directory.
    pub(crate) fn of_path(path: &str) -> Option<Self> {
        Self::of_name(path.strip_prefix(REPOSITORY_DIRECTORY)?.strip_prefix('/')?)
    }

    fn name(&self) -> String {
        match self {
            Self::Point(point) => point.object(),
            Self::Chunk { cluster, id } => format!("{cluster:016x}/chunks/{}", hex::encode(id)),
        }
    }

    /// Its path in the backup directory.
    pub(crate) fn path(&self) -> String {
        format!("{REPOSITORY_DIRECTORY}/{}", self.name())
    }

    /// The sequence of the point that has written it.
    pub(crate) fn sequence(&self) -> u64 {
        match self {
            Self::Point(point) => point.sequence,
            Self::Chunk { id, .. } => sequence_in(id),
        }
    }

    pub(crate) fn cluster(&self) -> u64 {
        match self {
            Self::Point(point) => point.cluster,
            Self::Chunk { cluster, .. } => *cluster,
        }
    }
}

/// What a file must be.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Sum {
    pub(crate) bytes: u64,
    sha256: [u8; 32],
}

impl Sum {
    pub(crate) fn of(content: &[u8]) -> Self {
        Self { bytes: content.len() as u64, sha256: sha256(content) }
    }
}

/// The files of a backup.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Contents(pub(crate) BTreeMap<Section, Vec<(Object, Sum)>>);

impl Contents {
    pub(crate) fn of(&self, section: Section) -> &[(Object, Sum)] {
        self.0.get(&section).map_or(&[], Vec::as_slice)
    }

    /// The text of a manifest, followed by these files.
    pub(crate) fn encode_after(&self, manifest: &Manifest) -> String {
        let mut text = manifest.encode(Labels::Uniform);
        for (section, files) in &self.0 {
            text += &format!("{}\n", section.title());
            for (object, sum) in files {
                text += &format!(
                    "{BYTES}{}\n{}  {}\n",
                    sum.bytes,
                    hex::encode(sum.sha256),
                    object.path()
                );
            }
        }
        let checksum = hex::encode(sha256(text.as_bytes()));
        text + END + &checksum + "\n"
    }

    /// Reads the list in a manifest's file.
    pub(crate) fn read(path: &Path) -> Result<Self, BackupError> {
        let mut input = BufReader::new(open_uncached(path).map_err(io_error("read", path))?);
        let mut next_line = || {
            let mut line = Vec::new();
            let read = input.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line);
            read.map(|_| line).map_err(io_error("read", path))
        };
        let damaged = || BackupError::Damaged {
            path: path.to_owned(),
            how: "its list of files was changed".to_owned(),
        };
        let (mut contents, mut hash) = (Self::default(), Context::new(&SHA256));
        let (mut section, mut bytes) = (None, None);
        loop {
            let line = next_line()?;
            let text = str::from_utf8(&line).ok().and_then(|text| text.strip_suffix('\n'));
            let text = text.ok_or_else(damaged)?;
            if let Some(begun) = Section::of_title(text) {
                section = Some(begun);
            } else if let Some(section) = section {
                if let Some(checksum) = text.strip_prefix(END) {
                    let is_intact =
                        checksum == hex::encode(hash.finish()) && next_line()?.is_empty();
                    return is_intact.then_some(contents).ok_or_else(damaged);
                }
                if let Some(digits) = text.strip_prefix(BYTES) {
                    bytes = digits.parse().ok();
                } else {
                    let file = bytes.take().and_then(|bytes| file_in(text, bytes));
                    contents.0.entry(section).or_default().push(file.ok_or_else(damaged)?);
                }
            }
            hash.update(&line);
        }
    }
}

fn file_in(line: &str, bytes: u64) -> Option<(Object, Sum)> {
    let (sum, path) = line.split_once("  ")?;
    Some((Object::of_path(path)?, Sum { bytes, sha256: bytes_of(sum)? }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_of_an_object_leaves_the_repository() {
        let id = "ab".repeat(32);
        assert!(Object::of_name(&format!("00000000000000c1/chunks/{id}")).is_some());
        for name in [
            format!("00000000000000c1/chunks/{id}/../../../x"),
            format!("../00000000000000c1/chunks/{id}"),
            format!("/00000000000000c1/chunks/{id}"),
            "00000000000000c1/../2027-01-01T00-00-00.000Z_1_0".to_owned(),
        ] {
            assert_eq!(Object::of_name(&name), None, "{name}");
        }
    }
}
