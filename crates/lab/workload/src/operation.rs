//! Operations, and their generator.

use crate::keys::Keys;
use crate::random::Random;
use crate::workload::Workload;
use serde::Deserialize;

/// The kind of an operation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Reads the newest value of a key.
    Read,
    /// Reads the value of a key as one member knows it.
    StaleRead,
    /// Writes a key that exists.
    Update,
    /// Writes a key that does not exist.
    Insert,
    /// Reads several keys in order, with their values.
    Scan,
    /// Reads a key, and writes it unless it was written in between.
    ReadModifyWrite,
    /// Reads and writes several keys atomically.
    Transaction,
    /// Watches a key, writes it, and waits for the event.
    Watch,
    /// Grants, renews and revokes a lease.
    Lease,
    /// Acquires a lock with a new lease, and releases it.
    Lock,
    /// Writes a key that does not exist, and deletes it.
    InsertDelete,
}

impl Kind {
    /// All kinds, in the order of their discriminants.
    pub const ALL: [Self; 11] = [
        Self::Read,
        Self::StaleRead,
        Self::Update,
        Self::Insert,
        Self::Scan,
        Self::ReadModifyWrite,
        Self::Transaction,
        Self::Watch,
        Self::Lease,
        Self::Lock,
        Self::InsertDelete,
    ];

    /// Returns its name in workload files.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::StaleRead => "stale_read",
            Self::Update => "update",
            Self::Insert => "insert",
            Self::Scan => "scan",
            Self::ReadModifyWrite => "read_modify_write",
            Self::Transaction => "transaction",
            Self::Watch => "watch",
            Self::Lease => "lease",
            Self::Lock => "lock",
            Self::InsertDelete => "insert_delete",
        }
    }
}

/// One operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Operation {
    /// The kind of the operation.
    pub kind: Kind,
    /// The number of the first key.
    pub key: u64,
    /// The number of keys, from the first one on.
    pub keys: u64,
    /// The size of each written value, in bytes.
    pub value_bytes: usize,
}

/// Generator of operations. Never ends.
#[derive(Clone, Debug)]
pub struct Operations {
    workload: Workload,
    random: Random,
    keys: Keys,
    weights: u64,
}

impl Operations {
    /// Creates the generator of a workload and a seed.
    #[must_use]
    pub fn new(workload: &Workload, seed: u64) -> Self {
        Self {
            random: Random::new(seed),
            keys: Keys::new(workload.distribution, workload.keys, workload.zipfian_exponent),
            weights: workload.mix.values().map(|weight| u64::from(*weight)).sum(),
            workload: workload.clone(),
        }
    }

    /// Returns the next operation.
    pub fn draw(&mut self) -> Operation {
        let kind = self.kind();
        let keys = match kind {
            Kind::Scan => 1 + self.random.below(self.workload.scan_keys_max),
            Kind::Transaction => self.workload.transaction_keys,
            _ => 1,
        };
        let key = match kind {
            Kind::Insert | Kind::InsertDelete => self.keys.insert(),
            // All keys of a transaction exist.
            Kind::Transaction => self.keys.draw(&mut self.random).min(self.workload.keys - keys),
            _ => self.keys.draw(&mut self.random),
        };
        Operation { kind, key, keys, value_bytes: self.workload.value_bytes.draw(&mut self.random) }
    }

    fn kind(&mut self) -> Kind {
        let mut left = self.random.below(self.weights);
        for (kind, weight) in &self.workload.mix {
            match left.checked_sub(u64::from(*weight)) {
                Some(rest) => left = rest,
                None => return *kind,
            }
        }
        unreachable!("a draw is below the sum of all weights")
    }
}
