//! The calls that administer topics and brokers.

mod acls;
mod brokers;
mod configs;
mod duplicates;
mod log_dirs;
mod reassignments;
mod records;
mod topics;

pub(crate) use acls::{create_acls, delete_acls, describe_acls};
pub(crate) use configs::{TOPIC, alter_configs, describe_configs, replace_configs};
pub(crate) use log_dirs::describe_log_dirs;
pub(crate) use reassignments::{alter_reassignments, list_reassignments};
pub(crate) use records::{ONLY_COMPACTED, delete_records};
pub(crate) use topics::{create_partitions, create_topics, delete_topics};
