//! Measures the cost of one operation, of concurrent ones, and of an idle cluster.

use super::operation::{Operation, Receiver, grant, is_done};
use crate::history::ClientRequest;
use crate::network::{LinkFaults, StoreIndex};
use crate::scenario::{InjectedFault, Scenario};
use crate::sim::Sim;
use crate::time::{MILLISECOND, Micros, SECOND};
use crate::violation::{Property, Violation};
use std::time::Duration;
use synod_consensus::{GroupId, Protocol};

/// Delay of every message, in microseconds. Syncs (20) and applying (1 per entry) are negligible
/// next to it.
const MESSAGE_DELAY: u64 = MILLISECOND;
/// Time within which all effects of a request end, in microseconds.
const WINDOW: u64 = 20 * MESSAGE_DELAY;
/// Election timeout while operations are measured: so long that heartbeats rarely interfere.
const RARE_ELECTIONS: Duration = Duration::from_secs(10);
/// Default election timeout of a node, which sends heartbeats five times as often.
const USUAL_ELECTIONS: Duration = Duration::from_millis(500);
/// Number of election timeouts that suffice to elect a leader, even after split votes.
const ELECTIONS_MAX: u64 = 20;
/// Number of keys written through each store beforehand, so that log positions and sequences are
/// encoded in two bytes, like the next 16,000.
const WARM_UP: u64 = 150;
/// Index of the client that sends the requests.
const CLIENT: usize = usize::MAX - 3;

/// Cost of an operation, summed over all three stores.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Cost {
    /// Messages between stores.
    pub messages: u64,
    /// Encoded size of the messages, in bytes.
    pub message_bytes: u64,
    /// Log syncs.
    pub syncs: u64,
    /// Bytes written to logs.
    pub log_bytes: u64,
    /// Payload bytes that stores copied, except for encoding.
    pub copied_bytes: u64,
    /// Network delays between the request and the last response: two are a round trip.
    pub delays: u64,
}

/// Cost of a cluster without requests.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Idle {
    /// Cost of all groups in [`Idle::SECONDS`]. There are no requests, so `delays` is zero.
    pub cost: Cost,
    /// Number of groups.
    pub groups: u64,
}

impl Idle {
    /// Duration of the measurement.
    pub const SECONDS: u64 = 10;
}

/// Returns the cost of `count` operations that reach a store at the same time.
///
/// # Errors
/// Returns the first violated property. An operation that does not succeed is a violation, too.
pub fn operation_cost(
    protocol: Protocol,
    operation: Operation,
    receiver: Receiver,
    count: u64,
    injected_fault: InjectedFault,
) -> Result<Cost, Violation> {
    let mut cluster = MeasuredCluster::begin(protocol, injected_fault, RARE_ELECTIONS)?;
    cluster.warm_up(count)?;
    let place = cluster.place(receiver);
    // Keys that do not exist yet.
    let requests = (0..count).map(|number| operation.client_request(WARM_UP * 3 + number));
    cluster.send_request(place, requests.collect())
}

/// Returns the cost of a cluster without requests.
///
/// # Errors
/// Returns the first violated property.
pub fn idle_cost(protocol: Protocol, injected_fault: InjectedFault) -> Result<Idle, Violation> {
    let mut cluster = MeasuredCluster::begin(protocol, injected_fault, USUAL_ELECTIONS)?;
    let groups = cluster.sim.scenario.groups().count() as u64;
    let before = cluster.spent();
    cluster.sim.wait(Idle::SECONDS * SECOND)?;
    Ok(Idle { cost: cluster.spent().since(before), groups })
}

impl Cost {
    fn since(self, before: Self) -> Self {
        Self {
            messages: self.messages - before.messages,
            message_bytes: self.message_bytes - before.message_bytes,
            syncs: self.syncs - before.syncs,
            log_bytes: self.log_bytes - before.log_bytes,
            copied_bytes: self.copied_bytes - before.copied_bytes,
            delays: self.delays,
        }
    }
}

/// A cluster without faults or clients, and the leader of the measured group.
struct MeasuredCluster {
    sim: Sim,
    leader: StoreIndex,
}

impl MeasuredCluster {
    fn begin(
        protocol: Protocol,
        injected_fault: InjectedFault,
        elections: Duration,
    ) -> Result<Self, Violation> {
        let mut sim = Sim::new(scenario(protocol, injected_fault, elections));
        sim.clients_active = false;
        sim.wait(ELECTIONS_MAX * u64::try_from(elections.as_micros()).expect("it is short"))?;
        let mut stores = 0..sim.stores.len();
        let leader = stores.find(|place| sim.leads(*place, GroupId::DEFAULT));
        let leader = leader.ok_or_else(|| failed(&sim, "no leader was elected".to_owned()))?;
        Ok(Self { sim, leader })
    }

    fn place(&self, receiver: Receiver) -> StoreIndex {
        match receiver {
            Receiver::Leader => self.leader,
            Receiver::Follower => (self.leader + 1) % self.sim.stores.len(),
        }
    }

    /// Writes keys through every store, and grants the leases that are renewed later.
    fn warm_up(&mut self, count: u64) -> Result<(), Violation> {
        for place in 0..self.sim.stores.len() {
            let first = place as u64 * WARM_UP;
            let puts = (first..first + WARM_UP).map(|number| Operation::Put.client_request(number));
            self.send_request(place, puts.collect())?;
        }
        let grants = (0..count).map(|number| grant(WARM_UP * 3 + number));
        self.send_request(self.leader, grants.collect()).map(|_| ())
    }

    /// Sends all requests to an idle store at once, and counts until all their effects have ended.
    fn send_request(
        &mut self,
        place: StoreIndex,
        requests: Vec<ClientRequest>,
    ) -> Result<Cost, Violation> {
        self.rest()?;
        let (began, first) = (self.sim.now, self.sim.history.operations().len());
        self.sim.copies.begin();
        let before = self.spent();
        for one in requests {
            self.sim.submit(CLIENT, place, GroupId::DEFAULT, one);
        }
        self.sim.pump(place, GroupId::DEFAULT)?;
        self.sim.wait(WINDOW)?;
        let took = self.took(first, began)?;
        Ok(Cost { delays: took / MESSAGE_DELAY, ..self.spent().since(before) })
    }

    /// Returns the time until the last operation from `first` on succeeded, in microseconds.
    fn took(&self, first: usize, began: Micros) -> Result<u64, Violation> {
        let mut last = began;
        for operation in &self.sim.history.operations()[first..] {
            match operation.ended.filter(|_| is_done(&operation.response)) {
                Some(ended) => last = last.max(ended),
                None => {
                    return Err(failed(&self.sim, format!("it did not succeed: {operation:?}")));
                }
            }
        }
        Ok(last.0 - began.0)
    }

    /// Advances time until no event is due within [`WINDOW`].
    fn rest(&mut self) -> Result<(), Violation> {
        while let Some(next) =
            self.sim.schedule.next_at().filter(|at| at.0 <= self.sim.now.0 + WINDOW)
        {
            self.sim.run_until(next)?;
        }
        Ok(())
    }

    /// Returns the total cost since the cluster started.
    fn spent(&self) -> Cost {
        let logs = self.sim.stores.iter().filter_map(|store| store.process.as_ref());
        Cost {
            messages: self.sim.counters.sent,
            message_bytes: self.sim.counters.sent_bytes,
            syncs: self.sim.counters.syncs,
            log_bytes: logs.map(|process| process.log.stats().bytes).sum(),
            copied_bytes: self.sim.copies.bytes(),
            delays: 0,
        }
    }
}

fn failed(sim: &Sim, detail: String) -> Violation {
    Violation { property: Property::Liveness, at: sim.now, detail }
}

/// A scenario in which nothing but the requests and heartbeats happens.
fn scenario(
    protocol: Protocol,
    injected_fault: InjectedFault,
    election_timeout: Duration,
) -> Scenario {
    Scenario {
        clients: 0,
        watchers: 0,
        links: LinkFaults {
            delay_min: MESSAGE_DELAY,
            delay_max: MESSAGE_DELAY,
            ..LinkFaults::QUIET
        },
        sync_max: 20,
        apply_max: 1,
        election_timeout,
        append_bytes_max: 1 << 20,
        inflight_appends_max: 16,
        log_memory_bytes_max: usize::MAX,
        segment_bytes: 1 << 26,
        flush_every: 24 * 3_600 * SECOND,
        record: false,
        injected_fault,
        defers: false,
        ..Scenario::quiet(0, protocol, 3)
    }
}
