//! Tests of certificate files, handshakes and a listening port.

mod common;

mod files;
mod handshakes;
mod port;
mod unusual;
