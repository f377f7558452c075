//! The log and the engines on disks that fail.

mod golden;
mod support;

mod engine_blobs;
mod engine_compression;
mod engine_contract;
mod log_crash;
mod log_format;
mod log_preallocation;
mod log_read;
mod log_reclaim;
mod log_rot;
