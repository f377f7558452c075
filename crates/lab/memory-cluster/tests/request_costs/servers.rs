//! Three members with files, streams and tables. The first serves each protocol on a loopback port.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use synod_consensus::GroupId;
use synod_dynamodb_server::DynamoDb;
use synod_files_server::{FILES, Files, FilesOptions, FilesService};
use synod_frontend::{ClientPort, Frontend, Protocol};
use synod_kafka_rules::brokers::Address;
use synod_kafka_rules::settings::Settings;
use synod_kafka_server::{Kafka, Streams, StreamsOptions};
use synod_memory_cluster::{MemoryCluster, MemoryMember};
use synod_s3_server::S3;
use synod_service::Limits;
use synod_storage::SimDisk;
use synod_table_rules::TABLES;
use synod_table_server::{GROUP_BYTES_DEFAULT, Tables};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::sleep;

pub(crate) const BUCKET: &str = "bucket";
/// It has one partition.
pub(crate) const TOPIC: &str = "topic";

/// In this virtual time, the services notice who leads, and finish what they do at their start.
const SETTLING_TIME: Duration = Duration::from_secs(10);

pub(crate) struct Servers {
    pub(crate) cluster: MemoryCluster,
    pub(crate) etcd: SocketAddr,
    pub(crate) kafka: SocketAddr,
    pub(crate) dynamodb: SocketAddr,
    pub(crate) s3: SocketAddr,
    members: Vec<Member>,
    /// Dropping it would close the ports.
    _closer: watch::Sender<bool>,
}

/// The services of one member.
struct Member {
    frontend: Frontend,
    chunks: SimDisk,
    _files: FilesService,
}

impl Servers {
    /// Also creates [`BUCKET`] and [`TOPIC`].
    pub(crate) async fn start() -> Self {
        let cluster = MemoryCluster::start(&[&FILES, &TABLES]);
        let closer = watch::Sender::new(false);
        let mut members = Vec::new();
        for member in cluster.members() {
            members.push(Member::start(member, &closer).await);
        }
        let frontend = &members[0].frontend;
        let user = frontend.as_node();
        let files: &Files = frontend.extensions.get().unwrap();
        files.create_bucket(&user, BUCKET).await.unwrap();
        let streams: &Streams = frontend.extensions.get().unwrap();
        streams.create_topic(&user, TOPIC, 1, Ok(Settings::default()), None).await.unwrap();

        let servers = Self {
            etcd: serve_etcd(frontend).await,
            kafka: serve(&Kafka, frontend).await,
            dynamodb: serve(&DynamoDb, frontend).await,
            s3: serve(&S3::default(), frontend).await,
            cluster,
            members,
            _closer: closer,
        };
        servers.lead_all_groups();
        sleep(SETTLING_TIME).await;
        servers
    }

    /// Lets the first member lead, so that no count depends on where a topic or table was placed.
    pub(crate) fn lead_all_groups(&self) {
        let records = synod_catalog::GroupRecords::read(&self.cluster.state_of(GroupId::META));
        for (group, _) in records.unwrap().iter() {
            if self.cluster.leader_of(group) != 0 {
                self.cluster.elect(group, 0);
            }
        }
    }

    /// The writes and syncs of all stores of chunks.
    pub(crate) fn chunk_operations(&self) -> u64 {
        self.members.iter().map(|member| member.chunks.operations()).sum()
    }
}

impl Member {
    async fn start(member: &MemoryMember, closer: &watch::Sender<bool>) -> Self {
        let control = member.access_control();
        let mut frontend = Frontend::new(control.clone(), closer.subscribe().into());

        let address = Address { host: "broker.invalid".into(), port: 9092, is_encrypted: false };
        let streams = Streams::new(&control, vec![address], StreamsOptions::default());
        tokio::spawn(streams.clone().run());
        frontend.extensions.insert(streams);

        let tables = Tables::new(&control, member.peers(), GROUP_BYTES_DEFAULT);
        tokio::spawn(tables.clone().run_tasks());
        frontend.extensions.insert(tables);

        let chunks = SimDisk::new(0);
        let options = FilesOptions::new(PathBuf::new());
        let files = FilesService::start_simulated(control, member.peers(), options, chunks.clone());
        let files = files.await.unwrap();
        frontend.extensions.insert(files.files());

        Self { frontend, chunks, _files: files }
    }
}

/// Returns a port that accounts its connections, as those of a node do.
async fn listen(frontend: &Frontend) -> (ClientPort, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (ClientPort::from(listener).with_accounting(frontend.metrics.accounting(), "test"), address)
}

async fn serve(protocol: &dyn Protocol, frontend: &Frontend) -> SocketAddr {
    let (port, address) = listen(frontend).await;
    let serving = protocol.open(vec![port])(frontend.clone());
    tokio::spawn(async { serving.await.unwrap() });
    address
}

async fn serve_etcd(frontend: &Frontend) -> SocketAddr {
    let (port, address) = listen(frontend).await;
    tokio::spawn(synod_etcd_server::serve_with(
        port,
        frontend.clone(),
        Limits::default(),
        Box::new(|routes, _, _| routes),
    ));
    address
}
