//! The replicas that Kafka's clients have asked for, and how Metadata reports them.
//!
//! Every partition has the replicas of its data group, whatever a client asks for. But tools compare what they have asked for with
//! Metadata, and Terraform's provider repairs a difference at every run. So a topic stores the replication factor and the
//! assignments, and Metadata reports them. They have no other effect.

use crate::Error;
use std::collections::{BTreeMap, BTreeSet};
use synod_codec::DecodeError;
use synod_kafka_wire::ErrorCode;

/// The names under which a topic's record has them among its settings. No client can use these: they are none of Kafka's.
const FACTOR_SETTING: &str = "synod.replication.factor";
const ASSIGNMENTS_SETTING: &str = "synod.replica.assignments";

/// What clients have asked for. The default reports the real replicas.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Replicas {
    /// The number of replicas of each partition that has no assignment.
    factor: Option<usize>,
    /// The ids of brokers, by the index of the partition.
    assignments: BTreeMap<i32, Vec<i32>>,
}

/// What limits the choice of replicas.
#[derive(Clone, Debug)]
pub struct Bounds {
    /// The cluster's setting. A cluster with fewer members accepts it nevertheless, so that programs run unchanged on one node.
    pub copies: usize,
    /// The broker ids of the members.
    pub members: BTreeSet<i32>,
}

/// The real replicas of a data group, as broker ids.
#[derive(Clone, Debug, Default)]
pub struct Hosts {
    /// The one that serves clients.
    pub leader: Option<i32>,
    /// Those that can be reached.
    pub reachable: BTreeSet<i32>,
    /// All of them.
    pub all: BTreeSet<i32>,
}

/// The replicas of a partition in Metadata.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reported {
    /// As many as were asked for. The leader is among them.
    pub replicas: Vec<i32>,
    /// Never more than there are real replicas that can be reached.
    pub in_sync: Vec<i32>,
    /// The others.
    pub offline: Vec<i32>,
}

impl Bounds {
    /// The replication factor of a topic whose creator names none.
    #[must_use]
    pub fn default_factor(&self) -> usize {
        self.copies.min(self.members.len())
    }
}

impl Replicas {
    /// Those of a new topic with this replication factor.
    ///
    /// # Errors
    /// It is below 1, or above the cluster's copies.
    pub fn with_factor(factor: i16, bounds: &Bounds) -> Result<Self, Error> {
        let copies = bounds.copies;
        let Some(factor) =
            usize::try_from(factor).ok().filter(|count| (1..=copies).contains(count))
        else {
            let text = format!(
                "a replication factor of {factor} is not possible: every partition has up to {copies} replicas; see `synod cluster copies`"
            );
            return Err(Error::new(ErrorCode::INVALID_REPLICATION_FACTOR, text));
        };
        Ok(Self { factor: Some(factor), assignments: BTreeMap::new() })
    }

    /// The number of replicas that was asked for, if any.
    #[must_use]
    pub fn count(&self, index: i32) -> Option<usize> {
        self.assignments.get(&index).map(Vec::len).or(self.factor)
    }

    /// An assignment that asks for the same in another topic; `None` if nothing was asked for.
    #[must_use]
    pub fn assignment(&self, index: i32) -> Option<Vec<i32>> {
        let by_factor = || Some((1..).take(self.factor?).collect());
        self.assignments.get(&index).cloned().or_else(by_factor)
    }

    /// Refuses a reassignment that a partition cannot have.
    ///
    /// # Errors
    /// It is empty or too long, or names a broker twice or one that does not exist.
    pub fn check(&self, index: i32, brokers: &[i32], bounds: &Bounds) -> Result<(), Error> {
        // A partition may keep what it has asked for while the cluster had more copies.
        let count_max = bounds.copies.max(self.count(index).unwrap_or(0));
        check_list(index, brokers, count_max)?;
        // Tools send back the ids that fill up a report.
        let is_filler = |id: i32| usize::try_from(id).is_ok_and(|id| (1..=count_max).contains(&id));
        if let Some(id) = brokers.iter().find(|id| !bounds.members.contains(id) && !is_filler(**id))
        {
            return Err(invalid_assignment(format!(
                "partition {index} cannot have a replica on broker {id}: the brokers are {:?}",
                bounds.members
            )));
        }
        Ok(())
    }

    /// Stores [checked](Replicas::check) assignments in a topic with so many partitions. If all of these then have the same
    /// number of replicas, so do partitions that are added later.
    pub fn assign(
        &mut self,
        assignments: impl IntoIterator<Item = (i32, Vec<i32>)>,
        partitions: usize,
    ) {
        self.assignments.extend(assignments);
        let first = self.count(0);
        if (0..).take(partitions).all(|index| self.count(index) == first) {
            self.factor = first;
        }
    }

    /// Checks and stores the assignments of new partitions, which follow the `existing` ones. They may name brokers that do not
    /// exist: programs have the ids of the Kafka that they were written for.
    ///
    /// # Errors
    /// One is empty or too long, names a broker twice, or does not have as many replicas as the first partition.
    pub fn assign_new(
        &mut self,
        existing: usize,
        assignments: &[&[i32]],
        bounds: &Bounds,
    ) -> Result<(), Error> {
        let wanted = match assignments.first() {
            None => return Ok(()),
            Some(first) if existing == 0 => first.len(),
            Some(_) => self.count(0).unwrap_or(bounds.default_factor()),
        };
        let indexed = || (0..).skip(existing).zip(assignments);
        for (index, brokers) in indexed() {
            check_list(index, brokers, bounds.copies.max(self.count(0).unwrap_or(0)))?;
            if brokers.len() != wanted {
                return Err(invalid_assignment(format!(
                    "partition {index} needs {wanted} replicas, as partition 0 has"
                )));
            }
        }
        self.assign(
            indexed().map(|(index, brokers)| (index, brokers.to_vec())),
            existing + assignments.len(),
        );
        Ok(())
    }

    /// What Metadata says of a partition. `members` has the broker ids of the members.
    #[must_use]
    pub fn report(&self, index: i32, hosts: &Hosts, members: &BTreeSet<i32>) -> Reported {
        let count = self.count(index).unwrap_or(hosts.all.len());
        let assigned = self.assignments.get(&index).map_or(&[][..], Vec::as_slice);
        let missing_leader = hosts.leader.filter(|leader| !assigned.contains(leader));
        let assigned_members =
            assigned.iter().filter(|id| members.contains(id) || hosts.all.contains(id));
        let real = hosts.reachable.iter().chain(&hosts.all);
        // If more replicas were asked for than exist, the lowest other ids fill the list.
        let mut candidates =
            missing_leader.into_iter().chain(assigned_members.chain(real).copied()).chain(1..);
        let mut replicas = Vec::with_capacity(count);
        while replicas.len() < count {
            replicas.extend(candidates.next().filter(|id| !replicas.contains(id)));
        }

        // An assigned broker without a replica stands for a real replica that the list leaves out.
        let unlisted = hosts.reachable.iter().filter(|id| !replicas.contains(id)).count();
        let stand_ins: Vec<_> =
            replicas.iter().filter(|id| !hosts.all.contains(id)).take(unlisted).collect();
        let (in_sync, offline) =
            replicas.iter().partition(|id| hosts.reachable.contains(id) || stand_ins.contains(id));
        Reported { replicas, in_sync, offline }
    }

    /// Adds them to the settings in a topic's record.
    pub(crate) fn write(&self, settings: &mut BTreeMap<String, String>) {
        if let Some(factor) = self.factor {
            settings.insert(FACTOR_SETTING.to_owned(), factor.to_string());
        }
        if !self.assignments.is_empty() {
            let entry = |(index, brokers): (&i32, &Vec<i32>)| {
                let brokers: Vec<_> = brokers.iter().map(i32::to_string).collect();
                format!("{index}={}", brokers.join(":"))
            };
            let entries: Vec<_> = self.assignments.iter().map(entry).collect();
            settings.insert(ASSIGNMENTS_SETTING.to_owned(), entries.join(","));
        }
    }

    /// Takes them out of the settings in a topic's record.
    pub(crate) fn take(settings: &mut BTreeMap<String, String>) -> Result<Self, DecodeError> {
        let invalid = || DecodeError::Invalid("a topic's replicas");
        let mut replicas = Self::default();
        if let Some(text) = settings.remove(FACTOR_SETTING) {
            replicas.factor = Some(text.parse::<u8>().map_err(|_| invalid())?.into());
        }
        if let Some(text) = settings.remove(ASSIGNMENTS_SETTING) {
            let entry = |entry: &str| {
                let (index, brokers) = entry.split_once('=')?;
                let brokers = brokers.split(':').map(|id| id.parse().ok());
                Some((index.parse().ok()?, brokers.collect::<Option<_>>()?))
            };
            replicas.assignments =
                text.split(',').map(entry).collect::<Option<_>>().ok_or_else(invalid)?;
        }
        Ok(replicas)
    }
}

fn check_list(index: i32, brokers: &[i32], count_max: usize) -> Result<(), Error> {
    if !(1..=count_max).contains(&brokers.len()) {
        return Err(invalid_assignment(format!(
            "partition {index} cannot have {} replicas, only 1 to {count_max}: see `synod cluster copies`",
            brokers.len()
        )));
    }
    if BTreeSet::from_iter(brokers).len() < brokers.len() {
        return Err(invalid_assignment(format!(
            "the replicas of partition {index} name a broker twice"
        )));
    }
    Ok(())
}

/// The error for an assignment that is not possible.
#[must_use]
pub fn invalid_assignment(text: String) -> Error {
    Error::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bounds(copies: usize, members: i32) -> Bounds {
        Bounds { copies, members: (1..=members).collect() }
    }

    fn assigned(brokers: &[i32]) -> Replicas {
        let mut replicas = Replicas::default();
        replicas.assign_new(0, &[brokers], &bounds(5, 5)).unwrap();
        replicas
    }

    /// The replicas and those in sync, in a cluster of five. The first reachable host leads.
    fn report(replicas: &Replicas, reachable: &[i32], down: &[i32]) -> [Vec<i32>; 2] {
        let all = reachable.iter().chain(down).copied().collect();
        let hosts = Hosts {
            leader: reachable.first().copied(),
            reachable: reachable.iter().copied().collect(),
            all,
        };
        let reported = replicas.report(0, &hosts, &bounds(3, 5).members);
        assert_eq!(reported.in_sync.len() + reported.offline.len(), reported.replicas.len());
        [reported.replicas, reported.in_sync]
    }

    #[test]
    fn a_report_has_the_factor_and_the_leader_and_no_more_in_sync_than_exist() {
        let factor = |factor| Replicas::with_factor(factor, &bounds(5, 5)).unwrap();
        assert_eq!(report(&Replicas::default(), &[4, 2], &[5]), [vec![4, 2, 5], vec![4, 2]]);
        assert_eq!(report(&factor(1), &[4, 2, 5], &[]), [[4], [4]]);
        assert_eq!(report(&factor(2), &[4, 5], &[2]), [[4, 5], [4, 5]]);
        assert_eq!(report(&factor(5), &[4, 2, 5], &[]), [vec![4, 2, 5, 1, 3], vec![4, 2, 5]]);
        assert_eq!(report(&factor(3), &[1], &[]), [vec![1, 2, 3], vec![1]]);
        assert_eq!(report(&factor(2), &[], &[]), [vec![1, 2], vec![]]);
    }

    #[test]
    fn an_assignment_is_reported_unless_it_lacks_the_leader_or_names_no_member() {
        assert_eq!(report(&assigned(&[3, 1, 4]), &[4, 2, 5], &[]), [[3, 1, 4], [3, 1, 4]]);
        assert_eq!(report(&assigned(&[3, 1, 4]), &[4, 2], &[5]), [vec![3, 1, 4], vec![3, 4]]);
        assert_eq!(report(&assigned(&[3, 1]), &[4, 2, 5], &[]), [[4, 3], [4, 3]]);
        assert_eq!(report(&assigned(&[7, 4]), &[4, 2, 5], &[]), [[4, 2], [4, 2]]);
    }

    #[test]
    fn impossible_factors_and_assignments_are_refused() {
        let three = bounds(3, 4);
        assert_eq!(
            [0, 1, 3, 4].map(|factor| Replicas::with_factor(factor, &three).is_ok()),
            [false, true, true, false]
        );
        for brokers in [&[][..], &[1, 1], &[0], &[5], &[1, 2, 3, 4]] {
            let refusal = Replicas::default().check(0, brokers, &three).unwrap_err();
            assert_eq!(refusal.code, ErrorCode::INVALID_REPLICA_ASSIGNMENT);
        }
        assert_eq!(assigned(&[1, 2, 3, 4, 5]).check(0, &[1, 2, 3, 5], &three), Ok(()));
        assert!(Replicas::default().assign_new(0, &[&[1, 2], &[1]], &three).is_err());
        assert!(assigned(&[1, 2]).assign_new(1, &[&[1]], &three).is_err());
    }

    #[test]
    fn new_partitions_get_the_factor_that_all_others_have() {
        let mut replicas = Replicas::with_factor(1, &bounds(3, 3)).unwrap();
        replicas.assign([(1, vec![1, 2])], 2);
        assert_eq!([0, 1, 2].map(|index| replicas.count(index)), [1, 2, 1].map(Some));
        replicas.assign([(0, vec![3, 2])], 2);
        assert_eq!(replicas.count(2), Some(2));
    }

    #[test]
    fn the_stored_form_stays() {
        let golden =
            [("synod.replica.assignments", "0=3:1,1=2:3"), ("synod.replication.factor", "2")];
        let mut golden =
            BTreeMap::from(golden.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let (mut replicas, mut written) = (Replicas::default(), BTreeMap::new());
        replicas.assign_new(0, &[&[3, 1], &[2, 3]], &bounds(3, 3)).unwrap();
        replicas.write(&mut written);
        assert_eq!(written, golden);
        assert_eq!(Replicas::take(&mut golden).unwrap(), replicas);
        assert!(golden.is_empty());
    }
}
