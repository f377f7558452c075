//! Three hosts whose disks and links are delayed on request: the time of a request appears in the stage that caused it.

use crate::shared_status::SharedStatus;
use crate::transactions::GroupLocator;
use crate::{
    BOOTSTRAP_GROUPS, CoreThread, Engines, Host, HostConfig, HostHandle, OpenHost, PeerSender,
};
use bytes::Bytes;
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use synod_access::{CallFuture, Context, DataLimits, Opening};
use synod_catalog::{first_record, new_log};
use synod_consensus::{Ballot, GroupId, LogIndex, Membership, Protocol, SnapshotMeta, StoreId};
use synod_metrics::stages::{Stages, measure};
use synod_mvcc::{Applied, Command, Put};
use synod_pacer::Pacer;
use synod_storage::{Disk, DiskFile, Log, LogIdentity, LogOptions, RealDisk, Space};
use tempfile::TempDir;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};

const STORES: [StoreId; 3] = [StoreId(1), StoreId(2), StoreId(3)];
const DELAY: Duration = Duration::from_millis(200);

/// Longer than anything here takes; reaching it fails the test.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The faults of all hosts.
#[derive(Debug, Default)]
struct Faults {
    has_slow_disks: AtomicBool,
    has_slow_links: AtomicBool,
    /// The first host's syncs wait while this is locked.
    first_disk: RwLock<()>,
}

/// A disk or a file of a store.
#[derive(Debug)]
struct Faulty<T>(T, StoreId, Arc<Faults>);

impl Faulty<RealDisk> {
    fn file(&self, file: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        Arc::new(Faulty(file, self.1, Arc::clone(&self.2)))
    }
}

impl Disk for Faulty<RealDisk> {
    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(self.0.create(path)?))
    }
    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(self.0.open(path)?))
    }
    fn remove(&self, path: &str) -> io::Result<()> {
        self.0.remove(path)
    }
    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }
    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        self.0.list(directory)
    }
    fn create_directory(&self, directory: &str) -> io::Result<()> {
        self.0.create_directory(directory)
    }
    fn sync_directory(&self, _directory: &str) -> io::Result<()> {
        Ok(())
    }
    fn space(&self) -> io::Result<Space> {
        self.0.space()
    }
}

impl DiskFile for Faulty<Arc<dyn DiskFile>> {
    fn read_at(&self, offset: u64, length: usize) -> io::Result<Bytes> {
        self.0.read_at(offset, length)
    }
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, bytes)
    }
    /// Takes no time but the injected one.
    fn sync_data(&self) -> io::Result<()> {
        if self.2.has_slow_disks.load(Ordering::Relaxed) {
            std::thread::sleep(DELAY);
        }
        drop((self.1 == STORES[0]).then(|| self.2.first_disk.read()));
        Ok(())
    }
    fn set_length(&self, length: u64) -> io::Result<()> {
        self.0.set_length(length)
    }
    fn punch(&self, offset: u64, length: u64) -> io::Result<()> {
        self.0.punch(offset, length)
    }
    fn length(&self) -> io::Result<u64> {
        self.0.length()
    }
}

#[derive(Debug)]
struct NoOtherGroups;

impl GroupLocator for NoOtherGroups {
    fn hosts_of(&self, _group: GroupId, _status: &SharedStatus) -> Vec<StoreId> {
        Vec::new()
    }
    fn connect(&self, _host: StoreId) -> Opening {
        unreachable!("no host is named")
    }
    fn lost(&self, _host: StoreId) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send>> {
        unreachable!("no host is named")
    }
}

type Handles = Arc<OnceLock<BTreeMap<StoreId, HostHandle>>>;

struct Cluster {
    hosts: Vec<(Host, TempDir)>,
    faults: Arc<Faults>,
}

impl Cluster {
    /// Returns once every host has applied a write.
    async fn start() -> Self {
        let (faults, handles) = (Arc::default(), Handles::default());
        let hosts = Vec::from(STORES.map(|store| start_host(store, &faults, &handles)));
        let all = STORES.into_iter().zip(hosts.iter().map(|(host, _)| host.handle().clone()));
        handles.set(all.collect()).unwrap();
        let cluster = Self { hosts, faults };
        for host in cluster.handles() {
            stages_of(|| put(host)).await;
        }
        cluster
    }

    fn handles(&self) -> impl Iterator<Item = &HostHandle> {
        self.hosts.iter().map(|(host, _)| host.handle())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for (host, _) in &mut self.hosts {
            host.close();
            host.take_threads().into_iter().for_each(|thread| thread.join().unwrap());
        }
    }
}

fn start_host(store: StoreId, faults: &Arc<Faults>, handles: &Handles) -> (Host, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let disk = Faulty(RealDisk::open(directory.path()).unwrap(), store, Arc::clone(faults));
    let identity = LogIdentity { store, seed: store.0 };
    let (mut log, _) = Log::open(Arc::new(disk), "log", LogOptions::default(), identity).unwrap();
    let membership = Membership::of_voters(STORES);
    let meta = SnapshotMeta { index: LogIndex::ZERO, ballot: Ballot::ZERO, membership };
    let first = new_log(meta, None);
    log.append(&BOOTSTRAP_GROUPS.map(|group| first_record(group, &first))).unwrap();
    let config = HostConfig {
        store,
        incarnation: 1,
        consensus: Protocol::Raft,
        election_timeout: 10 * DELAY,
        heartbeat_interval: DELAY,
        request_timeout: TIMEOUT,
        data_limits: DataLimits::default(),
        trailing_bytes: 1 << 20,
        log_memory_bytes: 1 << 20,
        key_space: synod_mvcc::KeySpaceOptions::default(),
        journal: None,
        flush_interval: TIMEOUT,
        tuning: crate::Tuning::default(),
    };
    let engines = Arc::new(
        Engines::open(directory.path(), synod_storage::LsmOptions::default(), Pacer::default())
            .unwrap(),
    );
    let logs = BOOTSTRAP_GROUPS.map(|group| (group, first.clone())).into();
    let open = OpenHost::open(config, engines, logs).unwrap();
    let (core, sender) = (CoreThread::start().unwrap(), link(store, faults, handles));
    (open.start(log, core, sender, Box::new(NoOtherGroups)).unwrap(), directory)
}

/// Delivers the messages of a store in order.
fn link(from: StoreId, faults: &Arc<Faults>, handles: &Handles) -> PeerSender {
    let (sender, mut messages) = mpsc::unbounded_channel();
    let (faults, handles) = (Arc::clone(faults), Arc::clone(handles));
    Handle::current().spawn(async move {
        while let Some((due, group, to, message)) = messages.recv().await {
            sleep_until(due).await;
            handles.wait()[&to].deliver(from, group, message, 0);
        }
    });
    PeerSender::to_test(move |group, outgoing| {
        let due = Instant::now() + DELAY * faults.has_slow_links.load(Ordering::Relaxed).into();
        let _ = sender.send((due, group, outgoing.to, outgoing.message.clone()));
    })
}

fn put(host: &HostHandle) -> CallFuture<Applied> {
    let put = Put { key: "key".into(), ..Put::default() };
    host.propose(&Context::new(GroupId::DEFAULT), &Command::Put(put))
}

/// The stages of the first attempt that succeeds.
async fn stages_of<T>(attempt: impl Fn() -> CallFuture<T>) -> Stages {
    let attempts = async {
        loop {
            let mut stages = Stages::ZERO;
            if measure(&mut stages, attempt()).await.is_ok() {
                return stages;
            }
            sleep(DELAY / 10).await;
        }
    };
    timeout(TIMEOUT, attempts).await.unwrap()
}

/// Gives up requests after [`DELAY`], until one that has no outcome by then has spent half of that in `stage`.
async fn until_stuck_in<T>(stage: fn(Stages) -> Duration, attempt: impl Fn() -> CallFuture<T>) {
    let attempts = async {
        loop {
            let mut stages = Stages::ZERO;
            match timeout(DELAY, measure(&mut stages, attempt())).await {
                Err(_) if stage(stages) >= DELAY / 2 => return,
                _ => sleep(DELAY / 10).await,
            }
        }
    };
    timeout(TIMEOUT, attempts).await.unwrap();
}

fn sum_seconds(host: &HostHandle, kind: &str, stage: &str) -> f64 {
    let stages = host.metrics(GroupId::DEFAULT).stages;
    stages.iter().find(|it| (it.kind, it.stage) == (kind, stage)).unwrap().durations.sum
}

#[tokio::test]
#[ignore = "slow set: real threads wait for real time"]
async fn a_slow_disk_appears_as_log_on_the_leader_and_on_followers() {
    let cluster = Cluster::start().await;
    cluster.faults.has_slow_disks.store(true, Ordering::Relaxed);
    for host in cluster.handles() {
        let stages = stages_of(|| put(host)).await;
        assert!(stages.log >= DELAY, "{stages:?}");
        assert!(sum_seconds(host, "write", "log") >= DELAY.as_secs_f64());
    }
}

#[tokio::test]
#[ignore = "slow set: real threads wait for real time"]
async fn slow_peers_appear_as_network_in_writes_and_reads() {
    let cluster = Cluster::start().await;
    cluster.faults.has_slow_links.store(true, Ordering::Relaxed);
    for host in cluster.handles() {
        let write = stages_of(|| put(host)).await;
        assert!(write.network >= DELAY, "{write:?}");
        let read = stages_of(|| host.linearize(GroupId::DEFAULT)).await;
        assert!(read.network >= DELAY && read.log.is_zero(), "{read:?}");
        assert!(sum_seconds(host, "read", "network") >= DELAY.as_secs_f64());
        until_stuck_in(|stages| stages.network, || put(host)).await;
    }
}

#[tokio::test]
#[ignore = "slow set: real threads wait for real time"]
#[expect(clippy::await_holding_lock, reason = "the lock stalls another thread")]
async fn requests_that_are_given_up_behind_a_stalled_disk_say_where_they_waited() {
    let cluster = Cluster::start().await;
    let [stalled, other, _] = cluster.handles().collect::<Vec<_>>()[..] else { unreachable!() };
    let _stall = cluster.faults.first_disk.write();
    until_stuck_in(|stages| stages.log, || put(stalled)).await;
    stages_of(|| put(other)).await;
    // It is confirmed, and has to see an entry that cannot be applied before it is durable.
    until_stuck_in(|stages| stages.apply, || stalled.linearize(GroupId::DEFAULT)).await;
}
