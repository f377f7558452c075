//! `stores`: creates a script's group.
//!
//! `stores 3` creates stores 1 to 3, which vote. Options:
//!
//! - `spare=1`: stores that run and are not members
//! - `learners=4`
//! - `window=2`: appends that may wait for an answer
//! - `bytes=300`: entries in a message, in bytes
//! - `uncommitted=1000`: uncommitted proposals, in bytes
//! - `memory=0`: applied entries that stay in memory, in bytes
//! - `priority=1:3`: store 1 has priority 3
//! - `lease`: with a drift of 1000 ppm
//! - `quorums=3/1`: elect/commit
//! - `bug=CountEarlierTerm` in all stores, or `bug=CountEarlierTerm@1` in one
//! - `slow`: slow disks

use super::disk::Disk;
use super::world::World;
use synod_consensus::{Config, ConsensusFault, LeaseOptions, Membership, QuorumSizes, StoreId};

struct Options {
    initial_membership: Membership,
    spare: u64,
    slow: bool,
    tuned: Vec<(String, String)>,
}

impl World {
    /// Founds the group.
    pub(crate) fn create_group(&mut self, words: &[&str]) -> Result<(), String> {
        if !self.stores.is_empty() {
            return Err("a script creates one group".to_string());
        }
        let count = words.first().ok_or("'stores' needs a number")?;
        let count: u64 = number(count)?;
        let options = options(count, &words[1..])?;
        options.initial_membership.check().map_err(|why| why.to_string())?;
        let all = count + options.initial_membership.learners.len() as u64 + options.spare;
        for store in 1..=all {
            let config = self.config_of(store, &options.tuned)?;
            self.injected |= config.planted_bug.is_some();
            self.add(config, Disk::new(options.initial_membership.clone()));
            self.start(store);
            self.place(store).slow_disk = options.slow;
        }
        Ok(())
    }

    fn config_of(&self, store: u64, tuned: &[(String, String)]) -> Result<Config, String> {
        let mut config = Config::local_network(StoreId(store), self.protocol, store);
        for (name, value) in tuned {
            match name.as_str() {
                "window" => config.inflight_appends_max = number(value)?,
                "bytes" => config.append_bytes_max = number(value)?,
                "uncommitted" => config.uncommitted_bytes_max = number(value)?,
                "memory" => config.log_memory_bytes_max = number(value)?,
                "lease" => config.lease = Some(LeaseOptions { drift_ppm: 1000 }),
                "bug" => {
                    let (name, of) = value.split_once('@').unwrap_or((value, ""));
                    if of.is_empty() || number::<u64>(of)? == store {
                        config.planted_bug = Some(bug(name)?);
                    }
                }
                "priority" => {
                    let (of, priority) = value.split_once(':').ok_or("priority=store:priority")?;
                    if number::<u64>(of)? == store {
                        config.priority = number(priority)?;
                    }
                }
                other => return Err(format!("'{other}' is no option of 'stores'")),
            }
        }
        Ok(config)
    }
}

fn options(count: u64, words: &[&str]) -> Result<Options, String> {
    let initial_membership = Membership::of_voters((1..=count).map(StoreId));
    let mut options = Options { initial_membership, spare: 0, slow: false, tuned: Vec::new() };
    for word in words {
        let (name, value) = word.split_once('=').unwrap_or((word, ""));
        match name {
            "spare" => options.spare = number(value)?,
            "slow" => options.slow = true,
            "learners" => {
                for store in value.split(',') {
                    options.initial_membership.learners.insert(StoreId(number(store)?));
                }
            }
            "quorums" => {
                let (elect, commit) = value.split_once('/').ok_or("quorums=elect/commit")?;
                let sizes = QuorumSizes { elect: number(elect)?, commit: number(commit)? };
                options.initial_membership.quorums = Some(sizes);
            }
            _ => options.tuned.push((name.to_string(), value.to_string())),
        }
    }
    Ok(options)
}

/// A number, or an error that says what it is not.
pub(crate) fn number<T: std::str::FromStr>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("'{text}' is no number that fits"))
}

fn bug(name: &str) -> Result<ConsensusFault, String> {
    let found = ConsensusFault::ALL.iter().find(|bug| format!("{bug:?}") == name);
    found.copied().ok_or_else(|| format!("'{name}' is no injected fault"))
}
