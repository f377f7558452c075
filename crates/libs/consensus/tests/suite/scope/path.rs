//! Prints the path to a broken rule as a script, in the format of `tests/scripts`.
//!
//! A search takes steps at once that change nothing but the messages in flight (`Engine::echoes`).
//! Those that the path depends on are put back where they happened. The script runs while it is
//! written, so that it refers to messages that exist, and contains the real output.

use super::engine::{Cause, Engine, Sent};
use super::scopes::Scope;
use super::search::Report;
use super::setup::{Clocks, STORES_MAX};
use super::step::Step;
use super::world::World;
use crate::script::{print, world::World as Script};
use std::collections::BTreeSet;

/// Something that happened on the way.
struct Happened {
    what: What,
    /// What was delivered.
    needs: Option<u32>,
    /// What was sent for the first time.
    gives: Vec<u32>,
}

enum What {
    Step(Step),
    /// A store says what changes nothing about itself.
    Echo(usize),
}

/// All events on a path, with the echoes.
fn all_that_happened(engine: &mut Engine, start: World, path: &[Step]) -> Vec<Happened> {
    let mut all = Vec::new();
    let mut sent = BTreeSet::new();
    let mut note = |what, needs, given: &[u32]| {
        let gives: Vec<u32> = given.iter().copied().filter(|it| sent.insert(*it)).collect();
        all.push(Happened { what, needs, gives });
    };
    let mut world = start;
    let mut quiet = world.emptied(engine);
    quiet.echo(
        engine,
        &World { stores: [u32::MAX; STORES_MAX], ..world },
        &mut |place, cause, message| {
            note(What::Echo(place), needs_of(cause), &[message]);
        },
    );
    for step in path {
        let next = world.step(engine, *step);
        let (mut middle, given) = world.before_echo(engine, *step, &next);
        let needs = if let Step::Deliver(_, it) = step { Some(*it) } else { None };
        note(What::Step(*step), needs, &given);
        middle.echo(engine, &world, &mut |place, cause, message| {
            note(What::Echo(place), needs_of(cause), &[message]);
        });
        world = next;
    }
    all
}

fn needs_of(cause: Cause) -> Option<u32> {
    if let Cause::Message(message) = cause { Some(message) } else { None }
}

/// Leaves out echoes that nothing depends on.
fn needed(all: Vec<Happened>) -> Vec<Happened> {
    let mut wanted: BTreeSet<u32> = BTreeSet::new();
    let mut kept: Vec<Happened> = Vec::new();
    for it in all.into_iter().rev() {
        if matches!(it.what, What::Step(_)) || it.gives.iter().any(|given| wanted.contains(given)) {
            wanted.extend(it.needs);
            kept.push(it);
        }
    }
    kept.reverse();
    kept
}

/// The commands that create the scope's group.
fn group_commands(scope: &Scope) -> Vec<String> {
    let setup = &scope.setup;
    let mut line = format!("stores {} window=1 bytes=1", setup.initial_membership.voters.len());
    let learners: Vec<String> =
        setup.initial_membership.learners.iter().map(ToString::to_string).collect();
    if !learners.is_empty() {
        line += &format!(" learners={}", learners.join(","));
    }
    if let Some(sizes) = setup.initial_membership.quorums {
        line += &format!(" quorums={}/{}", sizes.elect, sizes.commit);
    }
    if setup.lease {
        line += " lease";
    }
    if let Some(bug) = setup.bug {
        line += &format!(" bug={bug:?}");
    }
    let slow = setup.slow.iter().map(|store| format!("disk {store} slow"));
    std::iter::once(line).chain(slow).collect()
}

/// A script that is carried out while it is written.
struct Writing {
    script: Script,
    lines: Vec<String>,
    printed: Vec<String>,
}

impl Writing {
    fn line(&mut self, line: String) {
        match self.script.command(&line) {
            Ok(printed) => self.printed.extend(printed),
            Err(why) => self.printed.push(why),
        }
        self.lines.push(line);
    }

    /// Delivers a message; `stays` if it will be delivered again.
    fn deliver(&mut self, sent: &Sent, stays: bool) {
        let text = print::message(&sent.message);
        let kind = print::kind(&sent.message.body);
        let link = |from, to| (from, to) == (sent.from.0, sent.to.0);
        let pool = &self.script.network.pool;
        let wanted =
            pool.iter().find(|it| link(it.from, it.to) && print::message(&it.message) == text);
        let like =
            pool.iter().find(|it| link(it.from, it.to) && print::kind(&it.message.body) == kind);
        let words = match (wanted, like) {
            (Some(wanted), Some(like)) if wanted.number == like.number => {
                format!("{}->{} {kind}", sent.from, sent.to)
            }
            (Some(wanted), _) => format!("#{}", wanted.number),
            (None, _) => return self.lines.push(format!("# not there: {text}")),
        };
        let number = wanted.map(|it| it.number).unwrap_or_default();
        if stays {
            self.line(format!("duplicate #{number}"));
        }
        self.line(format!("deliver first {}", if stays { format!("#{number}") } else { words }));
    }
}

/// The way to what was found, as a script with what it prints.
pub(crate) fn script(scope: &Scope, engine: &mut Engine, start: World, report: &Report) -> String {
    let Some(found) = &report.found else { return String::new() };
    let all = needed(all_that_happened(engine, start, &found.path));
    let script = Script::new(scope.setup.protocol);
    let mut writing = Writing { script, lines: Vec::new(), printed: Vec::new() };
    let told = report.told.iter().flat_map(|it| it.lines().map(ToString::to_string));
    group_commands(scope).into_iter().chain(told).for_each(|line| writing.line(line));
    for (at, it) in all.iter().enumerate() {
        let again = |message| all[at + 1..].iter().any(|later| later.needs == Some(message));
        match (it.needs, &it.what) {
            (Some(message), _) => {
                let sent = engine.messages.get(message).clone();
                writing.deliver(&sent, again(message));
            }
            (None, What::Echo(place)) => writing.line(format!("tick {}", place + 1)),
            (None, What::Step(step)) => {
                lines_of(scope, *step).into_iter().for_each(|line| writing.line(line));
            }
        }
    }
    let (what, why) = (scope.name, &found.why);
    let (lines, printed) = (writing.lines.join("\n"), writing.printed.join("\n"));
    let protocol = scope.setup.protocol;
    format!(
        "# Found by a search ({what}): {why}.\nprotocol {protocol}\n\n{lines}\n----\n{printed}\n"
    )
}

fn lines_of(scope: &Scope, step: Step) -> Vec<String> {
    let common = scope.setup.clocks == Clocks::Common;
    let one = |text: String| vec![text];
    match step {
        Step::Persist(place) => one(format!("persist {}", place + 1)),
        Step::Timeout(place) if common => one(format!("timeout {}", place + 1)),
        Step::Timeout(place) => vec!["wait 2s".to_string(), format!("tick {}", place + 1)],
        Step::Tick(place) => one(format!("tick {}", place + 1)),
        Step::Crash(place) => one(format!("restart {}", place + 1)),
        Step::Propose(place) => one(format!("propose {} a", place + 1)),
        Step::Read(place) => one(format!("read {} 1", place + 1)),
        Step::ReadByLease(place) => one(format!("read {} 1 by lease", place + 1)),
        Step::Change(place) => one(format!("change {} {}", place + 1, scope.change_words())),
        Step::Transfer(place, to) => one(format!("transfer {} to {to}", place + 1)),
        Step::Wait => one("wait 500ms".to_string()),
        Step::Deliver(..) => Vec::new(),
    }
}
