//! Plans where the groups on a few members should be, and carries the plan out while this node leads group 0.

use crate::handle::NodeHandle;
use crate::members::unreadable;
use std::collections::BTreeSet;
use synod_access::{
    Backend, Context, Failure, KeySpaceMove, MemberShare, PlacementPlan, PlanRefusal, Refused,
};
use synod_catalog::{
    GroupRecords, GroupState, Placement, Plan, Replicas, RunningPlan, SLOTS, SlotTable,
    group_sizes, has_store_notes, have_fetched, set_draining,
};
use synod_consensus::{GroupId, StoreId};
use synod_mvcc::{ReadError, Reader};

const META: Context = Context::new(GroupId::META);

pub(super) fn refused(reason: PlanRefusal) -> Failure {
    Failure::Refused(Refused::Plan(reason))
}

impl NodeHandle {
    /// Takes the next step of the plan that an operator has begun. Returns whether there is none.
    pub(super) async fn carry_out_plan(&self) -> Result<bool, Failure> {
        let plan = || RunningPlan::read(&self.host().status().meta().reader()).map_err(unreadable);
        let has_plan = plan()?.is_some();
        let have_slots_settled = self.move_slots(has_plan).await?;
        if !has_plan {
            return Ok(have_slots_settled);
        }
        self.linearize(&META).await?;
        let ((members, _), records) = (self.voters(Replicas::Few)?, self.group_records()?);
        let Some(plan) = plan()? else { return Ok(false) };
        // Key spaces do not wait for the chunks of files, but the plan stays until those have moved.
        let step = plan.next_step(&records, &members);
        if let Some(step) = step.filter(|step| have_slots_settled || *step != plan.end()) {
            self.host().change_meta(&step).await?;
        }
        Ok(false)
    }

    /// Creates the slot table, or takes its next step. Returns whether nothing is left to do.
    async fn move_slots(&self, has_plan: bool) -> Result<bool, Failure> {
        let (members, reachable) = self.voters(Replicas::Few)?;
        let (records, meta) = (self.group_records()?, self.host().status().meta().reader());
        let next = match self.shared.slots.read(&meta).map_err(unreadable)? {
            None => SlotTable::create(&records, &members, SLOTS),
            Some(table) => match table.next_repairs(&records, &members) {
                // Repairs wait for no member.
                Some(repairs) => Some(repairs),
                None if !has_plan && has_store_notes(&meta).map_err(unreadable)? => None,
                None if !has_plan => table.include_new_members(&records, &members),
                None if have_fetched(&meta, &table, &reachable).map_err(unreadable)? => {
                    table.next_moves(&records, &members)
                }
                None => return Ok(false),
            },
        };
        match next {
            // Without effect if the table has changed since.
            Some(next) => self.host().change_meta(&next).await.map(|_| false),
            None => Ok(true),
        }
    }

    /// See [`synod_access::Administration::plan_placement`].
    pub(crate) async fn make_plan(self, begins: bool) -> Result<PlacementPlan, Failure> {
        loop {
            self.linearize(&META).await?;
            let (members, records) = (self.voters(Replicas::Few)?.0, self.group_records()?);
            let running =
                RunningPlan::read(&self.host().status().meta().reader()).map_err(unreadable)?;
            let has_begun = running.is_some();
            if let Some(running) = running.filter(|_| !begins) {
                return self.describe(&records, &members, &running.plan, has_begun);
            }
            let plan = records.plan(&members).map_err(|it| refused(PlanRefusal::NoPlan(it)))?;
            // Another change may have come first.
            if !begins || self.host().change_meta(&plan.begin(&records)).await? {
                return self.describe(&records, &members, &plan, begins);
            }
        }
    }

    /// See [`synod_access::Administration::drain_member`].
    pub(crate) async fn set_member_draining(
        self,
        member: u64,
        drains: bool,
    ) -> Result<(), Failure> {
        self.linearize(&META).await?;
        if !self.roster().map_err(unreadable)?.members.contains_key(&StoreId(member)) {
            return Err(refused(PlanRefusal::NoMember));
        }
        self.host().change_meta(&set_draining(StoreId(member), drains)).await.map(drop)
    }

    fn describe(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
        plan: &Plan,
        has_begun: bool,
    ) -> Result<PlacementPlan, Failure> {
        let meta = self.host().status().meta().reader();
        let contents = self.group_contents()?;
        let slots_to_move = slots_to_move(&meta, records, members).map_err(unreadable)?;
        let sizes = group_sizes(&meta).map_err(unreadable)?;
        let roster = self.roster().map_err(unreadable)?;
        let name_of = |store: &StoreId| {
            let member = roster.members.get(store).map(|member| member.node.name.clone());
            member.unwrap_or_else(|| format!("{:x}", store.0))
        };
        let describe = |(group, placement): (&GroupId, &Placement)| {
            let record = records.get(*group)?;
            let hosts = record.hosts.as_ref()?;
            let has_arrived = *hosts == placement.hosts && !record.is_moving();
            if record.state != GroupState::Running
                || has_arrived && record.leader == Some(placement.leader)
            {
                return None;
            }
            Some(KeySpaceMove {
                name: contents.get(group).map_or_else(|| group.to_string(), ToString::to_string),
                bytes: sizes.get(group).copied().unwrap_or(0),
                from: hosts.difference(&placement.hosts).map(name_of).collect(),
                to: placement.hosts.difference(hosts).map(name_of).collect(),
                leader: name_of(&placement.leader),
                is_moving: record.is_moving(),
            })
        };
        let shares = members.iter().map(|store| {
            let places = records.places();
            let settings = places.settings(*store);
            let hosts = |record: &synod_catalog::GroupRecord| {
                record.state == GroupState::Running
                    && record.hosts.as_ref().is_some_and(|hosts| hosts.contains(store))
            };
            MemberShare {
                name: name_of(store),
                zone: settings.zone,
                capacity: settings.capacity,
                key_spaces: records.iter().filter(|(_, record)| hosts(record)).count(),
                is_draining: places.is_draining(*store),
                is_away: places.is_away(*store),
            }
        });
        let mut members: Vec<MemberShare> = shares.collect();
        members.sort_by(|one, other| one.name.cmp(&other.name));
        let moves = plan.0.iter().filter_map(describe).collect();
        Ok(PlacementPlan { moves, members, has_begun, slots_to_move })
    }
}

/// Without chunks slots move, too, but at no cost.
fn slots_to_move(
    meta: &Reader,
    records: &GroupRecords,
    members: &BTreeSet<StoreId>,
) -> Result<usize, ReadError> {
    if !has_store_notes(meta)? {
        return Ok(0);
    }
    Ok(SlotTable::read(meta)?.map_or(0, |table| table.moves(records, members).count()))
}
