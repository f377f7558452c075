//! Drives one state machine of a transaction: starts its effects, and passes it the answers and the
//! time.
//!
//! # Invariants
//! - Effects start in the order in which the machine emits them. It gets one answer at a time.
//! - A driver that is dropped abandons its answers, but not what it has proposed.

use super::Transactions;
use super::effects::{Pending, begin_anywhere};
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;
use synod_transaction::{Answer, Machine};

/// See the module's documentation.
pub(super) struct Driver<M> {
    transactions: Transactions,
    machine: M,
    /// Few at a time: one for each participant.
    pending: Vec<Pending>,
}

impl<M: Machine> Driver<M> {
    pub(super) fn new(transactions: Transactions, machine: M) -> Self {
        Self { transactions, machine, pending: Vec::new() }
    }

    pub(super) fn machine(&self) -> &M {
        &self.machine
    }

    /// Runs until `reached` holds for the machine, or the node stops.
    pub(super) async fn run_until(&mut self, reached: impl Fn(&M) -> bool) {
        let stop_signal = self.transactions.host().stop_signal().clone();
        tokio::select! {
            () = self.run(reached) => {}
            _ = stop_signal.stopped() => {}
        }
    }

    async fn run(&mut self, reached: impl Fn(&M) -> bool) {
        loop {
            // The last effects start even if nothing waits for their answers.
            for effect in self.machine.take_effects() {
                self.pending.push(begin_anywhere(&self.transactions, effect));
            }
            if reached(&self.machine) {
                return;
            }
            self.step().await;
        }
    }

    /// Waits for an answer or for the machine's next timeout, whichever comes first.
    async fn step(&mut self) {
        let clock = self.transactions.host().clock();
        let wait_max = clock.until(self.machine.next_timeout());
        assert!(
            wait_max.is_some() || !self.pending.is_empty(),
            "a machine that is not done waits for an answer or for a time"
        );
        let answer = tokio::select! {
            answer = next_answer(&mut self.pending), if !self.pending.is_empty() => Some(answer),
            () = sleep(wait_max) => None,
        };
        match answer {
            Some(answer) => self.machine.handle(clock.now(), answer),
            None => self.machine.tick(clock.now()),
        }
    }
}

async fn sleep(wait_max: Option<Duration>) {
    match wait_max {
        Some(wait_max) => tokio::time::sleep(wait_max).await,
        None => std::future::pending().await,
    }
}

/// The first answer that is there.
async fn next_answer(pending: &mut Vec<Pending>) -> Answer {
    poll_fn(|context| {
        for place in 0..pending.len() {
            if let Poll::Ready(answer) = pending[place].as_mut().poll(context) {
                drop(pending.swap_remove(place));
                return Poll::Ready(answer);
            }
        }
        Poll::Pending
    })
    .await
}
