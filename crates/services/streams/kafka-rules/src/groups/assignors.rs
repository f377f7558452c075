//! Divides partitions among the members of a group of the consumer protocol.
//!
//! Both assignors return their last result if nothing has changed, so the coordinator may run them at any time.

use super::membership::Partitions;
use std::collections::{BTreeMap, BTreeSet};
use synod_partitions::{PartitionId, TopicId};

/// A way to divide partitions: a consumer's `group.remote.assignor`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Assignor {
    /// Equal numbers of partitions over all topics, with as few moves as possible.
    #[default]
    Uniform,
    /// Consecutive partitions of each topic, so that a member has the same numbers in topics of equal size.
    Range,
}

/// A member, as an assignor sees it.
pub(super) struct Subscriber<'a> {
    /// Its existing topics, with their numbers of partitions.
    pub(super) topics: BTreeMap<TopicId, u32>,
    /// Its last target.
    pub(super) previous: &'a Partitions,
}

impl Assignor {
    /// The name that clients use.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    pub(super) fn named(name: &str) -> Option<Self> {
        [Self::Uniform, Self::Range].into_iter().find(|assignor| assignor.name() == name)
    }

    /// The target of each member, in their order.
    pub(super) fn assign(self, members: &[Subscriber]) -> Vec<Partitions> {
        match self {
            Self::Uniform => uniform(members),
            Self::Range => range(members),
        }
    }
}

/// A topic, and the places of its subscribers among the members.
struct Wanted {
    topic: TopicId,
    count: u32,
    subscribers: Vec<usize>,
}

impl Wanted {
    fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        (0..self.count).map(|index| PartitionId { topic: self.topic, index })
    }
}

fn wanted(members: &[Subscriber]) -> Vec<Wanted> {
    let mut topics = BTreeMap::new();
    for (place, member) in members.iter().enumerate() {
        for (&topic, &count) in &member.topics {
            let new = Wanted { topic, count, subscribers: Vec::new() };
            topics.entry(topic).or_insert(new).subscribers.push(place);
        }
    }
    topics.into_values().collect()
}

fn range(members: &[Subscriber]) -> Vec<Partitions> {
    let mut targets = vec![Partitions::new(); members.len()];
    for topic in wanted(members) {
        let share = topic.count as usize / topic.subscribers.len();
        let larger_shares = topic.count as usize % topic.subscribers.len();
        let mut partitions = topic.partitions();
        for (rank, place) in topic.subscribers.iter().enumerate() {
            let size = if rank < larger_shares { share + 1 } else { share };
            targets[*place].extend(partitions.by_ref().take(size));
        }
    }
    targets
}

fn uniform(members: &[Subscriber]) -> Vec<Partitions> {
    let mut targets: Vec<Partitions> = members.iter().map(kept).collect();
    deal_out_the_rest(members, &mut targets);
    while level(members, &mut targets) {}
    targets
}

/// The part of a member's last target that it still subscribes to.
fn kept(member: &Subscriber) -> Partitions {
    let previous = member.previous.iter().copied();
    let count_of = |topic| member.topics.get(&topic).copied().unwrap_or(0);
    previous.filter(|partition| partition.index < count_of(partition.topic)).collect()
}

/// Assigns each unassigned partition to the subscriber with the fewest partitions. Topics with the fewest subscribers come first.
fn deal_out_the_rest(members: &[Subscriber], targets: &mut [Partitions]) {
    let taken: Partitions = targets.iter().flatten().copied().collect();
    let mut topics = wanted(members);
    topics.sort_by_key(|topic| topic.subscribers.len());
    for topic in topics {
        let subscribers = topic.subscribers.iter();
        let mut loads: BTreeSet<_> = subscribers.map(|at| (targets[*at].len(), *at)).collect();
        for partition in topic.partitions().filter(|partition| !taken.contains(partition)) {
            let (load, place) = loads.pop_first().expect("a wanted topic has a subscriber");
            targets[place].insert(partition);
            loads.insert((load + 1, place));
        }
    }
}

/// Moves partitions from the members with the most to those with at least two fewer. Returns whether it has moved any.
fn level(members: &[Subscriber], targets: &mut [Partitions]) -> bool {
    let mut loads: BTreeSet<(usize, usize)> =
        targets.iter().map(Partitions::len).zip(0..).collect();
    let mut has_moved = false;
    while let Some((load, giver)) = loads.pop_last() {
        let mut takers = loads.iter().take_while(|(other, _)| other + 1 < load);
        let found = takers.find_map(|&(other, taker)| {
            Some((other, taker, movable(&targets[giver], &members[taker])?))
        });
        let Some((taker_load, taker, partition)) = found else { continue };
        targets[giver].remove(&partition);
        targets[taker].insert(partition);
        loads.remove(&(taker_load, taker));
        loads.extend([(load - 1, giver), (taker_load + 1, taker)]);
        has_moved = true;
    }
    has_moved
}

/// The last of these partitions that `taker` subscribes to. It looks at one of each topic.
fn movable(partitions: &Partitions, taker: &Subscriber) -> Option<PartitionId> {
    let mut last = *partitions.last()?;
    while !taker.topics.contains_key(&last.topic) {
        last = *partitions.range(..PartitionId { index: 0, ..last }).next_back()?;
    }
    Some(last)
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_random::SplitMix64;

    fn assign(
        assignor: Assignor,
        topics: &[BTreeMap<TopicId, u32>],
        previous: &[Partitions],
    ) -> Vec<Partitions> {
        let subscriber = |(topics, previous)| Subscriber { topics: Clone::clone(topics), previous };
        assignor.assign(&topics.iter().zip(previous).map(subscriber).collect::<Vec<_>>())
    }

    fn topics(counts: &[u32]) -> BTreeMap<TopicId, u32> {
        (1..).zip(counts).map(|(id, count)| (TopicId([id; 16]), *count)).collect()
    }

    #[test]
    fn range_gives_a_member_the_same_numbers_of_equal_topics() {
        let targets =
            assign(Assignor::Range, &vec![topics(&[3, 3]); 2], &vec![Partitions::new(); 2]);
        let numbers = |at: usize| targets[at].iter().map(|it| it.index).collect::<Vec<_>>();
        assert_eq!((numbers(0), numbers(1)), (vec![0, 1, 0, 1], vec![2, 2]));
    }

    #[test]
    fn uniform_moves_only_the_share_of_a_new_member() {
        let mut targets = Vec::new();
        for count in 1..20 {
            targets.push(Partitions::new());
            let next = assign(Assignor::Uniform, &vec![topics(&[7, 1, 30]); count], &targets);
            assert_eq!(next[count - 1].len(), 38 / count);
            assert!(next.iter().zip(&targets).take(count - 1).all(|(new, old)| new.is_subset(old)));
            targets = next;
        }
    }

    #[test]
    fn every_wanted_partition_gets_one_subscriber_and_a_second_run_changes_nothing() {
        let mut random = SplitMix64::new(1);
        let mut targets = vec![Partitions::new(); 5];
        for _ in 0..500 {
            let all = topics(&[(); 4].map(|()| 1 + random.below(9) as u32));
            let mut wishes = vec![all; targets.len()];
            wishes.iter_mut().for_each(|topics| topics.retain(|_, _| !random.one_in(3)));
            let assignor = if random.one_in(4) { Assignor::Range } else { Assignor::Uniform };
            targets = assign(assignor, &wishes, &targets);
            assert_eq!(assign(assignor, &wishes, &targets), targets);

            let wanted: BTreeMap<_, _> = wishes.iter().flatten().collect();
            let distinct: Partitions = targets.iter().flatten().copied().collect();
            assert_eq!(distinct.len(), wanted.into_values().sum::<u32>() as usize);
            assert_eq!(distinct.len(), targets.iter().map(Partitions::len).sum::<usize>());
            for (target, topics) in targets.iter().zip(&wishes) {
                assert!(target.iter().all(|partition| partition.index < topics[&partition.topic]));
                for (other, topics) in targets.iter().zip(&wishes) {
                    let could_take = target.iter().any(|it| topics.contains_key(&it.topic));
                    let is_uneven = could_take && target.len() > other.len() + 1;
                    assert!(assignor == Assignor::Range || !is_uneven);
                }
            }
        }
    }
}
