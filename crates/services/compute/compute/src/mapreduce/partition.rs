//! Assigns keys to reducers, and makes the engine partition rows accordingly.
//!
//! Reducers are chosen as in Hadoop, so that equal jobs have equal parts. The engine, however, can
//! only partition rows by its own hash of a column. Each row therefore has a **salt**: a number
//! that the engine's hash maps to the chosen partition. Partition and part then have the same
//! number, and a task can tell from any row which part it processes.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, UInt64Array};
use datafusion::common::hash_utils::create_hashes;
use datafusion::error::Result;
use datafusion::physical_plan::repartition::REPARTITION_RANDOM_STATE;

use super::keys::{Fields, KeyRange};

/// The number of candidates that are hashed at once in the search for a salt.
const CANDIDATES: u64 = 64;

/// Chooses the part of a line.
#[derive(Clone, Debug)]
pub(super) enum Partitioner {
    /// As Hadoop's `HashPartitioner`.
    Hash { parts: u32 },
    /// As Hadoop's `KeyFieldBasedPartitioner`.
    Fields { parts: u32, ranges: Vec<KeyRange> },
    /// Part `n` begins at the sort key `cuts[n - 1]`. Parts behind the last cut are empty.
    Ranges { parts: u32, cuts: Arc<[Vec<u8>]> },
}

impl Partitioner {
    /// Puts all lines into one part.
    pub(super) const SINGLE: Self = Self::Hash { parts: 1 };

    pub(super) fn parts(&self) -> u32 {
        let (Self::Hash { parts } | Self::Fields { parts, .. } | Self::Ranges { parts, .. }) = self;
        *parts
    }

    pub(super) fn part(&self, fields: &Fields, key: &[u8], sort_key: &[u8]) -> u32 {
        match self {
            Self::Hash { parts: 1 } => 0,
            Self::Hash { parts } => part_of_key(key, *parts),
            Self::Fields { parts, ranges } => {
                let selected = ranges.iter().map(|range| fields.select(range, key));
                part_of_hash(selected.fold(0, java_hash), *parts)
            }
            Self::Ranges { cuts, .. } => cuts.partition_point(|cut| **cut <= *sort_key) as u32,
        }
    }
}

/// The salts of a job's parts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Salts {
    salts: Arc<[u64]>,
}

impl Salts {
    /// Finds a salt for each of `reduces` parts: the smallest number whose remainder is the number
    /// of the part, and which the engine's hash maps to that partition.
    ///
    /// # Errors
    ///
    /// Any error of the engine's hash; it has none for numbers.
    ///
    /// # Panics
    ///
    /// If `reduces` is 0.
    pub(super) fn find(reduces: u32) -> Result<Self> {
        assert!(reduces > 0, "a job without reducers has no parts to choose from");
        let salts = (0..reduces).map(|part| find_salt(part, reduces)).collect::<Result<_>>()?;
        Ok(Self { salts })
    }

    /// Returns the salt of a part.
    pub(super) fn of_part(&self, part: u32) -> u64 {
        self.salts[part as usize]
    }
}

/// Returns the part to which a salt belongs.
pub(super) fn part_of_salt(salt: u64, reduces: u32) -> u32 {
    u32::try_from(salt % u64::from(reduces)).expect("a remainder of a u32 is a u32")
}

fn find_salt(part: u32, reduces: u32) -> Result<u64> {
    let step = u64::from(reduces);
    let mut first = u64::from(part);
    loop {
        let candidates = UInt64Array::from_iter_values((0..CANDIDATES).map(|n| first + n * step));
        let mut hashes = vec![0; candidates.len()];
        let columns = [Arc::new(candidates.clone()) as ArrayRef];
        create_hashes(&columns, REPARTITION_RANDOM_STATE.random_state(), &mut hashes)?;
        let found = hashes.iter().position(|hash| hash % step == u64::from(part));
        if let Some(found) = found {
            return Ok(candidates.value(found));
        }
        first += CANDIDATES * step;
    }
}

/// Returns the part of a key, as Hadoop's `HashPartitioner` chooses it for `Text`: Java's hash of
/// the bytes without its sign, modulo the number of parts.
pub(super) fn part_of_key(key: &[u8], reduces: u32) -> u32 {
    part_of_hash(java_hash(1, key), reduces)
}

fn java_hash(start: i32, bytes: &[u8]) -> i32 {
    let add = |hash: i32, byte: &u8| hash.wrapping_mul(31).wrapping_add(byte.cast_signed().into());
    bytes.iter().fold(start, add)
}

fn part_of_hash(hash: i32, parts: u32) -> u32 {
    (hash & i32::MAX).cast_unsigned() % parts
}

#[cfg(test)]
mod tests {
    use super::*;
    use datafusion::arrow::datatypes::{DataType, Field, Schema};
    use datafusion::arrow::record_batch::RecordBatch;
    use datafusion::physical_expr::expressions::Column;
    use datafusion::physical_plan::Partitioning;
    use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, MetricBuilder};
    use datafusion::physical_plan::repartition::BatchPartitioner;

    #[test]
    fn keys_go_where_hadoop_sends_them() {
        // Worked by hand: 31 + 'a' = 128; (31 * 31 + 'a') * 31 + 'b' and so on.
        assert_eq!(part_of_key(b"", 7), 1);
        assert_eq!(part_of_key(b"a", 1000), 128);
        assert_eq!(part_of_key(b"ab", 100_000), 128 * 31 + 98);
        // A byte above 127 counts as negative.
        assert_eq!(part_of_key(&[0xff], 1000), 30);
    }

    /// Fails the day the engine hashes otherwise, or another seed is used.
    #[test]
    fn the_engine_sends_each_salt_to_its_part() {
        for reduces in [1u32, 2, 3, 7, 64, 100] {
            let salts = Salts::find(reduces).unwrap();
            let all: Vec<u64> = (0..reduces).map(|part| salts.of_part(part)).collect();
            let schema = Arc::new(Schema::new(vec![Field::new("salt", DataType::UInt64, false)]));
            let column = Arc::new(UInt64Array::from(all.clone())) as ArrayRef;
            let batch = RecordBatch::try_new(schema, vec![column]).unwrap();
            let partitioning =
                Partitioning::Hash(vec![Arc::new(Column::new("salt", 0))], reduces as usize);
            let timer = MetricBuilder::new(&ExecutionPlanMetricsSet::new()).subset_time("test", 0);
            let mut partitioner = BatchPartitioner::try_new(partitioning, timer, 0, 1).unwrap();
            let mut parts = 0;
            partitioner
                .partition(batch, |partition, rows| {
                    let salt = rows.column(0).as_any().downcast_ref::<UInt64Array>().unwrap();
                    assert_eq!(salt.len(), 1);
                    assert_eq!(part_of_salt(salt.value(0), reduces) as usize, partition);
                    assert_eq!(salt.value(0), all[partition]);
                    parts += 1;
                    Ok(())
                })
                .unwrap();
            assert_eq!(parts, reduces);
        }
    }
}
