//! The directories in a data directory.

/// The node's log.
pub const LOG_DIRECTORY: &str = "log";

/// The engine's files.
pub const ENGINE_DIRECTORY: &str = "engine";

/// The engines of groups that were created while the cluster ran, each in a directory of its own.
pub const GROUPS_DIRECTORY: &str = "groups";
