//! What a test does to the cluster.

use crate::state::{MEMBERS, State};
use crate::{Counts, MemoryMember};
use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use std::time::Duration;
use synod_access::Backend;
use synod_catalog::{Creation, Service};
use synod_consensus::GroupId;
use synod_mvcc::Reader;
use tokio::time::{Instant, sleep};

/// How often leases are checked. Shorter than the shortest lease by an order of magnitude.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(100);

/// How often [`eventually`] looks, and for how long, in virtual time: longer than any service waits between two sweeps.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);
const LOOK_TIMEOUT: Duration = Duration::from_secs(600);

/// Three members, which tests name by their positions: 0, 1 and 2.
pub struct MemoryCluster {
    state: Arc<Mutex<State>>,
    members: Vec<MemoryMember>,
}

impl MemoryCluster {
    /// A new cluster of the newest version. Member 0 leads every group but the data groups, whose leaders are spread.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    pub fn start(services: &[&'static Service]) -> Self {
        let mut state = State::new();
        for service in services {
            if service.creation == Creation::WithCluster {
                state.create_service_group(service);
            }
        }
        let state = Arc::new(Mutex::new(state));
        tokio::spawn(expire_leases(Arc::downgrade(&state)));
        let members = MEMBERS.map(|store| MemoryMember::new(store, Arc::clone(&state)));
        Self { state, members: members.into() }
    }

    /// The members, to start a service on each.
    #[must_use]
    pub fn members(&self) -> &[MemoryMember] {
        &self.members
    }

    /// The state of a group after all its entries.
    ///
    /// # Panics
    /// If there is no such group.
    #[must_use]
    pub fn state_of(&self, group: GroupId) -> Reader {
        self.state.lock().groups[&group].reader()
    }

    /// The member that leads a group, whatever a paused one believes.
    ///
    /// # Panics
    /// If there is no such group.
    #[must_use]
    pub fn leader_of(&self, group: GroupId) -> usize {
        let leader = self.state.lock().groups[&group].leader;
        MEMBERS.iter().position(|member| *member == leader).expect("the leader is a member")
    }

    /// Lets a member lead a group in a new term. All members that are not paused know it at once.
    pub fn elect(&self, group: GroupId, member: usize) {
        self.state.lock().elect(group, MEMBERS[member]);
    }

    /// Stops all that a member sends or learns, and gives its groups to the first of the others. It still believes that it leads
    /// them, and its tasks go on deciding on its old states. Their calls wait, and its open streams stall.
    ///
    /// That covers a process that is paused at any point between a read and a proposal.
    pub fn pause(&self, member: usize) {
        self.state.lock().pause(MEMBERS[member]);
    }

    /// Lets the paused member go on. Its waiting proposals arrive before it learns of any new leader.
    pub fn resume(&self) {
        self.state.lock().resume();
    }

    /// Lets a member lag so far that it cannot pin the cluster for a backup. It still counts as able.
    pub fn leave_behind(&self, member: usize) {
        self.state.lock().behind = Some(MEMBERS[member]);
    }

    /// What the members have asked of each other so far.
    #[must_use]
    pub fn counts(&self) -> Counts {
        self.state.lock().counts
    }

    /// Lets later calls between members take no time, so that requests succeed while the clock stands still.
    pub fn remove_latency(&self) {
        self.state.lock().has_latency = false;
    }

    /// Moves the cluster time of all members on, and wakes what sleeps on it. Timers and leases do not notice.
    pub fn step_time(&self, by: Duration) {
        for member in &self.members {
            let clock = &member.environment().clock;
            clock.set_stepped(clock.stepped() + by);
        }
    }
}

/// Lets virtual time pass until `holds`.
///
/// # Panics
/// If that takes ten minutes.
pub async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + LOOK_TIMEOUT;
    while !holds().await {
        assert!(Instant::now() < deadline, "waited in vain until {what}");
        sleep(LOOK_INTERVAL).await;
    }
}

/// Runs as long as the cluster is in use.
async fn expire_leases(state: Weak<Mutex<State>>) {
    loop {
        sleep(EXPIRY_INTERVAL).await;
        let Some(state) = state.upgrade() else { return };
        state.lock().expire_leases();
    }
}
