//! The pages, each in a file of its own. `key_space.rs` reads the keys for those that show them.

pub(crate) mod accounts;
pub(crate) mod backups;
pub(crate) mod clients;
pub(crate) mod doctor;
mod events;
pub(crate) mod files;
mod history;
pub(crate) mod jobs;
pub(crate) mod key;
pub(crate) mod key_space;
pub(crate) mod key_spaces;
pub(crate) mod keys;
pub(crate) mod leases;
pub(crate) mod locks;
pub(crate) mod messages;
pub(crate) mod overview;
pub(crate) mod past;
mod resources;
pub(crate) mod sagas;
pub(crate) mod services;
pub(crate) mod slow;
pub(crate) mod streams;
pub(crate) mod tables;
mod traffic;
mod trail;
