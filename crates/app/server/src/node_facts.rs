//! What a node tells `synod doctor` of its settings.

use crate::plan::Plan;
use crate::port_tls::PortTls;
use synod_admin_server::{NodeFacts, ProtocolPorts};

pub(crate) fn node_facts(plan: &Plan, tls: &PortTls, advertised: &ProtocolPorts) -> NodeFacts {
    NodeFacts {
        data_directory: plan.data_directory.clone(),
        log_directory: plan.data_directory.join(synod_node::paths::LOG_DIRECTORY),
        election_timeout: plan.timing.election_timeout,
        certificates: Box::new(tls.expiries()),
        settings: settings(plan, tls),
        flags: plan.applied.flags.clone(),
        ports: advertised.ports.clone(),
    }
}

/// They go into bug reports. So each is listed here, and none is a path, an address, a token or a password.
fn settings(plan: &Plan, tls: &PortTls) -> Vec<(&'static str, String)> {
    let reserve =
        |bytes: Option<u64>| bytes.map_or("default".to_owned(), |bytes| bytes.to_string());
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let protocols: Vec<_> = plan.protocols.iter().map(|offer| offer.flag).collect();
    vec![
        ("release", env!("CARGO_PKG_VERSION").to_owned()),
        ("architecture", std::env::consts::ARCH.to_owned()),
        ("cores", cores.to_string()),
        ("client-tls", tls.client.is_some().to_string()),
        ("peer-tls", tls.peer.is_some().to_string()),
        ("other-ports", protocols.join(",")),
        ("zone", plan.place.zone.clone()),
        ("capacity", plan.place.capacity.to_string()),
        ("heartbeat-interval", plan.timing.heartbeat_interval.as_millis().to_string()),
        ("election-timeout", plan.timing.election_timeout.as_millis().to_string()),
        ("files-reserve-bytes", reserve(plan.files.files_reserve_bytes)),
        ("streams-reserve-bytes", reserve(plan.stream_limits.reserve_bytes)),
        ("services-reserve-bytes", reserve(plan.services_reserve_bytes)),
        ("bulk-share-min", plan.pacing.share_percent_min.to_string()),
        ("write-latency-target", format!("{:?}", plan.pacing.latency_target)),
        ("memory-bytes", plan.memory.bytes().to_string()),
        ("cache-bytes", plan.tuning.cache_bytes.to_string()),
        ("compression", format!("{:?}", plan.tuning.compression).to_lowercase()),
        ("apply-threads", plan.tuning.apply_threads.to_string()),
        ("batch-bytes", plan.tuning.batch_bytes.to_string()),
        ("flush-bytes", plan.tuning.flush_bytes.to_string()),
        ("max-request-bytes", plan.limits.request_bytes_max.to_string()),
        ("max-txn-ops", plan.limits.txn_operations_max.to_string()),
        ("repair-after", format!("{:?}", plan.repair_after)),
        ("relay-policy", plan.relay_policy.to_string()),
    ]
}
