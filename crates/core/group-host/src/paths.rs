//! The directories in a data directory.

/// The node's log.
pub const LOG_DIRECTORY: &str = "log";

/// The engine's files.
pub const ENGINE_DIRECTORY: &str = "engine";

/// The engines of groups that were created while the cluster ran, each in a directory of its own.
pub const GROUPS_DIRECTORY: &str = "groups";

/// The chunks of files. Nothing in it names a member or a cluster, so a new member can take it over.
pub const CHUNKS_DIRECTORY: &str = "chunks";
