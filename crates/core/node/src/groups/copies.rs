//! Changes the cluster's number of copies, and lets the groups follow while this node leads group 0.

use super::plan::refused;
use crate::handle::NodeHandle;
use crate::limits::FOUNDING_SIZE_FILE;
use crate::members::unreadable;
use synod_access::{Backend, Context, Failure, PlanRefusal};
use synod_catalog::{Copies, Inherited, Replicas, SlotTable};
use synod_consensus::GroupId;
use tracing::info;

impl NodeHandle {
    /// See [`synod_access::Administration::copies`].
    pub(crate) fn read_copies(&self) -> Result<Copies, Failure> {
        Copies::read(&self.host().status().meta().reader()).map_err(unreadable)
    }

    /// See [`synod_access::Administration::set_copies`].
    pub(crate) async fn change_copies(self, copies: Copies) -> Result<(), Failure> {
        self.linearize(&Context::new(GroupId::META)).await?;
        let is_change = self.read_copies()? != copies;
        if is_change && copies == Copies::Five {
            self.check_five_copies()?;
        }
        // Also without a change: the operator's choice replaces five copies that wait.
        self.host().change_meta(&copies.command()).await?;
        if is_change {
            info!(copies = copies.count(), "the cluster's number of copies changed");
        }
        Ok(())
    }

    /// Has a cluster that is founded with five or more machines wait for five copies.
    async fn choose_first_copies(&self) -> Result<(), Failure> {
        let meta = self.host().status().meta().reader();
        if SlotTable::read_version(&meta).map_err(unreadable)?.is_some() {
            return Ok(());
        }
        if let Some(command) = Copies::command_at_founding(self.founding_size()) {
            self.host().change_meta(&command).await?;
        }
        Ok(())
    }

    /// The nodes of `--initial-cluster`, or those that `synod init` expects to join.
    fn founding_size(&self) -> usize {
        let record = self.bootstrap_record();
        let file = self.shared.data_directory.join(FOUNDING_SIZE_FILE);
        let text = std::fs::read_to_string(file).unwrap_or_default();
        let expected = text.trim().parse().unwrap_or(0);
        (record.members.len() + record.absent.len()).max(expected)
    }

    fn awaits_five_copies(&self) -> Result<bool, Failure> {
        Inherited::FiveCopies.waits(&self.host().status().meta().reader()).map_err(unreadable)
    }

    /// Gives a new or restored cluster the five copies that it waits for, once it has the members.
    async fn adopt_inherited_copies(&self) -> Result<(), Failure> {
        if self.awaits_five_copies()? && self.check_five_copies().is_ok() {
            self.host().change_meta(&Inherited::adopt_five_copies()).await?;
        }
        Ok(())
    }

    fn check_five_copies(&self) -> Result<(), Failure> {
        let voters = self.voters(Replicas::Everywhere)?.0.len();
        if voters < Copies::Five.count() {
            return Err(refused(PlanRefusal::TooFewVoters(voters)));
        }
        let (members, records) = (self.voters(Replicas::Few)?.0, self.group_records()?);
        let open = members.iter().filter(|it| records.places().is_open(**it)).count();
        if open < Copies::Five.count() {
            return Err(refused(PlanRefusal::TooFewPlaces(open)));
        }
        Ok(())
    }

    /// Gives one group more or fewer hosts. Returns whether all have the right number.
    pub(super) async fn resize_group(&self) -> Result<bool, Failure> {
        self.choose_first_copies().await?;
        self.adopt_inherited_copies().await?;
        let (members, records) = (self.voters(Replicas::Few)?.0, self.group_records()?);
        if let Some(step) = records.next_resize(&members, &self.usable_members()?) {
            // Without effect if the group's record has changed since.
            self.host().change_meta(&step).await?;
        }
        Ok(records.are_resized(&members))
    }
}
