//! What a node tells `synod doctor` of its settings.

use crate::plan::Plan;
use crate::port_tls::PortTls;
use crate::settings::ClusterSettings;
use std::time::Duration;
use synod_admin_server::{AlertOptions, NodeFacts, ProtocolPorts};

pub(crate) fn node_facts(plan: &Plan, tls: &PortTls, advertised: &ProtocolPorts) -> NodeFacts {
    let fixed = settings(plan, tls);
    NodeFacts {
        data_directory: plan.data_directory.clone(),
        log_directory: plan.data_directory.join(synod_node::paths::LOG_DIRECTORY),
        election_timeout: plan.timing.election_timeout,
        certificates: Box::new(tls.expiries()),
        settings: plan.settings.follow(move |it| [fixed.as_slice(), &shared_settings(it)].concat()),
        alerts: plan.settings.follow(alerts),
        flags: plan.own_settings.report(),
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
        ("streams-reserve-bytes", reserve(plan.streams_reserve_bytes)),
        ("services-reserve-bytes", reserve(plan.services_reserve_bytes)),
        ("bulk-share-min", plan.pacing.share_percent_min.to_string()),
        ("write-latency-target", format!("{:?}", plan.pacing.latency_target)),
        ("memory-bytes", plan.memory.bytes().to_string()),
        ("cache-bytes", plan.tuning.cache_bytes.to_string()),
        ("compression", format!("{:?}", plan.tuning.compression).to_lowercase()),
        ("apply-threads", plan.tuning.apply_threads.to_string()),
        ("batch-bytes", plan.tuning.batch_bytes.to_string()),
        ("flush-bytes", plan.tuning.flush_bytes.to_string()),
        ("relay-policy", plan.relay_policy.to_string()),
    ]
}

/// Like [`settings`], for those that change while the node runs.
fn shared_settings(settings: &ClusterSettings) -> [(&'static str, String); 3] {
    [
        ("max-request-bytes", settings.max_request_bytes.to_string()),
        ("max-txn-ops", settings.max_txn_ops.to_string()),
        ("repair-after", format!("{:?}", settings.repair_after)),
    ]
}

fn alerts(settings: &ClusterSettings) -> AlertOptions {
    AlertOptions {
        webhook: settings.alert_webhook.clone(),
        heartbeat_url: settings.heartbeat_url.clone(),
        delay: Duration::from_secs(settings.alert_after_seconds.into()),
        probes_ports: settings.probe_ports,
        service_name: settings.service_name.clone(),
    }
}
