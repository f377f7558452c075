//! The commands of scripts, one per line. `quietly` before a command omits messages from its
//! output.
//!
//! - Time: `wait 2s` (clocks advance, nothing else happens), `tick 1` (what is due now),
//!   `timeout 1` (waits until something is due, and does it), `run 2s` (normal operation, in steps
//!   of 10 ms).
//! - Messages: `deliver`, `drop`, `duplicate`, `delay`, each with a filter (`network.rs`).
//!   `deliver first ...` delivers one of them, `deliver once ...` nothing that follows,
//!   `deliver backwards ...` the last one first. `resume` brings back delayed messages. `cut`,
//!   `isolate 1` and `heal` change links. `messages` lists what is in flight. `break safety` tests
//!   the runner.
//! - Stores: `elect 1 with 2,3`, `propose 1 a b`, `read 1 7`, `read 1 7 by lease`,
//!   `transfer 1 to 2`, `change 1 add-voter 4`, `crash`, `restart`, `compact 1 3`, `state`, `log`,
//!   `membership 1`.
//! - Disks: `disk 1 slow` or `fast`, `writes 1`, `persist 1 [2]`, `persist-silently 1 2` (durable,
//!   but only the last write is reported), `report 1 w1` (a repeated completion), `fail 1`.
//! - Reads of the log: `log-reads 1 slow` or `fast`, `answer 1` (the oldest), `answer 1 failed`.
//! - Snapshots: `take 1 name [at 3]`, `install 2 name`, `snapshot-ended 1 for 2 at 3` or `failed`.

use super::network::{Filter, Sent};
use super::print;
use super::setup::number;
use super::world::{Printed, World};
use std::time::Duration;
use synod_consensus::{Change, Instant, LogIndex, NotTaken, ReadId, Replica, StoreId};

/// That a command was carried out; or why the script is wrong.
pub(crate) type Done = Result<(), String>;

impl World {
    /// Does what a line says.
    ///
    /// # Errors
    /// If it is not understood, insists on what does not hold, or breaks safety unexpectedly.
    pub(crate) fn command(&mut self, line: &str) -> Printed {
        if self.violated {
            return Ok(Vec::new());
        }
        let mut words: Vec<&str> = line.split_whitespace().collect();
        let quiet = words.first() == Some(&"quietly");
        if quiet {
            words.remove(0);
        }
        let act = std::panic::AssertUnwindSafe(|| self.execute(&words));
        match std::panic::catch_unwind(act) {
            Ok(done) => done?,
            Err(panic) => {
                let text = panic.downcast_ref::<&str>().copied().map(ToString::to_string);
                let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
                self.violate(&format!("an assertion: {}", text.unwrap_or_default()));
            }
        }
        if self.violated && !self.injected {
            return Err(format!("safety is broken:\n{}", self.out.join("\n")));
        }
        if quiet {
            self.keep_changes(Vec::new());
        }
        Ok(std::mem::take(&mut self.out))
    }

    fn execute(&mut self, words: &[&str]) -> Done {
        match words {
            ["stores", options @ ..] => self.create_group(options),
            ["wait", time] => {
                self.now = self.now.after(duration(time)?);
                Ok(())
            }
            ["run", time] => self.run(duration(time)?),
            ["deliver", words @ ..] => self.command_deliver(words),
            ["drop" | "duplicate" | "delay", filter @ ..] => self.alter_messages(words[0], filter),
            ["resume"] => {
                let delayed = std::mem::take(&mut self.network.delayed);
                self.network.pool.extend(delayed);
                Ok(())
            }
            ["cut", filter @ ..] => {
                let links = Filter::parse(filter)?.pairs(self.stores.len() as u64);
                self.network.cut(links);
                Ok(())
            }
            ["isolate", stores] => {
                for store in self.known(stores)? {
                    let both = self.all().flat_map(|it| [(store, it), (it, store)]);
                    self.network.cut(both.collect::<Vec<_>>());
                }
                Ok(())
            }
            ["heal"] => {
                self.network.heal(|_, _| true);
                Ok(())
            }
            ["heal", filter @ ..] => {
                let pairs = Filter::parse(filter)?.pairs(self.stores.len() as u64);
                self.network.heal(|from, to| pairs.contains(&(from, to)));
                Ok(())
            }
            ["messages"] => {
                let sent = self.network.pool.iter();
                let line = |it: &Sent| {
                    let text = print::message(&it.message);
                    format!("#{} {}->{} {text}", it.number, it.from, it.to)
                };
                self.out.extend(sent.map(line));
                Ok(())
            }
            ["expect", what @ ..] => {
                self.expect(what).map_err(|why| format!("does not hold: {why}"))
            }
            ["break", "safety"] => {
                self.violate("for the test of this very rule");
                Ok(())
            }
            ["state"] => self.show_states(),
            [_, store, ..] => {
                for store in self.known(store)? {
                    self.execute_for(store, words)?;
                }
                Ok(())
            }
            _ => Err(format!("'{}' is not understood", words.join(" "))),
        }
    }

    /// Commands whose second word names stores.
    fn execute_for(&mut self, store: u64, words: &[&str]) -> Done {
        match words {
            ["crash", _] => {
                self.crash(store);
                Ok(())
            }
            ["restart", _] => {
                self.crash(store);
                self.start(store);
                Ok(())
            }
            ["disk", _, speed @ ("slow" | "fast")] => {
                self.place(store).slow_disk = *speed == "slow";
                Ok(())
            }
            ["log-reads", _, speed @ ("slow" | "fast")] => {
                self.place(store).slow_reads = *speed == "slow";
                Ok(())
            }
            ["writes", _] => {
                let queue = &self.place(store).disk.queue;
                let lines: Vec<String> =
                    queue.iter().map(|(it, _)| format!("{store}: {}", print::write(it))).collect();
                self.out.extend(lines);
                Ok(())
            }
            _ => self.execute_running(store, words),
        }
    }

    /// Commands for stores that run.
    fn execute_running(&mut self, store: u64, words: &[&str]) -> Done {
        self.running(store)?;
        match words {
            ["state", _] => {
                let place = &self.stores[store as usize - 1];
                let replica = place.replica.as_ref().expect("it runs");
                self.out.push(format!("{store}: {}", print::state(replica, &place.disk)));
                Ok(())
            }
            ["log", _] => {
                let text = print::log(self.running(store)?);
                self.out.push(format!("{store}: {text}"));
                Ok(())
            }
            ["membership", _] => {
                let text = print::membership(self.running(store)?.membership());
                self.out.push(format!("{store}: {text}"));
                Ok(())
            }
            ["tick", _] => self.simply(store, Replica::tick),
            ["timeout", _] => {
                let due = self.running(store)?.next_timeout();
                if due == Instant::NEVER {
                    return Err(format!("nothing of store {store} will ever be due"));
                }
                self.now = self.now.max(due);
                self.simply(store, Replica::tick)
            }
            ["fail", _] => self.simply(store, Replica::on_persist_failed),
            ["compact", _, index] => {
                let index = LogIndex(number(index)?);
                self.simply(store, |replica, now| replica.compact(now, index))
            }
            ["elect", _, "with", voters] => {
                let voters = self.known(voters)?;
                self.elect(store, &voters)
            }
            ["propose", _, payloads @ ..] => self.propose(store, payloads),
            ["read", _, id, how @ ..] => self.read(store, ReadId(number(id)?), how),
            ["transfer", _, "to", to] => {
                let to = StoreId(number(to)?);
                let taken = self.act(store, |replica, now| replica.transfer(now, to));
                self.tell_taken(taken.expect("it runs").map(|()| "taken".to_string()))
            }
            ["change", _, change @ ..] => {
                let (change, origin) = (change_of(change)?, self.origin(store));
                let taken =
                    self.act(store, |replica, now| replica.propose_membership(now, origin, change));
                self.tell_taken(taken.expect("it runs").map(|at| format!("proposed at {at}")))
            }
            ["persist" | "persist-silently" | "report" | "answer", ..] => {
                self.execute_disk(store, words)
            }
            ["take" | "install" | "snapshot-ended", ..] => self.execute_snapshot(store, words),
            _ => Err(format!("'{}' is not understood", words.join(" "))),
        }
    }

    pub(crate) fn simply(&mut self, store: u64, act: impl FnOnce(&mut Replica, Instant)) -> Done {
        self.act(store, act);
        Ok(())
    }

    pub(crate) fn tell_taken(&mut self, taken: Result<String, NotTaken>) -> Done {
        self.out.push(taken.unwrap_or_else(|why| format!("refused: {why:?}")));
        Ok(())
    }

    fn show_states(&mut self) -> Done {
        for store in self.all() {
            let place = &self.stores[store as usize - 1];
            let text = place.replica.as_ref().map(|it| print::state(it, &place.disk));
            self.out.push(format!("{store}: {}", text.unwrap_or("down".to_string())));
        }
        Ok(())
    }

    /// A store that runs.
    pub(crate) fn running(&self, store: u64) -> Result<&Replica, String> {
        let place = self.stores.get(store as usize - 1);
        let replica = place.and_then(|place| place.replica.as_ref());
        replica.ok_or_else(|| format!("store {store} does not run"))
    }

    /// The stores named by `1`, `1,2` or `*`.
    pub(crate) fn known(&self, text: &str) -> Result<Vec<u64>, String> {
        if text == "*" {
            return Ok(self.all().collect());
        }
        let named: Vec<u64> = text.split(',').map(number).collect::<Result<_, _>>()?;
        match named.iter().find(|store| !self.all().contains(store)) {
            Some(store) => Err(format!("there is no store {store}")),
            None => Ok(named),
        }
    }
}

fn duration(text: &str) -> Result<Duration, String> {
    if let Some(millis) = text.strip_suffix("ms") {
        return Ok(Duration::from_millis(number(millis)?));
    }
    let seconds = text.strip_suffix('s').ok_or_else(|| format!("'{text}' is no time: 2s, 10ms"))?;
    Ok(Duration::from_secs(number(seconds)?))
}

fn change_of(words: &[&str]) -> Result<Change, String> {
    let store = |text: &str| number(text).map(StoreId);
    match words {
        ["add-learner", it] => Ok(Change::AddLearner(store(it)?)),
        ["add-voter", it] => Ok(Change::AddVoter(store(it)?)),
        ["promote", it] => Ok(Change::Promote(store(it)?)),
        ["demote", it] => Ok(Change::Demote(store(it)?)),
        ["remove", it] => Ok(Change::Remove(store(it)?)),
        ["replace", voter, learner] => {
            Ok(Change::Replace { voter: store(voter)?, learner: store(learner)? })
        }
        _ => Err(format!("'{}' is no change", words.join(" "))),
    }
}
