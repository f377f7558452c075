//! Which host of a group gets a request of a node that does not host the group.
//!
//! # Invariants
//! A request goes to a second host only if the first one certainly did not take it.

use synod_consensus::StoreId;

/// What became of a request at one host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sent {
    /// There was no connection, so nothing was sent; or the host said that it did nothing.
    CertainlyNot,
    /// The connection broke after the request was sent.
    Perhaps,
}

/// The hosts that have not been asked yet.
#[derive(Clone, Debug)]
pub struct Hosts {
    left: Vec<StoreId>,
    /// Asks a second host whatever became of the request: a fault that tests must find.
    repeats: bool,
}

impl Hosts {
    /// The hosts, of which the first is asked first.
    pub fn new(hosts: impl IntoIterator<Item = StoreId>) -> Self {
        let mut left: Vec<StoreId> = hosts.into_iter().collect();
        left.reverse();
        Self { left, repeats: false }
    }

    /// The same with the fault that a request may be sent twice.
    #[must_use]
    pub fn repeating(self) -> Self {
        Self { repeats: true, ..self }
    }

    /// The first host to ask.
    pub fn first(&mut self) -> Option<StoreId> {
        self.left.pop()
    }

    /// The host to ask after another one did not answer; `None` if the request ends with that.
    pub fn after(&mut self, sent: Sent) -> Option<StoreId> {
        match sent {
            Sent::Perhaps if !self.repeats => None,
            _ => self.left.pop(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_sent_twice() {
        let hosts = || Hosts::new([1, 2, 3].map(StoreId));
        let mut asked = hosts();
        assert_eq!(asked.first(), Some(StoreId(1)));
        assert_eq!(asked.after(Sent::CertainlyNot), Some(StoreId(2)));
        assert_eq!(asked.after(Sent::Perhaps), None);
        let mut faulty = hosts().repeating();
        faulty.first();
        assert_eq!(faulty.after(Sent::Perhaps), Some(StoreId(2)));
    }
}
