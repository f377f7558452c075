//! Scheduled backups on the cluster in memory, into a store in memory.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use object_store::memory::InMemory;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use synod_access::{Access, Context};
use synod_api::synod::backup::v1::{BackupProgress, BackupSchedule, BackupStore};
use synod_backup::BackupError;
use synod_backup::repository::{Choice, PointName, RecoveryKey, Store, StoreAddress};
use synod_backup_server::{Host, ScheduledBackups};
use synod_catalog::PutIfUnchanged;
use synod_consensus::GroupId;
use synod_files_server::{Body, FILES, FilesOptions, FilesService, Name, PutOptions};
use synod_memory_cluster::{MemoryCluster, eventually, lockstep};
use synod_storage::SimDisk;
use tokio::runtime::Handle;
use tokio::time::sleep;

const KEY: RecoveryKey = RecoveryKey([7; 32]);

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// In this time the supervisors and the runner do all that is due.
const ROUND: Duration = Duration::from_secs(3);

#[derive(Debug)]
struct MemoryHost {
    /// Every address leads to them, from every member.
    objects: Arc<InMemory>,
    /// Makes it fail to open a store.
    is_cut_off: AtomicBool,
}

impl Host for MemoryHost {
    fn open_store(&self, address: StoreAddress<'_>) -> Result<Store, BackupError> {
        if self.is_cut_off.load(Ordering::Relaxed) {
            let cause = "no route".to_owned();
            return Err(BackupError::Store { operation: "use", path: PathBuf::new(), cause });
        }
        Store::over(self.objects.clone(), &address.location())
    }

    fn spawn_thread(&self, name: &str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        lockstep::spawn(name, work)
    }

    fn block_on(&self, _: &Handle, work: Pin<&mut dyn Future<Output = ()>>) {
        lockstep::block_on(work);
    }
}

/// Three members with scheduled backups. The tests pause only member 0, and act through member 2.
struct Cluster {
    memory: MemoryCluster,
    members: Vec<Member>,
    store: Store,
}

struct Member {
    backups: Arc<ScheduledBackups>,
    host: Arc<MemoryHost>,
    files: FilesService,
    keys: Access,
}

impl Cluster {
    /// Returns once member 0 is the runner, and has made the first point.
    async fn start(schedule: BackupSchedule) -> Self {
        let memory = MemoryCluster::start(&[&FILES]);
        let objects = Arc::new(InMemory::new());
        let mut members = Vec::new();
        for member in memory.members() {
            let control = member.access_control();
            let options = FilesOptions::new(PathBuf::new());
            let disk = SimDisk::new(0);
            let starting =
                FilesService::start_simulated(control.clone(), member.peers(), options, disk);
            let files = starting.await.unwrap();
            let host = Arc::new(MemoryHost { objects: objects.clone(), is_cut_off: false.into() });
            let backups = ScheduledBackups::with_host(&control, files.files(), host.clone());
            tokio::spawn(ScheduledBackups::clone(&backups).run());
            let keys = control.as_node(Context::new(GroupId::DEFAULT));
            members.push(Member { backups, host, files, keys });
        }
        let store = Store::over(objects, "the test's store").unwrap();
        let cluster = Self { memory, members, store };
        cluster.set_schedule(schedule).await;
        assert_eq!(cluster.runner(), ("n1".to_owned(), 1));
        cluster
    }

    fn operator(&self) -> &Member {
        &self.members[2]
    }

    /// Returns once the point that this asks for is made.
    async fn set_schedule(&self, schedule: BackupSchedule) {
        self.operator().backups.set(Some(schedule), &KEY.0).await.unwrap();
        sleep(ROUND).await;
    }

    async fn step_time(&self, by: Duration) {
        self.memory.step_time(by);
        sleep(ROUND).await;
    }

    async fn back_up_now(&self) {
        self.operator().backups.request_backup(false).await.unwrap();
        sleep(ROUND).await;
    }

    /// Pauses the runner, and waits until the new leader of group 0 has taken over and made a point.
    async fn replace_runner(&self) {
        let last = self.progress().sequence;
        self.memory.pause(0);
        eventually("the next runner has a point", async || self.progress().sequence > last).await;
        sleep(ROUND).await;
        assert_eq!(self.runner(), ("n2".to_owned(), 2));
    }

    fn progress(&self) -> BackupProgress {
        self.operator().backups.status().unwrap().progress.unwrap()
    }

    /// Its name and term.
    fn runner(&self) -> (String, u32) {
        (self.operator().backups.status().unwrap().runner_name, self.progress().term)
    }

    fn points(&self) -> Vec<PointName> {
        self.store.points().unwrap()
    }

    async fn put_key(&self, value: &'static str) {
        let put = PutIfUnchanged::default().and_put("key".into(), value.into());
        self.operator().keys.propose(&put.command()).await.unwrap();
    }

    /// Stores an object of one chunk.
    async fn put_object(&self) {
        let files = self.operator().files.files();
        let access = &self.operator().keys;
        let bytes = [1; 5000];
        files.create_bucket(access, "bucket").await.unwrap();
        let name = Name::new("bucket", "object").unwrap();
        let body = Body { size: bytes.len() as u64, ..Body::default() };
        let mut put = files.begin_put(access, name, PutOptions::default(), body).await.unwrap();
        put.write(&bytes).await.unwrap();
        put.finish().await.unwrap().commit().await.unwrap();
    }

    /// Checks that every point is whole, and that a restore would get the recorded one, with the keys and files as they are now.
    fn assert_restorable(&self) {
        for (point, problems) in self.store.verify(&KEY, &self.points()).unwrap() {
            assert!(problems.is_empty(), "{point}: {problems:?}");
        }
        let progress = self.progress();
        assert_eq!(progress.error, "");
        assert_eq!(self.points().last().unwrap().to_string(), progress.point);
        let backup = self.store.choose(&KEY, Choice::At(u64::MAX)).unwrap();
        let manifest = backup.manifest();
        let keys = self.memory.state_of(GroupId::DEFAULT);
        assert_eq!(manifest.parts[0].source.revision, keys.revision().0);
        assert_eq!(manifest.files.is_some(), self.operator().files.files().has_buckets().unwrap());
    }

    /// The members that report that the backups are late.
    fn reporting_late(&self) -> Vec<usize> {
        let reports = |member: &usize| {
            let problems = self.members[*member].keys.environment().problems.current();
            problems.iter().any(|problem| problem.kind.name() == "backup-late")
        };
        (0..self.members.len()).filter(reports).collect()
    }
}

/// Keeps every point for the time `keep`, and no daily ones beyond it.
fn schedule(every: Duration, keep: Duration) -> BackupSchedule {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap();
    BackupSchedule {
        store: Some(BackupStore { bucket: "backups".to_owned(), ..BackupStore::default() }),
        every_ms: ms(every),
        keep_all_ms: ms(keep),
        keep_ms: ms(keep),
        verify_every_ms: ms(7 * DAY),
        warn_after_ms: ms(2 * DAY),
    }
}

#[tokio::test(start_paused = true)]
async fn the_same_runner_goes_on_across_a_change_of_leader() {
    let cluster = Cluster::start(schedule(HOUR, DAY)).await;
    cluster.memory.elect(GroupId::META, 1);
    cluster.put_key("after the election").await;
    cluster.put_object().await;
    cluster.step_time(HOUR).await;

    assert_eq!(cluster.runner(), ("n1".to_owned(), 1));
    assert_eq!(cluster.points().len(), 2);
    cluster.assert_restorable();
    let listed = cluster.operator().keys.backup_records().unwrap();
    assert_eq!(listed.len(), 1);
    assert_eq!(listed[0].name, cluster.progress().point);
}

#[tokio::test(start_paused = true)]
async fn a_runner_that_cannot_reach_a_new_store_hands_over_to_the_next_member() {
    let cluster = Cluster::start(schedule(HOUR, DAY)).await;
    cluster.members[0].host.is_cut_off.store(true, Ordering::Relaxed);
    let store = Some(BackupStore { bucket: "other".to_owned(), ..BackupStore::default() });
    cluster.set_schedule(BackupSchedule { store, ..schedule(HOUR, DAY) }).await;
    assert_eq!(cluster.runner(), ("n1".to_owned(), 2));
    assert!(cluster.progress().error.contains("no route"));

    eventually("there is a point", async || !cluster.progress().point.is_empty()).await;
    assert_eq!(cluster.runner(), ("n2".to_owned(), 3));
    cluster.assert_restorable();
}

#[tokio::test(start_paused = true)]
async fn a_runner_that_lags_hands_over_to_the_next_member() {
    let cluster = Cluster::start(schedule(HOUR, DAY)).await;
    cluster.memory.leave_behind(0);
    cluster.put_key("while the runner lags").await;
    cluster.step_time(HOUR).await;
    assert_eq!(cluster.runner(), ("n1".to_owned(), 1), "it may only wait for an election");

    eventually("there is a second point", async || cluster.points().len() == 2).await;
    sleep(ROUND).await;
    assert_eq!(cluster.runner(), ("n2".to_owned(), 2));
    cluster.assert_restorable();
}

#[tokio::test(start_paused = true)]
async fn only_the_current_leader_reports_late_backups() {
    let cluster = Cluster::start(schedule(YEAR, YEAR)).await;
    assert!(cluster.reporting_late().is_empty());
    cluster.step_time(3 * DAY).await;
    assert_eq!(cluster.reporting_late(), [0]);

    cluster.memory.elect(GroupId::META, 1);
    sleep(ROUND).await;
    assert_eq!(cluster.reporting_late(), [1]);
}

#[tokio::test(start_paused = true)]
async fn a_paused_former_runner_records_nothing() {
    let cluster = Cluster::start(schedule(HOUR, DAY)).await;
    cluster.replace_runner().await;
    cluster.put_key("after the takeover").await;
    // Both runners begin a point. That of the paused one waits for a majority.
    cluster.step_time(HOUR).await;
    let progress = cluster.progress();
    let points = cluster.points();

    cluster.memory.resume();
    sleep(ROUND).await;
    assert_eq!(cluster.progress(), progress);
    assert_eq!(cluster.points(), points);
    cluster.assert_restorable();
}

/// The scenario of `maintainer.rs`.
#[tokio::test(start_paused = true)]
async fn a_paused_former_runner_prunes_nothing() {
    let cluster = Cluster::start(schedule(YEAR, HOUR)).await;
    cluster.back_up_now().await;
    cluster.step_time(2 * HOUR).await;
    // With this point the first one expires, but the next maintenance is minutes away.
    cluster.back_up_now().await;
    cluster.replace_runner().await;
    cluster.set_schedule(schedule(YEAR, YEAR)).await;
    let points = cluster.points();
    assert_eq!(points.len(), 5);

    cluster.step_time(10 * MINUTE).await;
    assert_eq!(cluster.points(), points);
    cluster.memory.resume();
    sleep(ROUND).await;
    assert_eq!(cluster.points(), points);
    cluster.assert_restorable();
}

#[tokio::test(start_paused = true)]
async fn after_a_year_old_points_are_pruned_and_the_newest_stay() {
    let cluster = Cluster::start(schedule(DAY, 30 * DAY)).await;
    cluster.put_object().await;
    for value in ["second", "third"] {
        cluster.put_key(value).await;
        cluster.step_time(DAY).await;
    }
    let old = cluster.points();
    assert_eq!(old.len(), 3);

    cluster.put_key("a year later").await;
    cluster.step_time(YEAR).await;
    // Ages count from the newest point, so only a maintenance after the new one prunes.
    cluster.step_time(6 * HOUR).await;
    // The last old point is the one to restore for any time within the retention.
    let points = cluster.points();
    assert_eq!(points.len(), 2);
    assert_eq!(points[0], old[2]);
    assert_eq!(cluster.progress().points, 2);
    assert_eq!(cluster.progress().oldest_ms, old[2].time_ms);
    cluster.assert_restorable();
}
