//! Gateways, stores, repair and the leader's tasks.

use futures::future::join_all;
use futures::poll;
use std::pin::pin;
use std::time::Duration;
use synod_access::{Access, Backend};
use synod_chunk_store::CHUNK_BYTES_MAX;
use synod_consensus::GroupId;
use synod_files_server::limits::KEEP_DELETED_DEFAULT;
use synod_files_server::{
    Body, BucketChange, Counts, Deletion, Download, Error, FILES, Files, IfExists, Lifecycle, Name,
    Object, ObjectTarget, Path, Problems, Properties, Put, PutOptions, Refusal, Rule, State,
};
use synod_mvcc::Reader;
use synod_random::SplitMix64;
use synod_sim_nodes::scripted::{self, Cluster, Nodes, eventually};
use tokio::time::sleep;

const BUCKET: &str = "bucket";

/// Too large to be kept in the group, so it becomes one chunk.
const ONE_CHUNK_BYTES: usize = 5000;

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 3600);
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// Each task of the leader that deletes has a turn in this time, and the stores follow.
const ROUND: Duration = Duration::from_secs(10);

/// A cluster with a bucket. Member 0 leads.
struct Fixture {
    cluster: Cluster,
    group: GroupId,
}

/// The files through one member.
struct Member<'a> {
    node: &'a scripted::Member,
    files: &'a Files,
    access: Access,
}

impl Fixture {
    async fn start(cluster: Cluster) -> Self {
        let client = cluster.client();
        client.service::<Files>().create_bucket(&client.access(), BUCKET).await.unwrap();
        let groups = FILES.running_groups(&cluster.state_of(GroupId::META).await).unwrap();
        let group = groups.service.unwrap();
        cluster.elect(group, 0).await;
        Self { cluster, group }
    }

    /// Only member 2 can be called directly.
    fn member(&self, position: usize) -> Member<'_> {
        let node = &self.cluster.members()[position];
        Member { node, files: node.service(), access: node.access() }
    }

    async fn state(&self) -> State {
        State(self.cluster.state_of(self.group).await)
    }

    async fn until_each_store_has(&self, chunks: u64) {
        let has_them = |position| {
            let store = self.member(position).files.own_status();
            store.chunks == chunks && store.problems == Problems::default()
        };
        let what = format!("each store has {chunks} chunks");
        eventually(&what, async || (0..3).all(has_them)).await;
    }
}

impl Member<'_> {
    async fn begin_put(&self, key: &str, size: usize) -> Put<ObjectTarget> {
        let body = Body { size: size as u64, ..Body::default() };
        self.files.begin_put(&self.access, name(key), PutOptions::default(), body).await.unwrap()
    }

    async fn put(&self, key: &str, bytes: &[u8]) -> Object {
        let mut put = self.begin_put(key, bytes.len()).await;
        put.write(bytes).await.unwrap();
        put.finish().await.unwrap().commit().await.unwrap()
    }

    /// Begins a multipart upload, and stores one part of one chunk.
    async fn abandon_upload(&self, key: &str) {
        let Self { files, access, .. } = self;
        let options = PutOptions::default();
        let (upload, _) = files.create_upload(access, &name(key), options, None).await.unwrap();
        let body = Body { size: ONE_CHUNK_BYTES as u64, ..Body::default() };
        let mut part = files.begin_part(access, name(key), (upload, 1), body, None).await.unwrap();
        part.write(&content(ONE_CHUNK_BYTES)).await.unwrap();
        part.finish().await.unwrap().commit().await.unwrap();
    }

    async fn begin_get(&self, key: &str) -> Result<Download, Error> {
        self.files.open(&self.access, name(key)).await?.read(0..u64::MAX).await
    }

    async fn get(&self, key: &str) -> Result<Vec<u8>, Error> {
        rest_of(self.begin_get(key).await?).await
    }

    fn lose_segments(&self) {
        self.node.machine().visit(|| {
            for segment in std::fs::read_dir("/data/chunks/segments").unwrap() {
                std::fs::write(segment.unwrap().path(), b"").unwrap();
            }
        });
    }

    async fn set_lifecycle(&self, rules: Option<Vec<Rule>>) {
        let change = BucketChange::Lifecycle(rules.map(Lifecycle));
        self.files.change_bucket(&self.access, BUCKET, &change).await.unwrap();
    }
}

async fn rest_of(mut download: Download) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    while let Some(next) = download.next().await? {
        bytes.extend_from_slice(&next);
    }
    Ok(bytes)
}

fn name(key: &str) -> Name {
    Name::new(BUCKET, key).unwrap()
}

/// Bytes that depend on their number.
fn content(length: usize) -> Vec<u8> {
    let mut random = SplitMix64::new(length as u64);
    let mut bytes = Vec::with_capacity(length);
    while bytes.len() < length {
        bytes.extend_from_slice(&random.draw().to_le_bytes());
    }
    bytes.truncate(length);
    bytes
}

/// Expires the objects and uploads with a prefix after a year.
fn yearly_rule(prefix: &str) -> Rule {
    Rule {
        is_enabled: true,
        prefix: Some(prefix.to_owned()),
        days: Some(365),
        upload_days: Some(365),
        ..Rule::default()
    }
}

#[test]
fn an_upload_and_its_download_go_on_across_changes_of_leader() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        let bytes = content(2 * CHUNK_BYTES_MAX + ONE_CHUNK_BYTES);
        let (first_half, second_half) = bytes.split_at(bytes.len() / 2);

        let gateway = test.member(0);
        let upload = async {
            let mut put = gateway.begin_put("large", bytes.len()).await;
            put.write(first_half).await.unwrap();
            test.cluster.elect(test.group, 2).await;
            put.write(second_half).await.unwrap();
            put.finish().await.unwrap().commit().await.unwrap();
        };
        gateway.node.on(upload).await;
        test.until_each_store_has(3).await;

        let mut download = test.member(2).begin_get("large").await.unwrap();
        let mut read = download.next().await.unwrap().unwrap().to_vec();
        assert!(read.len() < bytes.len());
        test.cluster.elect(test.group, 1).await;
        read.extend(rest_of(download).await.unwrap());
        assert!(read == bytes);
    });
}

#[test]
fn a_new_leader_saves_the_sizes_and_collects_what_was_deleted_before_its_term() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        let gateway = test.member(2);
        gateway.put("deleted", &content(ONE_CHUNK_BYTES)).await;
        gateway.files.delete(&gateway.access, &Deletion::of(name("deleted"))).await.unwrap();
        sleep(ROUND).await;
        assert_eq!(test.state().await.counts().unwrap().deleted, 1, "downloads may still need it");

        test.cluster.elect(test.group, 2).await;
        gateway.put("kept", &content(ONE_CHUNK_BYTES + 1)).await;
        test.cluster.step_time(KEEP_DELETED_DEFAULT).await;
        sleep(ROUND).await;
        test.until_each_store_has(1).await;
        let saved = test.state().await.saved_tally().unwrap().unwrap();
        assert_eq!(saved.buckets[BUCKET].total_bytes(), ONE_CHUNK_BYTES as u64 + 1);
    });
}

#[test]
fn a_member_that_was_paused_during_uploads_repairs_its_copies() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        let [paused, other, gateway] = [0, 1, 2].map(|position| test.member(position));
        let sizes = ONE_CHUNK_BYTES..ONE_CHUNK_BYTES + 4;
        test.cluster.pause().await;
        for size in sizes.clone() {
            gateway.put(&size.to_string(), &content(size)).await;
        }
        // By now the gateway has given up on the third copies.
        sleep(ROUND).await;
        assert_eq!(paused.files.own_status().chunks, 0);

        test.cluster.resume().await;
        test.until_each_store_has(4).await;
        for member in [gateway, other] {
            member.lose_segments();
        }
        for size in sizes {
            assert!(paused.node.on(paused.get(&size.to_string())).await.unwrap() == content(size));
        }
    });
}

/// 1. A backup holds an object that is then deleted.
/// 2. The leader finds its own disk full. So it decides to end the backup, and to delete the pieces. Its proposal waits.
/// 3. It has space again when another member takes over. Then the proposal arrives.
#[test]
fn the_collector_of_a_stalled_former_leader_deletes_nothing_that_a_backup_holds() {
    let nodes = Nodes { flags: &["--files-reserve-bytes=10GiB"], ..Nodes::DEFAULT };
    nodes.run_with_and_without_fence(async |cluster| {
        let test = Fixture::start(cluster).await;
        let (former, gateway) = (test.member(0).node.machine(), test.member(2));
        let Member { files, access, .. } = &gateway;
        let bytes = content(ONE_CHUNK_BYTES);
        let object = gateway.put("held", &bytes).await;
        let (hold, held_state) = files.hold(access).await.unwrap();
        files.delete(access, &Deletion::of(name("held"))).await.unwrap();
        sleep(ROUND).await;

        test.cluster.hold_proposals();
        former.fill_disk(Some(5 << 30));
        sleep(ROUND).await;
        test.cluster.step_time(2 * MINUTE).await;
        sleep(ROUND).await;
        former.fill_disk(None);
        sleep(ROUND).await;
        test.cluster.elect(test.group, 1).await;
        test.cluster.resume().await;
        test.cluster.step_time(KEEP_DELETED_DEFAULT).await;
        sleep(ROUND).await;

        assert_eq!(hold.has_lasted().await, Ok(true));
        let download = files.read_stored(access, &held_state, (name("held"), object), 0).await;
        assert!(rest_of(download.unwrap()).await.unwrap() == bytes);
    });
}

#[test]
fn the_expirer_of_a_stalled_former_leader_deletes_nothing_by_a_withdrawn_rule() {
    Nodes::DEFAULT.run_with_and_without_fence(async |cluster| {
        let test = Fixture::start(cluster).await;
        let gateway = test.member(2);
        let bytes = content(ONE_CHUNK_BYTES);
        gateway.set_lifecycle(Some(vec![yearly_rule("")])).await;
        gateway.put("kept", &bytes).await;
        sleep(ROUND).await;
        test.cluster.compact_histories().await;

        test.cluster.stall().await;
        gateway.set_lifecycle(None).await;
        test.cluster.step_time(2 * YEAR).await;
        sleep(ROUND).await;
        test.cluster.resume_without_change(test.group, Reader::applied).await;
        sleep(ROUND).await;

        assert!(gateway.get("kept").await.unwrap() == bytes);
        test.until_each_store_has(1).await;
    });
}

#[test]
fn objects_and_abandoned_uploads_expire_after_a_year_and_their_chunks_are_freed() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        let gateway = test.member(2);
        let bytes = content(ONE_CHUNK_BYTES);
        gateway.set_lifecycle(Some(vec![yearly_rule("logs/")])).await;
        gateway.put("logs/old", &bytes).await;
        gateway.abandon_upload("logs/abandoned").await;
        gateway.put("kept", &bytes).await;
        test.until_each_store_has(3).await;
        let counts = async || test.state().await.counts().unwrap();
        let before = counts().await;

        test.cluster.step_time(YEAR - DAY).await;
        sleep(ROUND).await;
        assert_eq!(counts().await, before);

        // An age counts from the next midnight.
        test.cluster.step_time(2 * DAY).await;
        sleep(ROUND).await;
        assert_eq!(counts().await, Counts { objects: 1, uploads: 0, deleted: 2, ..before });

        test.cluster.step_time(KEEP_DELETED_DEFAULT).await;
        test.until_each_store_has(1).await;
        assert_eq!(counts().await.deleted, 0);
        assert!(gateway.get("kept").await.unwrap() == bytes);
    });
}

#[test]
fn a_recursive_deletion_is_refused_only_before_its_first_step() {
    Nodes::DEFAULT.run(async |cluster| {
        /// Enough for three steps.
        const OBJECTS: u64 = 500;
        let test = Fixture::start(cluster).await;
        let gateway @ Member { files, access, .. } = &test.member(2);
        for change in [BucketChange::Versioning(true), BucketChange::Lock(None)] {
            files.change_bucket(access, BUCKET, &change).await.unwrap();
        }
        let keys = Vec::from_iter((0..OBJECTS).map(|number| format!("out/{number}")));
        let fill = async || join_all(keys.iter().map(|key| gateway.put(key, b"x"))).await;
        fill().await;
        let objects = async || test.state().await.counts().unwrap().objects;
        let directory = Path::new(BUCKET, "out").unwrap();
        let mut removal = pin!(files.remove(access, &directory, true));
        while objects().await == OBJECTS {
            assert!(poll!(&mut removal).is_pending());
            sleep(Duration::from_millis(1)).await;
        }

        // A staged file has no versions, so no delete marker can hide it.
        let held = name("out/_result.synod-job-1/run-1/held");
        let properties = Properties { legal_hold: Some(true), ..Properties::default() };
        let options = PutOptions { properties, ..PutOptions::default() };
        let put = files.begin_put(access, held, options, Body::default()).await.unwrap();
        put.finish().await.unwrap().commit().await.unwrap();
        let refusal = Error::Refused(Refusal::LegalHold);
        assert_eq!(removal.await, Err(Error::Interrupted(Box::new(refusal.clone()))));

        fill().await;
        assert_eq!(files.remove(access, &directory, true).await, Err(refusal));
        assert_eq!(objects().await, OBJECTS + 1);
    });
}

#[test]
fn the_retry_of_a_rename_succeeds_for_a_minute_even_if_the_clocks_jump() {
    Nodes::DEFAULT.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        let (first, second) = (fixture.member(0), fixture.member(2));
        second.put("old", b"text").await;
        let [old, new] = ["old", "new"].map(|key| Path::new(BUCKET, key).unwrap());
        let rename = async |member: &Member<'_>| {
            member.files.rename_path(&member.access, &old, &new, IfExists::Refuse).await
        };
        first.node.on(rename(&first)).await.unwrap();
        fixture.cluster.pause().await;

        let clock = &second.node.handle().environment().clock;
        let before_ms = clock.now_ms();
        for member in fixture.cluster.members() {
            member.machine().set_wall_offset_ms(YEAR.as_millis() as i64);
        }
        let tomorrow_ms = before_ms + DAY.as_millis() as u64;
        eventually("the time has jumped", async || clock.now_ms() > tomorrow_ms).await;
        rename(&second).await.unwrap();

        sleep(2 * MINUTE).await;
        assert!(matches!(rename(&second).await, Err(Error::Refused(Refusal::NoSuchKey))));
    });
}
