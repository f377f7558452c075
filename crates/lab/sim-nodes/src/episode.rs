//! Runs the faults and the procedure of an episode at the same time.

use crate::chance::Chance;
use crate::faults::{Fault, Scene};
use crate::operator::Operator;
use crate::plan::{Episode, LONG_FAULT, Step};
use crate::session::Sessions;
use futures::future::{OptionFuture, join, join_all};
use std::rc::Rc;
use tokio::time::sleep;
use tracing::info;

pub(crate) async fn run(episode: &Episode, operator: &Rc<Operator>, sessions: &Sessions) {
    if episode.awaits_health {
        operator.await_health().await;
    }
    let is_alone =
        episode.awaits_health && episode.faults.len() == 1 && episode.procedure.is_none();
    let must_progress = (is_alone && operator.world.members().len() >= 3).then_some(sessions);
    let faults = episode.faults.iter().map(|step| run_fault(step, operator, must_progress));
    let procedure = episode.procedure.map(async |Step { part, seed, delay, .. }| {
        sleep(delay).await;
        info!("{} begins", part.name);
        (part.run)(operator, &Chance::new(seed)).await;
        info!("{} is done", part.name);
    });
    join(join_all(faults), OptionFuture::from(procedure)).await;
}

async fn run_fault(step: &Step<Fault>, operator: &Operator, must_progress: Option<&Sessions>) {
    let Step { part, seed, delay, duration } = *step;
    sleep(delay).await;
    let chance = Chance::new(seed);
    let victim = operator.choose_victim(&chance).await;
    info!("{} of {} begins", part.name, victim.name);
    let must_progress = must_progress.filter(|_| part.spares_majority && duration >= LONG_FAULT);
    let scene = Scene { world: &operator.world, chance, victim, duration, must_progress };
    operator.world.during_fault((part.run)(&scene)).await;
    info!("{} of {} is over", part.name, scene.victim.name);
}
