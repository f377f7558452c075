//! `synod backup restore`: its flags. `synod-restore` does the work.

mod cluster;
mod describe;
mod files_keys;
mod live;
mod part;
mod rehearse;

pub(super) use rehearse::HELP as REHEARSE_HELP;
pub(super) use rehearse::Rehearse;

use crate::backup::location::{Location, StoreFlags};
use clap::{ArgAction, ArgGroup, Args, value_parser};
use std::path::PathBuf;
use synod_catalog::Service;
use synod_cli::Global;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::process::create_private_files;
use synod_cli::text::parse_time_ms;
use synod_consensus::Protocol;
use synod_mvcc::{RevisionPolicy, RevisionSkip};
use synod_node::limits::VOTERS_MAX;
use synod_restore::{Backups, Error, Notice, Only, Reporter, Skips, Source, parse_znode_path};
use synod_setup_commands::{MachineFlags, OwnCertificates};
use synod_transfer_commands::brokers::BrokerFlags;

/// The exit code of a restore that has ended, but has left something out.
const INCOMPLETE: u8 = 4;

const REPORTER: Reporter = Reporter(|notice| match notice {
    Notice::Note(text) => eprintln!("{text}"),
    Notice::Warning(text) => eprintln!("WARNING: {text}"),
});

/// Notes for the help.
pub(super) const HELP: &str = "\
Works offline. The new cluster has this one member, and a new id; `synod member add` adds others. It
has the keys, versions and leases of the backup, the users with their passwords and roles, and the
key spaces with their ports, quotas and users. Leases start with their whole time to live. Restore
on one node only: every restore is a cluster of its own. An encrypted backup needs its recovery key,
and has the cluster's secrets. Any other keeps access keys only with --key-secret-file, and needs
--files-key-file for encrypted objects. If an encrypted backup's cluster began with `synod init`, the
command also sets this machine up, starts the node, and prints a token for the other machines:
  sudo -E synod backup restore s3://offsite/synod --recovery-key-file key.txt
  sudo synod join TOKEN        # on each other machine

The command asks whether the new cluster is the live one, if alerts, sagas or scheduled backups depend
on that. Scripts answer with --live. Without an answer it is a copy, beside which the original may run.

Topics keep their messages, and consumer groups their offsets.

Files are checked first, and then written to each --disk, or else to the data directory. If that is
interrupted, no node starts there, and the same command continues.
With --keys-first the cluster begins without them, and --files adds them while it runs. Until then the
restore is pending, and new backups are incomplete. --files replaces no object, and can be repeated:
  synod backup restore /mnt/backups --files --backup NAME

Exit code 4: the backup lacks a key space, messages or objects, objects of the running cluster are
still lost, or the backups of a live cluster could not be scheduled. Everything else is restored.

Writes after the backup are lost, but clients may have seen their revisions. So the revisions of the
new cluster continue at this machine's time in microseconds, above those of every earlier restore.
Its history is compacted: a watch or a cache that continues from before is told to start over. If no
such client is left, --bump-revision 0 keeps revisions and history.

Example:
  synod backup restore /mnt/backups --name n1 --data-dir /var/lib/synod \\
      --initial-advertise-peer-urls http://10.0.0.1:2380

With --keyspace, one key space is created in the running cluster of --endpoints instead. An existing
one is never changed: delete it first, or choose another name and port. Restoring one key space alone
can cut a commit over several key spaces in half.
  synod backup restore /mnt/backups --keyspace orders
  synod backup restore /mnt/backups --keyspace orders --as orders-copy --port 4002

Keys, objects, a topic, a table, znodes or the offsets of a consumer group are restored into the
running cluster, too, under their name or another:
  synod backup restore s3://offsite/synod --at 2h --prefix config/ --as old-config/
  synod backup restore s3://offsite/synod --at 2h --files --only photos/ann/ --as rescued/ann/
  synod backup restore s3://offsite/synod --at 2026-12-31T09:00:00Z --topic orders --as old-orders
  synod backup restore s3://offsite/synod --at 2h --table carts --as old-carts
  synod backup restore s3://offsite/synod --at 2h --znodes /app/config --overwrite
  synod backup restore s3://offsite/synod --at 2h --group billing --overwrite

The source can also be a snapshot of an etcd, or the data directory of a stopped member, also after
a crash. Of several members, use the one that led last. If nothing wrote to the etcd afterwards,
clients can continue their watches with --bump-revision 0:
  etcdctl --endpoints old:2379 snapshot save etcd.db
  synod backup restore etcd.db --name n1 --bump-revision 0
  synod backup restore /var/lib/etcd --name n1 --bump-revision 0";

/// The flags that have no meaning for a running cluster.
const OF_NEW_CLUSTER: [&str; 18] = [
    "live",
    "nodes",
    "disk",
    "new_cas",
    "certs",
    "address",
    "set",
    "no_start",
    "files_key_file",
    "skip_sagas",
    "skip_streams",
    "keys_first",
    "name",
    "data_dir",
    "initial_advertise_peer_urls",
    "consensus",
    "skip_keyspaces",
    "key_secret_file",
];

/// The flags that have no meaning for a prefix, a topic, a table, znodes or a consumer group, besides those.
const OF_OTHER_PARTS: [&str; 6] = [
    "files",
    "port",
    "bump_revision",
    "mark_compacted",
    "skip_damaged_files",
    "skip_encrypted_files",
];

/// Arguments of the command. Flags have the names that `synod start` and `etcdutl` give them.
#[derive(Args, Clone, Debug)]
#[command(group(ArgGroup::new("renamed").args(["keyspace", "only", "prefix", "topic", "table", "znodes", "group"])))]
#[command(group(ArgGroup::new("replaceable").args(["prefix", "znodes", "group"])))]
pub struct Restore {
    /// s3://BUCKET/PREFIX, the directory of `synod backup create`, the file of an etcd's `etcdctl snapshot save`, or the data
    /// directory of a stopped etcd
    #[arg(value_parser = Location::parser())]
    source: Location,
    /// The backup, as shown by `synod backup list` [default: the newest of the cluster, or with the key space]
    #[arg(long, value_name = "NAME")]
    backup: Option<String>,
    /// Take the last backup up to this time, such as 2026-12-31T09:00:00Z, or 2h for two hours ago
    #[arg(long, value_name = "TIME", value_parser = parse_time_ms, conflicts_with = "backup")]
    at: Option<u64>,
    /// In a store, take the backups of this cluster, as shown by `synod backup list` [default: the running one]
    #[arg(long, value_name = "ID", value_parser = |id: &str| synod_cli::text::id(id).map(i64::cast_unsigned), conflicts_with = "backup")]
    from_cluster: Option<u64>,
    /// Restore only the absent keys with this prefix, into the running cluster
    #[arg(long, value_name = "PREFIX", conflicts_with_all = OF_NEW_CLUSTER, conflicts_with_all = OF_OTHER_PARTS)]
    prefix: Option<String>,
    /// With --prefix: take the keys from this key space. They go to the one whose port --endpoints are
    #[arg(long, value_name = "NAME", requires = "prefix", conflicts_with_all = OF_NEW_CLUSTER, conflicts_with_all = ["keyspace", "files", "topic", "table", "znodes", "group"])]
    from_keyspace: Option<String>,
    /// With --prefix, --znodes or --group: also replace the keys, znodes or offsets that exist
    #[arg(long, requires = "replaceable", conflicts_with_all = OF_NEW_CLUSTER, conflicts_with_all = ["keyspace", "files", "topic", "table"])]
    overwrite: bool,
    /// Restore only this topic, into the running cluster
    #[arg(long, value_name = "NAME", conflicts_with_all = OF_NEW_CLUSTER, conflicts_with_all = OF_OTHER_PARTS)]
    topic: Option<String>,
    /// Restore only this table, into the running cluster
    #[arg(long, value_name = "NAME", conflicts_with_all = OF_NEW_CLUSTER, conflicts_with_all = OF_OTHER_PARTS)]
    table: Option<String>,
    /// Restore only the absent znodes at and below this path, into the running cluster
    #[arg(long, value_name = "PATH", value_parser = parse_znode_path, conflicts_with_all = OF_NEW_CLUSTER, conflicts_with_all = OF_OTHER_PARTS)]
    znodes: Option<String>,
    /// Restore only the absent offsets of this consumer group, into the running cluster
    #[arg(long, value_name = "NAME", conflicts_with_all = OF_NEW_CLUSTER, conflicts_with_all = OF_OTHER_PARTS)]
    group: Option<String>,
    /// Restore only this key space, into the running cluster
    #[arg(long, value_name = "NAME", conflicts_with_all = OF_NEW_CLUSTER)]
    keyspace: Option<String>,
    /// Name of the restored key space, topic, table, consumer group, prefix, path, or BUCKET[/PREFIX] [default: the one that it had]
    #[arg(long = "as", value_name = "NAME", requires = "renamed", conflicts_with_all = OF_NEW_CLUSTER)]
    new_name: Option<String>,
    /// Port of the restored key space [default: the one that it had]
    #[arg(long, value_name = "PORT", requires = "keyspace", value_parser = value_parser!(u16).range(1..))]
    #[arg(conflicts_with_all = OF_NEW_CLUSTER)]
    port: Option<u16>,
    /// Restore only the files, into the running cluster
    #[arg(long, conflicts_with_all = OF_NEW_CLUSTER)]
    #[arg(conflicts_with_all = ["keyspace", "port", "bump_revision", "mark_compacted"])]
    files: bool,
    /// Restore the absent objects of this bucket and prefix, also those that were deleted
    #[arg(long, value_name = "BUCKET[/PREFIX]", requires = "files", value_parser = Only::parse)]
    #[arg(conflicts_with_all = OF_NEW_CLUSTER, conflicts_with = "keyspace")]
    only: Option<Only>,
    /// Create the new cluster without its files, so that it serves keys sooner; --files adds them
    #[arg(long)]
    keys_first: bool,
    /// Omit the objects that are damaged in the backup, and exit with 4
    #[arg(long, conflicts_with_all = ["keyspace", "keys_first"])]
    skip_damaged_files: bool,
    /// Omit the objects that are encrypted with a master key, and exit with 4
    #[arg(long, conflicts_with_all = ["keyspace", "keys_first", "files_key_file"])]
    skip_encrypted_files: bool,
    /// The nodes' --files-key-file, if the backup has encrypted objects. An encrypted backup has the keys,
    /// and writes them here unless the file exists [default: DATA-DIR.files-key, or files.key in --config-dir]
    #[arg(long, value_name = "FILE")]
    files_key_file: Option<PathBuf>,
    /// Key spaces to omit from the new cluster, such as damaged ones
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    skip_keyspaces: Vec<String>,
    /// Omit the sagas from the new cluster, so that those that were open do not continue
    #[arg(long)]
    skip_sagas: bool,
    /// Omit the topics, messages and consumer groups from the new cluster
    #[arg(long)]
    skip_streams: bool,
    /// The file of `synod user key export-secret`; without it, the access keys of a backup that is not encrypted must be created anew
    #[arg(long, value_name = "FILE")]
    key_secret_file: Option<PathBuf>,
    /// Name of the node [default: `default`, or as for `synod init`]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// The new data directory, which must be empty or missing [default: NAME.synod, or as for `synod init`]
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,
    /// URLs where other nodes will reach the node. With them, the machine is never set up as by `synod init`
    /// [default: http://127.0.0.1:2380]
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    initial_advertise_peer_urls: Vec<String>,
    /// Set this machine up with new CAs, which unencrypted backups lack
    #[arg(long, conflicts_with = "initial_advertise_peer_urls")]
    new_cas: bool,
    /// Use your own certificates, like `synod join`
    #[arg(long, value_name = "DIRECTORY", value_parser = OwnCertificates::parse)]
    #[arg(conflicts_with_all = ["new_cas", "initial_advertise_peer_urls"])]
    certs: Option<OwnCertificates>,
    /// Whether the new cluster takes the original's place. It then sends its alerts, continues its sagas, and backs up to the
    /// store that it came from [default: ask on a terminal, else false]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", action = ArgAction::Set)]
    live: Option<bool>,
    /// Consensus protocol of the new cluster, raft or paxos [default: that of the backup, or raft]
    #[arg(long, value_name = "PROTOCOL")]
    consensus: Option<Protocol>,
    /// Number of revisions to skip after that of the backup [default: all up to the time in microseconds]
    #[arg(long, value_name = "COUNT")]
    bump_revision: Option<u64>,
    /// Whether to compact all history [default: true, unless --bump-revision is 0]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", action = ArgAction::Set)]
    mark_compacted: Option<bool>,
    /// Size of the cluster; the printed token admits the other nodes [default: 3, or 5 if the original kept five copies]
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u32).range(1..=VOTERS_MAX as i64))]
    #[arg(help_heading = "Options for this machine")]
    nodes: Option<u32>,
    #[command(flatten, next_help_heading = "Options for this machine")]
    machine: MachineFlags,
    #[command(flatten, next_help_heading = "Options for --topic")]
    brokers: BrokerFlags,
    #[command(flatten)]
    store: StoreFlags,
}

impl Restore {
    pub(super) async fn run(
        mut self,
        global: &Global,
        services: &[&'static Service],
    ) -> Result<Report, Problem> {
        create_private_files();
        match self.part() {
            Some(part) => self.restore_part(part, global).await,
            None => self.restore_cluster(global, services).await,
        }
    }

    fn backups(&self) -> Result<Backups, Problem> {
        let source = match &self.source {
            Location::Local(_) if self.from_cluster.is_some() => {
                let text = "--from-cluster is for s3://; in a directory, choose with --backup";
                return Err(Problem::Usage(text.to_owned()));
            }
            Location::Local(path) => Source::Directory(self.store.directory(path)?),
            Location::Store(bucket) => Source::Store {
                store: self.store.open(bucket)?,
                key: self.store.needed_key()?,
                cluster: self.from_cluster,
            },
        };
        Ok(Backups { source, name: self.backup.clone(), at_ms: self.at })
    }

    fn policy(&self) -> RevisionPolicy {
        revision_policy(self.bump_revision, self.mark_compacted)
    }

    fn skips(&self) -> Skips {
        Skips { damaged: self.skip_damaged_files, encrypted: self.skip_encrypted_files }
    }
}

fn revision_policy(bump_revision: Option<u64>, mark_compacted: Option<bool>) -> RevisionPolicy {
    let compact = mark_compacted.unwrap_or(bump_revision != Some(0));
    let skip = match bump_revision {
        Some(count) => RevisionSkip::Count(count),
        None => RevisionSkip::ToTime { now_ms: synod_clock::machine_time_ms() },
    };
    RevisionPolicy { skip, compact }
}

fn problem(error: Error) -> Problem {
    match error {
        Error::Invalid(text) => Problem::Usage(text),
        Error::Absent(text) => Problem::Absent(text),
        Error::Refused(text) => Problem::Refused(text),
        Error::Unavailable(text) => Problem::Unavailable(text),
        Error::Unknown(text) => Problem::Unknown(text),
        Error::Incomplete(text) => Problem::Incomplete(text),
    }
}
