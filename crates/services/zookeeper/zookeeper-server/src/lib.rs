//! Puts ZooKeeper's protocol on sockets.
//!
//! [`Zookeeper`] serves clients and monitors on ports of `synod-frontend`. Each connection has a task that carries out what its [`Conversation`] asks for, and one
//! that writes its [`Line`]. All connections of a node share one [`Hub`] (`node.rs`), whose sessions are renewed
//! together (`renewals.rs`). What clients rely on is decided in `synod-zookeeper-rules`.
//!
//! [`Conversation`]: synod_zookeeper_rules::Conversation
//! [`Hub`]: synod_zookeeper_rules::Hub
//! [`Line`]: line::Line

mod admin;
mod connection;
mod history;
mod host;
mod line;
mod meter;
mod node;
mod renewals;
mod server;
mod sweep;
mod throttling;
mod user;
mod words;

pub use server::{OpenPorts, Zookeeper};
