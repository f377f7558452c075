//! Starts a node and its client listeners, and stops them.

use crate::bound::Bound;
use crate::builtin_ca::{self, Certificates};
use crate::clients::{ClientPorts, Services, serve_clients};
use crate::compute::ComputeEngine;
use crate::exit::Failed;
use crate::files::stop_on_failure;
use crate::node_config::node_config;
use crate::node_facts::node_facts;
use crate::notify::print_state;
use crate::open_files::OpenFiles;
use crate::plan::Plan;
use crate::port_tls::PortTls;
use crate::restart::Restart;
use crate::threads::ServiceThreads;
use crate::{advertised, apply, audit, exit, root_password};
use futures::FutureExt;
use std::net::TcpListener;
use std::sync::Arc;
use synod_access::AccessControl;
use synod_cli::exit::Exit;
use synod_cli::signals::StopRequests;
use synod_frontend::{ClientPort, GRPC_PROTOCOL};
use synod_node::identity::IDENTITY_FILE;
use synod_node::{Node, NodeConfig, NodeHandle, StopReason};
use tracing::info;

/// Runs a node until it is asked to stop or fails.
pub(crate) async fn serve(plan: Plan) -> Result<(), Failed> {
    let (files, requests) = take_from_process(&plan)?;
    serve_until(plan, files, requests).await
}

/// Raises the process's limit of open files, and listens to its signals.
pub(crate) fn take_from_process(plan: &Plan) -> Result<(OpenFiles, StopRequests), Failed> {
    let requests = StopRequests::listen(plan.exit_with_stdin)
        .map_err(|error| Failed { exit: Exit::Other, text: format!("signals: {error}") })?;
    let files = OpenFiles::raise_limit().map_err(Failed::cannot_start)?;
    Ok((files, requests))
}

/// Like [`serve`], with what that takes from the process.
pub(crate) async fn serve_until(
    plan: Plan,
    files: OpenFiles,
    mut requests: StopRequests,
) -> Result<(), Failed> {
    let (config, peer_listeners, ports) = open_ports(&plan, files)?;
    info!(name = %plan.name, data = %plan.data_directory.display(), consensus = %config.consensus, "starting");
    let threads = ServiceThreads::for_files()?;
    let starting = Node::start(config, peer_listeners);
    let node = tokio::select! {
        started = starting => started.map_err(|error| Failed {
            exit: exit::of_start_error(&error),
            text: error.to_string(),
        })?,
        () = requests.next() => return Ok(()),
    };
    let handle = node.handle();
    // Until `follow_settings` has seen the cluster's settings.
    handle.host().config().data_limits.set_defaults_apply(false);
    let ended = serve_with_files(&plan, &handle, &threads, ports, &mut requests).await;
    drop(handle);
    node.stop().await;
    if requests.next_signal().now_or_never().is_some() {
        plan.restart.iter().for_each(Restart::cancel);
    }
    match ended? {
        StopReason::Requested => {
            info!("stopped");
            Ok(())
        }
        reason => Err(Failed { exit: exit::of_stop(&reason), text: reason.to_string() }),
    }
}

/// Runs the store of chunks and the compute engine for as long as clients are served.
async fn serve_with_files(
    plan: &Plan,
    node: &NodeHandle,
    threads: &ServiceThreads,
    ports: ClientPorts,
    requests: &mut StopRequests,
) -> Result<StopReason, Failed> {
    let audit = audit::open(&plan.data_directory);
    let access_control = AccessControl::new(Arc::new(node.clone()), plan.logins.clone(), audit);
    let service = plan
        .files
        .start(&plan.data_directory, &plan.settings, node, access_control.clone(), threads)
        .await?;
    let ended = async {
        let files = service.files();
        let tables = synod_table_server::Tables::new(
            &access_control,
            Arc::new(node.clone()),
            plan.settings.follow(|it| it.table_split_bytes),
        );
        let compute = ComputeEngine::start(plan, node, &access_control, &files, &tables)
            .map_err(Failed::cannot_start)?;
        let services = Services { access_control, compute: &compute, files, tables };
        let ended = tokio::select! {
            ended = serve_clients(plan, node, services, ports, requests) => ended,
            never = stop_on_failure(&service, node) => match never {},
        };
        compute.stop().await;
        ended
    }
    .await;
    service.stop().await;
    ended
}

/// Binds all ports. Returns the configuration of the node, its listeners for other nodes, and its ports for clients.
fn open_ports(
    plan: &Plan,
    files: OpenFiles,
) -> Result<(NodeConfig, Vec<TcpListener>, ClientPorts), Failed> {
    let root_password = match plan.root_password_file.as_deref().map(root_password::read) {
        // Once the node has data, it may not need the file any more.
        Some(Err(text)) if !plan.data_directory.join(IDENTITY_FILE).exists() => {
            return Err(Failed::cannot_start(text));
        }
        password => password,
    };
    let declaration = apply::read(plan.declaration_file.as_deref())?;
    let client = Bound::bind_all("listen-client-urls", &plan.listen_client)?;
    let peer = Bound::bind_all("listen-peer-urls", &plan.listen_peer)?;
    let http = Bound::bind_all("listen-client-http-urls", &plan.listen_client_http)?;
    let metrics = Bound::bind_all("listen-metrics-urls", &plan.listen_metrics)?;
    let bound = plan.protocols.iter().map(|it| Bound::bind_all(it.flag, &it.urls));
    let bound = bound.collect::<Result<Vec<_>, _>>()?;
    if plan.has_own_process() {
        print_state("listening", &client.urls, &peer.urls);
    }
    let renewer = builtin_ca::renew(plan)?;
    let tls = PortTls::load(plan)?.with_builtin_ca(renewer.as_ref());
    let descriptors = files.of_clients();
    let advertised = advertised::protocol_ports(plan, &client.urls, &bound);
    let (mut protocols, counters) = (Vec::new(), tls.metrics());
    let behind_proxies = |ports: Vec<ClientPort>| {
        ports.into_iter().map(|port| port.with_proxies(plan.trusted_proxies.clone()))
    };
    let mut config = node_config(plan, &client.urls, &peer.urls)?;
    let connections = config.memory.connections.clone();
    let accounted = |ports, protocol| {
        let ports = behind_proxies(ports).map(|port| port.with_memory(connections.clone()));
        Vec::from_iter(ports.map(|port| port.with_accounting(counters.accounting(), protocol)))
    };
    for (planned, bound) in plan.protocols.iter().zip(bound) {
        let tls = if planned.is_among(&plan.waived_ports) { &tls.anonymous } else { &tls.client };
        let ports = accounted(bound.into_ports(tls.as_ref(), descriptors)?, planned.name());
        protocols.push(planned.protocol.open(ports));
    }
    config.peer_tls = tls.peer.clone();
    config.engine_open_files = files.of_engine();
    let client_urls = client.urls.clone();
    let facts = node_facts(plan, &tls, &advertised);
    let mut api = client.into_ports(tls.client.as_ref(), descriptors)?;
    api.extend(http.into_ports(tls.client.as_ref(), descriptors)?);
    let metrics = metrics.into_ports(tls.client.as_ref(), descriptors.for_monitoring())?;
    let ports = ClientPorts {
        api: accounted(api, GRPC_PROTOCOL),
        metrics: behind_proxies(metrics).collect(),
        protocols,
        advertised,
        certificates: Certificates::of(plan, renewer, &tls, &config),
        counters,
        facts,
        sagas: plan.sagas.options(&plan.settings, descriptors)?,
        tls: tls.client,
        anonymous_tls: tls.anonymous,
        descriptors,
        root_password,
        declaration,
        client_urls,
        peer_urls: peer.urls,
    };
    Ok((config, peer.listeners.into_iter().map(|(listener, _)| listener).collect(), ports))
}
