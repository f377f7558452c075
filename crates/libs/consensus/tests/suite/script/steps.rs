//! Commands that deliver messages, and commands that send requests to a store.

use super::commands::Done;
use super::network::{Filter, Sent};
use super::print;
use super::setup::number;
use super::world::World;
use std::time::Duration;
use synod_consensus::{Origin, ReadId, Replica, StoreId};

/// An election of a few stores takes some ten messages, and two for each chunk of a log.
const ELECTION_DELIVERIES_MAX: usize = 1000;

impl World {
    pub(crate) fn command_deliver(&mut self, words: &[&str]) -> Done {
        match words {
            ["first", filter @ ..] => {
                let filter = Filter::parse(filter)?;
                let found = self.network.pool.iter().position(|it| filter.picks(it));
                let sent = self.network.pool.remove(found.ok_or("there is no such message")?);
                self.deliver(sent);
                Ok(())
            }
            ["once", filter @ ..] => {
                for sent in self.network.take(&Filter::parse(filter)?) {
                    self.deliver(sent);
                }
                Ok(())
            }
            ["backwards", filter @ ..] => {
                let sent = self.network.take(&Filter::parse(filter)?);
                sent.into_iter().rev().for_each(|it| self.deliver(it));
                Ok(())
            }
            filter => self.deliver_all(&Filter::parse(filter)?),
        }
    }

    pub(crate) fn alter_messages(&mut self, how: &str, filter: &[&str]) -> Done {
        let taken = self.network.take(&Filter::parse(filter)?);
        if taken.is_empty() {
            return Err(format!("there is nothing to {how}"));
        }
        match how {
            "delay" => self.network.delayed.extend(taken),
            "duplicate" => {
                self.network.pool.extend(taken.clone());
                self.network.pool.extend(taken);
            }
            _ => {
                let line = |it: &Sent| {
                    format!("lost: {}->{} {}", it.from, it.to, print::message(&it.message))
                };
                self.out.extend(taken.iter().map(line));
            }
        }
        Ok(())
    }

    /// Lets so much time pass that nobody believes in a leader any more, and delivers what an
    /// election needs between the candidate and `voters`, nothing else. Refused because others have
    /// seen later rounds, the candidate tries again.
    pub(crate) fn elect(&mut self, store: u64, voters: &[u64]) -> Done {
        let group: Vec<u64> = voters.iter().copied().chain([store]).collect();
        let filter = Filter::between(group);
        let before = std::mem::take(&mut self.out);
        for _ in 0..3 {
            self.now = self.now.after(Duration::from_secs(2));
            self.act(store, Replica::tick);
            for _ in 0..ELECTION_DELIVERIES_MAX {
                if self.leads(store) || self.violated {
                    break;
                }
                let wanted = |it: &Sent| filter.picks(it) && elects(&it.message);
                let Some(at) = self.network.pool.iter().position(wanted) else { break };
                let sent = self.network.pool.remove(at);
                self.deliver(sent);
            }
            self.network.pool.retain(|it| !elects(&it.message));
            if self.leads(store) || self.violated {
                self.keep_changes(before);
                return Ok(());
            }
        }
        Err(format!("{store} is not elected"))
    }

    pub(crate) fn origin(&mut self, store: u64) -> Origin {
        self.sequence += 1;
        Origin { store: StoreId(store), incarnation: 1, sequence: self.sequence }
    }

    /// `a*100` is a hundred letters a.
    pub(crate) fn propose(&mut self, store: u64, payloads: &[&str]) -> Done {
        let mut proposals = Vec::new();
        for payload in payloads {
            let text = match payload.split_once('*') {
                Some((letter, count)) => letter.repeat(number(count)?),
                None => (*payload).to_string(),
            };
            proposals.push((self.origin(store), bytes::Bytes::from(text)));
        }
        // What is said of it comes before what follows from it.
        let at = self.out.len();
        let taken = self.act(store, |replica, now| replica.propose(now, proposals));
        let follows = self.out.split_off(at);
        self.tell_taken(taken.expect("it runs").map(|first| format!("proposed at {first}")))?;
        self.out.extend(follows);
        Ok(())
    }

    pub(crate) fn read(&mut self, store: u64, id: ReadId, how: &[&str]) -> Done {
        self.checker.read_asked(id);
        let taken = self.act(store, |replica, now| match how {
            ["by", "lease"] => replica.read_by_lease(now, id),
            _ => replica.read(now, id),
        });
        match taken.expect("it runs") {
            Ok(()) => Ok(()),
            Err(why) => self.tell_taken(Err(why)),
        }
    }
}

/// Whether a message belongs to an election.
fn elects(message: &synod_consensus::Message) -> bool {
    let kinds = ["canvass", "canvass-reply", "vote", "vote-reply", "prepare", "promise"];
    kinds.contains(&print::kind(&message.body))
}
