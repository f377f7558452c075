//! Records of what clients have seen, and the checks of those records.

mod changes;
mod history;
mod linearizability;
mod moments;

pub(crate) use changes::Changes;
pub(crate) use history::{History, State};
pub(crate) use moments::Moments;
