//! Clients that send requests to every node at a fixed rate, watch at every node, and record a history.
//!
//! # Invariants
//! No request is retried. A request is sent on time even if earlier ones wait, so that an outage is
//! measured at the resolution of the rate, not of the timeout.

mod node_client;
mod recorder;
mod watcher;

pub use node_client::find_leader;

use crate::{History, KEYS, Request, Revision, Rule, Topology, Violation};
use node_client::NodeClient;
use recorder::Recorder;
use std::sync::Arc;
use std::time::{Duration, Instant};
use synod_random::SplitMix64;
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout_at};

/// Requests of one run, after which the load ends. With the events of seven nodes, their history takes
/// about 400 MB.
pub const OPERATIONS_MAX: u64 = 1_000_000;

/// The time for all nodes to serve after the start and after the last fault, and again for their
/// watches to catch up: many elections, even on a busy machine.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// The pause before a client asks a node again.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// A running load. It needs a runtime of Tokio.
pub struct Load {
    nodes: Vec<NodeClient>,
    recorder: Arc<Recorder>,
    stop: oneshot::Sender<()>,
    requests: JoinHandle<()>,
    watchers: JoinSet<()>,
    /// For each watcher, its node and the last revision that it has passed.
    watched: Vec<(usize, watch::Receiver<Revision>)>,
}

impl Load {
    /// Waits until every endpoint serves, and then starts `rate` requests per second, which must not be
    /// zero. The cluster must have no keys of an earlier load.
    ///
    /// # Errors
    /// An endpoint is malformed or does not serve.
    pub async fn start(endpoints: &[String], rate: u32, seed: u64) -> Result<Self, String> {
        let nodes = endpoints.iter().enumerate().map(|(node, it)| NodeClient::new(node, it));
        let nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        let (unrecorded, deadline) = (Recorder::new(), Instant::now() + RECOVERY_TIMEOUT);
        for (node, endpoint) in nodes.iter().zip(endpoints) {
            let read = until_answered(node, &unrecorded, deadline, || Request::Range).await;
            read.ok_or_else(|| format!("{endpoint} does not serve"))?;
        }
        let (recorder, (stop, stopped)) = (Arc::new(Recorder::new()), oneshot::channel());
        let requests = tokio::spawn(send(nodes.clone(), recorder.clone(), rate, seed, stopped));
        let (watchers, watched) = (JoinSet::new(), Vec::new());
        let mut load = Self { nodes, recorder, stop, requests, watchers, watched };
        load.watch_at_every_node();
        Ok(load)
    }

    /// Returns the time from which those of the history count.
    #[must_use]
    pub fn began(&self) -> Instant {
        self.recorder.began
    }

    fn watch_at_every_node(&mut self) {
        for node in &self.nodes {
            let (passed, receiver) = watch::channel(0);
            self.watchers.spawn(watcher::follow(node.clone(), self.recorder.clone(), passed));
            self.watched.push((node.index, receiver));
        }
    }

    /// Ends the load on a cluster without faults. Every node must take a write, return all keys, and
    /// send the whole history to its old watch and to a new one; those that do not are violations.
    pub async fn finish(mut self) -> (History, Vec<Violation>) {
        // The load goes on until then, so that it measures the last outage.
        let recovered = write_and_read_everywhere(&self.nodes, &self.recorder).await;
        self.watch_at_every_node();
        drop(self.stop);
        self.requests.await.expect("the load does not panic");
        // Watches can show that a write is lost only if a later one exists.
        let last_write = match recovered {
            Ok(_) => write_and_read_everywhere(&self.nodes, &self.recorder).await,
            Err(late) => Err(late),
        };
        let late = match last_write {
            Ok(revision) => await_watchers(self.watched, revision).await,
            Err(late) => late,
        };
        self.watchers.shutdown().await;
        (self.recorder.take_history(), late)
    }
}

/// Sends requests to the nodes in turn until it is stopped, and waits for their outcomes. At most
/// `rate` times their timeout are in flight.
async fn send(
    nodes: Vec<NodeClient>,
    recorder: Arc<Recorder>,
    rate: u32,
    seed: u64,
    mut stopped: oneshot::Receiver<()>,
) {
    let (mut random, mut in_flight) = (SplitMix64::new(!seed), JoinSet::new());
    let mut ticks = interval(Duration::from_secs(1) / rate);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    for (_, node) in (0..OPERATIONS_MAX).zip(nodes.into_iter().cycle()) {
        tokio::select! {
            _ = ticks.tick() => {}
            _ = &mut stopped => break,
        }
        let (request, recorder) = (draw(&mut random, &recorder), recorder.clone());
        in_flight.spawn(async move { recorder.execute(&node, request).await });
        while in_flight.try_join_next().is_some() {}
    }
    in_flight.join_all().await;
}

/// Draws 40% puts, and 20% each of the other requests.
fn draw(random: &mut SplitMix64, recorder: &Recorder) -> Request {
    let key = random.below(KEYS as u64) as usize;
    match random.below(5) {
        0 => Request::Get { key },
        1 => Request::Range,
        2 => {
            let (expected, value) = (recorder.last_revision_of(key), recorder.new_value());
            Request::CompareAndSwap { key, expected, value }
        }
        _ => Request::Put { key, value: recorder.new_value() },
    }
}

/// Writes a key and reads all keys through every node. Returns the revision of the last write.
async fn write_and_read_everywhere(
    nodes: &[NodeClient],
    recorder: &Recorder,
) -> Result<Revision, Vec<Violation>> {
    let (mut last_write, mut late) = (0, Vec::new());
    let deadline = Instant::now() + RECOVERY_TIMEOUT;
    let put = || Request::Put { key: 0, value: recorder.new_value() };
    for node in nodes {
        let written = until_answered(node, recorder, deadline, put).await;
        let read = until_answered(node, recorder, deadline, || Request::Range).await;
        match written.zip(read) {
            Some((revision, _)) => last_write = revision,
            None => late.push(no_recovery(node.index, "did not serve a write and a read")),
        }
    }
    if late.is_empty() { Ok(last_write) } else { Err(late) }
}

/// Sends new requests until one has a response, and returns its revision. Sends at least one.
async fn until_answered(
    node: &NodeClient,
    recorder: &Recorder,
    deadline: Instant,
    new_request: impl Fn() -> Request,
) -> Option<Revision> {
    loop {
        let revision = recorder.execute(node, new_request()).await;
        if revision.is_some() || Instant::now() > deadline {
            return revision;
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn await_watchers(
    watched: Vec<(usize, watch::Receiver<Revision>)>,
    revision: Revision,
) -> Vec<Violation> {
    let deadline = (Instant::now() + RECOVERY_TIMEOUT).into();
    let mut late = Vec::new();
    for (node, mut passed) in watched {
        if timeout_at(deadline, passed.wait_for(|it| *it >= revision)).await.is_err() {
            late.push(no_recovery(
                node,
                &format!("sent no event of revision {revision} to a watch"),
            ));
        }
    }
    late
}

fn no_recovery(node: usize, what: &str) -> Violation {
    let (name, seconds) = (Topology::node_name(node), RECOVERY_TIMEOUT.as_secs());
    Rule::NoRecovery.broken(format!("{name} {what} within {seconds} s after the last fault"))
}
