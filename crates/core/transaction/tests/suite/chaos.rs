//! Random runs of commits, reads, pauses, resolvers and sweepers, with losses, late proposals, dead coordinators, clocks
//! that jump, changes of rights, and deleted groups.
//!
//! Some commits count: they read a counter in each group and write its successor to all. Some write a key in all groups
//! without a condition. Others take turns: they set a key in one group only if the key in another is absent, which exposes
//! a commit that blocks too few keys and a read that checks too little. Every read and every backup must find equal
//! values in all groups, and never both of the keys.

use crate::world::choose::{Choose, Dice, Tape};
use crate::world::*;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::time::Duration;
use synod_consensus::GroupId;
use synod_mvcc::{Command, CommitProtocol, IntentWrite, Part, Revision, RightsCheck};
use synod_transaction::{
    IntentResolution, Lost, Outcome, Pause, Snapshot, Snapshots, Spec, TRANSACTION_LEASE,
    TransactionFault, pause, resume,
};

/// Clients at a time.
const CLIENTS: usize = 3;

/// Events per run before faults stop.
const STEPS: usize = 400;

/// The counter, the key without conditions, and the key of the turn.
const KEYS: [&str; 3] = ["n", "k", "turn"];

/// The groups in which commits write.
const SHAPES: [&[GroupId]; 4] = [
    &[LEFT, RIGHT],
    &[DEFAULT, LEFT, RIGHT],
    &[LEFT, RIGHT, THIRD],
    &[LEFT, RIGHT, THIRD, GroupId(19)],
];

/// The values of [`KEYS`] in one group.
type Values = [Option<String>; 3];

enum Job {
    Idle,
    /// The counter was known to be this high when the read began.
    Reading(Handle<Snapshots>, u64),
    Committing(usize),
    Pausing(Handle<Pause>),
    /// A backup reads one group with each event.
    Copying(Pause, Vec<Values>),
    Resuming(Handle<Vec<GroupId>>, Vec<Values>),
}

/// A request that writes its value in all groups.
struct Written {
    value: String,
    is_counting: bool,
    spec: Spec,
    /// The version of the rights that allowed it.
    rights: u64,
    /// Those of its copies, and those who asked for its outcome.
    clients: Vec<Handle<Outcome>>,
}

/// A change of rights in a group.
struct Withdrawal {
    group: GroupId,
    version: u64,
    drain: Handle<IntentResolution>,
    /// The revision of the group when the change returned.
    returned_at: Option<Revision>,
}

/// What goes wrong in a run, beyond the usual.
#[derive(Clone, Copy, Default)]
struct Setup {
    fault: Option<TransactionFault>,
    /// Injects a fault: clients omit the conditions on what they have read.
    conceals_reads: bool,
    deletes_groups: bool,
}

struct Run {
    setup: Setup,
    shape: &'static [GroupId],
    world: World,
    written: Vec<Written>,
    withdrawals: Vec<Withdrawal>,
    /// The highest counter in a response to a client.
    counted: u64,
    tally: Tally,
}

/// How often runs reached each case.
type Tally = BTreeMap<&'static str, u64>;

fn number(value: Option<&str>) -> u64 {
    value.map_or(0, |value| value.split('/').next().unwrap().parse().unwrap())
}

impl Run {
    fn new(setup: Setup, choose: &mut impl Choose) -> Self {
        let shape = SHAPES[choose.choose(SHAPES.len())];
        let mut world = World::of(shape);
        world.config.injected_fault = setup.fault;
        let (written, withdrawals) = (Vec::new(), Vec::new());
        Self { setup, shape, world, written, withdrawals, counted: 0, tally: Tally::new() }
    }

    fn note(&mut self, case: &'static str) {
        *self.tally.entry(case).or_default() += 1;
    }

    fn step(&mut self, choose: &mut impl Choose) {
        let world = &mut self.world;
        let (asked, answers, late) = (world.asked.len(), world.answers.len(), world.late.len());
        match choose.choose(80) {
            0..=32 if asked > 0 => world.carry_out(choose.choose(asked)),
            0..=65 if answers > 0 => world.deliver(choose.choose(answers)),
            0..=65 if asked > 0 => world.exchange(choose.choose(asked)),
            66 if asked > 0 => world.lose(choose.choose(asked)),
            67 if asked > 0 => drop(world.fail(choose.choose(asked), Lost::Refused)),
            68 if answers > 0 => world.lose_answer(choose.choose(answers)),
            69 | 70 if late > 0 => world.carry_out_late(choose.choose(late)),
            71..=75 => self.disturb(choose),
            _ if asked + answers > 0 => world.pass(Duration::from_millis(choose.choose(20) as u64)),
            _ => _ = world.pass_to_next_timeout(),
        }
    }

    fn disturb(&mut self, choose: &mut impl Choose) {
        let world = &mut self.world;
        let living = world.groups.living();
        let group = living[choose.choose(living.len())];
        match choose.choose(24) {
            0..=2 => world.stop(world.actors() - 1 - choose.choose(world.actors().min(4))),
            3..=5 => _ = world.drain(group),
            6..=8 => world.sweep(group),
            9..=12 => self.sweep_at_once(group),
            13 => world.pass(TRANSACTION_LEASE),
            14 if !world.late.is_empty() => drop(world.late.remove(0)),
            15 => world.groups.lagging = Some(world.groups.reader(DEFAULT)),
            16 => _ = world.groups.put(group, "noise", "").expect("no intent blocks it"),
            17..=19 => self.ask_again(choose),
            20 => self.withdraw_rights(group),
            21..=23 if self.setup.deletes_groups && self.written.len() > 1 => {
                world.groups.deleted.extend(Some(group).filter(|it| ![DEFAULT, LEFT].contains(it)));
            }
            _ => world.groups.lagging = None,
        }
    }

    /// A leader whose clock races ends intents and removes records.
    fn sweep_at_once(&mut self, group: GroupId) {
        let lease = std::mem::take(&mut self.world.config.lease);
        self.world.sweep_hastily(group);
        self.world.config.lease = lease;
    }

    /// Sends another copy of the last request with an id, or asks for its outcome.
    fn ask_again(&mut self, choose: &mut impl Choose) {
        if let Some(last) = self.written.iter_mut().rfind(|it| it.spec.id.is_some()) {
            last.clients.push(match choose.choose(2) {
                0 => self.world.commit(last.spec.clone()),
                _ => self.world.settle_id(&last.value),
            });
        }
    }

    fn withdraw_rights(&mut self, group: GroupId) {
        let version = self.withdrawals.len() as u64 + 1;
        self.world.groups.apply(group, Command::RequireRights { version }).unwrap();
        let drain = self.world.drain(group);
        self.withdrawals.push(Withdrawal { group, version, drain, returned_at: None });
    }

    /// Notes what clients were told with the last event.
    fn observe(&mut self) {
        for it in self.withdrawals.iter_mut().filter(|it| it.returned_at.is_none()) {
            let has_returned = it.drain.told() == Some(IntentResolution::Resolved);
            it.returned_at = has_returned.then(|| self.world.groups.reader(it.group).revision());
        }
        for written in self.written.iter().filter(|it| it.is_counting) {
            if written.clients.iter().any(|it| matches!(it.told(), Some(Outcome::Committed { .. })))
            {
                self.counted = self.counted.max(number(Some(&written.value)));
            }
        }
    }

    /// Advances a client.
    fn work(&mut self, job: Job, choose: &mut impl Choose) -> Result<Job, String> {
        let world = &mut self.world;
        Ok(match job {
            Job::Idle if choose.choose(8) == 0 => {
                let groups = self.shape.iter().copied().filter(|it| *it != DEFAULT).collect();
                Job::Pausing(world.start(|config, seed, now| pause(config, seed, now, groups)))
            }
            Job::Idle => Job::Reading(world.read(self.shape, &KEYS), self.counted),
            Job::Reading(read, counted) => match read.told() {
                Some(Ok(found)) => {
                    self.check_read(&found, counted)?;
                    self.commit(choose, &found)
                }
                None if world.is_running(read.actor) => Job::Reading(read, counted),
                _ => Job::Idle,
            },
            Job::Committing(actor) if world.is_running(actor) => job,
            Job::Committing(_) => Job::Idle,
            Job::Pausing(paused) if world.is_running(paused.actor) => Job::Pausing(paused),
            Job::Pausing(paused) => {
                paused.told().map_or(Job::Idle, |it| Job::Copying(it, Vec::new()))
            }
            Job::Copying(pause, mut copy) if copy.len() < self.shape.len() => {
                copy.push(KEYS.map(|key| world.groups.peek(self.shape[copy.len()], key)));
                Job::Copying(pause, copy)
            }
            Job::Copying(pause, copy) => Job::Resuming(
                world.start(|config, seed, now| resume(config, seed, now, pause)),
                copy,
            ),
            Job::Resuming(it, copy) if world.is_running(it.actor) => Job::Resuming(it, copy),
            Job::Resuming(lasted, copy) => {
                let lasted = lasted.told().unwrap_or_default();
                if self.shape.iter().all(|group| *group == DEFAULT || lasted.contains(group)) {
                    self.note("backup");
                    is_whole(&copy)?;
                }
                Job::Idle
            }
        })
    }

    fn check_read(
        &mut self,
        found: &BTreeMap<GroupId, Snapshot>,
        counted: u64,
    ) -> Result<(), String> {
        let values_of = |snapshot: &Snapshot| {
            let text = |at: usize| {
                Some(str::from_utf8(&snapshot.keys[at].as_ref()?.value).unwrap().into())
            };
            std::array::from_fn(text)
        };
        let values: Vec<Values> = found.values().map(values_of).collect();
        is_whole(&values)?;
        let counter = number(values[0][0].as_deref());
        if counter < counted {
            return Err(format!("read {counter} after a client was told of {counted}"));
        }
        self.counted = self.counted.max(counter);
        self.note("read");
        Ok(())
    }

    fn commit(&mut self, choose: &mut impl Choose, found: &BTreeMap<GroupId, Snapshot>) -> Job {
        let counter = found[&LEFT].keys[0].as_ref().map(|kv| str::from_utf8(&kv.value).unwrap());
        let value = format!("{}/{}", number(counter) + 1, self.world.actors());
        let kind = choose.choose(6);
        let mut spec = match kind {
            0..=2 => count(found, &value),
            3 => blind_in(self.shape, &value),
            4 => take_turn(found, LEFT, RIGHT),
            _ => take_turn(found, RIGHT, LEFT),
        };
        match choose.choose(5) {
            0 | 1 => spec.protocol = CommitProtocol::ThreePhase,
            2 | 3 => spec = with_id(spec, &value, "request"),
            _ => {}
        }
        // The clocks of the nodes differ.
        spec.author.time_ms = choose.choose(3) as i64 * 40;
        let rights = self.withdrawals.len() as u64;
        for checked in spec.parts.values_mut() {
            checked.check = RightsCheck::at(rights);
            checked.part.conditions.retain(|_| !self.setup.conceals_reads);
        }
        let copies = if spec.id.is_some() { 1 + choose.choose(2) } else { 1 };
        let clients: Vec<_> = (0..copies).map(|_| self.world.commit(spec.clone())).collect();
        let job = Job::Committing(clients[0].actor);
        if kind <= 3 {
            self.written.push(Written { value, is_counting: kind < 3, spec, rights, clients });
        }
        job
    }

    fn check(mut self) -> Result<Tally, String> {
        self.world.clean_up()?;
        for written in std::mem::take(&mut self.written) {
            self.check_written(&written)?;
        }
        for group in self.shape.iter().filter(|group| !self.world.groups.deleted.contains(group)) {
            // Each counter equals its number of commits, so no commit overwrote another.
            let reached = number(self.world.groups.peek(*group, "n").as_deref());
            let counts =
                self.world.groups.events(*group).iter().filter(|it| it.key() == "n").count();
            if counts as u64 != reached {
                return Err(format!("group {group} counted to {reached} in {counts} commits"));
            }
        }
        Ok(self.tally)
    }

    fn check_written(&mut self, written: &Written) -> Result<(), String> {
        let Written { value, spec, rights, clients, .. } = written;
        let groups = &self.world.groups;
        let has_three_phases =
            spec.protocol == CommitProtocol::ThreePhase && !spec.parts.contains_key(&DEFAULT);
        // What a majority of the voters has accepted is deleted with them.
        let is_undone = has_three_phases && groups.deleted.len() > self.shape.len() / 2;
        let told: Vec<_> = clients.iter().filter(|_| !is_undone).map(Handle::told).collect();
        checks::is_atomic(groups, (self.shape, value), &told)?;
        for it in self.withdrawals.iter().filter(|it| it.version > *rights) {
            let last = groups.writes_of(it.group, value).pop();
            if it.returned_at.is_some() && last > it.returned_at {
                return Err(format!("{value} was written after its right was withdrawn"));
            }
        }
        if is_undone {
            self.note("majority deleted");
        }
        for told in told {
            self.note(match told {
                Some(Outcome::Committed { is_repeated: true, .. }) => "repeated",
                Some(Outcome::Committed { .. }) if has_three_phases => "three phases",
                Some(Outcome::Committed { .. }) => "two phases",
                Some(Outcome::Failed { condition: 0, .. }) => "id aborted",
                Some(Outcome::Failed { .. }) => "failed",
                Some(Outcome::Aborted(..) | Outcome::IdTaken) => "aborted",
                Some(Outcome::Unknown) | None => "unknown",
            });
        }
        Ok(())
    }
}

fn is_whole(groups: &[Values]) -> Result<(), String> {
    if groups.iter().any(|values| values[..2] != groups[0][..2]) {
        return Err(format!("read a mix: {groups:?}"));
    }
    if groups.iter().filter(|values| values[2].is_some()).count() > 1 {
        return Err("read two that must take turns".into());
    }
    Ok(())
}

/// Requires that a key is still as it was read.
fn as_read(snapshot: &Snapshot, at: usize, mut part: Part) -> Part {
    let revision = snapshot.keys[at].as_ref().map_or(Revision(0), |kv| kv.mod_revision);
    part.conditions.push(unchanged(KEYS[at], revision));
    part
}

fn count(found: &BTreeMap<GroupId, Snapshot>, value: &str) -> Spec {
    Spec::of(found.iter().map(|(group, it)| (*group, as_read(it, 0, putting("n", value)))))
}

/// Sets the own key if the other is absent, or ends the own turn. The other key is only guarded.
fn take_turn(found: &BTreeMap<GroupId, Snapshot>, own: GroupId, other: GroupId) -> Spec {
    let change = match (&found[&own].keys[2], &found[&other].keys[2]) {
        (Some(_), _) => {
            Part { writes: vec![(bytes("turn"), IntentWrite::Delete)], ..Part::default() }
        }
        (None, None) => putting("turn", "mine"),
        (None, Some(_)) => Part::default(),
    };
    let parts = [(own, change), (other, Part::default())];
    Spec::of(parts.map(|(group, part)| (group, as_read(&found[&group], 2, part))))
}

fn run(setup: Setup, choose: &mut impl Choose) -> Result<Tally, String> {
    let mut run = Run::new(setup, choose);
    let mut jobs = [const { Job::Idle }; CLIENTS];
    for _ in 0..STEPS {
        for job in &mut jobs {
            *job = run.work(std::mem::replace(job, Job::Idle), choose)?;
        }
        run.step(choose);
        run.observe();
    }
    run.check()
}

fn runs(setup: Setup, seeds: u64) -> Result<Tally, String> {
    let mut total = Tally::new();
    for seed in 0..seeds {
        let tally =
            run(setup, &mut Dice::new(seed)).map_err(|why| format!("seed {seed}: {why}"))?;
        tally.into_iter().for_each(|(case, count)| *total.entry(case).or_default() += count);
    }
    Ok(total)
}

fn seeds() -> u64 {
    if crate::searches_whole() { 20_000 } else { 600 }
}

/// Asserts that no run fails, and that each case has its minimum count per 100 runs.
#[track_caller]
fn holds(setup: Setup, cases: &[(&str, u64)]) {
    let tally = runs(setup, seeds()).unwrap();
    for (case, percent) in cases {
        assert!(
            tally.get(case).is_some_and(|it| it * 100 >= percent * seeds()),
            "{case}: {tally:?}"
        );
    }
}

#[test]
fn commits_are_atomic_and_serializable_and_reads_and_backups_are_whole() {
    let commits = [("two phases", 100), ("three phases", 40), ("repeated", 50), ("unknown", 20)];
    let others =
        [("failed", 20), ("id aborted", 70), ("aborted", 50), ("read", 400), ("backup", 25)];
    holds(Setup::default(), &[&commits[..], &others].concat());
}

#[test]
fn time_decides_when_something_ends_and_never_how() {
    let fault = Some(TransactionFault::ExpireAtOnce);
    holds(Setup { fault, ..Setup::default() }, &[("two phases", 80), ("three phases", 35)]);
}

#[test]
fn the_groups_that_are_left_agree_when_others_are_deleted() {
    holds(Setup { deletes_groups: true, ..Setup::default() }, &[("majority deleted", 1)]);
}

#[test]
fn injected_faults_are_caught() {
    use TransactionFault::*;
    let of_commits =
        [DecideBeforePrepared, ResolveOnUnknown, PreCommitWithoutMajority, PrepareWithoutRights];
    for fault in
        of_commits.into_iter().chain([CommitIdTwice, AbortUnsettledId, ForgetByAge, ReadOnce])
    {
        let found = runs(Setup { fault: Some(fault), ..Setup::default() }, 2_000);
        assert!(found.is_err(), "{fault:?}: {found:?}");
    }
}

#[test]
fn clients_that_conceal_what_they_read_are_caught() {
    runs(Setup { conceals_reads: true, ..Setup::default() }, 200).unwrap_err();
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: (seeds() / 8) as u32,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn whatever_the_tape_says_it_holds(tape in prop::collection::vec(any::<u8>(), 0..800)) {
        run(Setup::default(), &mut Tape(tape.iter())).map_err(TestCaseError::fail)?;
    }
}
