//! The calls that administer topics.

mod brokers;
mod configs;
mod records;
mod topics;

pub(crate) use configs::{TOPIC, alter_configs, describe_configs, replace_configs};
pub(crate) use records::delete_records;
pub(crate) use topics::{create_partitions, create_topics, delete_topics};
