//! Shrinks a session that ends in a difference: drops steps as long as a difference remains.

use super::pair::Found;
use super::session::{Setup, replay};
use super::step::Step;
use std::fmt::Write;

/// How often a shorter session is tried: each needs fresh servers.
const TRIES_MAX: usize = 150;

/// A short session that ends in a difference.
pub struct Short {
    pub steps: Vec<Step>,
    pub found: Found,
}

/// Makes it short; `None` if it did not happen again at all.
pub async fn shrink(setup: &Setup, steps: Vec<Step>) -> Option<Short> {
    let mut tries = 0;
    let mut short = attempt(setup, steps).await?;
    let mut chunk = short.steps.len().div_ceil(2);
    while tries < TRIES_MAX {
        let before = short.steps.len();
        let mut from = 0;
        while from < short.steps.len() && tries < TRIES_MAX {
            tries += 1;
            let to = (from + chunk).min(short.steps.len());
            let kept = [&short.steps[..from], &short.steps[to..]].concat();
            match attempt(setup, kept).await {
                Some(shorter) => short = shorter,
                None => from = to,
            }
        }
        if chunk == 1 && short.steps.len() == before {
            break;
        }
        chunk = (chunk / 2).clamp(1, short.steps.len().max(1));
    }
    Some(short)
}

async fn attempt(setup: &Setup, steps: Vec<Step>) -> Option<Short> {
    let session = replay(setup, &steps).await;
    let found = session.found?;
    Some(Short { steps: session.steps, found })
}

impl Short {
    /// What to print.
    pub fn report(&self, seed: u64) -> String {
        let mut text = format!("seed {seed}, shrunk to {} steps:\n", self.steps.len());
        for step in &self.steps {
            writeln!(text, "  {step}").unwrap();
        }
        let Found { asked, subject, oracle } = &self.found;
        writeln!(text, "differs: {asked}\n  synod: {subject}\n  etcd:  {oracle}").unwrap();
        text
    }
}
