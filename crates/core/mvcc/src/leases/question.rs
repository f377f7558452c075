//! The questions that only a confirmed leader answers, and their binary encoding.

use crate::LeaseId;
use bytes::Bytes;
use std::collections::BTreeSet;
use synod_codec::{DecodeError, Writer};

/// A question about a lease, which only a confirmed lessor answers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LeaseQuestion {
    /// Renew the lease.
    Renew(LeaseId),
    /// Tell how long the lease still lasts.
    TimeToLive(LeaseId),
}

/// How long a lease still lasts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeaseTime {
    /// Whole seconds left; the full time to live after a renewal.
    pub left_seconds: i64,
    /// The time to live that each renewal grants, in seconds.
    pub granted_seconds: i64,
}

/// A request to renew many leases at once, which only a confirmed lessor answers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RenewAll(pub Vec<LeaseId>);

/// What became of the leases of a [`RenewAll`]. The lessor cannot tell yet what becomes of others: ask again.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Renewals {
    /// They were renewed.
    pub renewed: BTreeSet<LeaseId>,
    /// There are no such leases.
    pub gone: BTreeSet<LeaseId>,
}

/// The version of questions and answers: their first byte.
const QUESTION_VERSION: u8 = 1;

fn check_version(input: &mut synod_codec::Reader) -> Result<(), DecodeError> {
    match input.u8()? {
        QUESTION_VERSION => Ok(()),
        other => Err(DecodeError::UnknownTag("question version", u64::from(other))),
    }
}

/// Which question: the second byte.
mod tag {
    pub(super) const RENEW: u8 = 1;
    pub(super) const TIME_TO_LIVE: u8 = 2;
    // 3 is reserved: released nodes decode it, but never send it.
    pub(super) const RENEW_ALL: u8 = 4;
}

impl RenewAll {
    /// Encodes the question.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        write_leases(out.u8(QUESTION_VERSION).u8(tag::RENEW_ALL), &self.0);
        out.into_bytes()
    }

    /// Decodes the question; an error if `bytes` are anything else.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut input = synod_codec::Reader::new(bytes);
        check_version(&mut input)?;
        match input.u8()? {
            tag::RENEW_ALL => {}
            other => return Err(DecodeError::UnknownTag("question", u64::from(other))),
        }
        let leases = read_leases(&mut input)?;
        input.finish()?;
        Ok(Self(leases))
    }
}

impl Renewals {
    /// Encodes an answer.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(QUESTION_VERSION);
        write_leases(&mut out, &self.renewed);
        write_leases(&mut out, &self.gone);
        out.into_bytes()
    }

    /// Decodes an answer.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut input = synod_codec::Reader::new(bytes);
        check_version(&mut input)?;
        let renewed = read_leases(&mut input)?;
        let gone = read_leases(&mut input)?;
        input.finish()?;
        Ok(Self { renewed, gone })
    }
}

fn write_leases<'a>(
    out: &mut Writer,
    leases: impl IntoIterator<Item = &'a LeaseId, IntoIter: ExactSizeIterator>,
) {
    let leases = leases.into_iter();
    out.varint(leases.len() as u64);
    for lease in leases {
        out.signed(lease.0);
    }
}

fn read_leases<T: FromIterator<LeaseId>>(
    input: &mut synod_codec::Reader,
) -> Result<T, DecodeError> {
    let count = input.count("leases")?;
    (0..count).map(|_| input.signed().map(LeaseId)).collect()
}

impl LeaseQuestion {
    /// Encodes the question.
    #[must_use]
    pub fn encode(self) -> Bytes {
        let (which, lease) = match self {
            Self::Renew(lease) => (tag::RENEW, lease),
            Self::TimeToLive(lease) => (tag::TIME_TO_LIVE, lease),
        };
        let mut out = Writer::new();
        out.u8(QUESTION_VERSION).u8(which).signed(lease.0);
        out.into_bytes()
    }

    /// Decodes a question.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut input = synod_codec::Reader::new(bytes);
        check_version(&mut input)?;
        let (which, lease) = (input.u8()?, LeaseId(input.signed()?));
        input.finish()?;
        match which {
            tag::RENEW => Ok(Self::Renew(lease)),
            tag::TIME_TO_LIVE => Ok(Self::TimeToLive(lease)),
            other => Err(DecodeError::UnknownTag("question", u64::from(other))),
        }
    }
}

impl LeaseTime {
    /// Encodes an answer; `None` if there is no such lease.
    #[must_use]
    pub fn encode(known: Option<Self>) -> Bytes {
        let mut out = Writer::new();
        out.u8(QUESTION_VERSION).bool(known.is_some());
        if let Some(time) = known {
            out.signed(time.left_seconds).signed(time.granted_seconds);
        }
        out.into_bytes()
    }

    /// Decodes an answer.
    pub fn decode(bytes: Bytes) -> Result<Option<Self>, DecodeError> {
        let mut input = synod_codec::Reader::new(bytes);
        check_version(&mut input)?;
        let known = if input.bool()? {
            let (left_seconds, granted_seconds) = (input.signed()?, input.signed()?);
            Some(Self { left_seconds, granted_seconds })
        } else {
            None
        };
        input.finish()?;
        Ok(known)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn questions_and_answers_survive_a_round_trip(lease: i64, left: i64, granted: i64) {
            for question in [LeaseQuestion::Renew(LeaseId(lease)), LeaseQuestion::TimeToLive(LeaseId(lease))] {
                prop_assert_eq!(LeaseQuestion::decode(question.encode()), Ok(question));
            }
            let time = LeaseTime { left_seconds: left, granted_seconds: granted };
            for known in [None, Some(time)] {
                prop_assert_eq!(LeaseTime::decode(LeaseTime::encode(known)), Ok(known));
            }
        }

        #[test]
        fn many_leases_survive_a_round_trip(renewed: Vec<i64>, gone: Vec<i64>) {
            let question = RenewAll(renewed.iter().copied().map(LeaseId).collect());
            prop_assert_eq!(RenewAll::decode(question.encode()), Ok(question));
            let [renewed, gone] = [renewed, gone].map(|it| it.into_iter().map(LeaseId).collect());
            let answer = Renewals { renewed, gone };
            prop_assert_eq!(Renewals::decode(answer.encode()), Ok(answer));
        }

        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = RenewAll::decode(Bytes::from(raw.clone()));
            let _ = Renewals::decode(Bytes::from(raw.clone()));
            let _ = LeaseQuestion::decode(Bytes::from(raw.clone()));
            let _ = LeaseTime::decode(Bytes::from(raw));
        }
    }
}
