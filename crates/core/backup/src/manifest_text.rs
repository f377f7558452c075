//! The text of a manifest, which people can read and `sha256sum --check` understands.
//!
//! Format 3 has every key space, format 4 adds files, and format 7 any service. Format 9 adds settings and
//! the mark of one moment. Formats 5 and 6 have only sagas and streams, with
//! other labels. Formats 1 and 2 have one part: in backups of older releases, and in the extract that they wrote beside
//! a manifest of format 3. Points have format 9. Format 10 names a point in a directory, and is followed by the list of
//! its files. The others are encoded only to check the text that was read.

use crate::chunk::{ChunkName, sha256};
use crate::manifest::CLUSTER_GROUP;
use crate::repository::PointName;
use crate::{
    Cluster, ClusterSettings, FilesPart, KeySpace, Manifest, Missing, Origin, Part, SavedPoint,
    SavedService, Source,
};
use std::collections::BTreeSet;
use std::iter::Peekable;
use std::str::FromStr;

const NEEDS_VERSION_4: &str = "# cluster version: 4";

/// How every manifest begins, up to the number of its format.
pub(crate) const TITLE: &str = "# Synod backup, format ";

/// The end of the first line.
const HINT: &str = ". To check the chunks by hand, run here: sha256sum --check FILE";

/// The line before the chunk with the users.
const ACCOUNTS: &str = "# users and roles:";

/// The labels of the parts of services.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Labels {
    /// Those of formats 5 and 6, if the backup has nothing that they lack.
    Released,
    /// Those of formats 7 and 9.
    Uniform,
}

impl Labels {
    /// What precedes the name of a service.
    fn service(self) -> &'static str {
        match self {
            Self::Released => "# ",
            Self::Uniform => "# service ",
        }
    }

    fn data_group(self) -> &'static str {
        match self {
            Self::Released => "messages",
            Self::Uniform => "data group",
        }
    }
}

/// Follows the label of a part.
const SAVED: &str = ": saved";

/// Follows the name of a service that has no parts.
const LEFT_OUT: &str = ": left out";

/// The line before the fields of the files.
const FILES: &str = "# files: saved";

/// The line instead of them.
const FILES_LEFT_OUT: &str = "# files: left out";

/// The line after either, or without them.
const RESTORE_PENDING: &str = "# restore of files: pending";

/// The last line of a backup whose states the cluster had at the same time.
const ONE_MOMENT: &str = "# one moment: yes";

/// Follows the time in an extract, the one line where older releases accept any text. Without it, a backup that has lost
/// its whole manifest would pass for a complete one of an older release.
const EXTRACT_NOTE: &str = "; only the first part: the .manifest file of this name has all";

/// Before the checksum of all other lines.
pub(crate) const END: &str = "# SHA-256 of the lines above: ";

/// Why a text is not a manifest.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ManifestError {
    OtherFormat,
    Damaged(&'static str),
}

impl Manifest {
    /// The oldest format from 3 on that has all lines with these labels.
    fn format(&self, labels: Labels) -> u8 {
        let saved: Vec<&str> = self.services.iter().map(|it| it.name.as_str()).collect();
        let left_out: Vec<&str> = self.left_out.iter().map(String::as_str).collect();
        let has_data = |it: &SavedService| !it.data.is_empty() || !it.missing.is_empty();
        match (&saved[..], &left_out[..]) {
            _ if self.point.is_some() => 10,
            _ if self.cluster.settings.is_some() => 9,
            _ if self.files.as_ref().is_some_and(|it| it.needs_version_4) => 7,
            ([], []) => 3 + u8::from(self.mentions_files()),
            _ if labels == Labels::Uniform || self.service("sagas").is_some_and(has_data) => 7,
            (["sagas"], []) => 5,
            (["streams"] | ["sagas", "streams"], []) | ([] | ["sagas"], ["streams"]) => 6,
            _ => 7,
        }
    }

    pub(crate) fn encode(&self, labels: Labels) -> String {
        let Cluster { id, predecessor, consensus, settings } = &self.cluster;
        let format = self.format(labels);
        let labels = if format >= 7 { Labels::Uniform } else { Labels::Released };
        let mut text = format!("{TITLE}{format}{HINT}\n# time: {}\n# cluster: {id:x}\n", self.time);
        if let Some(SavedPoint { name, key_id, bytes }) = self.point {
            text += &format!("# point: {}\n# size: {bytes}\n", name.object());
            text.extend(key_id.map(|id| format!("# recovery key: {id:016x}\n")));
        }
        text.extend(predecessor.map(|cluster| format!("# continues: {cluster:x}\n")));
        text.extend(consensus.as_deref().map(|it| format!("# consensus: {}\n", one_line(it))));
        if let Some(ClusterSettings { defaults_version, copies, shared }) = settings {
            text += &format!("# defaults: {defaults_version}\n# copies: {copies}\n");
            text.extend(shared.iter().map(|it| format!("# setting: {}\n", one_line(it))));
        }
        for part in &self.parts {
            text += "# part: keys\n";
            if let Some(KeySpace { name, port, quota_bytes }) = &part.key_space {
                let name = one_line(name);
                text += &format!("# key space: {name}\n# port: {port}\n# quota: {quota_bytes}\n");
            }
            text += &part.encode();
        }
        text.extend(self.services.iter().map(|service| service.encode(labels)));
        for name in &self.left_out {
            text += &format!("{}{}{LEFT_OUT}\n", labels.service(), one_line(name));
        }
        text.extend(
            self.skipped_topics.iter().map(|it| format!("# skipped topic: {}\n", one_line(it))),
        );
        for Missing { key_space, reason } in &self.missing {
            let (name, reason) = (one_line(key_space), one_line(reason));
            text += &format!("# missing key space: {name}\n# reason: {reason}\n");
        }
        text.extend(self.files.as_ref().map(FilesPart::encode));
        text.extend(self.leaves_out_files.then(|| format!("{FILES_LEFT_OUT}\n")));
        text.extend(self.is_restore_pending.then(|| format!("{RESTORE_PENDING}\n")));
        if self.is_one_moment && settings.is_some() {
            text += &format!("{ONE_MOMENT}\n");
        }
        with_checksum(text)
    }

    /// The first part alone, as it stands beside a whole manifest.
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
        let is_whole = ["3", "4", "5", "6", "7", "9", "10"].contains(&format.as_str());
        let is_known = is_whole || ["1", "2"].contains(&format.as_str());
        if !is_known && rest[format.len()..].starts_with('.') {
            return Err(ManifestError::OtherFormat);
        }
        let mut lines = Lines(text.lines().skip(1).peekable());
        let is_uniform = ["7", "9", "10"].contains(&format.as_str());
        let labels = if is_uniform { Labels::Uniform } else { Labels::Released };
        let manifest = if is_whole { lines.whole(labels) } else { lines.one_part() };
        let manifest = manifest.ok_or(ManifestError::Damaged("a line is malformed"))?;
        // There is one way to write a manifest, so this compares the checksum, too.
        let again = if is_whole { manifest.encode(labels) } else { manifest.encode_first("") };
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

impl SavedService {
    fn encode(&self, labels: Labels) -> String {
        let (name, label) = (one_line(&self.name), labels.data_group());
        let mut text = format!("{}{name}{SAVED}\n{}", labels.service(), self.part.encode());
        text.extend(self.data.iter().map(|part| format!("# {label}{SAVED}\n{}", part.encode())));
        text.extend(self.missing.iter().map(|(group, reason)| {
            format!("# missing {label}: {group}\n# reason: {}\n", one_line(reason))
        }));
        text
    }
}

impl FilesPart {
    fn encode(&self) -> String {
        let Self {
            revision,
            buckets,
            objects,
            bytes,
            lost,
            definitions,
            needs_version_4,
            master_keys,
            skipped_buckets,
            chunks,
        } = self;
        let mut text = format!(
            "{FILES}\n# revision: {revision}\n# buckets: {buckets}\n# objects: {objects}\n# bytes: {bytes}\n# lost: {lost}\n"
        );
        text.extend((*definitions > 0).then(|| format!("# definitions: {definitions}\n")));
        text.extend(needs_version_4.then(|| format!("{NEEDS_VERSION_4}\n")));
        text.extend(master_keys.iter().map(|id| format!("# master key: {id:016x}\n")));
        text.extend(
            skipped_buckets.iter().map(|it| format!("# skipped bucket: {}\n", one_line(it))),
        );
        text.extend(chunks.iter().map(ChunkName::line));
        text
    }
}

fn with_checksum(text: String) -> String {
    let checksum = hex::encode(sha256(text.as_bytes()));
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

    /// Takes the next lines that have this field.
    fn fields(&mut self, name: &str) -> Vec<String> {
        std::iter::from_fn(|| self.field(name)).map(str::to_owned).collect()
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
        Some(Manifest { time, cluster, parts: vec![part], ..Manifest::default() })
    }

    fn whole(&mut self, labels: Labels) -> Option<Manifest> {
        let (time, id) = (self.field("time")?.to_owned(), self.id("cluster")?);
        let point = match self.field("point") {
            Some(object) => Some(SavedPoint {
                name: PointName::of_object(object)?,
                bytes: self.number("size")?,
                key_id: self.id("recovery key"),
            }),
            None => None,
        };
        let predecessor = self.id("continues");
        let consensus = self.field("consensus").map(str::to_owned);
        let settings = match self.number("defaults") {
            Some(defaults_version) => {
                let copies = self.number("copies")?;
                Some(ClusterSettings { defaults_version, copies, shared: self.fields("setting") })
            }
            None => None,
        };
        let cluster = Cluster { id, predecessor, consensus, settings };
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
        let (mut services, mut left_out) = (Vec::new(), Vec::new());
        while let Some(name) = self.service_name(labels, SAVED) {
            services.push(self.service(name, labels)?);
        }
        while let Some(name) = self.service_name(labels, LEFT_OUT) {
            left_out.push(name);
        }
        let names: BTreeSet<_> = services.iter().map(|it| &it.name).chain(&left_out).collect();
        if names.len() < services.len() + left_out.len() {
            return None;
        }
        let skipped_topics = self.fields("skipped topic");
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
            point,
            cluster,
            parts,
            services,
            left_out,
            skipped_topics,
            missing,
            files,
            leaves_out_files,
            is_restore_pending: self.0.next_if_eq(&RESTORE_PENDING).is_some(),
            is_one_moment: self.0.next_if_eq(&ONE_MOMENT).is_some(),
        })
    }

    /// Takes the next line if it names a service, and ends with `outcome`. The files have lines of their own.
    fn service_name(&mut self, labels: Labels, outcome: &str) -> Option<String> {
        let name = self.0.peek()?.strip_prefix(labels.service())?.strip_suffix(outcome)?;
        let is_service = labels == Labels::Uniform || ["sagas", "streams"].contains(&name);
        is_service.then(|| name.to_owned()).inspect(|_| _ = self.0.next())
    }

    fn service(&mut self, name: String, labels: Labels) -> Option<SavedService> {
        let (part, mut data, mut missing) = (self.part(None)?, Vec::new(), Vec::new());
        while self.field(labels.data_group()).is_some() {
            data.push(self.part(None)?);
        }
        while let Some(group) = self.field(&format!("missing {}", labels.data_group())) {
            missing.push((group.parse().ok()?, self.field("reason")?.to_owned()));
        }
        Some(SavedService { name, part, data, missing })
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
            needs_version_4: self.0.next_if_eq(&NEEDS_VERSION_4).is_some(),
            master_keys: std::iter::from_fn(|| self.field("master key"))
                .map(|id| u64::from_str_radix(id, 16).ok())
                .collect::<Option<_>>()?,
            skipped_buckets: self.fields("skipped bucket"),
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

    #[test]
    fn settings_and_the_mark_of_one_moment_need_format_9() {
        let mut new = Manifest { is_one_moment: true, ..manifest() };
        assert_eq!(new.encode(Labels::Uniform), manifest().encode(Labels::Uniform));
        let shared = vec!["cors=a=b".to_owned(), "max-txn-ops=9".to_owned()];
        new.cluster.settings = Some(ClusterSettings { defaults_version: 4, copies: 5, shared });
        let text = new.encode(Labels::Uniform);
        assert!(text.starts_with("# Synod backup, format 9."));
        assert!(
            text.contains("paxos\n# defaults: 4\n# copies: 5\n")
                && text.contains("\n# one moment: yes\n")
        );
        assert_eq!(Manifest::decode(&text), Ok(new));
    }

    fn manifest() -> Manifest {
        let orders = KeySpace { name: "orders".into(), port: 4001, quota_bytes: 9 };
        Manifest {
            time: "2026-12-21T00:07:33Z".to_owned(),
            point: None,
            cluster: Cluster {
                id: 0xabc,
                predecessor: Some(0xab),
                consensus: Some("paxos".into()),
                settings: None,
            },
            parts: vec![
                part(FIRST_PART_DIRECTORY, 1, None),
                part(OTHER_PARTS_DIRECTORY, 17, Some(orders)),
            ],
            missing: vec![Missing { key_space: "billing".into(), reason: "no leader".into() }],
            services: Vec::new(),
            left_out: Vec::new(),
            skipped_topics: vec!["logs".into()],
            files: None,
            leaves_out_files: false,
            is_restore_pending: false,
            is_one_moment: false,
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
            needs_version_4: false,
            master_keys: Default::default(),
            skipped_buckets: vec!["cache".into()],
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
        let pending = |manifest| Manifest { is_restore_pending: true, ..manifest };
        assert!(
            pending(manifest())
                .encode(Labels::Released)
                .contains("\n# restore of files: pending\n")
        );
        for manifest in
            [manifest(), bare, with_files(), left_out, pending(manifest()), pending(with_files())]
        {
            assert_eq!(Manifest::decode(&manifest.encode(Labels::Released)), Ok(manifest));
        }
    }

    fn with_services(saved: &[&str], left_out: &[&str]) -> Manifest {
        let group = |group| part(OTHER_PARTS_DIRECTORY, group, None);
        let service = |name: &&str| {
            let (data, missing) = match *name {
                "sagas" => Default::default(),
                _ => (vec![group(20), group(21)], vec![(22, "no leader".to_owned())]),
            };
            SavedService { name: (*name).to_owned(), part: group(19), data, missing }
        };
        let left_out = left_out.iter().map(|name| (*name).to_owned()).collect();
        Manifest { services: saved.iter().map(service).collect(), left_out, ..with_files() }
    }

    #[test]
    fn services_get_a_released_format_only_if_that_is_wanted_and_has_them() {
        for (manifest, released) in [
            (with_services(&["sagas"], &[]), 5),
            (with_services(&["streams"], &[]), 6),
            (with_services(&["sagas", "streams"], &[]), 6),
            (with_services(&["sagas"], &["streams"]), 6),
            (with_services(&[], &["streams"]), 6),
            (with_services(&[], &["sagas"]), 7),
            (with_services(&["sagas", "streams", "tables"], &[]), 7),
        ] {
            for (labels, format) in [(Labels::Released, released), (Labels::Uniform, 7)] {
                let text = manifest.encode(labels);
                assert!(text.starts_with(&format!("{TITLE}{format}.")), "{text}");
                assert_eq!(Manifest::decode(&text).as_ref(), Ok(&manifest));
            }
        }
        assert!(with_files().encode(Labels::Uniform).starts_with(&format!("{TITLE}4.")));
    }

    #[test]
    fn a_service_is_named_once() {
        let twice = with_services(&["tables"], &["tables"]);
        assert!(Manifest::decode(&twice.encode(Labels::Uniform)).is_err());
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
        let decoded = Manifest::decode(&manifest.encode(Labels::Released)).unwrap();
        assert_eq!(decoded.missing[0].reason, "one  # reason: two");
    }

    #[test]
    fn a_later_format_is_no_damage() {
        let later = manifest().encode(Labels::Released).replace("format 3.", "format 12.");
        assert_eq!(Manifest::decode(&later), Err(ManifestError::OtherFormat));
    }

    proptest! {
        #[test]
        fn every_changed_byte_is_noticed(is_whole: bool, at: prop::sample::Index, flip in 1u8..128) {
            let text = if is_whole { with_services(&["streams"], &["tables"]).encode(Labels::Uniform) } else { manifest().encode_extract() };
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
