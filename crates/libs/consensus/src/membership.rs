//! The members of a group: who votes, who only receives the log, and how large quorums are.

use crate::StoreId;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::fmt;

/// The members of a group. While `outgoing` is not empty the membership is joint: every decision
/// needs a quorum of `voters` and a quorum of `outgoing`.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug)]
pub struct Membership {
    /// Stores whose votes count.
    pub voters: BTreeSet<StoreId>,
    /// Voters of the previous membership, while this one is joint.
    pub outgoing: BTreeSet<StoreId>,
    /// Stores that receive the log and never vote. A learner may be in `outgoing`, too: it was
    /// demoted, and votes there until the joint membership is left.
    pub learners: BTreeSet<StoreId>,
    /// Learners that become voters as soon as they have caught up.
    pub promoting: BTreeSet<StoreId>,
    /// Sizes of the quorums of `voters`; `None` for majorities.
    pub quorums: Option<QuorumSizes>,
    /// Sizes of the quorums of `outgoing`; `None` for majorities.
    pub outgoing_quorums: Option<QuorumSizes>,
}

/// Sizes of quorums that intersect (Howard, Malkhi, Spiegelman: "Flexible Paxos", 2016): their sum
/// is larger than the number of voters.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct QuorumSizes {
    /// How many voters must promise to a new leader (phase 1).
    pub elect: u8,
    /// How many voters must accept an entry (phase 2), or confirm that a leader still leads.
    pub commit: u8,
}

/// Maximum number of voters, of outgoing voters, and of learners. Larger quorums would cost more in
/// messages than they gain in fault tolerance, and a bitmap over voters fits into one word.
pub const MEMBERS_MAX: usize = 64;

/// Why a membership, or its encoding, is invalid.
///
/// Recordings of groups contain a checksum over these texts: if one changes, old recordings do not
/// replay.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct InvalidMembership(pub &'static str);

impl fmt::Display for InvalidMembership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "invalid membership: {}", self.0)
    }
}

impl std::error::Error for InvalidMembership {}

impl Membership {
    /// Creates a membership of voters only.
    pub fn of_voters(voters: impl IntoIterator<Item = StoreId>) -> Self {
        Self { voters: voters.into_iter().collect(), ..Self::default() }
    }

    /// All stores of the membership, each once, in order.
    pub fn stores(&self) -> impl Iterator<Item = StoreId> + use<> {
        let mut all = self.voters.clone();
        all.extend(&self.outgoing);
        all.extend(&self.learners);
        all.into_iter()
    }

    /// Whether `store` is a current or an outgoing voter.
    #[must_use]
    pub fn is_voter(&self, store: StoreId) -> bool {
        self.voters.contains(&store) || self.outgoing.contains(&store)
    }

    /// Whether the votes of `store` count in every decision. In one half of a joint membership alone, they cannot replace those
    /// of a voter that is lost.
    #[must_use]
    pub fn has_full_vote(&self, store: StoreId) -> bool {
        self.voters.contains(&store) && (!self.is_joint() || self.outgoing.contains(&store))
    }

    /// Whether a change from one set of voters to another is in progress.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether quorums are majorities of `voters`, and there are no learners.
    pub(crate) fn is_simple(&self) -> bool {
        !self.is_joint() && self.learners.is_empty() && self.quorums.is_none()
    }

    /// Encodes the membership for the log: three lists (voters, outgoing, learners), each a count
    /// byte and that many little-endian 64-bit ids. A fourth list (promoting) follows if it is not
    /// empty or a quorum has a size; in the latter case, two bytes each for `quorums` and
    /// `outgoing_quorums` follow (elect, commit; 0 and 0 for majorities).
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(3 + 8 * 8);
        for list in [&self.voters, &self.outgoing, &self.learners] {
            encode_list(&mut out, list);
        }
        let sized = self.quorums.is_some() || self.outgoing_quorums.is_some();
        if sized || !self.promoting.is_empty() {
            encode_list(&mut out, &self.promoting);
        }
        if sized {
            for sizes in [self.quorums, self.outgoing_quorums] {
                out.extend(sizes.map_or([0, 0], |sizes| [sizes.elect, sizes.commit]));
            }
        }
        Bytes::from(out)
    }

    /// Decodes what [`Membership::encode`] writes.
    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMembership> {
        let (voters, rest) = decode_list(bytes)?;
        let (outgoing, rest) = decode_list(rest)?;
        let (learners, rest) = decode_list(rest)?;
        let mut membership = Self { voters, outgoing, learners, ..Self::default() };
        let mut rest = rest;
        if !rest.is_empty() {
            (membership.promoting, rest) = decode_list(rest)?;
        }
        match rest {
            [] => {}
            [elect, commit, elect_outgoing, commit_outgoing] => {
                membership.quorums = decode_sizes(*elect, *commit);
                membership.outgoing_quorums = decode_sizes(*elect_outgoing, *commit_outgoing);
            }
            _ => return Err(InvalidMembership("bytes are left after the last list")),
        }
        membership.check()?;
        Ok(membership)
    }

    /// Checks that the membership can be in force: there is a voter, no store is both voter and
    /// learner, no id is zero, quorums intersect, and no list exceeds [`MEMBERS_MAX`], even after
    /// all pending promotions.
    pub fn check(&self) -> Result<(), InvalidMembership> {
        if self.voters.is_empty() {
            return Err(InvalidMembership("there is no voter"));
        }
        if !self.learners.is_disjoint(&self.voters) {
            return Err(InvalidMembership("a store is both voter and learner"));
        }
        if !self.promoting.is_subset(&self.learners) {
            return Err(InvalidMembership("a store becomes a voter that is no learner"));
        }
        let longest = self.voters.len() + self.promoting.len();
        if longest.max(self.outgoing.len()).max(self.learners.len()) > MEMBERS_MAX {
            return Err(InvalidMembership("a list is longer than allowed"));
        }
        check_sizes(self.quorums, &self.voters)?;
        check_sizes(self.outgoing_quorums, &self.outgoing)?;
        if self.stores().any(|store| store == StoreId::NONE) {
            return Err(InvalidMembership("a store id is zero"));
        }
        Ok(())
    }
}

/// Checks that every election quorum intersects every commit quorum.
fn check_sizes(
    sizes: Option<QuorumSizes>,
    voters: &BTreeSet<StoreId>,
) -> Result<(), InvalidMembership> {
    let Some(QuorumSizes { elect, commit }) = sizes else { return Ok(()) };
    let (elect, commit) = (usize::from(elect), usize::from(commit));
    if elect.max(commit) > voters.len() || elect == 0 || commit == 0 {
        return Err(InvalidMembership("a quorum is empty, or larger than there are voters"));
    }
    if elect + commit <= voters.len() {
        return Err(InvalidMembership("a quorum that elects may miss one that commits"));
    }
    Ok(())
}

fn encode_list(out: &mut Vec<u8>, list: &BTreeSet<StoreId>) {
    out.push(u8::try_from(list.len()).expect("MEMBERS_MAX bounds every list"));
    list.iter().for_each(|store| out.extend_from_slice(&store.0.to_le_bytes()));
}

fn decode_sizes(elect: u8, commit: u8) -> Option<QuorumSizes> {
    (elect != 0 || commit != 0).then_some(QuorumSizes { elect, commit })
}

fn decode_list(bytes: &[u8]) -> Result<(BTreeSet<StoreId>, &[u8]), InvalidMembership> {
    let (count, rest) = bytes.split_first().ok_or(InvalidMembership("a list is missing"))?;
    let count = usize::from(*count);
    if count > MEMBERS_MAX {
        return Err(InvalidMembership("a list is longer than allowed"));
    }
    let (ids, rest) =
        rest.split_at_checked(count * 8).ok_or(InvalidMembership("a list is cut short"))?;
    let list: BTreeSet<StoreId> = ids
        .chunks_exact(8)
        .map(|id| StoreId(u64::from_le_bytes(id.try_into().expect("chunks are eight bytes"))))
        .collect();
    if list.len() != count {
        return Err(InvalidMembership("a store is listed twice"));
    }
    Ok((list, rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_new_voter_has_a_full_vote_once_the_joint_membership_is_left() {
        let stores = |ids: &[u64]| ids.iter().copied().map(StoreId).collect();
        let (old, new) = (stores(&[1, 2]), stores(&[1, 2, 3]));
        let joint = Membership { voters: new, outgoing: old, ..Membership::default() };
        let full =
            |membership: &Membership| [1, 2, 3, 4].map(|id| membership.has_full_vote(StoreId(id)));
        assert_eq!(full(&joint), [true, true, false, false]);
        assert_eq!(full(&joint.left()), [true, true, true, false]);
    }

    proptest! {
        #[test]
        fn a_valid_membership_survives_a_round_trip(voters in proptest::collection::btree_set(1u64..20, 1..7)) {
            let membership = Membership::of_voters(voters.into_iter().map(StoreId));
            prop_assert_eq!(Membership::decode(&membership.encode()), Ok(membership));
        }

        #[test]
        fn every_part_of_a_membership_survives_a_round_trip(
            voters in proptest::collection::btree_set(1u64..20, 1..7),
            outgoing in proptest::collection::btree_set(1u64..20, 0..7),
            learners in proptest::collection::btree_set(20u64..40, 0..7),
            promoted in 0usize..7,
            sized in 0u8..3,
        ) {
            let stores = |ids: &BTreeSet<u64>| ids.iter().copied().map(StoreId).collect();
            let all = |list: &BTreeSet<u64>| QuorumSizes { elect: list.len() as u8, commit: 1 };
            let membership = Membership {
                quorums: (sized > 0).then(|| all(&voters)),
                outgoing_quorums: (sized > 1 && !outgoing.is_empty()).then(|| all(&outgoing)),
                voters: stores(&voters),
                outgoing: stores(&outgoing),
                promoting: learners.iter().take(promoted).copied().map(StoreId).collect(),
                learners: stores(&learners),
            };
            prop_assert_eq!(Membership::decode(&membership.encode()), Ok(membership));
        }

        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = Membership::decode(&raw);
        }
    }

    #[test]
    fn quorums_that_need_not_meet_are_refused() {
        let mut membership = Membership::of_voters((1..=4).map(StoreId));
        membership.quorums = Some(QuorumSizes { elect: 3, commit: 1 });
        assert!(membership.check().is_err());
        assert!(Membership::decode(&membership.encode()).is_err());
        membership.quorums = Some(QuorumSizes { elect: 4, commit: 1 });
        assert_eq!(membership.check(), Ok(()));
    }

    #[test]
    fn a_learner_that_votes_is_refused() {
        let mut membership = Membership::of_voters([StoreId(1)]);
        membership.learners.insert(StoreId(1));
        assert!(membership.check().is_err());
    }
}
