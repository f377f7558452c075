//! Whole nodes in one process.

mod common;

mod accounts;
mod busy_groups;
mod chunks;
mod cluster;
mod cluster_version;
mod compaction;
mod comparison;
mod copies;
mod damage;
mod etcd_clients;
mod groups;
mod key_spaces;
mod members;
mod memory;
mod placement;
mod recovery;
mod refusals;
mod remote_groups;
mod restore;
mod stream_groups;
mod streams;
mod time;
mod timing;
mod transactions;
mod transfers;
mod tuning;
