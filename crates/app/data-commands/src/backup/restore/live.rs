//! Whether a restored cluster is the live one: the question, and what follows from the answer.

use super::Restore;
use crate::backup::location::Location;
use crate::backup::schedule::warn_of_session_token;
use std::io::{self, BufRead, IsTerminal};
use synod_cli::problem::Problem;
use synod_restore::{ClusterRestore, OutsideAddresses, Role, Schedule};

/// A cluster whose newest backup is older has missed several backups at the default interval.
const RUNNING_SECONDS_MAX: u64 = 120;

impl Restore {
    /// Follows `--live`. Without it, asks an operator at a terminal, if anything depends on the answer.
    pub(super) fn role(&self, restore: &ClusterRestore<'_>) -> Result<Role, Problem> {
        let mut duties = duties(restore.outside_addresses());
        if let Location::Store(_) = self.source {
            duties.push(format!("back up to {}", self.source));
        }
        let asks = io::stdin().is_terminal() && io::stderr().is_terminal() && !duties.is_empty();
        if self.live.unwrap_or(asks) {
            self.warn_of_running_original()?;
        }
        let is_live = self.live.unwrap_or_else(|| asks && ask(&duties));
        Ok(match &self.source {
            _ if !is_live => Role::Copy,
            Location::Local(_) => Role::Live { store: None },
            Location::Store(bucket) => {
                Role::Live { store: Some(Box::new(self.store.address(bucket)?)) }
            }
        })
    }

    /// Only a warning: nothing tells a cluster that was lost a moment ago from one that runs.
    fn warn_of_running_original(&self) -> Result<(), Problem> {
        let Location::Store(bucket) = &self.source else { return Ok(()) };
        let points = self.store.open(bucket)?.points().unwrap_or_default();
        let newest_ms = points.iter().map(|point| point.time_ms).max().unwrap_or_default();
        let age_seconds = synod_clock::machine_time_ms().saturating_sub(newest_ms) / 1000;
        if age_seconds < RUNNING_SECONDS_MAX {
            eprintln!(
                "WARNING: the newest backup in {} is only {age_seconds} s old, so its cluster may still run. Only one cluster may be the live one",
                self.source
            );
        }
        Ok(())
    }

    /// Tells the operator what the new cluster does, or does not do yet.
    pub(super) fn describe_role(&self, restore: &ClusterRestore<'_>, schedule: &Schedule) {
        let duties = duties(restore.outside_addresses());
        let source = &self.source;
        match &restore.role {
            Role::Copy if !duties.is_empty() => eprintln!(
                "the new cluster is not the live one, and will not {} until you run `synod backup confirm-live`",
                duties.join(" or ")
            ),
            Role::Live { .. } if !duties.is_empty() => {
                eprintln!("the new cluster is the live one, and will {}", duties.join(" and "));
            }
            Role::Copy | Role::Live { .. } => {}
        }
        match (schedule, &restore.role) {
            (Schedule::Resumed, Role::Live { store: Some(store) }) => {
                eprintln!(
                    "it backs up to {source}, with the interval and the retention of the original"
                );
                warn_of_session_token(store);
            }
            (Schedule::Refused(reason), _) => eprintln!(
                "WARNING: it makes no backups: {}. Once it runs: synod backup schedule {source}",
                reason.trim_end_matches('.')
            ),
            _ if restore.secrets.has_recovery_key() => {
                eprintln!(
                    "it makes no backups until you run `synod backup schedule s3://BUCKET/PREFIX`; the recovery key stays the same"
                );
            }
            _ => {}
        }
    }
}

/// What only the live cluster does with these addresses.
fn duties(addresses: OutsideAddresses) -> Vec<String> {
    let all = [
        (addresses.of_sagas, "call the services of its sagas"),
        (addresses.of_alerts, "send alerts"),
    ];
    all.into_iter()
        .filter(|(has_addresses, _)| *has_addresses)
        .map(|(_, duty)| duty.to_owned())
        .collect()
}

fn ask(duties: &[String]) -> bool {
    eprintln!(
        "Is this the live cluster, which replaces the original for good? It will then {}.\n\
         Answer no for a test or a copy, or to check the open sagas first.",
        duties.join(", and ")
    );
    let mut lines = io::stdin().lock().lines();
    loop {
        eprint!("Live cluster? [yes/no] ");
        let Some(Ok(line)) = lines.next() else { return false };
        match line.trim().to_lowercase().as_str() {
            "y" | "yes" => return true,
            "" | "n" | "no" => return false,
            _ => {}
        }
    }
}
