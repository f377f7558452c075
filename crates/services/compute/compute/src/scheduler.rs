//! Ballista's scheduler, which runs on the leader of group 0, and the services through which executors reach it.

pub(crate) mod assign;
pub(crate) mod job;
mod last_answers;
pub(crate) mod leader_term;
pub(crate) mod leadership;
pub(crate) mod poll_only;
pub(crate) mod recovery;
pub(crate) mod results;
pub(crate) mod wake;
