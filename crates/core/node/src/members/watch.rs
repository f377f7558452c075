//! Notes in group 0 which members are away, while this node leads it. Nobody else decides that.

use crate::handle::NodeHandle;
use crate::limits::SETTLED_CHECK_INTERVAL;
use std::time::Duration;
use synod_access::{Backend, Context, Failure, Live};
use synod_catalog::{Absences, Replicas, set_away};
use synod_consensus::GroupId;
use tokio::time::sleep;
use tracing::{debug, info};

/// Runs as long as the node. Replicas of a member are recreated elsewhere if it was silent for `repair_after`.
pub(crate) async fn watch_members(node: NodeHandle, repair_after: Live<Duration>) {
    let mut absences = Absences::default();
    loop {
        sleep(node.host().clock().until_check(SETTLED_CHECK_INTERVAL)).await;
        let leads = node.host().status().meta().leader() == Some(node.store());
        if !leads {
            absences = Absences::default();
        } else if let Err(failure) = node.note_absences(&mut absences, repair_after.get()).await {
            debug!("cannot note yet who is away: {failure}");
        }
    }
}

impl NodeHandle {
    async fn note_absences(
        &self,
        absences: &mut Absences,
        repair_after: Duration,
    ) -> Result<(), Failure> {
        let (members, _) = self.voters(Replicas::Few)?;
        let (records, now) = (self.group_records()?, self.host().clock().now());
        let reach = self.shared.neighbours.reach();
        let reached = |store| reach.is_reached(self.store(), store, self.reaches(store));
        let seen = absences.see(now, &members, &reached, records.places(), repair_after);
        let Some((store, is_away)) = seen else { return Ok(()) };
        self.linearize(&Context::new(GroupId::META)).await?;
        self.host().change_meta(&set_away(store, is_away)).await?;
        if is_away {
            info!(%store, "a member is away: its replicas are recreated elsewhere");
            let name = self.name_of(store);
            let text = format!("{name} is away for long: its copies are created elsewhere");
            self.note("away", &name, text);
        } else {
            info!(%store, "a member that was away is back");
            let name = self.name_of(store);
            self.note("back", &name, format!("{name} is back, and gets copies again"));
        }
        Ok(())
    }
}
