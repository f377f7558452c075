//! One group under faults that a seed chooses. Consumers stall, restart and change their protocol; responses are lost; writes and
//! commits are late; deposed coordinators go on; the topic grows.
//!
//! A run checks that no two members read one partition, that no commit takes effect after its partition has got a new owner, and that
//! the members share all partitions evenly once the faults end. A client's requests arrive in order, as on one connection.

mod client;

use super::consumers::set_partitions;
use super::*;
use client::{Client, Numbers, claims};
use synod_partitions::PartitionId;
use synod_random::SplitMix64;

const CLIENTS: usize = 4;
const STEPS_WITH_FAULTS: usize = 4_000;
const CALM_STEPS: usize = 4_000;
/// A client gives up on a request after longer than a classic rebalance takes.
const REQUEST_TIMEOUT_MS: u64 = REBALANCE_MS + 1_000;

type Checked = Result<(), String>;

/// A rule that a run breaks, to show that the checks notice.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    None,
    /// The coordinator does not wait for revocations.
    IgnoreOwnership,
    /// Its writes do not compare its claim.
    WriteUnfenced,
    /// It takes any earlier epoch for the current one in a commit.
    CommitInAnyEpoch,
    /// Commits do not compare the record that permitted them.
    CommitUnfenced,
}

struct Term {
    coordinator: Coordinator,
    rounds: VecDeque<Effect>,
}

/// A client's process, and its connection.
#[derive(Default)]
struct Process {
    client: Client,
    /// Its request, and when it gives up.
    waits_for: Option<(Ticket, u64)>,
    response: Option<Response>,
    stalled_until_ms: u64,
    /// The number of the handover by which it got each partition.
    handovers: BTreeMap<i32, u64>,
}

/// A commit of one partition, on its way to the coordinator or to the log.
#[derive(Clone, Debug)]
struct Commit {
    from: Identity,
    epoch: i32,
    partition: i32,
    handover: u64,
    permit: Option<Permit>,
}

struct World {
    random: SplitMix64,
    fault: Fault,
    has_faults: bool,
    /// Of ten processes that start now, so many use the classic protocol.
    classic_share: u64,
    now_ms: u64,
    numbers: u64,
    log: KeySpace,
    record: Record,
    partitions: i32,
    /// The newest is the last.
    terms: Vec<Term>,
    processes: Vec<Process>,
    commits: Vec<Commit>,
    asked_commits: BTreeMap<Ticket, Commit>,
    /// For each partition, the last handover and its receiver.
    owners: BTreeMap<i32, (u64, String)>,
    /// How often the group has changed its protocol while it had members: to the classic one, and from it.
    changeovers: [usize; 2],
}

impl World {
    fn new(seed: u64, fault: Fault) -> Self {
        let Host { mut log, coordinator, .. } = Host::new();
        set_partitions(&mut log, "t", 5);
        let mut world = Self {
            random: SplitMix64::new(seed),
            fault,
            has_faults: true,
            classic_share: seed % 3 * 5,
            now_ms: 0,
            numbers: 0,
            log,
            record: Record::default(),
            partitions: 5,
            terms: vec![Term { coordinator, rounds: VecDeque::new() }],
            processes: (0..CLIENTS).map(|_| Process::default()).collect(),
            commits: Vec::new(),
            asked_commits: BTreeMap::new(),
            owners: BTreeMap::new(),
            changeovers: [0; 2],
        };
        (0..CLIENTS).for_each(|place| world.restart(place));
        world
    }

    fn run(&mut self) -> Checked {
        (0..STEPS_WITH_FAULTS).try_for_each(|_| self.step())?;
        self.has_faults = false;
        self.terms.drain(..self.terms.len() - 1);
        (0..CALM_STEPS).try_for_each(|_| self.step())?;
        self.check_settled()
    }

    fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    fn pick(&mut self, count: usize) -> usize {
        self.random.below(count as u64) as usize
    }

    fn suffers(&mut self, odds: u64) -> bool {
        self.has_faults && self.random.one_in(odds)
    }

    fn step(&mut self) -> Checked {
        self.now_ms += self.random.below(60);
        self.change_surroundings();
        let term = self.pick(self.terms.len());
        self.terms[term].coordinator.tick(self.now_ms);
        self.take_effects(term);
        match self.random.below(8) {
            0..3 => self.finish_round(term),
            3 if !self.commits.is_empty() => self.advance_commit()?,
            _ => {
                let place = self.pick(CLIENTS);
                self.act(place);
            }
        }
        self.check_owners()
    }

    fn change_surroundings(&mut self) {
        if self.suffers(300) {
            let coordinator = claim(&mut self.log, self.now_ms);
            self.terms.push(Term { coordinator, rounds: VecDeque::new() });
        }
        if self.suffers(1_500) {
            self.partitions += 1;
            set_partitions(&mut self.log, "t", self.partitions);
        }
        if self.suffers(800) {
            self.classic_share = 5 * self.random.below(3);
        }
    }

    /// Every other process is a static member.
    fn restart(&mut self, place: usize) {
        let is_classic = self.random.below(10) < self.classic_share;
        let instance = (place % 2 == 1).then(|| format!("i{place}"));
        let client = Client::new(is_classic, self.number(), instance);
        self.processes[place] = Process { client, ..Process::default() };
    }

    fn act(&mut self, place: usize) {
        if self.now_ms < self.processes[place].stalled_until_ms {
            return;
        }
        if self.suffers(300) {
            self.processes[place].stalled_until_ms =
                self.now_ms + self.random.below(2 * SESSION_MS);
        } else if self.suffers(60) {
            if !self.random.one_in(4) {
                let ticket = Ticket(self.number());
                self.send(ticket, self.processes[place].client.farewell());
            }
            self.restart(place);
        } else if self.processes[place].waits_for.is_some() {
            self.receive(place);
        } else {
            self.consume(place);
            let ticket = Ticket(self.number());
            let process = &mut self.processes[place];
            process.waits_for = Some((ticket, self.now_ms + REQUEST_TIMEOUT_MS));
            let request = process.client.request(ticket.0.into());
            self.send(ticket, request);
        }
    }

    /// Commits a partition, and perhaps ends a revocation.
    fn consume(&mut self, place: usize) {
        let chosen = self.pick(self.partitions as usize) as i32;
        let Process { client, handovers, .. } = &mut self.processes[place];
        if let Some(&handover) = handovers.get(&chosen).filter(|_| client.owned.contains(&chosen)) {
            let (from, epoch) = (client.identity.clone(), client.epoch);
            self.commits.push(Commit { from, epoch, partition: chosen, handover, permit: None });
        }
        if self.random.one_in(3) {
            client.revoke();
        }
    }

    fn receive(&mut self, place: usize) {
        let (is_lost, handover) = (self.suffers(15), self.number());
        let process = &mut self.processes[place];
        let is_overdue = process.waits_for.is_some_and(|(_, due_ms)| due_ms <= self.now_ms);
        let before = process.client.owned.clone();
        match process.response.take() {
            Some(response) if !is_lost => process.client.receive(response, self.partitions),
            None if !is_overdue => return,
            _ => process.client.fail(),
        }
        process.waits_for = None;
        let id = &process.client.identity.member;
        for partition in process.client.owned.difference(&before) {
            process.handovers.insert(*partition, handover);
            if is_member(&process.client, &self.record) {
                self.owners.insert(*partition, (handover, id.clone()));
            }
        }
    }

    fn send(&mut self, ticket: Ticket, mut request: Request) {
        if let (Fault::IgnoreOwnership, Request::Consumer(heartbeat)) = (self.fault, &mut request) {
            heartbeat.request.topic_partitions = Some(Vec::new());
        }
        let term = if self.suffers(4) { self.pick(self.terms.len()) } else { self.terms.len() - 1 };
        let coordinator = &mut self.terms[term].coordinator;
        coordinator.handle(ticket, GROUP, request, &self.log.reader(), self.now_ms).unwrap();
        self.take_effects(term);
    }

    fn take_effects(&mut self, term: usize) {
        for effect in self.terms[term].coordinator.take_effects() {
            match effect {
                Effect::Respond(ticket, response) => self.deliver(ticket, response),
                round => self.terms[term].rounds.push_back(round),
            }
        }
    }

    fn deliver(&mut self, ticket: Ticket, response: Response) {
        let waits = |process: &&mut Process| process.waits_for.is_some_and(|it| it.0 == ticket);
        if let Some(process) = self.processes.iter_mut().find(waits) {
            process.response = Some(response);
        } else if let (Some(commit), Response::Permit(permit)) =
            (self.asked_commits.remove(&ticket), response)
        {
            self.commits.push(Commit { permit: Some(permit), ..commit });
        }
    }

    fn apply(&mut self, mut command: Command, unfenced_by: Fault) -> Applied {
        if let Command::Txn(txn) = &mut command {
            txn.compares.retain(|_| self.fault != unfenced_by);
        }
        apply(&mut self.log, &command)
    }

    fn finish_round(&mut self, term: usize) {
        let ended = match self.terms[term].rounds.pop_front() {
            Some(Effect::Write(_, command)) => {
                let applied = self.apply(command, Fault::WriteUnfenced);
                self.read_record();
                let coordinator = &mut self.terms[term].coordinator;
                coordinator.written(GROUP, &applied, &self.log.reader(), self.now_ms)
            }
            Some(_) => {
                self.terms[term].coordinator.confirmed(GROUP, &self.log.reader(), self.now_ms)
            }
            None => return,
        };
        match ended {
            Ok(()) => self.take_effects(term),
            Err(Deposed) => drop(self.terms.remove(term)),
        }
    }

    fn read_record(&mut self) {
        let record = read(&self.log.reader(), GROUP).unwrap().unwrap_or_default();
        let has_epochs = record.header.uses_consumer_protocol();
        let continues = record.members.iter().any(|it| self.record.member(&it.id).is_some());
        if continues && has_epochs != self.record.header.uses_consumer_protocol() {
            self.changeovers[usize::from(has_epochs)] += 1;
        }
        let is_new_generation = record.header.generation != self.record.header.generation;
        self.record = record;
        if is_new_generation && !has_epochs {
            self.restart_those_left_behind();
        }
    }

    /// Ends the processes for which the classic protocol allows a second owner, in Kafka too:
    ///
    /// 1. A static member joins without partitions, is assigned partition 5, and stalls.
    /// 2. The next rebalance times out. It removes only dynamic members, so this one stays, with the metadata of its last join.
    /// 3. The leader sees no owner of partition 5 in that metadata, and gives it to another member at once.
    /// 4. The stalled member joins again. `JoinGroup` has no generation, so it is accepted, and the member keeps partition 5
    ///    until it has received its next assignment.
    ///
    /// Refusing that join would not help: both members read the partition from step 3 on.
    fn restart_those_left_behind(&mut self) {
        for place in 0..CLIENTS {
            let Process { client, response, .. } = &self.processes[place];
            let member = self.record.member(&client.identity.member);
            let Some(member) = member.filter(|member| member.instance.is_some()) else { continue };
            let has_unread_assignment = matches!(response, Some(Response::Sync(_)));
            if has_unread_assignment || client.owned != claims(&member.metadata) {
                self.restart(place);
            }
        }
    }

    fn advance_commit(&mut self) -> Checked {
        let chosen = self.pick(self.commits.len());
        let commit = self.commits.swap_remove(chosen);
        let Some(permit) = &commit.permit else {
            self.ask_for_permit(commit);
            return Ok(());
        };
        let offsets = [offset_of(TOPIC, commit.partition as u32, 1)];
        let command = permit.commit(GROUP, &offsets).remove(0);
        let is_written = took_effect(&self.apply(command, Fault::CommitUnfenced));
        match self.owners.get(&commit.partition) {
            Some((handover, owner))
                if is_written && *handover > commit.handover && *owner != commit.from.member =>
            {
                Err(format!("a late commit takes effect: {commit:?}, after {owner} has begun"))
            }
            _ => Ok(()),
        }
    }

    fn ask_for_permit(&mut self, commit: Commit) {
        let mut partitions = vec![PartitionId { topic: TOPIC, index: commit.partition as u32 }];
        partitions.retain(|_| self.fault != Fault::CommitInAnyEpoch);
        let (from, generation) = (commit.from.clone(), commit.epoch);
        let ticket = Ticket(self.number());
        self.asked_commits.insert(ticket, commit);
        self.send(ticket, Request::Commit { from, generation, partitions, is_retry: false });
    }

    fn check_owners(&self) -> Checked {
        let clients = self.processes.iter().map(|process| &process.client);
        let members = clients.filter(|client| is_member(client, &self.record));
        let mut owned = Numbers::new();
        match members.flat_map(|client| &client.owned).find(|number| !owned.insert(**number)) {
            Some(number) => Err(format!("two members own partition {number}: {}", self.describe())),
            None => Ok(()),
        }
    }

    fn check_settled(&self) -> Checked {
        let clients = || self.processes.iter().map(|process| &process.client);
        let share = self.partitions as usize / CLIENTS;
        let is_even = clients().all(|client| (share..=share + 1).contains(&client.owned.len()));
        let owned: Numbers = clients().flat_map(|client| &client.owned).copied().collect();
        let header = &self.record.header;
        // A classic leader rebalances for new partitions by its own metadata, which these clients lack.
        let is_complete = is_even && owned.len() == self.partitions as usize;
        if header.state == State::Stable
            && self.record.members.len() == CLIENTS
            && header.uses_consumer_protocol() != clients().all(|client| client.is_classic)
            && (is_complete || !header.uses_consumer_protocol())
        {
            return Ok(());
        }
        Err(format!("the group does not settle: {}", self.describe()))
    }

    fn describe(&self) -> String {
        let clients: Vec<_> = self.processes.iter().map(|process| &process.client).collect();
        format!("at {} ms, {clients:?} in {:?}", self.now_ms, self.record)
    }
}

/// A client that was removed may still read, but cannot commit. So may a static member that a classic rebalance has left behind.
fn is_member(client: &Client, record: &Record) -> bool {
    let Some(member) = record.member(&client.identity.member) else { return false };
    let has_epochs = record.header.uses_consumer_protocol();
    let generation = if has_epochs { member.membership.epoch } else { record.header.generation };
    !client.is_classic || client.identity.instance.is_none() || client.epoch == generation
}

fn search(seeds: std::ops::Range<u64>) {
    let mut changeovers = [0; 2];
    for seed in seeds {
        let mut world = World::new(seed, Fault::None);
        assert_eq!(world.run(), Ok(()), "seed {seed}");
        changeovers = [0, 1].map(|to| changeovers[to] + world.changeovers[to]);
    }
    assert!(!changeovers.contains(&0), "groups change over in both directions: {changeovers:?}");
}

#[test]
fn no_partition_has_two_owners_and_no_late_commit_takes_effect() {
    search(0..60);
}

#[test]
#[ignore = "slow set: many seeds"]
fn the_same_holds_for_many_seeds() {
    search(60..1_000);
}

#[test]
fn each_injected_fault_is_found() {
    for (fault, symptom) in [
        (Fault::IgnoreOwnership, "two members own"),
        (Fault::WriteUnfenced, "two members own"),
        (Fault::CommitInAnyEpoch, "a late commit"),
        (Fault::CommitUnfenced, "a late commit"),
    ] {
        let is_found =
            |seed| World::new(seed, fault).run().is_err_and(|it| it.starts_with(symptom));
        assert!((0..300).any(is_found), "{fault:?}");
    }
}
