//! What all tasks of a run share: the machines, the members, and whether there are faults.

use crate::chance::Chance;
use crate::cluster::{Node, initial_cluster};
use crate::failure::Attempt;
use crate::payload::Value;
use crate::plan::Shape;
use crate::promise::Promise;
use crate::workloads::{Workload, sagas};
use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;
use synod_sim_os::{Hardware, Machine, elapsed};
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};
use tracing::{debug, info};

/// How long anything may take once there is no fault.
pub(crate) const PATIENCE: Duration = Duration::from_mins(2);

const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Clocks run faster or slower by up to so many millionths.
pub(crate) const CLOCK_DRIFT_PPM_MAX: usize = 1000;

/// A burst of requests begins up to so long before a fault begins or ends, and goes on for half as long.
const BURST: Duration = Duration::from_millis(8);

/// Between bursts, a session pauses for up to so long after a success.
const PAUSE_MAX: Duration = Duration::from_secs(4);

/// While the run has had fewer acknowledged writes, the pauses are shorter.
const WRITES_PER_SECOND: u64 = 9;

pub(crate) struct World {
    pub(crate) shape: Shape,
    pub(crate) chance: Chance,
    /// The machine of all clients.
    pub(crate) clients: Machine,
    pub(crate) members: RefCell<Vec<Rc<Node>>>,
    /// With their names.
    pub(crate) workloads: RefCell<Vec<(&'static str, Rc<dyn Workload>)>>,
    /// The one member whose files may be damaged.
    pub(crate) damaged: OnceCell<Rc<Node>>,
    pub(crate) acknowledged_writes: Cell<u64>,
    /// Whether a fault has kept requests from a node that was running.
    pub(crate) has_delayed_requests: Cell<bool>,
    machines_added: Cell<usize>,
    values_drawn: Cell<Value>,
    faults: Cell<u32>,
    last_fault_ended: Cell<Duration>,
    burst_begins: Notify,
    burst_ends_at: Cell<Duration>,
}

impl World {
    /// Adds the machines of the founders, and starts none.
    pub(crate) fn new(seed: u64, shape: Shape) -> Rc<Self> {
        let world = Self {
            shape,
            chance: Chance::new(!seed),
            clients: Machine::current(),
            members: RefCell::default(),
            workloads: RefCell::default(),
            damaged: OnceCell::new(),
            acknowledged_writes: Cell::new(0),
            has_delayed_requests: Cell::new(false),
            machines_added: Cell::new(0),
            values_drawn: Cell::new(0),
            faults: Cell::new(0),
            last_fault_ended: Cell::default(),
            burst_begins: Notify::new(),
            burst_ends_at: Cell::default(),
        };
        let founders: Vec<_> = (0..world.shape.size).map(|_| world.add_machine()).collect();
        for founder in &founders {
            founder.flags.borrow_mut().push(initial_cluster(&founders));
        }
        world.members.replace(founders);
        Rc::new(world)
    }

    /// A machine for another member.
    pub(crate) fn add_machine(&self) -> Rc<Node> {
        self.machines_added.update(|added| added + 1);
        let drift = self.chance.below(2 * CLOCK_DRIFT_PPM_MAX) as i64 - CLOCK_DRIFT_PPM_MAX as i64;
        let hardware =
            Hardware { cores: self.shape.cores, clock_drift_ppm: drift, ..Hardware::default() };
        let mut flags = self.shape.flags.clone();
        flags.push(format!("--saga-urls={}", sagas::service_url(self)));
        let node = Node::new(&format!("n{}", self.machines_added.get()), hardware, flags);
        node.machine.set_stalls(self.shape.stalls);
        node
    }

    /// Including the founders.
    pub(crate) fn machines_added(&self) -> usize {
        self.machines_added.get()
    }

    pub(crate) fn members(&self) -> Vec<Rc<Node>> {
        self.members.borrow().clone()
    }

    pub(crate) fn is_member(&self, node: &Rc<Node>) -> bool {
        self.members.borrow().iter().any(|member| Rc::ptr_eq(member, node))
    }

    pub(crate) fn new_value(&self) -> Value {
        self.values_drawn.update(|drawn| drawn + 1);
        self.values_drawn.get()
    }

    /// Wakes all sessions, and returns while their requests are under way. Most bugs need a request at the moment of a fault.
    pub(crate) async fn begin_burst(&self) {
        let lead = self.chance.up_to(BURST);
        self.burst_for(lead + BURST / 2);
        sleep(lead).await;
    }

    /// Wakes all sessions. None pauses during this time.
    pub(crate) fn burst_for(&self, duration: Duration) {
        self.burst_ends_at.update(|end| end.max(elapsed() + duration));
        self.burst_begins.notify_waiters();
    }

    /// The pause of a session after a success.
    pub(crate) async fn pause(&self, chance: &Chance) {
        let is_behind = self.acknowledged_writes.get() < WRITES_PER_SECOND * elapsed().as_secs();
        let pause_max = if is_behind { PAUSE_MAX / 10 } else { PAUSE_MAX };
        if elapsed() > self.burst_ends_at.get() && !chance.one_in(4) {
            let _ = timeout(chance.up_to(pause_max), self.burst_begins.notified()).await;
        } else {
            yield_now().await;
        }
    }

    /// Runs a fault. Meanwhile nothing has to succeed.
    pub(crate) async fn during_fault(&self, fault: impl Future<Output = ()>) {
        self.faults.update(|faults| faults + 1);
        self.begin_burst().await;
        fault.await;
        self.faults.update(|faults| faults - 1);
        self.last_fault_ended.set(elapsed());
    }

    /// Whether something that began at this time has had [`PATIENCE`] without a fault.
    pub(crate) fn is_overdue(&self, begun: Duration) -> bool {
        self.faults.get() == 0 && elapsed() > begun.max(self.last_fault_ended.get()) + PATIENCE
    }

    /// Repeats an attempt until it succeeds. It breaks the promise if that is overdue.
    pub(crate) async fn until<T>(
        &self,
        promise: Promise,
        what: &str,
        mut attempt: impl AsyncFnMut() -> Attempt<T>,
    ) -> T {
        let begun = elapsed();
        loop {
            match attempt().await {
                Ok(result) => {
                    info!("done: {what}");
                    return result;
                }
                Err(failure) => {
                    assert!(!self.is_overdue(begun), "{promise:?}: never done: {what}: {failure}");
                    debug!("not yet done: {what}: {failure}");
                }
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}
