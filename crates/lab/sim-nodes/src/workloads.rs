//! The workloads: what clients do all the time, and what they must see.

pub(crate) mod backups;
mod commits;
mod consumer_groups;
mod feeds;
mod files;
mod items;
mod kafka_transactions;
mod keys;
mod leases;
mod locks;
mod messages;
mod plain_messages;
mod recreation;
mod registers;
mod rights;
pub(crate) mod sagas;
mod table_streams;
mod transfers;
mod watches;
mod znodes;

use crate::checks::{History, State};
use crate::clients::Client;
use crate::failure::Attempt;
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

    /// Whether it keeps creating groups, which it cannot while one of three members is down.
    fn creates_groups(&self) -> bool {
        false
    }

    /// Does some work of a session, and calls [`Client::succeeded`] after each success. It is called again and again.
    async fn work(&self, role: &str, client: &Client) -> Attempt;

    /// Reads all its data at the client's member, and checks all that it has seen. The sessions have stopped, but their last
    /// requests may still take effect.
    async fn check(&self, client: &Client) -> Attempt {
        let history = self.history().expect("a workload without a history has a check of its own");
        history.read_all_and_check(client, self.state(client)).await
    }

    /// The writes and reads of its registers, if it has any. Restored backups are checked against that, too.
    fn history(&self) -> Option<&History> {
        None
    }

    /// Reads all its registers.
    async fn state(&self, _client: &Client) -> Attempt<State> {
        Ok(State::new())
    }
}

#[derive(Clone, Copy)]
pub(crate) struct WorkloadKind {
    pub(crate) name: &'static str,
    pub(crate) service: &'static str,
    pub(crate) new: fn() -> Rc<dyn Workload>,
}

const fn kind(
    name: &'static str,
    service: &'static str,
    new: fn() -> Rc<dyn Workload>,
) -> WorkloadKind {
    WorkloadKind { name, service, new }
}

pub(crate) const WORKLOADS: &[WorkloadKind] = &[
    kind("keys", "etcd", || Rc::new(Registers::new(keys::Keys::DEFAULT))),
    kind("key_space", "etcd", || Rc::new(Registers::new(keys::Keys::OF_TEAM))),
    kind("watches", "etcd", || Rc::new(watches::Watches::default())),
    kind("leases", "etcd", || Rc::new(leases::Leases)),
    kind("locks", "etcd", || Rc::new(locks::Locks::default())),
    kind("rights", "etcd", || Rc::new(rights::Rights::default())),
    kind("znodes", "zookeeper", || Rc::new(Registers::new(znodes::Znodes))),
    kind("ephemerals", "zookeeper", || Rc::new(znodes::Ephemerals)),
    kind("files", "files", || Rc::new(Registers::new(files::Files))),
    kind("messages", "streams", || Rc::new(messages::Messages::default())),
    kind("plain_messages", "streams", || Rc::new(plain_messages::PlainMessages::default())),
    kind("kafka_transactions", "streams", || {
        Rc::new(kafka_transactions::KafkaTransactions::default())
    }),
    kind("consumer_groups", "streams", || Rc::new(consumer_groups::ConsumerGroups::default())),
    kind("feeds", "streams", || Rc::new(feeds::Feeds::default())),
    kind("items", "tables", || Rc::new(Registers::new(items::Items))),
    kind("transfers", "tables", || Rc::new(transfers::Transfers::default())),
    kind("table_streams", "tables", || Rc::new(table_streams::TableStreams::default())),
    kind("recreation", "tables", || Rc::new(recreation::Recreation::default())),
    kind("commits", "commits", || Rc::new(commits::Commits::default())),
    kind("sagas", "sagas", || Rc::new(sagas::Sagas::start())),
    kind("backups", "backups", || Rc::new(backups::Backups::start())),
];
