//! Random runs of a group. Messages are lost, delayed, reordered and duplicated; disks are slow,
//! stall and fail; stores crash and pause; clocks drift; operators change the membership and the
//! leader. Each seed draws a few kinds of faults (`plan.rs`), and every step is followed by checks
//! that no guarantee is broken (`checker.rs`).

mod checker;
mod convergence;
mod disk;
mod faults;
mod host;
mod network;
mod plan;
mod requests;
mod rng;

use checker::Checker;
use disk::Disk;
use faults::ScheduledFault;
use host::Store;
use network::Network;
use plan::Plan;
pub(crate) use plan::Theme;
use rng::Rng;
use std::collections::BTreeMap;
use synod_consensus::{ConsensusFault, Membership, Protocol, Replica, StoreId};

/// What was found broken.
pub(crate) type Checked = Result<(), String>;

/// Time passes by less than this with a step in which it does: a quarter of a heartbeat's interval.
const PASS_MICROS: u64 = 30_000;
/// Of a hundred steps, in so many time passes.
const PASS: u64 = 30;
/// And in so many messages arrive.
const DELIVER: u64 = 45;

/// See the module documentation.
pub(crate) struct World {
    protocol: Protocol,
    planted_bug: Option<ConsensusFault>,
    pub(crate) plan: Plan,
    rng: Rng,
    now_micros: u64,
    stores: Vec<Store>,
    network: Network,
    checker: Checker,
    scheduled_fault: Option<ScheduledFault>,
    sequence: u64,
    /// How often something worth having happened: see [`World::counts`].
    counts: BTreeMap<&'static str, u64>,
}

impl World {
    /// A world that is the same for the same seed.
    pub(crate) fn new(
        protocol: Protocol,
        theme: Theme,
        seed: u64,
        planted_bug: Option<ConsensusFault>,
    ) -> Result<Self, String> {
        let mut rng = Rng::new(seed);
        let plan = Plan::draw(&mut rng, protocol, theme);
        let initial_membership = Membership::of_voters((1..=plan.initial_voters).map(StoreId));
        let stores = (1..=plan.stores).map(|_| {
            let drift = u64::from(plan.drift_ppm);
            let some = rng.below(2 * drift + 1);
            let rate_ppm = 1_000_000 - drift + rng.pick(&[0, some, 2 * drift]);
            Store::new(Disk::new(initial_membership.clone()), rate_ppm)
        });
        let stores: Vec<Store> = stores.collect();
        let mut world = Self {
            protocol,
            planted_bug,
            checker: Checker::new(protocol, initial_membership, stores.len()),
            plan,
            rng,
            now_micros: 0,
            stores,
            network: Network::default(),
            scheduled_fault: None,
            sequence: 0,
            counts: BTreeMap::new(),
        };
        world.everyone().try_for_each(|store| world.start(store))?;
        Ok(world)
    }

    /// Every store's number.
    fn everyone(&self) -> std::ops::RangeInclusive<u64> {
        1..=self.stores.len() as u64
    }

    fn anyone(&mut self) -> u64 {
        1 + self.rng.below(self.stores.len() as u64)
    }

    fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    /// How often something happened.
    #[allow(dead_code, reason = "only some of the tests that run worlds count")]
    pub(crate) fn counts(&self) -> &BTreeMap<&'static str, u64> {
        &self.counts
    }

    /// One random step, and every check after it.
    pub(crate) fn step(&mut self) -> Checked {
        match self.rng.below(100) {
            it if it < PASS => {
                self.now_micros += self.rng.below(PASS_MICROS);
                self.network.now_micros = self.now_micros;
            }
            it if it < PASS + DELIVER => self.deliver()?,
            _ => {
                self.send_request()?;
                self.inject_fault()?;
            }
        }
        self.inject_scheduled_fault()?;
        self.everyone().try_for_each(|store| self.run(store))
    }

    fn deliver(&mut self) -> Checked {
        for _ in 0..1 + self.rng.below(self.plan.deliveries) {
            if let Some(packet) = self.network.take(&mut self.rng, &self.plan) {
                self.receive(packet)?;
            }
        }
        Ok(())
    }

    /// What every store looks like, for whoever reads a failure.
    pub(crate) fn describe(&self) -> String {
        let replicas = self.stores.iter().filter_map(|store| store.replica.as_ref());
        let line = |it: &Replica| {
            let (state, membership) = (it.soft_state(), it.membership());
            format!(
                "{}: {:?} of {:?} under {}, promised {} ({} durable), log {}..={}, committed {}, \
                 transfer {:?}, {membership:?}\n",
                it.config().store,
                state.role,
                state.leader,
                state.ballot,
                it.promised(),
                it.promised_on_disk(),
                it.first_index(),
                it.last_index(),
                it.committed(),
                it.transfer_target(),
            )
        };
        let lines: String = replicas.map(line).collect();
        format!("{:?}\n{} messages under way\n{lines}", self.plan, self.network.len())
    }
}

/// Steps with faults; steps within which the group must make progress after them; and steps within
/// which it must converge without requests. A step takes some 4 ms on average.
const STEPS: u32 = 3_000;
const STEPS_TO_PROGRESS: u32 = 2_000;
const STEPS_TO_CONVERGE: u32 = 3_000;

/// One run: first with faults, then without, then without requests.
pub(crate) fn run(
    protocol: Protocol,
    theme: Theme,
    seed: u64,
    injected: Option<ConsensusFault>,
) -> Result<World, String> {
    let told = |when: &str, why: &str| format!("{protocol}, {theme:?} {seed}, {when}: {why}");
    let mut world = World::new(protocol, theme, seed, injected)?;
    for at in 0..STEPS {
        world.step().map_err(|why| told(&format!("step {at}"), &why))?;
    }
    world.heal().map_err(|why| told("healed", &why))?;
    let decided = world.decided();
    for _ in 0..STEPS_TO_PROGRESS {
        world.step().map_err(|why| told("healed", &why))?;
    }
    if world.decided() == decided {
        return Err(told("healed", &format!("nothing is decided\n{}", world.describe())));
    }
    converge(&mut world).map_err(|why| told("at rest", &why))?;
    Ok(world)
}

fn converge(world: &mut World) -> Checked {
    world.plan.stop_requests();
    world.network.clear();
    for _ in 0..STEPS_TO_CONVERGE {
        world.step()?;
        if world.missing_convergence().is_none() {
            return Ok(());
        }
    }
    let why = world.missing_convergence().unwrap_or_default();
    Err(format!("{why}\n{}", world.describe()))
}
