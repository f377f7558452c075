//! Remembers the addresses at which calls have failed, so that new connections prefer a service's other addresses.
//!
//! The kernel accepts connections for a process that hangs. Without this, every retry would go to that process again.

use crate::limits::FAILED_ADDRESSES_MAX;
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;

/// The latest failure is last. Clones share the list.
#[derive(Clone, Default)]
pub(super) struct FailedAddresses(Arc<Mutex<VecDeque<SocketAddr>>>);

impl FailedAddresses {
    pub(super) fn add(&self, address: SocketAddr) {
        let mut failed = self.lock();
        failed.retain(|other| *other != address);
        if failed.len() == FAILED_ADDRESSES_MAX {
            failed.pop_front();
        }
        failed.push_back(address);
    }

    /// Puts the addresses without a failure first, and then those whose failure is oldest.
    pub(super) fn sort(&self, addresses: &mut [SocketAddr]) {
        let failed = self.lock();
        addresses.sort_by_cached_key(|address| failed.iter().position(|other| other == address));
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<SocketAddr>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_address_gets_its_turn_while_calls_fail() {
        let (failed, mut tried) = (FailedAddresses::default(), Vec::new());
        for _ in 0..5 {
            let mut addresses = [1, 2, 3].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
            failed.sort(&mut addresses);
            failed.add(addresses[0]);
            tried.push(addresses[0].port());
        }
        assert_eq!(tried, [1, 2, 3, 1, 2]);
    }
}
