//! What the members share: the groups, who is paused, and the services that each offers to the others.

use crate::Counts;
use crate::group::Group;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_access::{Failure, InboundStream, Refused};
use synod_catalog::{GroupRecord, GroupRecords, GroupState, SLOTS, Service, SlotTable};
use synod_consensus::{GroupId, Instant, LogIndex, StoreId};
use synod_mvcc::{Applied, Command, Reader};
use tokio::sync::{mpsc, oneshot, watch};

pub(crate) const MEMBERS: [StoreId; 3] = [StoreId(1), StoreId(2), StoreId(3)];

pub(crate) const READABLE: &str = "group 0 is never damaged";

/// Receives the streams that members open to one service of a member.
pub(crate) type Offer = mpsc::Sender<(StoreId, InboundStream)>;

pub(crate) struct State {
    pub(crate) groups: BTreeMap<GroupId, Group>,
    /// The services that have a service group.
    pub(crate) services: Vec<&'static Service>,
    /// At most one, so that the others are a majority.
    pub(crate) paused: watch::Sender<Option<StoreId>>,
    /// A member that can confirm no group but group 0 for a backup.
    pub(crate) behind: Option<StoreId>,
    /// The proposals of the paused member, in order.
    held: Vec<Proposal>,
    pub(crate) offers: Vec<(StoreId, synod_access::Service, Offer)>,
    /// The leader of group 0, as each member knows it.
    pub(crate) meta_leaders: BTreeMap<StoreId, watch::Sender<Option<StoreId>>>,
    pub(crate) counts: Counts,
    /// Whether calls that need other members take time.
    pub(crate) has_latency: bool,
    started: tokio::time::Instant,
    last_seed: u64,
}

pub(crate) struct Proposal {
    pub(crate) from: StoreId,
    pub(crate) group: GroupId,
    pub(crate) payload: Bytes,
    pub(crate) only_in_term: Option<u64>,
    pub(crate) outcome: oneshot::Sender<Result<Applied, Failure>>,
}

impl State {
    /// The first member leads groups 0 and 1.
    pub(crate) fn new() -> Self {
        let mut state = Self {
            groups: BTreeMap::new(),
            services: Vec::new(),
            paused: watch::Sender::new(None),
            behind: None,
            held: Vec::new(),
            offers: Vec::new(),
            meta_leaders: MEMBERS.map(|member| (member, watch::Sender::new(None))).into(),
            counts: Counts::default(),
            has_latency: true,
            started: tokio::time::Instant::now(),
            last_seed: 0,
        };
        state.add_group(GroupId::META, MEMBERS[0]);
        state.add_group(GroupId::DEFAULT, MEMBERS[0]);
        state
    }

    pub(crate) fn now(&self) -> Instant {
        Instant::default().after(self.started.elapsed())
    }

    /// A seed that no other transaction has, and that is the same in each run of a test.
    pub(crate) fn draw_seed(&mut self) -> u64 {
        self.last_seed += 1;
        self.last_seed
    }

    pub(crate) fn group(&mut self, id: GroupId) -> Result<&mut Group, Failure> {
        self.groups.get_mut(&id).ok_or(Failure::Refused(Refused::UnknownGroup))
    }

    pub(crate) fn is_paused(&self, member: StoreId) -> bool {
        *self.paused.borrow() == Some(member)
    }

    /// The members that are not paused.
    pub(crate) fn running(&self) -> Vec<StoreId> {
        MEMBERS.into_iter().filter(|member| !self.is_paused(*member)).collect()
    }

    pub(crate) fn submit(&mut self, proposal: Proposal) {
        if self.is_paused(proposal.from) {
            self.held.push(proposal);
            return;
        }
        self.counts.entries += 1;
        let outcome = self.apply(&proposal);
        // The proposer may have given up.
        _ = proposal.outcome.send(outcome);
    }

    fn apply(&mut self, proposal: &Proposal) -> Result<Applied, Failure> {
        let now = self.now();
        let group = self.group(proposal.group)?;
        if let Some(term) = proposal.only_in_term
            && (term != group.term || proposal.from != group.leader)
        {
            return Err(Failure::Refused(Refused::LeaderChanged));
        }
        let applied = group.apply(proposal.payload.clone(), now);
        self.publish(proposal.group);
        Ok(applied)
    }

    pub(crate) fn elect(&mut self, id: GroupId, leader: StoreId) {
        assert!(!self.is_paused(leader), "a paused member wins no election");
        let group = self.group(id).expect("the group exists");
        group.leader = leader;
        group.term += 1;
        self.publish(id);
    }

    pub(crate) fn pause(&mut self, member: StoreId) {
        let before = self.paused.send_replace(Some(member));
        assert_eq!(before, None, "only one member can be paused");
        let successor = self.running()[0];
        for id in self.group_ids() {
            if self.groups[&id].leader == member {
                self.elect(id, successor);
            }
        }
    }

    pub(crate) fn resume(&mut self) {
        let before = self.paused.send_replace(None);
        assert!(before.is_some(), "a member is paused");
        for proposal in std::mem::take(&mut self.held) {
            self.submit(proposal);
        }
        for id in self.group_ids() {
            self.publish(id);
        }
    }

    pub(crate) fn expire_leases(&mut self) {
        let now = self.now();
        for id in self.group_ids() {
            if self.groups.get_mut(&id).is_some_and(|group| group.expire_leases(now)) {
                self.publish(id);
            }
        }
    }

    /// Founds the service group unless it exists, as the catalog decides it.
    pub(crate) fn create_service_group(&mut self, service: &'static Service) {
        let everyone = BTreeSet::from(MEMBERS);
        if let Some(new) = service.create(&self.meta(), MEMBERS.len(), &everyone).expect(READABLE) {
            self.found(&new.expect("there is room for the group").change.command());
            self.services.push(service);
            if service.has_chunks() {
                self.create_slot_table();
            }
        }
    }

    /// Records which members keep which chunks.
    fn create_slot_table(&mut self) {
        let records = GroupRecords::read(&self.meta()).expect(READABLE);
        let command = SlotTable::create(&records, &BTreeSet::from(MEMBERS), SLOTS);
        self.change_meta(&command.expect("every member takes chunks"));
    }

    /// Founds the data groups that the service lacks.
    pub(crate) fn create_data_groups(&mut self, service: &Service, at_least: usize) {
        let everyone = BTreeSet::from(MEMBERS);
        if let Some(command) = service
            .create_data_groups(&self.meta(), &everyone, &everyone, at_least)
            .expect(READABLE)
        {
            self.found(&command.expect("there is room for the groups"));
        }
    }

    /// Applies a command that records new groups, and lets them run.
    fn found(&mut self, command: &Command) {
        self.change_meta(command);
        let records = GroupRecords::read(&self.meta()).expect(READABLE);
        for (id, record) in records.iter() {
            if !matches!(record.state, GroupState::Founding { .. }) {
                continue;
            }
            let running = self.running();
            let preferred = record.leader.filter(|leader| running.contains(leader));
            self.add_group(id, preferred.unwrap_or(running[0]));
            let record =
                GroupRecord { state: GroupState::Running, settled: LogIndex(1), ..record.clone() };
            self.change_meta(&records.replace(id, &record));
        }
    }

    fn add_group(&mut self, id: GroupId, leader: StoreId) {
        let before = self.groups.insert(id, Group::new(id, &MEMBERS, leader, self.now()));
        assert!(before.is_none(), "a group's id is never used again");
        self.publish(id);
    }

    pub(crate) fn meta(&self) -> Reader {
        self.groups[&GroupId::META].reader()
    }

    pub(crate) fn change_meta(&mut self, command: &Command) {
        let now = self.now();
        let meta = self.group(GroupId::META).expect("group 0 exists");
        let applied = meta.apply(command.encode(), now);
        assert!(applied.result.is_ok(), "group 0 takes what was decided on its newest state");
        self.publish(GroupId::META);
    }

    fn group_ids(&self) -> Vec<GroupId> {
        self.groups.keys().copied().collect()
    }

    /// Lets the members that are not paused catch up with a group.
    fn publish(&mut self, id: GroupId) {
        for member in self.running() {
            let group = self.groups.get_mut(&id).expect("the group exists");
            group.catch_up(member);
            if id == GroupId::META {
                let leader = Some(group.leader);
                self.meta_leaders[&member]
                    .send_if_modified(|known| std::mem::replace(known, leader) != leader);
            }
        }
    }
}
