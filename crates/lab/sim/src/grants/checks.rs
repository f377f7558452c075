//! Compares what lock clients observed with the log.

use super::claims::{Claim, Kind, claims};
use super::resource::{late_writes, lost_updates};
use super::sessions::Sessions;
use super::{Findings, Grant, LockHistory, Wake};
use crate::check::ExecutedCommand;
use crate::history::Operation;
use crate::time::Micros;
use crate::violation::{Property, Violation};
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_consensus::LogIndex;

pub(super) type Checked = Result<(), Violation>;

pub(super) fn broken(property: Property, at: Micros, detail: String) -> Violation {
    Violation { property, at, detail }
}

/// The commands in the log, and what lock clients observed.
pub(crate) struct LockEvidence<'a> {
    pub executed: &'a [ExecutedCommand],
    /// Operations of lock clients only: each of their lease ids is used once.
    pub operations: Vec<&'a Operation>,
    pub lock_history: &'a LockHistory,
    pub drift_per_million: i64,
}

/// A grant and its claim.
type Granted<'a> = (&'a Grant, &'a Claim);

/// Runs all checks.
pub(crate) fn check(evidence: &LockEvidence<'_>) -> Findings {
    let claims = claims(evidence.executed);
    let mut found = Vec::new();
    let granted = claims_of_grants(&evidence.lock_history.grants, &claims, &mut found);
    found.extend(exclusion(&granted).err());
    found.extend(order(&granted, &claims).err());
    found.extend(generations(&granted).err());
    found.extend(wakes(&evidence.lock_history.wakes, &claims).err());
    match Sessions::of(evidence.executed, evidence.drift_per_million) {
        Ok(mut sessions) => {
            sessions.note_renewals(evidence.operations.iter().copied());
            found.extend(delay(&granted, &sessions).err());
        }
        Err(violation) => found.push(violation),
    }
    let mut findings = Findings { broken: found, ..Findings::default() };
    lost_updates(evidence.executed, &mut findings);
    late_writes(&evidence.lock_history.writes, &claims, &mut findings);
    findings
}

/// Returns every grant with its claim. A grant without a claim of the same generation is a
/// violation.
fn claims_of_grants<'a>(
    grants: &'a [Grant],
    claims: &'a [Claim],
    found: &mut Vec<Violation>,
) -> Vec<Granted<'a>> {
    let mut granted = Vec::new();
    for grant in grants {
        let is_it = |claim: &&Claim| {
            claim.key == grant.key
                && claim.generation == grant.generation
                && claim.is_there(grant.index)
        };
        match claims.iter().find(is_it) {
            Some(claim) => granted.push((grant, claim)),
            None => {
                let detail = format!("{grant:?} has no claim in the log");
                found.push(broken(Property::LockExclusion, grant.learned_at, detail));
            }
        }
    }
    granted
}

/// Checks that, in log order, no conflicting claims hold a lock at the same time, and no more
/// claims than a semaphore has permits.
fn exclusion(granted: &[Granted<'_>]) -> Checked {
    let last = |claim: &Claim| claim.end.map_or(LogIndex(u64::MAX), |end| end.index);
    for (at, (grant, claim)) in granted.iter().enumerate() {
        let others = || granted.iter().filter(|(_, it)| it.lock == claim.lock);
        let rival = granted[..at].iter().filter(|(_, it)| it.lock == claim.lock).find(|it| {
            let (other, theirs) = it;
            let apart = other.index.max(grant.index) >= last(theirs).min(last(claim));
            !apart && theirs.generation != claim.generation && !theirs.shares(claim)
        });
        if let Some((other, _)) = rival {
            let detail = format!("{other:?} and {grant:?} hold the lock at the same time");
            return Err(broken(Property::LockExclusion, grant.learned_at, detail));
        }
        if let Kind::OneOf(count) = claim.kind {
            let holds = |(other, theirs): &&Granted<'_>| {
                other.index <= grant.index && theirs.is_there(grant.index) && theirs.shares(claim)
            };
            let mut generations: Vec<_> =
                others().filter(holds).map(|(_, it)| it.generation).collect();
            generations.sort_unstable();
            generations.dedup();
            if generations.len() > count {
                let detail = format!("{grant:?} is one of {} holders", generations.len());
                return Err(broken(Property::LockExclusion, grant.learned_at, detail));
            }
        }
    }
    Ok(())
}

/// Returns the claims before `claim` in its queue, in the state after the entry at `index`.
fn older<'a>(
    claims: &'a [Claim],
    claim: &'a Claim,
    index: LogIndex,
) -> impl Iterator<Item = &'a Claim> {
    claims.iter().filter(move |it| {
        it.lock == claim.lock && it.generation < claim.generation && it.is_there(index)
    })
}

/// Checks that no claim is granted before an older one that conflicts with it.
fn order(granted: &[Granted<'_>], claims: &[Claim]) -> Checked {
    for (grant, claim) in granted {
        if let Some(before) = older(claims, claim, grant.index).find(|it| !it.shares(claim)) {
            let detail = format!("{grant:?} ignores the older {before:?}");
            return Err(broken(Property::LockOrder, grant.learned_at, detail));
        }
        let ahead = older(claims, claim, grant.index).count();
        if matches!(claim.kind, Kind::OneOf(count) if ahead >= count) {
            let detail = format!("{grant:?} ignores {ahead} older claims for permits");
            return Err(broken(Property::LockOrder, grant.learned_at, detail));
        }
    }
    Ok(())
}

/// Checks that an exclusive holder has a higher generation than every earlier holder.
fn generations(granted: &[Granted<'_>]) -> Checked {
    let mut newest: BTreeMap<&Bytes, (LogIndex, &Grant)> = BTreeMap::new();
    let mut in_order: Vec<&Granted<'_>> = granted.iter().collect();
    in_order.sort_by_key(|(grant, claim)| (grant.index, claim.generation));
    for (grant, claim) in in_order {
        let known = newest.entry(&claim.lock).or_insert((grant.index, grant));
        let alone = claim.kind == Kind::Alone;
        if alone && known.0 < grant.index && grant.generation < known.1.generation {
            let detail = format!("{grant:?} has a lower generation than {:?}", known.1);
            return Err(broken(Property::LockOrder, grant.learned_at, detail));
        }
        if grant.generation > known.1.generation {
            *known = (grant.index, grant);
        }
    }
    Ok(())
}

/// Checks that a client is woken only by the deletion of the nearest older claim that conflicts
/// with its own.
fn wakes(wakes: &[Wake], claims: &[Claim]) -> Checked {
    for wake in wakes {
        let is_it = |it: &&Claim| it.key == wake.key && it.generation == wake.generation;
        let Some(claim) = claims.iter().find(is_it) else { continue };
        let nearest = older(claims, claim, wake.looked).filter(|it| !it.shares(claim)).last();
        // A client that waits for a permit counts deletions, so any of them may wake it.
        let Some(nearest) = nearest else { continue };
        if nearest.key != wake.deleted && wake.deleted != wake.key {
            let detail = format!("{wake:?}, but the client waits for {nearest:?}");
            return Err(broken(Property::HandOver, wake.at, detail));
        }
    }
    Ok(())
}

/// Checks the lock-delay: the locks of a session that was not ended on request are granted to
/// others only after its time to live and its lock-delay have passed.
fn delay(granted: &[Granted<'_>], sessions: &Sessions) -> Checked {
    for (grant, claim) in granted {
        for (other, theirs) in granted {
            let rivals = theirs.lock == claim.lock && !theirs.shares(claim);
            let expired = theirs.end.is_some_and(|end| end.expired && end.at <= grant.learned_at);
            if !rivals || !expired || other.learned_at >= grant.learned_at {
                continue;
            }
            let until = sessions.guarded_until(theirs.lease, grant.learned_at);
            if grant.learned_at < until {
                let detail = format!("{grant:?}, but {other:?} excludes others until {until:?}");
                return Err(broken(Property::LockDelay, grant.learned_at, detail));
            }
        }
    }
    Ok(())
}
