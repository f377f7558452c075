//! Scheduled backups, into the S3 port of another cluster.

use bytes::Bytes;
use http::Request;
use std::time::Duration;
use synod_access::{Failure, Unknown};
use synod_api::synod::backup::v1::scheduled_backups_client::ScheduledBackupsClient;
use synod_api::synod::backup::v1::{
    BackupProgress, BackupSchedule, BackupStore, RunScheduleRequest, ScheduleStatus,
    SetScheduleRequest, ShowScheduleRequest,
};
use synod_backup::repository::{Choice, PointName, RecoveryKey, Store};
use synod_backup_server::store_address;
use synod_consensus::GroupId;
use synod_files_server::Files;
use synod_node::HostFault;
use synod_sim_nodes::scripted::{Cluster, Member, Nodes, eventually};
use synod_sim_os::Link;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tonic::transport::{Channel, Endpoint};

const KEY: RecoveryKey = RecoveryKey([7; 32]);

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// In this time the supervisors and the runner do all that is due.
const ROUND: Duration = Duration::from_secs(3);

/// A cluster with scheduled backups.
struct Fixture {
    cluster: Cluster,
    store: Member,
    operator: ScheduledBackupsClient<Channel>,
}

async fn put(member: &Member, path: &str, body: Bytes) {
    let request = Request::put(path).header("content-length", body.len()).body(body).unwrap();
    let response = member.http("s3", request).await;
    assert!(response.status().is_success(), "{response:?}");
}

impl Fixture {
    /// Returns once member 0 is the runner, and has made the first point.
    async fn start(cluster: Cluster, schedule: BackupSchedule) -> Self {
        let store = cluster.start_another("store").await;
        put(&store, "/backups", Bytes::new()).await;
        let endpoint = Endpoint::new(format!("http://{}", cluster.client().address("client")));
        let operator = ScheduledBackupsClient::new(endpoint.unwrap().connect_lazy());
        let test = Self { cluster, store, operator };
        test.set_schedule(schedule).await;
        assert_eq!(test.runner().await, ("n1".to_owned(), 1));
        test
    }

    /// Returns once the point that this asks for is made.
    async fn set_schedule(&self, schedule: BackupSchedule) {
        let request =
            SetScheduleRequest { schedule: Some(schedule), recovery_key: KEY.0.to_vec().into() };
        self.operator.clone().set(request).await.unwrap();
        sleep(ROUND).await;
    }

    async fn step_time(&self, by: Duration) {
        self.cluster.step_time(by).await;
        sleep(ROUND).await;
    }

    async fn back_up_now(&self) {
        self.operator.clone().run(RunScheduleRequest::default()).await.unwrap();
        sleep(ROUND).await;
    }

    /// Stalls the runner, and waits until the new leader of group 0 has taken over and made a point.
    async fn replace_runner(&self) {
        let last = self.progress().await.sequence;
        self.cluster.stall().await;
        eventually("the next runner has a point", async || self.progress().await.sequence > last)
            .await;
        sleep(ROUND).await;
        assert_eq!(self.runner().await.1, 2);
    }

    async fn status(&self) -> ScheduleStatus {
        self.operator.clone().show(ShowScheduleRequest::default()).await.unwrap().into_inner()
    }

    async fn progress(&self) -> BackupProgress {
        self.status().await.progress.unwrap()
    }

    /// The name of the member whose id follows that of member 0.
    fn successor(&self) -> String {
        let id = |member: usize| self.cluster.members()[member].handle().store().0;
        let next = [1, 2].into_iter().min_by_key(|member| id(*member).wrapping_sub(id(0)));
        format!("n{}", next.unwrap() + 1)
    }

    /// Its name and term.
    async fn runner(&self) -> (String, u32) {
        let status = self.status().await;
        (status.runner_name, status.progress.unwrap().term)
    }

    async fn in_store<T: Send + 'static>(&self, work: fn(Store) -> T) -> T {
        let prefix = self.status().await.schedule.unwrap().store.unwrap().prefix;
        spawn_blocking(move || work(Store::at(store_address(&folder(&prefix))).unwrap()))
            .await
            .unwrap()
    }

    async fn points(&self) -> Vec<PointName> {
        self.in_store(|store| store.points().unwrap()).await
    }

    async fn put_key(&self, value: &'static str) {
        self.cluster.client().grpc().put("key", value).await.unwrap();
    }

    /// Stores an object of one chunk.
    async fn put_object(&self) {
        put(self.cluster.client(), "/bucket", Bytes::new()).await;
        put(self.cluster.client(), "/bucket/object", vec![1; 5000].into()).await;
    }

    /// Checks that every point is whole, and that a restore would get the recorded one, with the keys and files as they are now.
    async fn assert_restorable(&self) {
        let verify = |store: Store| {
            for (point, problems) in store.verify(&KEY, &store.points().unwrap()).unwrap() {
                assert!(problems.is_empty(), "{point}: {problems:?}");
            }
            let backup = store.choose(&KEY, Choice::At(u64::MAX)).unwrap();
            (backup.manifest().parts[0].source.revision, backup.manifest().files.is_some())
        };
        let (revision, has_files) = self.in_store(verify).await;
        let progress = self.progress().await;
        assert_eq!(progress.error, "");
        assert_eq!(self.points().await.last().unwrap().to_string(), progress.point);
        assert_eq!(revision, self.cluster.state_of(GroupId::DEFAULT).await.revision().0);
        assert_eq!(has_files, self.cluster.client().service::<Files>().has_buckets().unwrap());
    }

    /// The members that report that the backups are late.
    fn reporting_late(&self) -> Vec<usize> {
        let reports = |member: &usize| {
            let problems =
                self.cluster.members()[*member].access().environment().problems.current();
            problems.iter().any(|problem| problem.kind.name() == "backup-late")
        };
        (0..3).filter(reports).collect()
    }
}

fn folder(prefix: &str) -> BackupStore {
    BackupStore {
        endpoint: "http://store:9000".into(),
        region: "us-east-1".into(),
        bucket: "backups".into(),
        prefix: prefix.into(),
        access_key_id: "any".into(),
        secret_access_key: "any".into(),
        ..BackupStore::default()
    }
}

/// Keeps every point for the time `keep`, and no daily ones beyond it.
fn schedule(every: Duration, keep: Duration) -> BackupSchedule {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap();
    BackupSchedule {
        store: Some(folder("first")),
        every_ms: ms(every),
        keep_all_ms: ms(keep),
        keep_ms: ms(keep),
        verify_every_ms: ms(7 * DAY),
        warn_after_ms: ms(2 * DAY),
    }
}

#[test]
fn the_same_runner_goes_on_across_a_change_of_leader() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster, schedule(HOUR, DAY)).await;
        test.cluster.elect(GroupId::META, 1).await;
        test.put_key("after the election").await;
        test.put_object().await;
        test.step_time(HOUR).await;

        assert_eq!(test.runner().await, ("n1".to_owned(), 1));
        assert_eq!(test.points().await.len(), 2);
        test.assert_restorable().await;
        let listed = test.cluster.client().access().backup_records().unwrap();
        assert_eq!(listed.len(), 1);
        assert_eq!(listed[0].name, test.progress().await.point);
    });
}

#[test]
fn a_runner_that_cannot_reach_a_new_store_hands_over_to_the_next_member() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster, schedule(HOUR, DAY)).await;
        let cut = Link { is_cut: true, ..Link::default() };
        test.cluster.members()[0].machine().set_link(test.store.machine(), cut);
        let store = Some(folder("other"));
        test.set_schedule(BackupSchedule { store, ..schedule(HOUR, DAY) }).await;
        assert_eq!(test.runner().await, ("n1".to_owned(), 2));
        eventually("it reports an error", async || !test.progress().await.error.is_empty()).await;

        eventually("there is a point", async || !test.progress().await.point.is_empty()).await;
        assert_eq!(test.runner().await, (test.successor(), 3));
        test.assert_restorable().await;
    });
}

#[test]
fn a_runner_that_lags_hands_over_to_the_next_member() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster, schedule(HOUR, DAY)).await;
        let lag = HostFault::FailIn(GroupId::DEFAULT, Failure::Unknown(Unknown::Timeout));
        test.cluster.members()[0].handle().host().inject(Some(lag));
        test.put_key("while the runner lags").await;
        test.step_time(HOUR).await;
        assert_eq!(test.runner().await, ("n1".to_owned(), 1), "it may only wait for an election");

        eventually("there is a second point", async || test.points().await.len() == 2).await;
        sleep(ROUND).await;
        assert_eq!(test.runner().await, (test.successor(), 2));
        test.assert_restorable().await;
    });
}

#[test]
fn only_the_current_leader_reports_late_backups() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster, schedule(YEAR, YEAR)).await;
        assert!(test.reporting_late().is_empty());
        test.step_time(3 * DAY).await;
        assert_eq!(test.reporting_late(), [0]);

        test.cluster.elect(GroupId::META, 1).await;
        sleep(ROUND).await;
        assert_eq!(test.reporting_late(), [1]);
    });
}

#[test]
fn a_stalled_former_runner_records_nothing() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster, schedule(HOUR, DAY)).await;
        test.replace_runner().await;
        test.put_key("after the takeover").await;
        // Both runners begin a point. That of the stalled one waits for a majority.
        test.step_time(HOUR).await;
        let progress = test.progress().await;
        let points = test.points().await;

        test.cluster.resume().await;
        sleep(ROUND).await;
        assert_eq!(test.progress().await, progress);
        assert_eq!(test.points().await, points);
        test.assert_restorable().await;
    });
}

/// The scenario of `maintainer.rs`.
#[test]
fn a_stalled_former_runner_prunes_nothing() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster, schedule(YEAR, HOUR)).await;
        test.back_up_now().await;
        test.step_time(2 * HOUR).await;
        // With this point the first one expires, but the next maintenance is minutes away.
        test.back_up_now().await;
        test.replace_runner().await;
        test.set_schedule(schedule(YEAR, YEAR)).await;
        let points = test.points().await;
        assert_eq!(points.len(), 5);

        test.step_time(10 * MINUTE).await;
        assert_eq!(test.points().await, points);
        test.cluster.resume().await;
        sleep(ROUND).await;
        assert_eq!(test.points().await, points);
        test.assert_restorable().await;
    });
}

#[test]
fn after_a_year_old_points_are_pruned_and_the_newest_stay() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster, schedule(DAY, 30 * DAY)).await;
        test.put_object().await;
        for value in ["second", "third"] {
            test.put_key(value).await;
            test.step_time(DAY).await;
        }
        let old = test.points().await;
        assert_eq!(old.len(), 3);

        test.put_key("a year later").await;
        test.step_time(YEAR).await;
        // Ages count from the newest point, so only a maintenance after the new one prunes.
        test.step_time(6 * HOUR).await;
        // The last old point is the one to restore for any time within the retention.
        let points = test.points().await;
        assert_eq!(points.len(), 2);
        assert_eq!(points[0], old[2]);
        assert_eq!(test.progress().await.points, 2);
        assert_eq!(test.progress().await.oldest_ms, old[2].time_ms);
        test.assert_restorable().await;
    });
}
