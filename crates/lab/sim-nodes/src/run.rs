//! One run, from the first start to the last check.

use crate::chance::Chance;
use crate::clients::Client;
use crate::leaks::{self, Records};
use crate::operator::Operator;
use crate::plan::Plan;
use crate::promise::Promise;
use crate::session::Sessions;
use crate::world::World;
use crate::{episode, log};
use futures::future::OptionFuture;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;
use synod_sim_os::{PowerLoss, Trace, elapsed, simulate, trace};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::sleep;
use tracing::info;
use tracing::level_filters::LevelFilter;

/// No episode begins after this time, once the run has had this many faults.
const LAST_EPISODE_AT: Duration = Duration::from_secs(40);
const FAULTS_MIN: usize = 2;

/// The clients go on until the run has had this time and this many acknowledged writes, for at most [`WRITES_WAIT_MAX`] more.
const DURATION_MIN: Duration = Duration::from_mins(1);
const WRITES_MIN: u64 = 500;
const WRITES_WAIT_MAX: Duration = Duration::from_mins(3);

/// What a run has done that has broken no promise.
#[derive(Clone, Copy, Debug)]
pub struct Summary {
    duration: Duration,
    faults: usize,
    acknowledged_writes: u64,
    trace: Trace,
}

impl fmt::Display for Summary {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { duration, faults, acknowledged_writes, trace } = self;
        let seconds = duration.as_secs();
        write!(
            formatter,
            "{seconds} s, {faults} faults, {acknowledged_writes} writes, trace {trace}"
        )
    }
}

/// Carries out a plan, and prints its log up to `level`. A process can do that once. It ends with exit code 1 if a promise is broken.
#[must_use]
pub fn run(plan: &Plan, level: LevelFilter) -> Summary {
    simulate_tasks(plan.seed, level, async || carry_out(plan).await)
}

/// Runs the clients' tasks on one simulated thread.
pub(crate) fn simulate_tasks<T: Send>(
    seed: u64,
    level: LevelFilter,
    main: impl AsyncFnOnce() -> T + Send,
) -> T {
    log::set_up(level);
    simulate(seed, || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("the simulated system has descriptors");
        LocalSet::new().block_on(&runtime, main())
    })
}

async fn carry_out(plan: &Plan) -> Summary {
    let world = World::new(plan.seed, plan.shape.clone());
    let operator = Rc::new(Operator::new(&world));
    spawn_local(Rc::clone(&operator).supervise());
    let first_records =
        OptionFuture::from(plan.checks_leaks.then(|| Records::of_new_cluster(&operator))).await;
    let sessions = Sessions::start(&world, &plan.workloads);

    let mut faults = 0;
    for (number, planned) in (1..).zip(&plan.episodes) {
        if elapsed() >= LAST_EPISODE_AT && faults >= FAULTS_MIN {
            break;
        }
        info!("episode {number}: {planned}");
        episode::run(planned, &operator, &sessions).await;
        faults += planned.faults.len();
    }

    info!("all faults are over");
    operator.await_health().await;
    sessions.await_progress_of_all().await;
    let deadline = elapsed() + WRITES_WAIT_MAX;
    let has_enough = || elapsed() >= DURATION_MIN && world.acknowledged_writes.get() >= WRITES_MIN;
    while !has_enough() && elapsed() < deadline {
        sleep(Duration::from_secs(1)).await;
    }
    sessions.stop();
    check_at_every_member(&world).await;
    operator.verify_replicas().await;
    lose_power(&operator, &world.chance).await;
    // The records of a lost member would stay.
    if !plan.checks_leaks {
        lose_member(&world);
    }
    check_at_every_member(&world).await;
    if let Some(first_records) = &first_records {
        leaks::check(&operator, first_records).await;
    }

    let acknowledged_writes = world.acknowledged_writes.get();
    Summary { duration: elapsed(), faults, acknowledged_writes, trace: trace() }
}

async fn check_at_every_member(world: &Rc<World>) {
    let workloads = world.workloads.borrow().clone();
    for member in world.members() {
        let client = Client::at(world, &member);
        for (name, workload) in &workloads {
            let what = format!("read all of {name} at {}", member.name);
            world.until(Promise::Progress, &what, async || workload.check(&client).await).await;
        }
    }
}

async fn lose_power(operator: &Operator, chance: &Chance) {
    operator.await_health().await;
    for member in operator.world.members() {
        member.machine.cut_power(chance.choose(&[PowerLoss::All, PowerLoss::Some]));
    }
    info!("all machines have lost their power");
}

/// A healthy cluster survives this together with a loss of power.
fn lose_member(world: &World) {
    let mut members = world.members.borrow_mut();
    if members.len() >= 3 {
        let index = world.chance.below(members.len());
        let lost = members.remove(index);
        info!("{} is lost for good", lost.name);
    }
}
