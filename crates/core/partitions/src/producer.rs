//! The sequences and the transaction of an idempotent producer in one partition.

/// Clients have at most so many batches in flight, and may send any of them again.
const RECENT_BATCHES: usize = 5;

/// How a producer has numbered a batch.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Sequence {
    /// The producer's id.
    pub producer: i64,
    /// Its epoch, which it raises to begin at sequence 0 again.
    pub epoch: i16,
    /// The sequence of the first record.
    pub first: i32,
}

/// Tells the transactions of one producer apart. Later ones are greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Serial {
    /// The producer's epoch when the transaction began.
    pub epoch: i16,
    /// The coordinator's count of the producer's transactions.
    pub number: u64,
}

/// A producer's newest transaction in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Transaction {
    /// Which one.
    pub serial: Serial,
    /// The offset of its first batch; `None` once its marker is written.
    pub open_at: Option<i64>,
}

/// What a partition knows of a producer.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Producer {
    /// Its newest epoch.
    pub epoch: i16,
    /// When its last batch arrived, in milliseconds since 1970.
    pub arrival_ms: i64,
    /// Its last batches in this epoch, oldest first: first sequence, number of records, first offset.
    pub recent: Vec<(i32, u32, i64)>,
    /// Its newest transaction.
    pub transaction: Option<Transaction>,
}

/// What to do with a batch that is in order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Admission {
    /// Append it.
    Next,
    /// It was appended before, at this offset.
    Duplicate(i64),
}

/// Why a batch is not appended.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum OutOfSequence {
    /// The partition does not know the producer, and the batch is not its first one.
    UnknownProducer,
    /// It does not follow the producer's last batch.
    Gap,
    /// The producer has begun a newer epoch.
    OldEpoch,
}

impl Producer {
    /// Decides on a batch of `records` records.
    ///
    /// An unknown producer must begin at 0: its second batch could overtake a first one that was lost with a leader.
    /// The caller overrules that once it knows that no earlier batch is outstanding.
    ///
    /// # Errors
    /// See [`OutOfSequence`].
    pub fn admit(
        known: Option<&Self>,
        sequence: Sequence,
        records: u32,
    ) -> Result<Admission, OutOfSequence> {
        let begins =
            |otherwise| if sequence.first == 0 { Ok(Admission::Next) } else { Err(otherwise) };
        // A marker may be all that the partition has of it.
        let known = known.filter(|known| !known.recent.is_empty());
        let Some(known) = known else { return begins(OutOfSequence::UnknownProducer) };
        if sequence.epoch < known.epoch {
            return Err(OutOfSequence::OldEpoch);
        }
        if sequence.epoch > known.epoch {
            return begins(OutOfSequence::Gap);
        }
        match known.recent.iter().find(|it| (it.0, it.1) == (sequence.first, records)) {
            Some(&(_, _, offset)) => Ok(Admission::Duplicate(offset)),
            None if sequence.first == known.next_sequence() => Ok(Admission::Next),
            None => Err(OutOfSequence::Gap),
        }
    }

    /// Whether a batch or a marker of the transaction `serial` may be appended, or with `None` a batch outside of transactions.
    #[must_use]
    pub fn is_current(known: Option<&Self>, serial: Option<Serial>) -> bool {
        match known.and_then(|known| known.transaction) {
            Some(Transaction { serial: open, open_at: Some(_) }) => serial == Some(open),
            Some(Transaction { serial: ended, open_at: None }) => {
                serial.is_none_or(|it| it > ended)
            }
            None => true,
        }
    }

    /// The offset of the first batch of its open transaction.
    #[must_use]
    pub fn open_at(&self) -> Option<i64> {
        self.transaction?.open_at
    }

    /// Whether a partition may forget it, if that is due for those without a batch since `time_ms`.
    #[must_use]
    pub fn is_idle_since(&self, time_ms: i64) -> bool {
        self.arrival_ms < time_ms && self.open_at().is_none()
    }

    /// The sequence of its last record; `None` if the partition has only a marker of it.
    #[must_use]
    pub fn last_sequence(&self) -> Option<i32> {
        self.recent.last().map(|_| (self.next_sequence() - 1) & i32::MAX)
    }

    /// Sequences wrap to 0 after 2³¹−1.
    fn next_sequence(&self) -> i32 {
        self.recent
            .last()
            .map_or(0, |&(first, records, _)| first.wrapping_add_unsigned(records) & i32::MAX)
    }

    /// The producer after a batch that was admitted as the next one, and appended at `first_offset`.
    #[must_use]
    pub fn after(
        known: Option<Self>,
        sequence: Sequence,
        (records, first_offset): (u32, i64),
        arrival_ms: i64,
    ) -> Self {
        let transaction = known.as_ref().and_then(|known| known.transaction);
        let same_epoch = known.filter(|known| known.epoch == sequence.epoch);
        let mut recent = same_epoch.map(|known| known.recent).unwrap_or_default();
        if recent.len() >= RECENT_BATCHES {
            recent.remove(0);
        }
        recent.push((sequence.first, records, first_offset));
        Self { epoch: sequence.epoch, arrival_ms, recent, transaction }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(epoch: i16, first: i32) -> Sequence {
        Sequence { producer: 1, epoch, first }
    }

    #[test]
    fn the_last_five_batches_are_recognized() {
        let next =
            |known, n: i32| Some(Producer::after(known, at(3, n * 2), (2, (n * 10).into()), 0));
        let known = (0..7).fold(None, next);
        let admit = |sequence, records| Producer::admit(known.as_ref(), sequence, records);
        assert_eq!(admit(at(3, 14), 1), Ok(Admission::Next));
        assert_eq!(admit(at(3, 4), 2), Ok(Admission::Duplicate(20)));
        assert_eq!(admit(at(3, 2), 2), Err(OutOfSequence::Gap));
        assert_eq!(admit(at(3, 12), 3), Err(OutOfSequence::Gap));
        assert_eq!(admit(at(3, 15), 1), Err(OutOfSequence::Gap));
        assert_eq!(admit(at(2, 14), 1), Err(OutOfSequence::OldEpoch));
        assert_eq!(admit(at(4, 14), 1), Err(OutOfSequence::Gap));
        assert_eq!(admit(at(4, 0), 1), Ok(Admission::Next));
    }

    #[test]
    fn an_unknown_producer_begins_at_zero() {
        assert_eq!(Producer::admit(None, at(9, 0), 1), Ok(Admission::Next));
        assert_eq!(Producer::admit(None, at(0, 1), 1), Err(OutOfSequence::UnknownProducer));
    }

    #[test]
    fn sequences_wrap() {
        let known = Producer::after(None, at(0, i32::MAX - 1), (5, 0), 0);
        assert_eq!(Producer::admit(Some(&known), at(0, 3), 1), Ok(Admission::Next));
    }
}
