//! The text of a manifest, which people can read and `sha256sum --check` understands.
//!
//! Format 3 has every part, format 4 adds files, format 5 sagas, and format 6 streams. Formats 1 and 2 have one: in backups of older
//! releases, and in the extract that is written for them beside a manifest of format 3.

use crate::chunk::{ChunkName, hexadecimal, sha256};
use crate::manifest::CLUSTER_GROUP;
use crate::{Cluster, FilesPart, KeySpace, Manifest, Missing, Origin, Part, Source, Streams};
use std::iter::Peekable;
use std::str::FromStr;

/// How every manifest begins, up to the number of its format.
pub(crate) const TITLE: &str = "# Synod backup, format ";

/// The end of the first line.
const HINT: &str = ". To check the chunks by hand, run here: sha256sum --check FILE";

/// The line before the chunk with the users.
const ACCOUNTS: &str = "# users and roles:";

/// The line before the part with the sagas.
const SAGAS: &str = "# sagas: saved";

/// The line before the part with the topics and consumer groups.
const STREAMS: &str = "# streams: saved";

/// The line instead of it.
const STREAMS_LEFT_OUT: &str = "# streams: left out";

/// The line before the part of a data group.
const MESSAGES: &str = "# messages: saved";

/// The line before the fields of the files.
const FILES: &str = "# files: saved";

/// The line instead of them.
const FILES_LEFT_OUT: &str = "# files: left out";

/// The line after either, or without them.
const RESTORE_PENDING: &str = "# restore of files: pending";

/// Follows the time in an extract, the one line where older releases accept any text. Without it, a backup that has lost
/// its whole manifest would pass for a complete one of an older release.
const EXTRACT_NOTE: &str = "; only the first part: the .manifest file of this name has all";

/// Before the checksum of all other lines.
const END: &str = "# SHA-256 of the lines above: ";

/// Why a text is not a manifest.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ManifestError {
    OtherFormat,
    Damaged(&'static str),
}

impl Manifest {
    /// The text in the oldest format that has all its lines, from 3 on.
    pub(crate) fn encode(&self) -> String {
        let Cluster { id, predecessor, consensus } = &self.cluster;
        let format = if self.streams.is_some() || self.leaves_out_streams {
            6
        } else if self.sagas.is_some() {
            5
        } else {
            3 + u8::from(self.mentions_files())
        };
        let mut text = format!("{TITLE}{format}{HINT}\n# time: {}\n# cluster: {id:x}\n", self.time);
        text.extend(predecessor.map(|cluster| format!("# continues: {cluster:x}\n")));
        text.extend(consensus.as_deref().map(|it| format!("# consensus: {}\n", one_line(it))));
        for part in &self.parts {
            text += "# part: keys\n";
            if let Some(KeySpace { name, port, quota_bytes }) = &part.key_space {
                let name = one_line(name);
                text += &format!("# key space: {name}\n# port: {port}\n# quota: {quota_bytes}\n");
            }
            text += &part.encode();
        }
        text.extend(self.sagas.as_ref().map(|part| format!("{SAGAS}\n{}", part.encode())));
        text.extend(self.streams.as_ref().map(Streams::encode));
        text.extend(self.leaves_out_streams.then(|| format!("{STREAMS_LEFT_OUT}\n")));
        for Missing { key_space, reason } in &self.missing {
            let (name, reason) = (one_line(key_space), one_line(reason));
            text += &format!("# missing key space: {name}\n# reason: {reason}\n");
        }
        text.extend(self.files.as_ref().map(FilesPart::encode));
        text.extend(self.leaves_out_files.then(|| format!("{FILES_LEFT_OUT}\n")));
        text.extend(self.is_restore_pending.then(|| format!("{RESTORE_PENDING}\n")));
        with_checksum(text)
    }

    /// The first part alone, for older releases.
    pub(crate) fn encode_extract(&self) -> String {
        self.encode_first(EXTRACT_NOTE)
    }

    /// Whether this was decoded from [`Manifest::encode_extract`].
    pub(crate) fn is_extract(&self) -> bool {
        self.time.ends_with(EXTRACT_NOTE)
    }

    fn encode_first(&self, note: &str) -> String {
        let format = if self.first().accounts.is_some() { 2 } else { 1 };
        let (time, cluster) = (&self.time, self.origin().id_for_clients());
        let head = format!("{TITLE}{format}{HINT}\n# time: {time}{note}\n# cluster: {cluster:x}\n");
        with_checksum(head + &self.first().encode())
    }

    pub(crate) fn decode(text: &str) -> Result<Self, ManifestError> {
        let rest = text.strip_prefix(TITLE).ok_or(ManifestError::Damaged("it has no title"))?;
        let format: String = rest.chars().take_while(char::is_ascii_digit).collect();
        if !["1", "2", "3", "4", "5", "6"].contains(&format.as_str())
            && rest[format.len()..].starts_with('.')
        {
            return Err(ManifestError::OtherFormat);
        }
        let mut lines = Lines(text.lines().skip(1).peekable());
        let is_whole = ["3", "4", "5", "6"].contains(&format.as_str());
        let manifest = if is_whole { lines.whole() } else { lines.one_part() };
        let manifest = manifest.ok_or(ManifestError::Damaged("a line is malformed"))?;
        // There is one way to write a manifest, so this compares the checksum, too.
        let again = if is_whole { manifest.encode() } else { manifest.encode_first("") };
        (again == text)
            .then_some(manifest)
            .ok_or(ManifestError::Damaged("its checksum does not match"))
    }
}

impl Part {
    fn encode(&self) -> String {
        let Source { group, applied, revision } = self.source;
        let mut text = format!(
            "# group: {group}\n# applied: {applied}\n# revision: {revision}\n# records: {}\n",
            self.records
        );
        text.extend(self.chunks.iter().map(ChunkName::line));
        text.extend(self.accounts.map(|chunk| format!("{ACCOUNTS}\n{}", chunk.line())));
        text
    }
}

impl Streams {
    fn encode(&self) -> String {
        let mut text = format!("{STREAMS}\n{}", self.topics.encode());
        text.extend(self.messages.iter().map(|part| format!("{MESSAGES}\n{}", part.encode())));
        text.extend(self.missing.iter().map(|(group, reason)| {
            format!("# missing messages: {group}\n# reason: {}\n", one_line(reason))
        }));
        text
    }
}

impl FilesPart {
    fn encode(&self) -> String {
        let Self { revision, buckets, objects, bytes, lost, definitions, chunks } = self;
        let mut text = format!(
            "{FILES}\n# revision: {revision}\n# buckets: {buckets}\n# objects: {objects}\n# bytes: {bytes}\n# lost: {lost}\n"
        );
        text.extend((*definitions > 0).then(|| format!("# definitions: {definitions}\n")));
        text.extend(chunks.iter().map(ChunkName::line));
        text
    }
}

fn with_checksum(text: String) -> String {
    let checksum = hexadecimal(&sha256(text.as_bytes()));
    text + END + &checksum + "\n"
}

/// Keeps a text from beginning lines of its own.
fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}

struct Lines<I: Iterator>(Peekable<I>);

impl<'a, I: Iterator<Item = &'a str>> Lines<I> {
    /// Takes the next line if it has this field.
    fn field(&mut self, name: &str) -> Option<&'a str> {
        let value = self.0.peek()?.strip_prefix("# ")?.strip_prefix(name)?.strip_prefix(": ")?;
        self.0.next();
        Some(value)
    }

    fn number<T: FromStr>(&mut self, name: &str) -> Option<T> {
        self.field(name)?.parse().ok()
    }

    fn id(&mut self, name: &str) -> Option<u64> {
        u64::from_str_radix(self.field(name)?, 16).ok()
    }

    fn one_part(&mut self) -> Option<Manifest> {
        let (time, for_clients) = (self.field("time")?.to_owned(), self.id("cluster")?);
        let part = self.part(None)?;
        let id = Origin { cluster: for_clients, group: part.source.group }.id_for_clients();
        let cluster = Cluster { id, ..Cluster::default() };
        let (parts, missing) = (vec![part], Vec::new());
        Some(Manifest {
            time,
            cluster,
            parts,
            missing,
            sagas: None,
            streams: None,
            leaves_out_streams: false,
            files: None,
            leaves_out_files: false,
            is_restore_pending: false,
        })
    }

    fn whole(&mut self) -> Option<Manifest> {
        let (time, id) = (self.field("time")?.to_owned(), self.id("cluster")?);
        let predecessor = self.id("continues");
        let cluster =
            Cluster { id, predecessor, consensus: self.field("consensus").map(str::to_owned) };
        let (mut parts, mut missing) = (Vec::new(), Vec::new());
        while self.field("part").is_some() {
            let key_space = match self.field("key space").map(str::to_owned) {
                Some(name) => Some(KeySpace {
                    name,
                    port: self.number("port")?,
                    quota_bytes: self.number("quota")?,
                }),
                None => None,
            };
            parts.push(self.part(key_space)?);
        }
        let sagas = match self.0.next_if_eq(&SAGAS) {
            Some(_) => Some(self.part(None)?),
            None => None,
        };
        let streams = match self.0.next_if_eq(&STREAMS) {
            Some(_) => Some(self.streams()?),
            None => None,
        };
        let leaves_out_streams =
            streams.is_none() && self.0.next_if_eq(&STREAMS_LEFT_OUT).is_some();
        while let Some(key_space) = self.field("missing key space").map(str::to_owned) {
            missing.push(Missing { key_space, reason: self.field("reason")?.to_owned() });
        }
        let files = match self.0.next_if_eq(&FILES) {
            Some(_) => Some(self.files()?),
            None => None,
        };
        let leaves_out_files = files.is_none() && self.0.next_if_eq(&FILES_LEFT_OUT).is_some();
        let (_, others) = parts.split_first()?;
        let is_key_space =
            |part: &Part| part.key_space.is_some() && part.source.group != CLUSTER_GROUP;
        others.iter().all(is_key_space).then_some(Manifest {
            time,
            cluster,
            parts,
            sagas,
            streams,
            leaves_out_streams,
            missing,
            files,
            leaves_out_files,
            is_restore_pending: self.0.next_if_eq(&RESTORE_PENDING).is_some(),
        })
    }

    fn streams(&mut self) -> Option<Streams> {
        let (topics, mut messages, mut missing) = (self.part(None)?, Vec::new(), Vec::new());
        while self.0.next_if_eq(&MESSAGES).is_some() {
            messages.push(self.part(None)?);
        }
        while let Some(group) = self.field("missing messages") {
            missing.push((group.parse().ok()?, self.field("reason")?.to_owned()));
        }
        Some(Streams { topics, messages, missing })
    }

    fn files(&mut self) -> Option<FilesPart> {
        Some(FilesPart {
            revision: self.number("revision")?,
            buckets: self.number("buckets")?,
            objects: self.number("objects")?,
            bytes: self.number("bytes")?,
            lost: self.number("lost")?,
            definitions: match self.0.peek().is_some_and(|it| it.starts_with("# definitions: ")) {
                true => self.number("definitions")?,
                false => 0,
            },
            chunks: self.chunks()?,
        })
    }

    fn chunks(&mut self) -> Option<Vec<ChunkName>> {
        let lines = std::iter::from_fn(|| self.0.next_if(|line| !line.starts_with('#')));
        lines.map(ChunkName::of_line).collect()
    }

    fn part(&mut self, key_space: Option<KeySpace>) -> Option<Part> {
        let (group, applied) = (self.number("group")?, self.number("applied")?);
        let source = Source { group, applied, revision: self.number("revision")? };
        let (records, chunks) = (self.number("records")?, self.chunks()?);
        let accounts = match self.0.next_if_eq(&ACCOUNTS) {
            Some(_) => Some(ChunkName::of_line(self.0.next()?)?),
            None => None,
        };
        Some(Part { source, key_space, records, chunks, accounts })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chunk::{FILE_INDEX_DIRECTORY, FIRST_PART_DIRECTORY, OTHER_PARTS_DIRECTORY};
    use proptest::prelude::*;

    fn part(directory: &'static str, group: u64, key_space: Option<KeySpace>) -> Part {
        Part {
            source: Source { group, applied: 70, revision: 60 },
            key_space,
            records: 3,
            chunks: vec![ChunkName::of(directory, b"one"), ChunkName::of(directory, b"two")],
            accounts: Some(ChunkName::of(directory, b"users")),
        }
    }

    fn manifest() -> Manifest {
        let orders = KeySpace { name: "orders".into(), port: 4001, quota_bytes: 9 };
        Manifest {
            time: "2026-12-21T00:07:33Z".to_owned(),
            cluster: Cluster {
                id: 0xabc,
                predecessor: Some(0xab),
                consensus: Some("paxos".into()),
            },
            parts: vec![
                part(FIRST_PART_DIRECTORY, 1, None),
                part(OTHER_PARTS_DIRECTORY, 17, Some(orders)),
            ],
            missing: vec![Missing { key_space: "billing".into(), reason: "no leader".into() }],
            sagas: None,
            streams: None,
            leaves_out_streams: false,
            files: None,
            leaves_out_files: false,
            is_restore_pending: false,
        }
    }

    fn with_files() -> Manifest {
        let chunks = vec![ChunkName::of(FILE_INDEX_DIRECTORY, b"index")];
        let files = FilesPart {
            revision: 9,
            buckets: 1,
            objects: 2,
            bytes: 30,
            lost: 4,
            definitions: 5,
            chunks,
        };
        Manifest { files: Some(files), ..manifest() }
    }

    #[test]
    fn a_manifest_survives_a_round_trip() {
        let bare = Part { accounts: None, ..part(FIRST_PART_DIRECTORY, 1, None) };
        let bare = Manifest { cluster: Cluster::default(), parts: vec![bare], ..manifest() };
        let left_out = Manifest { leaves_out_files: true, ..manifest() };
        let with_sagas =
            Manifest { sagas: Some(part(OTHER_PARTS_DIRECTORY, 18, None)), ..with_files() };
        assert!(with_sagas.encode().starts_with("# Synod backup, format 5."));
        let group = |group| part(OTHER_PARTS_DIRECTORY, group, None);
        let missing = vec![(22, "no leader".to_owned())];
        let streams = Streams { topics: group(19), messages: vec![group(20), group(21)], missing };
        let with_streams = Manifest { streams: Some(streams), ..with_sagas.clone() };
        assert!(with_streams.encode().starts_with("# Synod backup, format 6."));
        let pending = |manifest| Manifest { is_restore_pending: true, ..manifest };
        assert!(pending(manifest()).encode().contains("\n# restore of files: pending\n"));
        for manifest in [
            manifest(),
            bare,
            with_files(),
            with_sagas,
            with_streams,
            Manifest { leaves_out_streams: true, ..manifest() },
            left_out,
            pending(manifest()),
            pending(with_files()),
        ] {
            assert_eq!(Manifest::decode(&manifest.encode()), Ok(manifest));
        }
    }

    #[test]
    fn an_extract_has_the_origin_and_says_that_there_is_more() {
        let of_team = Manifest { parts: manifest().parts[1..].to_vec(), ..manifest() };
        for manifest in [manifest(), of_team] {
            let extract = Manifest::decode(&manifest.encode_extract()).unwrap();
            assert!(extract.is_extract() && !manifest.is_extract());
            assert_eq!((extract.origin(), extract.parts.len()), (manifest.origin(), 1));
        }
    }

    #[test]
    fn a_reason_cannot_add_lines() {
        let mut manifest = manifest();
        manifest.missing[0].reason = "one\r\n# reason: two".into();
        let decoded = Manifest::decode(&manifest.encode()).unwrap();
        assert_eq!(decoded.missing[0].reason, "one  # reason: two");
    }

    #[test]
    fn a_later_format_is_no_damage() {
        let later = manifest().encode().replace("format 3.", "format 12.");
        assert_eq!(Manifest::decode(&later), Err(ManifestError::OtherFormat));
    }

    proptest! {
        #[test]
        fn every_changed_byte_is_noticed(is_whole: bool, at: prop::sample::Index, flip in 1u8..128) {
            let text = if is_whole { with_files().encode() } else { manifest().encode_extract() };
            let mut text = text.into_bytes();
            let at = at.index(text.len());
            text[at] ^= flip;
            if let Ok(text) = String::from_utf8(text) {
                prop_assert!(Manifest::decode(&text).is_err());
            }
        }

        #[test]
        fn arbitrary_text_never_panics(text: String) {
            for title in ["", TITLE, &format!("{TITLE}3.\n")] {
                let _ = Manifest::decode(&format!("{title}{text}"));
            }
        }
    }
}
