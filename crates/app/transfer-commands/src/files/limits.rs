//! The limits of `synod files`, each with its reason.

use std::time::Duration;

/// The data in one message of a put, in bytes. Every member accepts that, whatever its limit for requests is.
pub(super) const MESSAGE_BYTES_MAX: u64 = 256 << 10;

/// The number of parts of one file that are sent at once. The next ones use the network while the members sync one.
pub(super) const CONCURRENT_PARTS_MAX: usize = 3;

/// The number of objects that a recursive command works on at once. Small ones share the members' syncs.
pub(super) const CONCURRENT_OBJECTS_MAX: usize = 8;

/// The number of objects that one request deletes. The longest keys fit into a message of [`MESSAGE_BYTES_MAX`].
pub(super) const DELETED_KEYS_MAX: usize = 250;

/// How often a call without a time limit checks that its member still responds.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// How long that may take at least, whatever `--timeout` is: the probe queues behind the data of transfers.
pub(super) const PROBE_TIMEOUT_MIN: Duration = Duration::from_secs(20);

/// The number of attempts of a transfer, even if they take longer than `--timeout`: one for each member of a usual cluster.
pub(super) const ATTEMPTS_MIN: usize = 3;

/// The delay between two attempts. A few fit into an election.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(200);
