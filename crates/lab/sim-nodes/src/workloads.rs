//! The workloads: what clients do all the time, and what they must see.

mod backups;
mod commits;
mod feeds;
mod files;
mod items;
mod keys;
mod leases;
mod locks;
mod messages;
mod registers;
mod rights;
pub(crate) mod sagas;
mod transfers;
mod watches;
mod znodes;

use crate::clients::Client;
use crate::failure::Attempt;
use crate::world::World;
use async_trait::async_trait;
use registers::Registers;
use std::rc::Rc;

#[async_trait(?Send)]
pub(crate) trait Workload {
    /// Creates what it needs. It is repeated until it succeeds.
    async fn prepare(&self, _client: &Client) -> Attempt {
        Ok(())
    }

    /// One name for each session.
    fn roles(&self) -> &'static [&'static str];

    /// Does some work of a session, and calls [`Client::succeeded`] after each success. It is called again and again.
    async fn work(&self, role: &str, client: &Client) -> Attempt;

    /// Reads all its data at the client's member, and checks all that it has seen. The sessions have stopped, but their last
    /// requests may still take effect.
    async fn check(&self, client: &Client) -> Attempt;
}

#[derive(Clone, Copy)]
pub(crate) struct WorkloadKind {
    pub(crate) name: &'static str,
    pub(crate) service: &'static str,
    pub(crate) new: fn(&World) -> Rc<dyn Workload>,
}

const fn kind(
    name: &'static str,
    service: &'static str,
    new: fn(&World) -> Rc<dyn Workload>,
) -> WorkloadKind {
    WorkloadKind { name, service, new }
}

pub(crate) const WORKLOADS: &[WorkloadKind] = &[
    kind("keys", "etcd", |_| Rc::new(Registers::new(keys::Keys::DEFAULT))),
    kind("key_space", "etcd", |_| Rc::new(Registers::new(keys::Keys::OF_TEAM))),
    kind("watches", "etcd", |_| Rc::new(watches::Watches::default())),
    kind("leases", "etcd", |_| Rc::new(leases::Leases)),
    kind("locks", "etcd", |_| Rc::new(locks::Locks::default())),
    kind("rights", "etcd", |_| Rc::new(rights::Rights::default())),
    kind("znodes", "zookeeper", |_| Rc::new(Registers::new(znodes::Znodes))),
    kind("ephemerals", "zookeeper", |_| Rc::new(znodes::Ephemerals)),
    kind("files", "files", |_| Rc::new(Registers::new(files::Files))),
    kind("messages", "streams", |_| Rc::new(messages::Messages::default())),
    kind("feeds", "streams", |_| Rc::new(feeds::Feeds::default())),
    kind("items", "tables", |_| Rc::new(Registers::new(items::Items))),
    kind("transfers", "tables", |_| Rc::new(transfers::Transfers)),
    kind("commits", "commits", |_| Rc::new(commits::Commits::default())),
    kind("sagas", "sagas", |_| Rc::new(sagas::Sagas::start())),
    kind("backups", "backups", |_| Rc::new(backups::Backups::start())),
];
