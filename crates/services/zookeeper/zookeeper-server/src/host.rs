//! Gathers what monitors read about the process and the cluster.

use crate::line::Line;
use crate::node::{Node, unreadable};
use crate::server::Shared;
use hyper::Uri;
use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
use std::fs;
use std::net::SocketAddr;
use synod_access::{AuditedRequest, Credentials, Failure};
use synod_mvcc::ReadError;
use synod_zookeeper_rules::Hub;
use synod_zookeeper_rules::monitor::{Host, Member, Process, Reply, Server, TraceMask};

pub(crate) fn process(port: Option<u16>, secure_port: Option<u16>, data: String) -> Process {
    let system = rustix::system::uname();
    Process {
        port,
        secure_port,
        data_directory: data,
        host_name: system.nodename().to_string_lossy().into_owned(),
        os_version: system.release().to_string_lossy().into_owned(),
        trace_mask: TraceMask::default(),
    }
}

/// Asks the node about itself for a monitor's command; `None` if it does not serve. Connections to other members and
/// file descriptors are only counted if the command `counts` them, because that takes time.
pub(crate) async fn ask(
    shared: &Shared,
    (asker, command): (SocketAddr, &str),
    counts: bool,
    answer: impl FnOnce(&Server<'_, Mutex<Hub<Line>>>) -> Result<Reply<String>, ReadError>,
) -> Result<Option<String>, Failure> {
    let Some(node) = shared.serving() else { return Ok(None) };
    let reader = node.with_hub(|hub, reader| {
        hub.advance(reader);
        reader.clone()
    });
    let reader = &match reader.await {
        Ok(reader) => reader,
        Err(failure @ Failure::Fatal(_)) => return Err(failure),
        Err(_) => return Ok(None),
    };
    let Some(host) = &host(node, counts).await else { return Ok(None) };
    let (hub, options, process) = (&node.hub, &node.options.get(), &shared.process);
    match answer(&Server { hub, reader, options, process, host }).map_err(unreadable)? {
        Reply::Done(text) => Ok(Some(text)),
        Reply::Refused(text) => {
            let request = AuditedRequest::new(
                Some(asker.ip()),
                format!("zookeeper/{command}"),
                String::new(),
            );
            let nobody = node.access_control.admit(node.context.clone(), Credentials::default());
            nobody.for_request(request).refuse();
            Ok(Some(text))
        }
    }
}

/// `None` if this node is no member.
async fn host(node: &Node, counts: bool) -> Option<Host> {
    let (own, leadership) = (node.access.identity().member_id, node.access.leadership());
    let mut members = node.access.members();
    // Every member numbers them alike.
    members.sort_by(|a, b| (&a.name, a.id).cmp(&(&b.name, b.id)));
    let position = |id| members.iter().position(|member| member.id == id);
    let mut connected = Vec::new();
    if counts
        && leadership.leader == Some(own)
        && let Ok(versions) = node.access.cluster_versions().await
    {
        connected
            .extend(versions.members.iter().filter(|it| it.supported.is_some()).map(|it| it.id));
    }
    let member = |member: &synod_access::Member| {
        let url = member.peer_urls.first().and_then(|url| url.parse::<Uri>().ok());
        Member {
            host: url.as_ref().and_then(Uri::host).unwrap_or_default().to_owned(),
            port: url.as_ref().and_then(Uri::port_u16).unwrap_or_default(),
            votes: !member.learner,
            is_connected: connected.contains(&member.id),
        }
    };
    Some(Host {
        members: members.iter().map(member).collect(),
        own: position(own)?,
        leader: leadership.leader.and_then(position),
        term: leadership.term,
        is_open: !node.access.checks_rights(),
        data_bytes: node.access.status().database_bytes,
        descriptors: counts.then(descriptors).flatten(),
        uptime: node.uptime(),
        term_uptime: node.term_uptime(),
        moment: node.moment(),
    })
}

/// How many file descriptors are open, and how many may be.
fn descriptors() -> Option<(u64, u64)> {
    let open = fs::read_dir("/dev/fd").ok()?.count();
    Some((open as u64, getrlimit(Resource::Nofile).current?))
}
