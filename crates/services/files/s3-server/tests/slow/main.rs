//! Raw HTTP over real sockets, against the ports for S3 and WebHDFS of a real node.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

mod bodies;
mod buckets;
mod client;
mod connections;
mod copies;
mod cors;
mod hosts;
mod objects;
mod server;
mod signatures;
mod uploads;
mod webhdfs;
