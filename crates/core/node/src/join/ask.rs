//! The side of the node that wants to join.

use super::message::{JoinAnswer, JoinRequest, invalid};
use crate::bootstrap::BootstrapRecord;
use crate::cluster_version::ClusterVersion;
use crate::config::{JoinTarget, NodeConfig};
use crate::error::StartErrorCause;
use crate::identity::IdentityFile;
use crate::limits::{JOIN_MESSAGE_BYTES_MAX, JOIN_RETRY_DELAY, JOIN_TIMEOUT};
use crate::message::{receive, send};
use crate::roster::host_port;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use synod_consensus::{GroupId, Protocol, StoreId};
use synod_group_host::paths::LOG_DIRECTORY;
use synod_group_host::random;
use synod_storage::{DirectoryLock, Disk, RealDisk};
use synod_transport::{
    ClusterId, Hello, LocalPeer, PROTOCOL_VERSION, PeerAddress, Refusal, Service, Transport,
    token_hash,
};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

/// Makes the data directory, which belongs to no cluster yet, that of a new member. Asks until a
/// member knows whether there is a place for this node.
pub(crate) async fn join(config: &NodeConfig) -> Result<(), StartErrorCause> {
    let root = &config.data_directory;
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(root).map_err(StartErrorCause::Directory)?);
    let _lock = DirectoryLock::acquire(root).map_err(StartErrorCause::Lock)?;
    let draw = StoreId(random::draw().map_err(StartErrorCause::System)?);
    let started = IdentityFile::start(Arc::clone(&disk), &config.name, config.consensus, draw);
    let mut identity = started.map_err(StartErrorCause::Identity)?;
    if identity.identity().bootstrap.is_some() {
        // Another process made it a member before this one had the lock.
        return Ok(());
    }
    let newcomer = Newcomer::new(config, identity.identity().store);
    let request = JoinRequest {
        name: config.name.clone(),
        peer_urls: config.peer_urls.clone(),
        draw: identity.identity().store.0,
        token: config.join.as_ref().and_then(|target| target.token.clone()).unwrap_or_default(),
    };
    let seed = random::draw().map_err(StartErrorCause::System)?;
    let transport = Transport::start(newcomer, Vec::new(), config.peer_tls.clone(), seed);
    transport.set_peers(&known_members(config));
    let answer = ask_all(&transport, &request).await;
    transport.close();
    let (store, version, record) = match answer {
        JoinAnswer::Joined { store, version, record } => (store, version, record),
        JoinAnswer::Refused(text) | JoinAnswer::TryAgain(text) => {
            return Err(StartErrorCause::CannotJoin(text));
        }
    };
    // The log has the number that was drawn in its header, and nothing else.
    remove_log(disk.as_ref()).map_err(StartErrorCause::Directory)?;
    identity.save_joined(store, &record, version).map_err(StartErrorCause::Identity)?;
    info!(cluster = %record.cluster, %store, "this node is a member now");
    Ok(())
}

/// Whether the data directory belongs to no cluster yet.
pub(crate) fn is_newcomer(config: &NodeConfig) -> Result<bool, StartErrorCause> {
    let disk = RealDisk::open(&config.data_directory).map_err(StartErrorCause::Directory)?;
    let identity = IdentityFile::peek(&disk).map_err(StartErrorCause::Identity)?;
    Ok(identity.is_none_or(|identity| identity.bootstrap.is_none()))
}

fn known_members(config: &NodeConfig) -> Vec<PeerAddress> {
    if let Some(JoinTarget { addresses, .. }) = &config.join {
        let addresses = addresses.iter().map(|address| host_port(address)).collect();
        return vec![PeerAddress { name: String::new(), addresses }];
    }
    let others = config.initial_cluster.iter().filter(|(name, _)| **name != config.name);
    let address = |(name, url): (&String, &String)| PeerAddress {
        name: name.clone(),
        addresses: vec![host_port(url)],
    };
    others.map(address).collect()
}

/// Asks one member after the other until one knows the answer.
async fn ask_all(transport: &Transport<Newcomer>, request: &JoinRequest) -> JoinAnswer {
    let mut reported = BTreeSet::new();
    loop {
        for member in transport.local().members() {
            let problem = match timeout(JOIN_TIMEOUT, ask(transport, member, request)).await {
                Ok(Ok(JoinAnswer::TryAgain(text))) => text,
                Ok(Ok(answer)) => return answer,
                Ok(Err(error)) => error.to_string(),
                Err(_) => "no answer in time".to_owned(),
            };
            if reported.insert(problem.clone()) {
                warn!(member = %member.store, "cannot join yet: {problem}");
            }
        }
        sleep(JOIN_RETRY_DELAY).await;
    }
}

async fn ask(
    transport: &Transport<Newcomer>,
    member: Member,
    request: &JoinRequest,
) -> io::Result<JoinAnswer> {
    // The response has the version, too, but this node is a member by then.
    if member.may_be_below_minimum && transport.admits_older_protocol(member.store).await? {
        return Ok(JoinAnswer::Refused(format!(
            "its version is below {}, which this release needs. Run `synod cluster upgrade` with the \
             release of its members, and start this node again",
            ClusterVersion::MIN.number()
        )));
    }
    let mut stream = transport.open_stream(member.store, Service::JOIN).await?;
    send(&mut stream, &request.encode()).await?;
    JoinAnswer::decode(receive(&mut stream, JOIN_MESSAGE_BYTES_MAX).await?).map_err(invalid)
}

fn remove_log(disk: &dyn Disk) -> io::Result<()> {
    let files = match disk.list(LOG_DIRECTORY) {
        // The node has not got that far yet.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        files => files?,
    };
    for file in files {
        disk.remove(&format!("{LOG_DIRECTORY}/{file}"))?;
    }
    disk.sync_directory(LOG_DIRECTORY)
}

/// A member that a [`Newcomer`] has met.
#[derive(Clone, Copy)]
struct Member {
    store: StoreId,
    /// It runs the previous release, in a cluster that began below [`ClusterVersion::MIN`].
    may_be_below_minimum: bool,
}

impl Member {
    fn of(hello: &Hello) -> Self {
        let record = hello.founding.clone().and_then(|raw| BootstrapRecord::decode(raw).ok());
        let began_below = record.is_none_or(|record| record.cluster_version < ClusterVersion::MIN);
        let may_be_below_minimum = began_below && hello.version < PROTOCOL_VERSION;
        Self { store: hello.store, may_be_below_minimum }
    }
}

/// A node that is no member yet, for the transport.
struct Newcomer {
    name: String,
    token_hash: u64,
    consensus: Protocol,
    draw: StoreId,
    members: Mutex<BTreeMap<String, Member>>,
}

impl Newcomer {
    fn new(config: &NodeConfig, draw: StoreId) -> Self {
        Self {
            name: config.name.clone(),
            token_hash: token_hash(&config.cluster_token),
            consensus: config.consensus,
            draw,
            members: Mutex::default(),
        }
    }

    /// The members that were met.
    fn members(&self) -> Vec<Member> {
        self.members.lock().values().copied().collect()
    }
}

impl LocalPeer for Newcomer {
    fn hello(&self) -> Hello {
        Hello {
            version: PROTOCOL_VERSION,
            cluster: ClusterId::NONE,
            token_hash: self.token_hash,
            consensus: self.consensus,
            store: self.draw,
            name: self.name.clone(),
            incarnation: 1,
            founding: None,
            joining: true,
            starts: Vec::new(),
            peer_urls: Vec::new(),
        }
    }

    fn admit(&self, _dialled: Option<&str>, peer: &Hello) -> Result<(), Refusal> {
        if peer.cluster == ClusterId::NONE {
            return Err(Refusal::joining(&peer.name, peer.cluster));
        }
        let mut members = self.members.lock();
        members.insert(peer.name.clone(), Member::of(peer));
        Ok(())
    }

    /// The transport logs it. A member that works may know better.
    fn refused_by(&self, _name: &str, _refusal: &Refusal) {}

    fn deliver(&self, _from: StoreId, _group: GroupId, _body: Bytes) {}
}
