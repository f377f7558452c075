//! Every order of events in small scopes: one transaction that stops at any step, loses any proposal or answer, and has
//! its intents resolved and its records removed at any moment; two that compete; two copies of one; and a read beside one.

use crate::world::choose::{Choose, Path, every_path};
use crate::world::*;
use std::time::Duration;
use synod_consensus::{GroupId, Instant};
use synod_mvcc::{CommitProtocol, Part};
use synod_transaction::{ANSWER_TIMEOUT, Config, Outcome, Snapshots, Spec, TransactionFault};

const BOTH: [GroupId; 2] = [LEFT, RIGHT];

#[derive(Clone, Copy)]
enum Step {
    /// Carry out a request, and answer it.
    Exchange(usize),
    /// Lose a proposal and its answer; it may be carried out later.
    Lose(usize),
    /// Carry out a proposal, and lose its answer.
    LoseAnswer(usize),
    CarryOutLate(usize),
    /// A coordinator dies.
    Stop(usize),
    /// A request meets an intent, which a resolver then resolves.
    Resolve(GroupId),
    /// A leader takes all records of its group for old.
    Sweep(GroupId),
    /// A client asks for the outcome of the id.
    SettleId,
    /// All requests time out, and may still be carried out.
    Stall,
    /// Advance the time until an actor has something to do.
    Pass,
    /// End the run; late proposals are carried out only after everything was cleaned up.
    Finish,
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum Work {
    /// One commit that writes a key in both groups.
    #[default]
    One,
    /// The same beside a read of both keys.
    Read,
    /// Two such commits.
    Competing,
    /// Two commits that each require both keys to be absent, and write one of them.
    Skewed,
    /// Two copies of a commit with an id.
    Copies,
    /// The same, but the first copy that commits makes the condition of the other fail.
    ConditionalCopies,
}

/// How often each event may still happen.
#[derive(Clone, Copy, Hash, Default)]
struct Budget {
    stops: u8,
    losses: u8,
    resolvers: u8,
    sweeps: u8,
    settles: u8,
    stalls: u8,
}

/// What a run may contain.
#[derive(Clone, Copy, Default)]
struct Scope {
    work: Work,
    protocol: CommitProtocol,
    budget: Budget,
    /// Coordinators make a second attempt.
    retries: bool,
    /// A group whose requests vanish.
    down: Option<GroupId>,
    fault: Option<TransactionFault>,
}

struct Run {
    work: Work,
    budget: Budget,
    world: World,
    /// The coordinators, and then the clients that ask for the outcome.
    clients: Vec<Handle<Outcome>>,
    read: Option<Handle<Snapshots>>,
}

impl Work {
    fn specs(self) -> Vec<Spec> {
        match self {
            Self::One | Self::Read => vec![blind("0")],
            Self::Competing => vec![blind("0"), blind("1")],
            Self::Skewed => vec![skewed(LEFT, RIGHT), skewed(RIGHT, LEFT)],
            Self::Copies => vec![with_id(blind("0"), "id", "0"); 2],
            Self::ConditionalCopies => vec![with_id(unless(blind("0"), LEFT, "k"), "id", "0"); 2],
        }
    }
}

fn skewed(own: GroupId, other: GroupId) -> Spec {
    unless(Spec::of([(own, putting("k", "mine")), (other, Part::default())]), other, "k")
}

impl Run {
    fn new(Scope { work, protocol, budget, retries, down, fault }: Scope) -> Self {
        let mut world = World::new();
        world.down.extend(down);
        // A resolver looks once before the lease is over.
        let (lease, attempts_max) = (Duration::from_millis(1), 1 + u32::from(retries));
        world.config = Config { lease, attempts_max, injected_fault: fault, ..Config::default() };
        let specs = work.specs().into_iter();
        let clients = specs.map(|spec| world.commit(Spec { protocol, ..spec })).collect();
        let read = (work == Work::Read).then(|| world.read(&BOTH, &["k"]));
        Self { work, budget, world, clients, read }
    }

    fn steps(&self) -> Vec<Step> {
        let Self { world, budget, .. } = self;
        let mut steps: Vec<Step> = (0..world.asked.len()).map(Step::Exchange).collect();
        for (index, (actor, effect)) in world.asked.iter().enumerate() {
            if budget.losses > 0 && is_proposal(effect) && world.is_running(*actor) {
                steps.extend([Step::Lose(index), Step::LoseAnswer(index)]);
            }
        }
        steps.extend((0..world.late.len()).map(Step::CarryOutLate));
        let clients = self.clients.iter().map(|client| client.actor);
        steps
            .extend(clients.filter(|it| budget.stops > 0 && world.is_running(*it)).map(Step::Stop));
        for group in [DEFAULT, LEFT, RIGHT] {
            if budget.resolvers > 0 && world.groups.reader(group).intents() > 0 {
                steps.push(Step::Resolve(group));
            }
            if budget.sweeps > 0 && world.groups.decisions(group) > 0 {
                steps.push(Step::Sweep(group));
            }
        }
        steps.extend((budget.settles > 0).then_some(Step::SettleId));
        if world.asked.is_empty() {
            steps.push(Step::Finish);
            steps.extend((world.next_timeout() != Instant::NEVER).then_some(Step::Pass));
        } else if budget.stalls > 0 {
            steps.push(Step::Stall);
        }
        steps
    }

    /// Whether the run goes on.
    fn take(&mut self, step: Step) -> bool {
        let Self { world, budget, .. } = self;
        match step {
            Step::Exchange(index) => world.exchange(index),
            Step::Lose(index) => {
                budget.losses -= 1;
                world.lose(index);
            }
            Step::LoseAnswer(index) => {
                budget.losses -= 1;
                world.carry_out(index);
                world.lose_answer(0);
            }
            Step::CarryOutLate(index) => world.carry_out_late(index),
            Step::Stop(actor) => {
                budget.stops -= 1;
                world.stop(actor);
            }
            Step::Resolve(group) => {
                budget.resolvers -= 1;
                world.resolve(group, world.groups.prepared(group)[0]);
            }
            Step::Sweep(group) => {
                budget.sweeps -= 1;
                world.sweep_hastily(group);
            }
            Step::SettleId => {
                budget.settles -= 1;
                self.clients.push(world.settle_id("id"));
            }
            Step::Stall => {
                budget.stalls -= 1;
                world.pass(ANSWER_TIMEOUT);
            }
            Step::Pass => return world.pass_to_next_timeout(),
            Step::Finish => return false,
        }
        true
    }

    fn told(&self) -> Vec<Option<Outcome>> {
        self.clients.iter().map(Handle::told).collect()
    }

    fn fingerprint(&self) -> u64 {
        let told = format!("{:?}", (self.told(), self.read.as_ref().map(Handle::told)));
        hash_of((self.world.fingerprint(), self.budget, told))
    }

    fn check(mut self) -> Result<(), String> {
        self.world.clean_up()?;
        let (groups, told) = (&self.world.groups, self.told());
        let [left, right] = BOTH.map(|group| groups.peek(group, "k"));
        if let Some(Ok(found)) = self.read.as_ref().and_then(Handle::told)
            && found[&LEFT].keys[0].is_some() != found[&RIGHT].keys[0].is_some()
        {
            return Err(format!("read a mix: {found:?}"));
        }
        match self.work {
            Work::Skewed if left.is_some() && right.is_some() => {
                Err("each overlooked what the other wrote".into())
            }
            Work::Skewed => Ok(()),
            _ if left != right => {
                Err(format!("{left:?} is last in one group, {right:?} in another"))
            }
            Work::Competing => {
                checks::is_atomic(groups, (&BOTH, "0"), &told[..1])?;
                checks::is_atomic(groups, (&BOTH, "1"), &told[1..]).map(drop)
            }
            _ => checks::is_atomic(groups, (&BOTH, "0"), &told).map(drop),
        }
    }
}

fn run(scope: Scope, path: &mut Path) -> Result<(), String> {
    let mut run = Run::new(scope);
    while !path.is_visited(|| run.fingerprint()) {
        let steps = run.steps();
        if !run.take(steps[path.choose(steps.len())]) {
            return run.check();
        }
    }
    Ok(())
}

const NOTHING: Budget =
    Budget { stops: 0, losses: 0, resolvers: 0, sweeps: 0, settles: 0, stalls: 0 };

fn two_phase(work: Work, budget: Budget) -> Scope {
    Scope { work, budget, ..Scope::default() }
}

fn three_phase(work: Work, budget: Budget) -> Scope {
    Scope { protocol: CommitProtocol::ThreePhase, ..two_phase(work, budget) }
}

impl Scope {
    /// Resolvers do not wait, so that they meet the coordinator at every step.
    fn impatient(self) -> Self {
        Self { fault: Some(TransactionFault::ExpireAtOnce), ..self }
    }

    fn retrying(self) -> Self {
        Self { retries: true, ..self }
    }

    /// The number of states is part of each test: a scope that shrinks unnoticed shows less.
    #[track_caller]
    fn holds(self, states_min: usize) {
        let states = every_path(|path| run(self, path)).unwrap();
        assert!(states >= states_min, "{states} states");
    }

    #[track_caller]
    fn catches(self, fault: TransactionFault) {
        every_path(|path| run(Self { fault: Some(fault), ..self }, path)).unwrap_err();
    }
}

#[test]
fn a_coordinator_may_stop_or_stall_at_any_step_and_be_settled_at_any_moment() {
    two_phase(Work::One, Budget { stops: 1, resolvers: 1, stalls: 1, ..NOTHING }).holds(3_500);
}

#[test]
fn two_resolvers_that_think_every_lease_is_over_break_nothing() {
    two_phase(Work::One, Budget { stops: 1, resolvers: 2, ..NOTHING }).impatient().holds(800);
}

#[test]
fn any_proposal_or_its_answer_may_be_lost_before_a_coordinator_stops() {
    let budget = Budget { stops: 1, losses: 1, resolvers: 1, ..NOTHING };
    two_phase(Work::One, budget).impatient().holds(1_100);
}

#[test]
fn any_two_proposals_or_their_answers_may_be_lost() {
    two_phase(Work::One, Budget { losses: 2, ..NOTHING }).retrying().holds(1_200);
}

#[test]
fn a_record_may_be_removed_at_any_moment() {
    let budget = Budget { resolvers: 1, sweeps: 1, ..NOTHING };
    two_phase(Work::One, budget).impatient().holds(320);
}

#[test]
fn two_that_compete_are_each_atomic_and_in_one_order_even_if_one_stops() {
    two_phase(Work::Competing, Budget { stops: 1, ..NOTHING }).holds(500);
}

#[test]
fn two_that_compete_may_be_settled_while_they_live() {
    two_phase(Work::Competing, Budget { resolvers: 1, ..NOTHING }).impatient().holds(2_300);
}

#[test]
fn two_that_read_what_the_other_writes_are_not_both_committed() {
    two_phase(Work::Skewed, Budget { stops: 1, ..NOTHING }).holds(410);
    three_phase(Work::Skewed, NOTHING).holds(350);
}

#[test]
fn two_copies_commit_once_and_agree_with_who_asks_for_the_outcome() {
    for work in [Work::Copies, Work::ConditionalCopies] {
        two_phase(work, Budget { settles: 1, ..NOTHING }).holds(750);
    }
}

#[test]
fn a_read_beside_a_commit_is_whole() {
    two_phase(Work::Read, NOTHING).retrying().holds(190);
}

#[test]
fn three_phases_survive_a_resolver_at_any_moment() {
    let scope = three_phase(Work::One, Budget { resolvers: 1, ..NOTHING }).impatient();
    Scope { down: Some(DEFAULT), ..scope }.holds(250);
}

#[test]
fn three_phases_survive_a_loss_and_a_stop_at_any_step() {
    three_phase(Work::One, Budget { stops: 1, losses: 1, ..NOTHING }).holds(250);
}

#[test]
fn votes_may_be_removed_at_any_moment() {
    let scope = three_phase(Work::One, Budget { sweeps: 1, ..NOTHING });
    Scope { down: Some(DEFAULT), ..scope }.holds(1_700);
}

/// The scopes above with a second resolver, or with all three voters.
#[test]
fn larger_scopes_hold_in_the_whole_search() {
    if crate::searches_whole() {
        two_phase(Work::One, Budget { resolvers: 2, sweeps: 1, ..NOTHING })
            .impatient()
            .holds(2_000);
        three_phase(Work::One, Budget { resolvers: 1, ..NOTHING }).impatient().holds(2_000);
    }
}

#[test]
fn injected_faults_are_caught() {
    use TransactionFault::*;
    let lossy = Budget { losses: 1, ..NOTHING };
    two_phase(Work::One, lossy).catches(DecideBeforePrepared);
    two_phase(Work::Competing, NOTHING).catches(DecideBeforePrepared);
    two_phase(Work::One, Budget { stops: 1, ..lossy }).catches(ResolveOnUnknown);
    two_phase(Work::Copies, NOTHING).catches(CommitIdTwice);
    two_phase(Work::ConditionalCopies, NOTHING).catches(AbortUnsettledId);
    two_phase(Work::One, Budget { stops: 1, sweeps: 1, ..NOTHING }).catches(ForgetByAge);
    two_phase(Work::Read, NOTHING).catches(ReadOnce);
}
