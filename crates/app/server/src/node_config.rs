//! Turns the plan into the configuration of the node.

use crate::data_limits;
use crate::exit::Failed;
use crate::plan::Plan;
use crate::services::declarations;
use std::path::PathBuf;
use synod_access::ClusterKind;
use synod_cli::exit::Exit;
use synod_consensus::Protocol;
use synod_node::identity::{IDENTITY_FILE, IdentityFile};
use synod_node::{JoinTarget, NodeConfig, StreamLimits};
use synod_storage::RealDisk;

/// The applied log and each cache of a group in a cluster for tests. They reach their final size within simulated weeks, so
/// whatever grows after that is a leak.
const TEST_BUFFER_BYTES: usize = 16 << 10;

/// `client` and `peer` are the URLs that were bound.
pub(crate) fn node_config(
    plan: &Plan,
    client: &[String],
    peer: &[String],
) -> Result<NodeConfig, Failed> {
    let or_else = |given: &[String], bound: &[String]| {
        if given.is_empty() { bound.to_vec() } else { given.to_vec() }
    };
    let peer_urls = or_else(&plan.advertise_peer, peer);
    let mut initial_cluster = plan.initial_cluster.clone();
    if initial_cluster.is_empty() {
        initial_cluster.insert(plan.name.clone(), peer_urls[0].clone());
    }
    let mut defaults =
        NodeConfig::new(&plan.name, &plan.data_directory, &declarations(&plan.services))
            .within(plan.memory);
    if plan.test_cluster {
        defaults.founding_kind = ClusterKind::Test;
        (defaults.trailing_bytes, defaults.log_memory_bytes) =
            (TEST_BUFFER_BYTES, TEST_BUFFER_BYTES);
        defaults.segment_bytes = 16 * TEST_BUFFER_BYTES as u64;
        defaults.key_space.recent_events_bytes_max = TEST_BUFFER_BYTES;
        defaults.key_space.value_cache_bytes_max = TEST_BUFFER_BYTES;
        defaults.key_space.znode_cache_bytes_max = TEST_BUFFER_BYTES;
    }
    let (at_start, reserve_bytes) = (plan.settings.current(), plan.streams_reserve_bytes);
    Ok(NodeConfig {
        consensus: consensus_of(plan)?,
        initial_cluster,
        may_bootstrap: plan.may_bootstrap,
        auto_upgrade: plan.auto_upgrade,
        join: join_target(plan)?,
        force_new_cluster: plan.force_new_cluster,
        cluster_token: plan.cluster_token.clone(),
        peer_urls,
        client_urls: or_else(&plan.advertise_client, client),
        key_space_host: plan.key_space_host.clone(),
        key_space_listen_hosts: plan.listen_key_spaces.iter().map(|it| it.host.clone()).collect(),
        place: plan.place.clone(),
        repair_after: plan.settings.follow(|it| it.repair_after),
        relay_policy: plan.relay_policy,
        quota_bytes: data_limits::quota_bytes(&at_start, None),
        streams: plan.settings.follow(move |it| StreamLimits {
            quota_bytes: Some(it.streams_quota_bytes).filter(|bytes| *bytes > 0),
            reserve_bytes,
        }),
        services_reserve_bytes: plan.services_reserve_bytes,
        pacing: plan.pacing,
        tuning: plan.tuning,
        auto_compaction: data_limits::history(&at_start, false),
        journal: plan.journal.clone(),
        release: synod_etcd_server::published_release(env!("CARGO_PKG_VERSION")),
        election_timeout: plan.timing.election_timeout,
        heartbeat_interval: plan.timing.heartbeat_interval,
        request_timeout: defaults.request_timeout.max(plan.timing.leader_wait()),
        ..defaults
    })
}

/// Reads the join token. A node that is a member does not need it any more, so it may be gone.
fn join_target(plan: &Plan) -> Result<Option<JoinTarget>, Failed> {
    let Some(address) = &plan.join else { return Ok(None) };
    let read = |file: &PathBuf| match synod_text::read_secret(file) {
        Ok(text) => Ok(Some(text.trim().to_owned())),
        Err(_) if plan.data_directory.join(IDENTITY_FILE).exists() => Ok(None),
        Err(error) => Err(Failed {
            exit: Exit::CannotStart,
            text: format!("--token-file: cannot read {}: {error}", file.display()),
        }),
    };
    let token = plan.token_file.as_ref().map(read).transpose()?.flatten();
    Ok(Some(JoinTarget { addresses: vec![address.clone()], token }))
}

/// Returns the protocol of the flag, else that of the data directory, else the default.
fn consensus_of(plan: &Plan) -> Result<Protocol, Failed> {
    if let Some(protocol) = plan.consensus {
        return Ok(protocol);
    }
    if !plan.data_directory.is_dir() {
        return Ok(Protocol::default());
    }
    let directory = plan.data_directory.display();
    let failed = |exit, error: &dyn std::fmt::Display| Failed {
        exit,
        text: format!("the data directory {directory}: {error}"),
    };
    let disk =
        RealDisk::open(&plan.data_directory).map_err(|error| failed(Exit::CannotStart, &error))?;
    let identity = IdentityFile::peek(&disk).map_err(|error| failed(Exit::Data, &error))?;
    Ok(identity.map_or(Protocol::default(), |identity| identity.consensus))
}
