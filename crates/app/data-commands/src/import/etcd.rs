//! `synod import etcd`.

mod replay;
mod source;

use serde_json::json;
use source::Source;
use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io::{Seek, Write};
use synod_api::etcdserverpb::lease_client::LeaseClient;
use synod_api::etcdserverpb::maintenance_client::MaintenanceClient;
use synod_api::etcdserverpb::request_op::Request;
use synod_api::etcdserverpb::{
    LeaseGrantRequest, LeaseLeasesRequest, PutRequest, RequestOp, SnapshotRequest, TxnRequest,
};
use synod_api::mvccpb::KeyValue;
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_client::{Call, Client, Error, Get, Keys, Kind};
use synod_client_commands::get;
use synod_etcd_file::{Database, FileError, Lease};
use tonic::Status;

/// Notes for the help of `synod import etcd`.
pub(super) const HELP: &str = "\
It keeps the newest value of each key, the leases, and which key is attached to which lease. It
leaves out revisions, versions, history, users and roles; `synod backup restore` keeps those.

You need the role root: the cluster's revision first jumps above etcd's, so that fencing tokens keep
rising. Clients that remember a revision must read again. Each lease starts with its whole time to live.
Writes with an unknown outcome are retried, so nothing else should write to the cluster meanwhile.

Examples:
  synod import etcd http://old:2379 --endpoints new:2379
  etcdctl --endpoints old:2379 snapshot save etcd.db
  synod import etcd etcd.db --endpoints new:2379
  synod import etcd /var/lib/etcd --endpoints new:2379

A data directory may be that of an etcd that crashed. Of several members, use the one that led last.

--timeout limits each request. If the import ends early, repeat it with --overwrite.";

/// Clients cannot set a password by its hash, which is all that an etcd has.
const NO_ACCOUNTS: &str = "\
note: the users and roles of the etcd are not imported, because its passwords are only known as hashes. Create \
them with `synod user add` and `synod role add`, or let a new cluster begin with all data of the etcd, \
passwords included: `synod backup restore`";

/// How many keys are written at a time. By default, clusters allow 128 operations in a transaction.
const BATCH_KEYS_MAX: usize = 100;

/// How many bytes are written at a time, unless a single key is larger. By default, clusters allow
/// 1.5 MiB in a request.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// Writes the keys and leases of an etcd into the cluster.
pub(super) async fn run(
    from: &str,
    overwrite: bool,
    cluster: &Cluster,
    global: &Global,
) -> Result<Report, Problem> {
    let unreadable = |error: FileError| Problem::Usage(format!("{from}: {error}"));
    let database = if from.starts_with("http://") || from.starts_with("https://") {
        Database::open(download(from, global).await?).map_err(unreadable)?
    } else {
        let member = synod_restore::etcd::open(from.as_ref()).map_err(unreadable)?;
        replay::newest(member).map_err(|error| Problem::Usage(format!("{from}: {error}")))?
    };
    let mut source = Source::new(database).map_err(unreadable)?;
    let leases = source.leases().map_err(unreadable)?;
    if source.has_accounts().map_err(unreadable)? {
        eprintln!("{NO_ACCOUNTS}");
    }
    let client = cluster.client();
    let existing = existing_leases(client).await?;
    if !overwrite {
        refuse_contents(client, existing.len()).await?;
    }
    super::raise_revision(client, source.revision()).await?;
    let mut target = Target { client, keys: 0, leases: 0 };
    match copy(&mut source, &leases, &existing, &mut target).await {
        Ok(()) => Ok(target.report()),
        Err(end) => Err(target.problem(end, source.key_count())),
    }
}

/// Saves a snapshot of a running etcd in a temporary file without a name.
async fn download(url: &str, global: &Global) -> Result<File, Problem> {
    let etcd = Cluster::new(&Global { endpoints: vec![url.to_owned()], ..global.clone() })?;
    let snapshot = |call: Call| async move {
        let mut client = MaintenanceClient::new(call.user_channel());
        client.snapshot(call.request(SnapshotRequest {})).await
    };
    let mut parts = etcd.client().call(Kind::Read, snapshot).await?;
    let unwritable =
        |error: std::io::Error| Problem::Usage(format!("cannot write a temporary file: {error}"));
    let mut file = tempfile::tempfile().map_err(unwritable)?;
    let interrupted = |status: Status| {
        Problem::Unavailable(format!("{url}: the snapshot ended early: {}", status.message()))
    };
    while let Some(part) = parts.message().await.map_err(interrupted)? {
        file.write_all(&part.blob).map_err(unwritable)?;
    }
    file.rewind().map_err(unwritable)?;
    Ok(file)
}

async fn existing_leases(client: &Client) -> Result<BTreeSet<i64>, Error> {
    let list = |call: Call| async move {
        LeaseClient::new(call.user_channel())
            .max_decoding_message_size(usize::MAX)
            .lease_leases(call.request(LeaseLeasesRequest {}))
            .await
    };
    let answer = client.call(Kind::Read, list).await?;
    Ok(answer.leases.into_iter().map(|lease| lease.id).collect())
}

async fn refuse_contents(client: &Client, leases: usize) -> Result<(), Problem> {
    let keys = client.get(Get::new(Keys::all()).count_only()).await?.count;
    if (keys, leases) == (0, 0) {
        return Ok(());
    }
    Err(Problem::Refused(format!(
        "the cluster is not empty (keys: {keys}, leases: {leases}); import into an empty one, or use \
         --overwrite to replace keys of the same name"
    )))
}

/// Writes everything. A short lease may end soon, so those keys come last.
async fn copy(
    source: &mut Source,
    leases: &[Lease],
    existing: &BTreeSet<i64>,
    target: &mut Target<'_>,
) -> Result<(), End> {
    copy_keys(source, |kv| kv.lease == 0, target).await?;
    for lease in leases.iter().filter(|lease| !existing.contains(&lease.id)) {
        target.grant(lease).await?;
    }
    copy_keys(source, |kv| kv.lease != 0, target).await
}

async fn copy_keys(
    source: &mut Source,
    selected: impl Fn(&KeyValue) -> bool,
    target: &mut Target<'_>,
) -> Result<(), End> {
    let (mut batch, mut batch_bytes) = (Vec::new(), 0);
    for kv in source.keys()? {
        let kv = kv?;
        if !selected(&kv) {
            continue;
        }
        let bytes = kv.key.len() + kv.value.len();
        if batch.len() == BATCH_KEYS_MAX || batch_bytes + bytes > BATCH_BYTES_MAX {
            target.put(std::mem::take(&mut batch)).await?;
            batch_bytes = 0;
        }
        batch.push(kv);
        batch_bytes += bytes;
    }
    target.put(batch).await
}

/// Why an import ended early.
enum End {
    File(FileError),
    Cluster(Error),
}

impl From<FileError> for End {
    fn from(error: FileError) -> Self {
        Self::File(error)
    }
}

impl From<Error> for End {
    fn from(error: Error) -> Self {
        Self::Cluster(error)
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(error) => error.fmt(f),
            Self::Cluster(error) => error.fmt(f),
        }
    }
}

/// The cluster, and what was written to it.
struct Target<'a> {
    client: &'a Client,
    keys: usize,
    leases: usize,
}

impl Target<'_> {
    /// Writes keys, none of them twice. Repeating that does no harm.
    async fn put(&mut self, keys: Vec<KeyValue>) -> Result<(), End> {
        if keys.is_empty() {
            return Ok(());
        }
        let count = keys.len();
        let txn = TxnRequest { success: keys.into_iter().map(put).collect(), ..Default::default() };
        let write = |call: Call| {
            let request = call.request(txn.clone());
            async move { get::client(call.user_channel()).txn(request).await }
        };
        self.client.call(Kind::Repeatable, write).await?;
        self.keys += count;
        Ok(())
    }

    async fn grant(&mut self, lease: &Lease) -> Result<(), End> {
        let message = LeaseGrantRequest { ttl: lease.ttl_seconds, id: lease.id };
        let grant = |call: Call| async move {
            LeaseClient::new(call.user_channel()).lease_grant(call.request(message)).await
        };
        self.client.call(Kind::Once, grant).await?;
        self.leases += 1;
        Ok(())
    }

    fn report(&self) -> Report {
        let Self { keys, leases, .. } = self;
        Report {
            plain: format!("{keys}\t{leases}\n").into_bytes(),
            columns: vec!["keys", "leases"],
            rows: vec![vec![keys.to_string(), leases.to_string()]],
            json: json!({ "keys": keys, "leases": leases }),
            ..Report::default()
        }
    }

    fn problem(&self, end: End, total: usize) -> Problem {
        match end {
            End::Cluster(error) if (self.keys, self.leases) == (0, 0) => error.into(),
            end => Problem::Unknown(format!(
                "{} of {total} keys were imported, then: {end}. Repeat the import with --overwrite",
                self.keys
            )),
        }
    }
}

fn put(kv: KeyValue) -> RequestOp {
    let KeyValue { key, value, lease, .. } = kv;
    let put = PutRequest { key, value, lease, ..Default::default() };
    RequestOp { request: Some(Request::RequestPut(put)) }
}
