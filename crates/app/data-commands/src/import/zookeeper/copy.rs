//! Copies znodes into the cluster.

use super::findings::{Finding, Findings};
use super::session::{Answer, Session, named};
use crate::import::raise_revision;
use std::collections::{BTreeMap, BTreeSet};
use synod_api::etcdserverpb::AuthStatusRequest;
use synod_api::etcdserverpb::auth_client::AuthClient;
use synod_api::synod::tree::v1 as pb;
use synod_api::synod::tree::v1::tree_client::TreeClient;
use synod_cli::problem::Problem;
use synod_client::{Call, Client, Get, Keys, Kind};
use synod_mvcc::TREE_PREFIX;
use synod_restore::{CONFIGURATION_ZNODE, znode_request_bytes};
use synod_zookeeper_rules::wire::{
    AclAndStat, ChildrenAndStat, DataAndStat, ErrorCode, Field, Path, Request, Stat, WatchedPath,
    read_all,
};

/// So many znodes are read at a time.
const READ_MAX: usize = 200;
/// How many keys of the cluster are listed at a time.
const LIST_MAX: i64 = 10_000;
/// How many znodes are written at a time.
const WRITE_MAX: usize = 200;
/// How many bytes are written at a time, unless a single znode is larger. By default, clusters allow 1.5 MiB in a
/// request.
const WRITE_BYTES_MAX: usize = 1 << 20;

/// A tree on its way from one place to another.
pub(super) struct Copy<'a> {
    session: Session,
    target: &'a Client,
    /// What was copied: the transactions and counters of each znode when it was read.
    copied: BTreeMap<String, Version>,
    /// How many znodes the last walk has found, except ephemeral ones.
    found: usize,
    ephemerals: usize,
    findings: Findings,
}

/// What a walk through the whole tree does.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Walk {
    Inspect,
    Copy,
}

/// What changes with a znode.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Version {
    created: i64,
    modified: i64,
    acl_version: i32,
    children_version: i32,
}

/// A znode that was read, and the paths of its children.
struct Read {
    znode: pb::Znode,
    version: Version,
    children: Vec<String>,
}

enum Found {
    Znode(Box<Read>),
    Ephemeral,
    Nothing,
}

impl<'a> Copy<'a> {
    pub(super) fn new(session: Session, target: &'a Client) -> Self {
        Self {
            session,
            target,
            copied: BTreeMap::new(),
            found: 0,
            ephemerals: 0,
            findings: Findings::default(),
        }
    }

    pub(super) fn server(&self) -> &str {
        self.session.server()
    }

    /// How many znodes there were in the last look at everything, except ephemeral ones.
    pub(super) fn znodes(&self) -> usize {
        self.found
    }

    /// How many ephemeral znodes there were in the last copy of everything.
    pub(super) fn ephemerals(&self) -> usize {
        self.ephemerals
    }

    pub(super) fn findings(&self) -> &Findings {
        &self.findings
    }

    /// Reads the whole tree, and tells the operator what will not work. Writes nothing.
    pub(super) async fn inspect(&mut self) -> Result<(), Problem> {
        self.walk(Walk::Inspect).await?;
        let status = |call: Call| {
            let request = call.request(AuthStatusRequest {});
            async move { AuthClient::new(call.user_channel()).auth_status(request).await }
        };
        if self.target.call(Kind::Read, status).await?.enabled {
            self.findings.add(Finding::Authentication, None);
        }
        self.tell_findings()
    }

    /// Makes sure that the next zxid of the cluster is above the ensemble's last one.
    pub(super) async fn keep_zxids_rising(&mut self) -> Result<(), Problem> {
        let root = Get::new(Keys::one([TREE_PREFIX, b"/"].concat())).keys_only();
        let revision = self.target.get(root).await?.revision;
        let last_zxid = self.session.last_zxid();
        if revision < last_zxid {
            raise_revision(self.target, last_zxid).await?;
        }
        Ok(())
    }

    /// Makes sure that the cluster accepts the largest znode, with a request of its size that changes no znode.
    pub(super) async fn try_largest(&mut self) -> Result<(), Problem> {
        let bytes = self.findings.request_bytes();
        if bytes <= WRITE_BYTES_MAX {
            return Ok(());
        }
        // This znode cannot be deleted, and the data of a deletion does not count.
        let (path, data) = (CONFIGURATION_ZNODE.to_owned(), Some(vec![0; bytes].into()));
        let probe = pb::Znode { path, deleted: true, data, ..Default::default() };
        self.import(vec![(None, probe)]).await.map_err(|problem| match problem {
            Problem::Refused(why) => Problem::Refused(format!(
                "nothing is copied, because the cluster refuses a request as large as the largest znode: {why}. Start the \
                 nodes with --max-request-bytes {}",
                synod_group::limits::PAYLOAD_BYTES_MAX
            )),
            problem => problem,
        })
    }

    /// Prints what is new, and fails if a znode cannot be imported.
    fn tell_findings(&mut self) -> Result<(), Problem> {
        eprint!("{}", self.findings.take_news());
        match (self.findings.prevent_import(), self.copied.is_empty()) {
            (false, _) => Ok(()),
            (true, true) => {
                Err(Problem::Refused("nothing is copied: some znodes cannot be imported".into()))
            }
            (true, false) => Err(Problem::Incomplete("some znodes cannot be imported".into())),
        }
    }

    /// Copies every znode that is not copied as it is now. Returns how many that were.
    pub(super) async fn copy_all(&mut self) -> Result<usize, Problem> {
        self.walk(Walk::Copy).await
    }

    async fn walk(&mut self, walk: Walk) -> Result<usize, Problem> {
        let (mut level, mut seen, mut count) = (vec!["/".to_owned()], BTreeSet::new(), 0);
        self.ephemerals = 0;
        while !level.is_empty() {
            let mut below = Vec::new();
            for paths in level.chunks(READ_MAX) {
                let mut changed = Vec::new();
                for (path, found) in paths.iter().zip(self.read(paths).await?) {
                    match found {
                        Found::Znode(read) => {
                            seen.insert(path.clone());
                            below.extend(read.children.iter().cloned());
                            if self.copied.get(path) != Some(&read.version) {
                                changed.push((read.version, read.znode));
                            }
                        }
                        Found::Ephemeral => self.ephemerals += 1,
                        Found::Nothing => {}
                    }
                }
                if walk == Walk::Copy {
                    count += changed.len();
                    self.write(changed).await?;
                }
            }
            level = below;
        }
        self.found = seen.len();
        let gone = self.copied.keys().filter(|path| !seen.contains(*path)).cloned();
        let gone = gone.collect::<Vec<_>>();
        count += gone.len();
        self.delete(gone).await?;
        Ok(count)
    }

    /// Copies what has changed since the last call. Returns how many znodes have.
    pub(super) async fn copy_changes(&mut self) -> Result<usize, Problem> {
        let Some(paths) = self.session.take_changed().await.map_err(lost)? else {
            return self.copy_all().await;
        };
        let (mut gone, mut changed) = (BTreeSet::new(), Vec::new());
        // Parents come first.
        let paths: Vec<String> = paths.into_iter().collect();
        for paths in paths.chunks(READ_MAX) {
            for (path, found) in paths.iter().zip(self.read(paths).await?) {
                match found {
                    Found::Znode(read) => changed.push((read.version, read.znode)),
                    Found::Ephemeral => {}
                    // The events of its children may come later.
                    Found::Nothing => gone.extend(self.with_descendants(path)),
                }
            }
        }
        let count = gone.len() + changed.len();
        self.delete(gone.into_iter().collect()).await?;
        self.write(changed).await?;
        Ok(count)
    }

    /// The znodes at and below a path that were copied.
    fn with_descendants(&self, path: &str) -> Vec<String> {
        let below = format!("{path}/");
        let own = self.copied.get_key_value(path).map(|(path, _)| path.clone());
        let others = self.copied.range(below.clone()..).map(|(path, _)| path);
        own.into_iter().chain(others.take_while(|path| path.starts_with(&below)).cloned()).collect()
    }

    /// The znodes of the cluster that the ensemble does not have.
    pub(super) async fn others(&self) -> Result<Vec<String>, Problem> {
        let (mut others, mut next) = (Vec::new(), [TREE_PREFIX, b"/"].concat());
        let end = [TREE_PREFIX, b"0"].concat();
        loop {
            let keys = Keys::range(next, end.clone());
            let page = self.target.get(Get::new(keys).keys_only().limit(LIST_MAX)).await?;
            let Some(last) = page.kvs.last() else { return Ok(others) };
            // The next key that there can be.
            next = [&last.key[..], b"\0"].concat();
            let paths = page.kvs.iter().filter_map(|kv| kv.key.strip_prefix(TREE_PREFIX));
            let paths = paths.map(|path| String::from_utf8_lossy(path).into_owned());
            let is_other =
                |path: &String| !self.copied.contains_key(path) && path != CONFIGURATION_ZNODE;
            others.extend(paths.filter(is_other));
        }
    }

    /// Deletes znodes of the cluster.
    pub(super) async fn delete_others(&mut self) -> Result<(), Problem> {
        let others = self.others().await?;
        self.delete(others).await
    }

    async fn read(&mut self, paths: &[String]) -> Result<Vec<Found>, Problem> {
        let requests = paths.iter().flat_map(|path| {
            let watched = WatchedPath { path: path.as_str().into(), watch: false };
            [
                Request::GetData(watched.clone()),
                Request::GetAcl(Path { path: path.as_str().into() }),
                Request::GetChildrenAndStat(watched),
            ]
        });
        let requests: Vec<Request> = requests.collect();
        let answers = self.session.ask_all(&requests).await.map_err(lost)?;
        let all = paths.iter().zip(answers.chunks(3)).map(|(path, answers)| found(path, answers));
        let all = all.collect::<Result<Vec<_>, _>>()?;
        for found in &all {
            if let Found::Znode(read) = found {
                self.findings.inspect(&read.znode);
            }
        }
        Ok(all)
    }

    async fn write(&mut self, changed: Vec<(Version, pb::Znode)>) -> Result<(), Problem> {
        // The tree may have changed since it was inspected.
        self.tell_findings()?;
        let mut batch = Vec::new();
        let mut bytes = 0;
        for (version, znode) in changed {
            let size = znode_request_bytes(&znode);
            if batch.len() == WRITE_MAX || !batch.is_empty() && bytes + size > WRITE_BYTES_MAX {
                self.import(std::mem::take(&mut batch)).await?;
                bytes = 0;
            }
            bytes += size;
            batch.push((Some(version), znode));
        }
        self.import(batch).await
    }

    /// Deletes znodes, children before their parents.
    async fn delete(&mut self, mut paths: Vec<String>) -> Result<(), Problem> {
        paths.sort();
        let deleted =
            |path: &String| pb::Znode { path: path.clone(), deleted: true, ..Default::default() };
        let paths: Vec<&String> = paths.iter().rev().collect();
        for paths in paths.chunks(WRITE_MAX) {
            self.import(paths.iter().map(|path| (None, deleted(path))).collect()).await?;
        }
        Ok(())
    }

    async fn import(&mut self, batch: Vec<(Option<Version>, pb::Znode)>) -> Result<(), Problem> {
        if batch.is_empty() {
            return Ok(());
        }
        let znodes: Vec<pb::Znode> = batch.iter().map(|(_, znode)| znode.clone()).collect();
        let import = |call: Call| {
            let request = call.request(pb::ImportRequest { znodes: znodes.clone() });
            async move { TreeClient::new(call.user_channel()).import(request).await }
        };
        self.target.call(Kind::Repeatable, import).await?;
        for (version, znode) in batch {
            match version {
                Some(version) => self.copied.insert(znode.path, version),
                None => self.copied.remove(&znode.path),
            };
        }
        Ok(())
    }
}

fn lost(error: String) -> Problem {
    Problem::Incomplete(format!("the connection to ZooKeeper is lost: {error}. Repeat the command"))
}

fn found(path: &str, answers: &[Answer]) -> Result<Found, Problem> {
    if path == CONFIGURATION_ZNODE {
        return Ok(Found::Nothing);
    }
    let mut fields = Vec::new();
    for answer in answers {
        match answer {
            Ok(answer) => fields.push(answer),
            Err(code) if ErrorCode::of(*code) == Some(ErrorCode::NoNode) => {
                return Ok(Found::Nothing);
            }
            Err(code) => {
                let why = named(*code);
                return Err(Problem::Incomplete(format!(
                    "{path} cannot be read: {why}. Name a client that may read everything with --digest-file"
                )));
            }
        }
    }
    fn read<T: Field>(path: &str, fields: &bytes::Bytes) -> Result<T, Problem> {
        let unreadable = |_| Problem::Incomplete(format!("{path}: the answer cannot be read"));
        read_all(fields).map_err(unreadable)
    }
    let data: DataAndStat = read(path, fields[0])?;
    let acl: AclAndStat = read(path, fields[1])?;
    let children: ChildrenAndStat = read(path, fields[2])?;
    if data.stat.ephemeral_owner != 0 {
        return Ok(Found::Ephemeral);
    }
    // Only those who may change an access list see the hashes in it.
    let is_hidden = |entry: &synod_zookeeper_rules::wire::Acl| {
        &entry.scheme.0[..] == b"digest" && entry.id.0.ends_with(b":x")
    };
    if acl.acl.iter().any(is_hidden) {
        return Err(Problem::Incomplete(format!(
            "the access list of {path} cannot be read whole: name a client that may change it with --digest-file"
        )));
    }
    let text =
        |text: &synod_zookeeper_rules::wire::Text| String::from_utf8_lossy(&text.0).into_owned();
    let entry = |entry: &synod_zookeeper_rules::wire::Acl| pb::AclEntry {
        permissions: entry.permissions,
        scheme: text(&entry.scheme),
        id: text(&entry.id),
    };
    let Stat { created_zxid, modified_zxid, .. } = data.stat;
    let znode = pb::Znode {
        path: path.to_owned(),
        deleted: false,
        data: data.data,
        acl: acl.acl.iter().map(entry).collect(),
        created_ms: data.stat.created_ms,
        modified_ms: data.stat.modified_ms,
        version: data.stat.version,
        acl_version: acl.stat.acl_version,
        children_ever: children_ever(&children.stat),
    };
    let version = Version {
        created: created_zxid,
        modified: modified_zxid,
        acl_version: acl.stat.acl_version,
        children_version: children.stat.children_version,
    };
    let above = if path == "/" { "" } else { path };
    let children = children.children.iter().map(|name| format!("{above}/{}", text(name)));
    Ok(Found::Znode(Box::new(Read { znode, version, children: children.collect() })))
}

/// How many children a znode ever had. Each creation and each deletion counts on the wire.
fn children_ever(stat: &Stat) -> i32 {
    let both = stat.children_version.wrapping_add(stat.children);
    // The sum wraps before the number does.
    (both.cast_unsigned() / 2).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_the_next_sequential_znode_is_known() {
        let stat =
            |children_version, children| Stat { children_version, children, ..Stat::default() };
        assert_eq!(children_ever(&stat(0, 0)), 0);
        // Three were created, and one is gone.
        assert_eq!(children_ever(&stat(4, 2)), 3);
    }
}
