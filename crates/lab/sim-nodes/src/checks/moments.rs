//! Checks that a restored state has existed: there is one moment at which all registers had its values.

use super::history::State;
use super::linearizability::{Read, Version, Write, registers};
use crate::payload::Value;
use std::time::Duration;

/// From the first moment to the last.
pub(crate) type Period = (Duration, Duration);

/// The moments at which a backup may have been taken.
pub(crate) struct Moments {
    left: Vec<Period>,
    /// Otherwise each register may be from a moment of its own.
    is_one_moment: bool,
    /// The register that has last ruled moments out.
    narrowed_by: String,
}

/// When a register may have had a value.
fn periods_of(versions: &[Version<'_>], value: Option<Value>) -> Vec<Period> {
    let period = |version: &Version<'_>| {
        let began = version.write.map_or(Duration::ZERO, |write| write.began);
        let earlier = versions.iter().filter(|other| other.precedes(version));
        let later = versions.iter().filter(|other| version.precedes(other));
        let first = earlier.map(|other| other.current_after).fold(began, Duration::max);
        (first, later.map(|other| other.in_effect_by).min().unwrap_or(Duration::MAX))
    };
    versions.iter().filter(|version| version.value() == value).map(period).collect()
}

fn overlaps(periods: &[Period], others: &[Period]) -> Vec<Period> {
    let pairs = periods.iter().flat_map(|one| others.iter().map(move |other| (one, other)));
    let mut both =
        Vec::from_iter(pairs.map(|(one, other)| (one.0.max(other.0), one.1.min(other.1))));
    both.retain(|(first, last)| first <= last);
    both.sort_unstable();
    both.dedup();
    both
}

impl Moments {
    pub(crate) fn new(backup: Period, is_one_moment: bool) -> Self {
        Self { left: vec![backup], is_one_moment, narrowed_by: String::new() }
    }

    /// Keeps the moments at which a history may have had this state.
    pub(super) fn narrow(
        &mut self,
        writes: &[Write],
        reads: &[Read],
        state: &State,
    ) -> Result<(), String> {
        let registers = registers(writes, reads)?;
        if let Some(name) = state.keys().find(|name| !registers.contains_key(name.as_str())) {
            return Err(format!("{name} exists, and nobody has written it"));
        }
        for write in writes.iter().filter(|write| write.names.len() > 1) {
            let present =
                write.names.iter().filter(|name| state.get(*name).copied() == write.value);
            if ![0, write.names.len()].contains(&present.count()) {
                return Err(format!("it has only a part of {write:?}"));
            }
        }
        for (name, register) in registers {
            let value = state.get(name).copied();
            let periods = periods_of(&register.versions, value);
            let (left, what) = (overlaps(&self.left, &periods), format!("{name} is {value:?}"));
            if left.is_empty() {
                let Self { left, narrowed_by, .. } = self;
                return Err(format!(
                    "{what}, as in {periods:?}; but it is of {left:?}: {narrowed_by}"
                ));
            }
            if self.is_one_moment && left != self.left {
                self.left = left;
                self.narrowed_by = what;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::linearizability::tests::{unknown, write};
    use super::*;

    #[test]
    fn a_backup_has_each_earlier_write_no_later_one_and_whole_commits() {
        let writes = [
            write("a", 1, 5),
            write("a", 2, 20),
            write("b", 3, 30),
            unknown(write("c d", 4, 10)),
            write("e", 5, 60),
        ];
        let check = |is_one_moment, found: &[(&str, Value)]| {
            let state = found.iter().map(|(name, value)| ((*name).to_owned(), *value)).collect();
            let backup = (Duration::from_secs(10), Duration::from_secs(50));
            Moments::new(backup, is_one_moment).narrow(&writes, &[], &state).is_ok()
        };
        assert!(check(true, &[("a", 1)]));
        assert!(check(true, &[("a", 2), ("b", 3), ("c", 4), ("d", 4)]));
        assert!(check(false, &[("a", 1), ("b", 3)]));
        assert!(!check(true, &[("a", 1), ("b", 3)]), "a later write without an earlier one");
        assert!(!check(false, &[]), "a write before the backup is missing");
        assert!(!check(false, &[("a", 2), ("c", 4)]), "half a commit");
        assert!(!check(false, &[("a", 2), ("e", 5)]), "a write after the backup");
    }
}
