//! Transports over loopback. The same tests run over plain sockets and over TLS.

#![allow(clippy::duplicate_mod, reason = "each module has its own copy of the shared tests")]

mod encrypted;
mod plain;
