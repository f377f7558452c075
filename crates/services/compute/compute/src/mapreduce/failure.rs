//! Failures that the engine retries.
//!
//! Ballista retries a task only if the root cause of its failure is an `IoError`. Any other error
//! fails the whole job at once.

use std::fmt::Display;
use std::io;

use datafusion::error::DataFusionError;

use crate::error::Error;

/// A failure that another attempt may avoid, perhaps on another node.
pub(super) fn transient(what: impl Display) -> DataFusionError {
    DataFusionError::IoError(io::Error::other(Error::failed(what.to_string()).marked()))
}
