//! What a backup consists of, and where it is from.

use crate::chunk::ChunkName;
use crate::repository::PointName;
use std::fmt;

/// The group of a cluster's own keys. Every other part is a team's key space.
pub(crate) const CLUSTER_GROUP: u64 = 1;

/// The manifest of a backup.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Manifest {
    /// When the backup was begun, such as `2026-12-21T00:07:33Z`.
    pub time: String,
    /// The point that has the data, in format 10. The parts then name no chunks.
    pub point: Option<SavedPoint>,
    /// The cluster that it is from.
    pub cluster: Cluster,
    /// What was saved; never empty. The first part is the backup's origin.
    pub parts: Vec<Part>,
    /// The services that were saved, except for files.
    pub services: Vec<SavedService>,
    /// The names of the services that the cluster had and that were not saved, except for files.
    pub left_out: Vec<String>,
    /// The topics whose messages the operator has left out.
    pub skipped_topics: Vec<String>,
    /// The key spaces that could not be saved.
    pub missing: Vec<Missing>,
    /// The buckets and objects; `None` if there were none, or if they were left out.
    pub files: Option<FilesPart>,
    /// Whether the cluster may have had files that were not saved.
    pub leaves_out_files: bool,
    /// Whether the cluster still waited for the files of an earlier backup, which this one then lacks.
    pub is_restore_pending: bool,
    /// Whether the cluster had all these states at the same time. Only a backup with [`Cluster::settings`] can say so.
    pub is_one_moment: bool,
}

/// A point in a directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SavedPoint {
    /// Its name in the repository.
    pub name: PointName,
    /// The id of the recovery key that encrypts it, if any.
    pub key_id: Option<u64>,
    /// The length of its records and objects, in bytes.
    pub bytes: u64,
}

/// The groups of a service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SavedService {
    /// Its name.
    pub name: String,
    /// The service group.
    pub part: Part,
    /// The data groups that were saved.
    pub data: Vec<Part>,
    /// The ids of the other data groups, each with the reason why it could not be saved.
    pub missing: Vec<(u64, String)>,
}

impl SavedService {
    /// What messages call the contents of the service group and of the data groups. They need no declaration of the service,
    /// so that any release can list, verify and remove a backup.
    #[must_use]
    pub fn nouns(&self) -> (&str, &str) {
        match self.name.as_str() {
            "streams" => ("topics", "messages"),
            name => (name, name),
        }
    }
}

/// The files of a cluster at one moment.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct FilesPart {
    /// The revision of their state.
    pub revision: u64,
    /// The number of buckets.
    pub buckets: u64,
    /// The number of objects that were saved.
    pub objects: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// The number of objects whose bytes the cluster had lost.
    pub lost: u64,
    /// The number of tables and views.
    pub definitions: u64,
    /// Whether a record needs cluster version 4, as one with versions, locks or encryption does.
    pub needs_version_4: bool,
    /// The ids of the master keys that objects are encrypted with, ascending. Only an encrypted backup has the keys.
    pub master_keys: Vec<u64>,
    /// The buckets whose objects the operator has left out, ascending.
    pub skipped_buckets: Vec<String>,
    /// The chunks of the index, in the order of their records.
    pub chunks: Vec<ChunkName>,
}

impl FilesPart {
    /// Notes that a record needs cluster version 4, and the master key that its bytes need.
    pub fn note_version_4(&mut self, master_key: Option<u64>) {
        self.needs_version_4 = true;
        if let Some((id, Err(at))) = master_key.map(|id| (id, self.master_keys.binary_search(&id)))
        {
            self.master_keys.insert(at, id);
        }
    }

    pub(crate) fn records(&self) -> u64 {
        [self.objects, self.lost, self.definitions]
            .into_iter()
            .fold(self.buckets, u64::saturating_add)
    }
}

/// The cluster that a backup is from.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Cluster {
    /// Its id.
    pub id: u64,
    /// The cluster whose data it began with, by a recovery or a restore.
    pub predecessor: Option<u64>,
    /// Its consensus protocol. Formats 1 and 2 do not record it.
    pub consensus: Option<String>,
    /// What a restored cluster takes over; `None` in formats below 9.
    pub settings: Option<ClusterSettings>,
}

/// The settings of a cluster that no part has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterSettings {
    /// The cluster version whose defaults it has; 0 for those of the oldest releases.
    pub defaults_version: u32,
    /// The number of copies of its data.
    pub copies: u32,
    /// Those of `synod config` that are no secrets, each as `NAME=VALUE`.
    pub shared: Vec<String>,
}

/// The state of one group, and its users.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Part {
    /// What state it is.
    pub source: Source,
    /// The team's key space that the group stores. Formats 1 and 2 do not record it.
    pub key_space: Option<KeySpace>,
    /// The number of records.
    pub records: u64,
    /// The chunks, in the order of their records.
    pub chunks: Vec<ChunkName>,
    /// The chunk with the users and roles; none if there are none.
    pub accounts: Option<ChunkName>,
}

/// What state a part has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Source {
    /// The group whose state it is.
    pub group: u64,
    /// The last entry of the group's log that the state contains.
    pub applied: u64,
    /// The revision of the state.
    pub revision: i64,
}

/// The settings of a team's key space.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeySpace {
    /// Its name.
    pub name: String,
    /// Its port.
    pub port: u16,
    /// Its quota in bytes; 0 for that of the members.
    pub quota_bytes: u64,
}

/// A key space that a backup lacks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Missing {
    /// Its name.
    pub key_space: String,
    /// Why it could not be saved.
    pub reason: String,
}

/// What a backup or a part is of: a cluster, or one key space of it. A key space that was deleted and created again is
/// another one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Origin {
    /// The cluster's id.
    pub cluster: u64,
    /// The group.
    pub group: u64,
}

impl Origin {
    /// Whether it is a whole cluster.
    #[must_use]
    pub fn is_cluster(self) -> bool {
        self.group == CLUSTER_GROUP
    }

    /// The cluster id that clients see: on its port, a key space counts as a cluster of its own. Applied to that id, it
    /// returns the cluster's.
    #[must_use]
    pub fn id_for_clients(self) -> u64 {
        if self.is_cluster() { self.cluster } else { self.cluster ^ (self.group << 32) }
    }
}

impl Manifest {
    /// The first part: the cluster's own keys, or the only key space.
    #[must_use]
    pub fn first(&self) -> &Part {
        &self.parts[0]
    }

    /// What the backup is of.
    #[must_use]
    pub fn origin(&self) -> Origin {
        self.origin_of(self.first())
    }

    pub(crate) fn origin_of(&self, part: &Part) -> Origin {
        Origin { cluster: self.cluster.id, group: part.source.group }
    }

    /// The part with the key space of this name.
    #[must_use]
    pub fn key_space(&self, name: &str) -> Option<&Part> {
        self.parts.iter().find(|part| part.name() == Some(name))
    }

    /// The service of this name, if it was saved.
    #[must_use]
    pub fn service(&self, name: &str) -> Option<&SavedService> {
        self.services.iter().find(|service| service.name == name)
    }

    /// Whether the cluster had files, or may have had or awaited some.
    #[must_use]
    pub fn mentions_files(&self) -> bool {
        self.files.is_some() || self.leaves_out_files || self.is_restore_pending
    }

    /// The buckets whose objects the operator has left out.
    #[must_use]
    pub fn skipped_buckets(&self) -> &[String] {
        self.files.as_ref().map_or(&[], |files| &files.skipped_buckets)
    }

    /// The id of the recovery key that a backup in a directory needs. Only such a backup has the cluster's secrets.
    #[must_use]
    pub fn key_id(&self) -> Option<u64> {
        self.point?.key_id
    }

    /// The length of all records and objects, in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        if let Some(point) = self.point {
            return point.bytes;
        }
        let objects = self.files.as_ref().map_or(0, |files| files.bytes);
        self.all_chunks().map(ChunkName::length).fold(objects, u64::saturating_add)
    }

    /// The state of every group but that of the files, with what it is of.
    pub fn all_parts(&self) -> impl Iterator<Item = (&Part, String)> {
        let keys = self.parts.iter().map(|part| (part, part.to_string()));
        keys.chain(self.services.iter().flat_map(|service| {
            let (own, of_data) = service.nouns();
            let data = service.data.iter();
            let data = data.map(move |it| (it, format!("{of_data} of group {}", it.source.group)));
            [(&service.part, own.to_owned())].into_iter().chain(data)
        }))
    }

    /// The chunks with records.
    pub(crate) fn all_chunks(&self) -> impl Iterator<Item = &ChunkName> {
        let parts = self.all_parts().map(|(part, _)| part);
        let of_parts = parts.flat_map(|part| part.chunks.iter().chain(&part.accounts));
        of_parts.chain(self.files.iter().flat_map(|files| &files.chunks))
    }
}

impl Part {
    /// The name of its key space, if that is recorded.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        self.key_space.as_ref().map(|key_space| key_space.name.as_str())
    }
}

impl fmt::Display for Part {
    /// What it is of: `cluster`, `key space orders`, or `key space of group 17`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.name(), self.source.group) {
            (Some(name), _) => write!(f, "key space {name}"),
            (None, CLUSTER_GROUP) => f.write_str("cluster"),
            (None, group) => write!(f, "key space of group {group}"),
        }
    }
}
