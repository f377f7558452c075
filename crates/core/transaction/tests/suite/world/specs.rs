//! Commits for the tests.

use super::{DEFAULT, LEFT, RIGHT};
use bytes::Bytes;
use synod_consensus::GroupId;
use synod_mvcc::{
    CommitProtocol, Compare, CompareOperator, CompareTarget, IntentWrite, KeyRange, Part, Revision,
};
use synod_transaction::{CommitId, Spec};

pub(crate) fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

pub(crate) fn putting(key: &str, value: &str) -> Part {
    Part { writes: vec![(bytes(key), IntentWrite::put(bytes(value)))], ..Part::default() }
}

/// The condition that a key was last written in this revision; 0 if it is absent.
pub(crate) fn unchanged(key: &str, revision: Revision) -> Compare {
    let (range, target) = (KeyRange::single(bytes(key)), CompareTarget::Mod(revision));
    Compare { range, operator: CompareOperator::Equal, target }
}

/// Writes `value` to the key `k` of each group.
pub(crate) fn blind_in(groups: &[GroupId], value: &str) -> Spec {
    Spec::of(groups.iter().map(|group| (*group, putting("k", value))))
}

pub(crate) fn blind(value: &str) -> Spec {
    blind_in(&[LEFT, RIGHT], value)
}

/// Adds the condition that a key is absent.
pub(crate) fn unless(mut spec: Spec, group: GroupId, key: &str) -> Spec {
    spec.parts.get_mut(&group).unwrap().part.conditions.push(unchanged(key, Revision(0)));
    spec
}

pub(crate) fn in_three_phases(spec: Spec) -> Spec {
    Spec { protocol: CommitProtocol::ThreePhase, ..spec }
}

pub(crate) fn with_id(spec: Spec, id: &str, request: &str) -> Spec {
    let mut parts = Spec::of([(DEFAULT, Part::default())]).parts;
    parts.extend(spec.parts);
    Spec { parts, id: Some(CommitId::new(id, Some(request.to_owned()))), ..spec }
}
