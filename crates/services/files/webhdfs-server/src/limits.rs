//! The limits of the protocol, each with its reason. Those of paths and files are in `synod-files-server`.

use std::time::Duration;

/// How many parameters a query may have. Hadoop's client sends up to a dozen.
pub(crate) const QUERY_PARAMETERS_MAX: usize = 64;

/// How long the stream of a file may be silent. A task opens its output before it computes, and a log stays open for the
/// whole job. TCP keepalive ends the streams of dead clients within minutes.
pub(crate) const STREAM_IDLE_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

/// The size of the blocks that files appear to have, in bytes, as in HDFS. Jobs split their input by it.
pub(crate) const BLOCK_BYTES: u64 = 128 << 20;
