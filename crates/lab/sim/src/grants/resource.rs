//! Checks the keys that locks guard: counters that every holder reads and increments.

use super::checks::broken;
use super::claims::Claim;
use super::{Findings, GuardedWrite};
use crate::check::ExecutedCommand;
use crate::violation::Property;
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_mvcc::Event;

/// Checks that every write increments the counter by one, so that no update is lost.
pub(super) fn lost_updates(executed: &[ExecutedCommand], findings: &mut Findings) {
    let mut values: BTreeMap<&Bytes, u64> = BTreeMap::new();
    for done in executed {
        for event in done.events.iter().filter(|event| event.key().starts_with(b"g/")) {
            let Event::Put(kv) = event else { continue };
            let text = String::from_utf8_lossy(&kv.value);
            let value: u64 = text.parse().expect("holders write numbers");
            let before = values.insert(event.key(), value).unwrap_or(0);
            if value == before + 1 {
                continue;
            }
            findings.lost_updates += 1;
            if findings.lost_updates == 1 {
                let detail = format!("{:?} became {value} after {before}", kv.key);
                findings.broken.push(broken(Property::Fencing, done.at, detail));
            }
        }
    }
}

/// Checks that writes requested after their claim had ended are refused.
pub(super) fn late_writes(writes: &[GuardedWrite], claims: &[Claim], findings: &mut Findings) {
    for write in writes {
        let is_it = |it: &&Claim| it.key == write.key && it.generation == write.generation;
        let end = claims.iter().find(is_it).and_then(|claim| claim.end);
        let (Some(end), Some(done)) = (end, write.done) else { continue };
        if end.at >= write.requested_at {
            continue;
        }
        findings.late_writes += 1;
        findings.late_refused += u64::from(!done);
        if done && findings.late_writes == findings.late_refused + 1 {
            let detail =
                format!("{write:?} was carried out, but the claim had ended at {:?}", end.at);
            findings.broken.push(broken(Property::Fencing, write.requested_at, detail));
        }
    }
}
