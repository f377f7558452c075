//! Divides the memory limit of a node among the operators of its tasks.
//!
//! A sort needs memory in order to spill: it merges its batches, and later its runs. DataFusion's `FairSpillPool` gives these merges
//! only what is free. So one fails when the sorts have filled the pool, or takes all that is free and makes the next sort fail. Here
//! the merge of each sort has a share of its own, which follows the limit.

use std::fmt;

use datafusion::common::resources_err;
use datafusion::error::Result;
use datafusion::execution::memory_pool::{
    MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation,
};
use parking_lot::{Mutex, MutexGuard};

/// The start of the name under which DataFusion's sort reserves memory for merging.
const MERGE_NAME: &str = "ExternalSorterMerge";

/// An operator that has nothing to spill gets one part in this many of the limit, however small its share is. Its first batch is in
/// memory already, so a refusal would free nothing.
const FIRST_BATCH_DIVISOR: usize = 4;

/// A merge beyond its share leaves one part in this many of the limit to operators that cannot spill.
const HEADROOM_DIVISOR: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Spills when it has used its share.
    Spilling,
    /// Has a share, and may exceed it while memory is free: its sort may have grown when shares were larger.
    Merge,
    /// Fails when no memory is free.
    Unspillable,
}

impl Kind {
    fn of(consumer: &MemoryConsumer) -> Self {
        if consumer.can_spill() {
            Self::Spilling
        } else if consumer.name().starts_with(MERGE_NAME) {
            Self::Merge
        } else {
            Self::Unspillable
        }
    }
}

/// Gives equal shares of what unspillable operators leave to all others.
#[derive(Debug)]
pub(crate) struct SharedPool {
    limit_bytes: usize,
    usage: Mutex<Usage>,
}

#[derive(Debug, Default)]
struct Usage {
    shares: usize,
    total_bytes: usize,
    unspillable_bytes: usize,
}

impl Usage {
    fn add(&mut self, kind: Kind, bytes: usize) {
        self.total_bytes += bytes;
        if kind == Kind::Unspillable {
            self.unspillable_bytes += bytes;
        }
    }
}

impl SharedPool {
    pub(crate) fn new(limit_bytes: usize) -> Self {
        Self { limit_bytes, usage: Mutex::default() }
    }

    fn usage(&self) -> MutexGuard<'_, Usage> {
        self.usage.lock()
    }
}

impl fmt::Display for SharedPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}({} bytes)", self.name(), self.limit_bytes)
    }
}

impl MemoryPool for SharedPool {
    fn name(&self) -> &str {
        "shared"
    }

    fn register(&self, consumer: &MemoryConsumer) {
        self.usage().shares += usize::from(Kind::of(consumer) != Kind::Unspillable);
    }

    fn unregister(&self, consumer: &MemoryConsumer) {
        self.usage().shares -= usize::from(Kind::of(consumer) != Kind::Unspillable);
    }

    fn grow(&self, reservation: &MemoryReservation, bytes: usize) {
        self.usage().add(Kind::of(reservation.consumer()), bytes);
    }

    fn shrink(&self, reservation: &MemoryReservation, bytes: usize) {
        let mut usage = self.usage();
        usage.total_bytes -= bytes;
        if Kind::of(reservation.consumer()) == Kind::Unspillable {
            usage.unspillable_bytes -= bytes;
        }
    }

    fn try_grow(&self, reservation: &MemoryReservation, bytes: usize) -> Result<()> {
        let (kind, held) = (Kind::of(reservation.consumer()), reservation.size());
        let mut usage = self.usage();
        let free = self.limit_bytes.saturating_sub(usage.total_bytes);
        let share = self.limit_bytes.saturating_sub(usage.unspillable_bytes) / usage.shares.max(1);
        let spare = free.saturating_sub(self.limit_bytes / HEADROOM_DIVISOR);
        let available = match kind {
            Kind::Spilling if held == 0 => share.max(self.limit_bytes / FIRST_BATCH_DIVISOR),
            Kind::Spilling => share.saturating_sub(held),
            // The last merge outlives its sort, whose share it must not inherit.
            Kind::Merge => share.min(self.limit_bytes / 2).saturating_sub(held).max(spare),
            Kind::Unspillable => free,
        };
        if bytes > available {
            let name = reservation.consumer().name();
            return resources_err!(
                "{name} has {held} bytes and needs {bytes} more, but can get {available}; all operators have {} bytes",
                usage.total_bytes
            );
        }
        usage.add(kind, bytes);
        Ok(())
    }

    fn reserved(&self) -> usize {
        self.usage().total_bytes
    }

    fn memory_limit(&self) -> MemoryLimit {
        MemoryLimit::Finite(self.limit_bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn pool() -> Arc<dyn MemoryPool> {
        Arc::new(SharedPool::new(800))
    }

    fn sort(pool: &Arc<dyn MemoryPool>) -> [MemoryReservation; 2] {
        [MemoryConsumer::new("sort").with_can_spill(true), MemoryConsumer::new(MERGE_NAME)]
            .map(|consumer| consumer.register(pool))
    }

    fn take_all(reservation: &MemoryReservation) -> usize {
        while reservation.try_grow(1).is_ok() {}
        reservation.size()
    }

    #[test]
    fn full_sorts_can_merge() {
        let pool = pool();
        let ([first, first_merge], [second, second_merge]) = (sort(&pool), sort(&pool));
        let taken = [&first, &second, &first_merge, &second_merge].map(take_all);
        assert_eq!(taken, [200, 200, 300, 200]);
    }

    #[test]
    fn only_the_first_batch_may_exceed_a_share() {
        let pool = pool();
        let [[sort, _], [_, merge], ..] = &[(); 4].map(|()| sort(&pool));
        take_all(merge);
        assert!(sort.try_grow(201).is_err());
        sort.try_grow(150).unwrap();
        assert_eq!(take_all(sort), 150);
    }

    #[test]
    fn a_merge_leaves_memory_to_later_operators() {
        let pool = pool();
        let [_, merge] = sort(&pool);
        assert_eq!(take_all(&merge), 700);
        let join = MemoryConsumer::new("join").register(&pool);
        assert_eq!(take_all(&join), 100);
        let [later, _its_merge] = sort(&pool);
        assert_eq!(take_all(&later), 700 / 3);
    }

    #[test]
    fn operators_that_end_return_their_memory_and_shares() {
        let pool = pool();
        take_all(&MemoryConsumer::new("join").register(&pool));
        take_all(&sort(&pool)[0]);
        assert_eq!((pool.reserved(), take_all(&sort(&pool)[0])), (0, 400));
    }
}
