//! Services with their servers and proxies.

use super::key_space::{Snapshot, read, until_full, with_prefix};
use super::leases;
use crate::limits::{PAGE_BYTES_MAX, PAGE_ROWS_MAX};
use crate::problem::Problem;
use crate::query::Link;
use crate::shell;
use crate::view::{Cell, Page, Search, Section, Tone};
use crate::visitor::{Visitor, answer};
use bytes::Bytes;
use std::ops::ControlFlow;
use synod_api::synod::cluster::v1::cluster_client::ClusterClient;
use synod_api::synod::cluster::v1::{Node, NodesRequest};
use synod_client::Instance;
use synod_mvcc::{KeyRange, KeyValue, znode_path};

pub(crate) async fn show(visitor: Visitor) -> Result<Page, Problem> {
    let page = read(visitor.clone(), |visitor, snapshot| {
        let name = visitor.query.text("name");
        let (rows, next) =
            if name.is_empty() { all(visitor, snapshot) } else { named(visitor, snapshot, &name) }?;
        let last = if name.is_empty() { Vec::new() } else { shell::name(&name) };
        let prefix = if name.is_empty() { String::new() } else { format!("{name}/") };
        let shows_all = snapshot.reader.shows(&with_prefix(&prefix.into()));
        let section = Section::new("servers", "Servers")
            .search(Search::new("services", "The service with the name", "name", name.as_bytes()))
            .table(
                &["Service", "Address", "Weight", "Lease"],
                rows,
                "No server is registered here.",
            )
            .next("Next page", next)
            .command_if(shows_all, visitor.command(&["service", "list"], last));
        Ok(Page::new("services", "Services").with(section))
    });
    let page = page.await?;
    if visitor.is_at_team() {
        return Ok(page);
    }
    let nodes = answer(ClusterClient::new(visitor.channel()).nodes(NodesRequest {})).await;
    let name = visitor.query.text("name");
    let proxies = Section::new("proxies", "Proxies").of(nodes, |section, nodes| {
        let is_shown =
            |node: &Node| !node.service.is_empty() && (name.is_empty() || node.service == name);
        let rows = nodes.nodes.into_iter().filter(is_shown).map(proxy);
        section.table(
            &["Service", "Proxy", "State", "Version", "Servers that it leaves out"],
            rows,
            "No proxy reports to the cluster.",
        )
    });
    Ok(page.with(proxies.command(visitor.command(&["cluster", "nodes"], Vec::new()))))
}

type Listed = (Vec<Vec<Cell>>, Option<Link>);

fn link(service: &str) -> Link {
    Link::to("services").with("name", service)
}

fn server(found: &KeyValue) -> Option<(String, Vec<Cell>)> {
    let (service, instance) = Instance::of_key(&found.key, &found.value)?;
    let row = vec![
        Cell::data(&service).link(link(&service)),
        Cell::data(&instance.address),
        Cell::number(instance.weight),
        leases::cell(found.lease),
    ];
    Some((service, row))
}

/// The servers of all services, which are found by their leases.
fn all(visitor: &Visitor, snapshot: &Snapshot) -> Result<Listed, Problem> {
    let (mut servers, mut bytes) = (Vec::new(), 0);
    let next = snapshot.scan_leases(visitor.query.number("from")?, |_, keys| {
        for key in keys.iter().filter(|key| key.contains(&b'/') && znode_path(key).is_none()) {
            let found = snapshot.get(key, snapshot.reader.revision())?;
            servers.extend(found.as_ref().and_then(server));
            bytes += found.map_or(0, |found| found.value.len());
            if bytes >= PAGE_BYTES_MAX {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(until_full(servers.len()))
    })?;
    servers.sort_by(|one, other| one.0.cmp(&other.0));
    Ok((servers.into_iter().map(|it| it.1).collect(), leases::next_page("services", next)))
}

fn named(visitor: &Visitor, snapshot: &Snapshot, name: &str) -> Result<Listed, Problem> {
    let all = with_prefix(&Bytes::from(format!("{name}/")));
    let start =
        KeyRange::below(&visitor.query.key("after", snapshot)?).start.max(all.start.clone());
    let (keys, more) =
        snapshot.keys(&KeyRange { start, ..all }, PAGE_ROWS_MAX as u64, PAGE_BYTES_MAX)?;
    let rows = keys.iter().filter_map(server).filter(|it| it.0 == name).map(|it| it.1).collect();
    Ok((rows, keys.last().filter(|_| more).map(|last| link(name).with_key("after", &last.key))))
}

fn proxy(node: Node) -> Vec<Cell> {
    vec![
        Cell::data(&node.service).link(link(&node.service)),
        Cell::data(&node.name),
        if node.is_alive {
            Cell::plain("up").tone(Tone::Good)
        } else {
            Cell::plain("silent").tone(Tone::Bad)
        },
        Cell::data(&node.release),
        Cell::names(&node.unreached),
    ]
}
