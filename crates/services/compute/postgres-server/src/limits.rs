//! The limits of connections, each with its reason.

use std::time::Duration;

/// A message before the login, as in PostgreSQL.
pub(crate) const STARTUP_BYTES_MAX: usize = 10_000;

/// A later message: the engine's longest statement.
pub(crate) const MESSAGE_BYTES_MAX: usize = synod_compute::limits::SQL_BYTES_MAX;

/// The time for TLS and the login, as in PostgreSQL.
pub(crate) const LOGIN_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a client may leave rows unread. They occupy one of the cluster's places for jobs, and the nodes then delete them.
pub(crate) const UNREAD_TIMEOUT: Duration = synod_compute::limits::DATA_RETENTION;

/// The prepared statements of a connection. Drivers cache up to 512.
pub(crate) const STATEMENTS_MAX: usize = 4096;

/// The portals and cursors of a connection, and its savepoints. Programs nest a few.
pub(crate) const NESTED_MAX: usize = 256;

/// The queries of a node's clients that run or have unread rows. The engine queues up to 16 MiB for each.
pub(crate) const OPEN_ANSWERS_MAX: usize = 128;

/// The value of a setting. Each query carries all of them.
pub(crate) const SETTING_BYTES_MAX: usize = 1024;

/// The values that are encoded at a time: about a millisecond, after which other clients get the thread.
pub(crate) const ENCODED_VALUES_MAX: usize = 8192;

/// What is buffered in each direction, unless one message is larger.
pub(crate) const BUFFER_BYTES: usize = 64 << 10;
