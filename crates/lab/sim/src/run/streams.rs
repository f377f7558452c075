//! Streams at the end of a run: producers and consumers finish, and every replica is checked.

use super::{CONVERGENCE_TIME_MAX, Checked};
use crate::sim::Sim;
use crate::time::MILLISECOND;
use crate::violation::{Property, Violation};

/// Runs until every batch has its offset, and the consumer group is stable and has committed the ends of its partitions.
pub(super) fn wait_until_consumed(sim: &mut Sim) -> Checked {
    let limit = sim.now.plus(CONVERGENCE_TIME_MAX);
    while sim.streams.is_active {
        sim.run_until(sim.now.plus(100 * MILLISECOND))?;
        sim.replace_lost()?;
        match sim.unfinished_streams()? {
            None => sim.streams.is_active = false,
            Some(detail) if sim.now >= limit => {
                return Err(Violation { property: Property::Liveness, at: sim.now, detail });
            }
            Some(_) => {}
        }
    }
    Ok(())
}
