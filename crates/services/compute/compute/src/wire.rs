//! Messages and services, generated from `proto/`.

#![allow(missing_docs, unused_qualifications, clippy::all)]
#![allow(unreachable_pub)]

include!("generated/synod.compute.v1.rs");
