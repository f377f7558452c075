//! Blocks runs of a plan's partitions, so that a test controls which of them are done when an
//! executor is lost.

use std::io;

use datafusion::error::{DataFusionError, Result};
use tokio::sync::watch;

/// Which runs wait, and for what. Runs are numbered from 0 in the order in which they begin.
#[derive(Clone)]
pub(crate) enum Barrier {
    /// No run waits.
    Open,
    /// The first runs wait until this many have begun.
    Together(usize, watch::Sender<usize>),
    /// The first run passes. Later runs wait until `open` is called, and then fail with an
    /// error that is retried. Runs that begin after that pass.
    OneBeforeOpening(watch::Sender<bool>),
}

impl Barrier {
    pub(crate) fn together(runs: usize) -> Self {
        Self::Together(runs, watch::channel(0).0)
    }

    pub(crate) fn one_before_opening() -> Self {
        Self::OneBeforeOpening(watch::channel(false).0)
    }

    pub(crate) fn open(&self) {
        if let Self::OneBeforeOpening(open) = self {
            open.send_replace(true);
        }
    }

    /// Lets a run pass, or fails it.
    pub(crate) async fn pass(self, run: usize) -> Result<()> {
        match self {
            Self::Together(runs, begun) => {
                begun.send_modify(|begun| *begun += 1);
                let mut begun = begun.subscribe();
                begun.wait_for(|begun| *begun >= runs).await.expect("the sender is held");
            }
            Self::OneBeforeOpening(open) if run > 0 && !*open.borrow() => {
                open.subscribe().wait_for(|open| *open).await.expect("the sender is held");
                return Err(DataFusionError::IoError(io::Error::other("held, then given up")));
            }
            _ => {}
        }
        Ok(())
    }
}
