//! The limits of the protocol, each with its reason. Those of objects and uploads are in `synod-files-server`.

use std::time::Duration;

pub(crate) use synod_sigv4::CLOCK_SKEW_SECONDS_MAX;

/// How long a presigned URL may be valid, in seconds. As in AWS: SDKs refuse to sign more.
pub(crate) const PRESIGNED_SECONDS_MAX: i64 = 7 * 24 * 3600;

/// How many parameters a query may have. A presigned URL has seven, and one for each header that it replaces.
pub(crate) const QUERY_PARAMETERS_MAX: usize = 128;

/// How long a request body may be silent. An upload holds memory that others may wait for.
pub(crate) const BODY_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a silent body is awaited once more. If this process was the one that stood still, the bytes are in its socket.
pub(crate) const BODY_IDLE_GRACE: Duration = Duration::from_secs(1);

/// The size limit of an XML request body, in bytes: enough for 10,000 parts with checksums, or 1,000 long keys.
pub(crate) const XML_BYTES_MAX: usize = 2 << 20;

/// How deeply XML elements may be nested. S3's requests have up to six levels.
pub(crate) const XML_DEPTH_MAX: usize = 8;

/// How many elements an XML request may have. A completion has up to eight for each of 10,000 parts, if it lists empty
/// checksums.
pub(crate) const XML_ELEMENTS_MAX: usize = 90_000;

/// The size limit of the line before a chunk of `aws-chunked`, in bytes. With a signature it has at most 99.
pub(crate) const CHUNK_HEADER_BYTES_MAX: usize = 128;

/// The size limit of what follows the last chunk, in bytes. A checksum and a signature have less than 200.
pub(crate) const TRAILER_BYTES_MAX: usize = 512;

/// How many bytes a runtime thread hashes or parses at once. More would delay other requests by over 0.1 ms.
pub(crate) const INLINE_WORK_BYTES_MAX: usize = 16 << 10;

/// The size limit of the names and values of an object's user metadata, in bytes. As in AWS: every listing reads it.
pub(crate) const USER_METADATA_BYTES_MAX: usize = 2 << 10;

/// How many keys one `DeleteObjects` may name. As in AWS: clients split longer lists.
pub(crate) const DELETIONS_MAX: usize = 1000;

/// How many CORS rules a bucket may have. As in AWS: each request of a web page is compared with all of them.
pub(crate) const CORS_RULES_MAX: usize = 100;

/// How often a copy in progress sends a space. Clients time out after a minute of silence, some after 30 s.
pub(crate) const COPY_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// How long a listener's response is silent at most, in seconds. Proxies end idle connections, and only a write finds a dead client.
pub(crate) const LISTENER_KEEPALIVE_SECONDS_MAX: u64 = 10;

/// How much of an unsupported request's body is read to keep its connection, in bytes. Settings and calls of other APIs are smaller.
pub(crate) const DISCARDED_BYTES_MAX: u64 = 64 << 10;

/// How long the refusal of an unsupported request waits for that body.
pub(crate) const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);

/// How many characters of a client's text an error quotes. Responses and log lines stay short.
pub(crate) const QUOTED_CHARS_MAX: usize = 100;

/// How many tags an object may have. As in AWS: every listing reads them.
pub(crate) const OBJECT_TAGS_MAX: usize = 10;

/// How many tags a bucket may have, as in AWS.
pub(crate) const BUCKET_TAGS_MAX: usize = 50;

/// The size limit of a bucket's location, in bytes. Clients may use it as a label of a host name.
pub(crate) const LOCATION_BYTES_MAX: usize = 63;

/// How many characters the key and the value of a tag may have, as in AWS.
pub(crate) const TAG_CHARS_MAX: [usize; 2] = [128, 256];

/// How many lifecycle rules a bucket may have. As in AWS: each object is compared with all of them.
pub(crate) const LIFECYCLE_RULES_MAX: usize = 1000;

/// How many characters the id of a lifecycle rule may have, as in AWS.
pub(crate) const RULE_ID_CHARS_MAX: usize = 255;

/// The size limit of what precedes the file in a form, in bytes. It is read before the sender is known. AWS allows 20 KiB.
pub(crate) const FORM_FIELDS_BYTES_MAX: usize = 64 << 10;
