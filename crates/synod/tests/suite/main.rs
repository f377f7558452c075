//! Tests of the `synod` binary as users run it.

mod common;

mod backup;
mod broadcast;
mod chaos;
mod console;
mod demo;
mod dev;
mod doctor;
mod etcdctl_cluster;
mod events;
mod files_commands;
mod from_etcd;
mod guards;
mod hostile;
mod keyspace;
mod kill;
mod lock_command;
mod members;
mod metrics;
mod monitoring;
mod operate;
mod pacing;
mod safety;
mod sagas;
mod services;
mod spark;
mod start;
mod streams;
mod surroundings;
mod tls;
mod transactions;
mod tune;
mod users;
mod without_compute;
mod zookeeper;
