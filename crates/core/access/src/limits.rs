//! The limits of logins.

use std::time::Duration;

/// How long a node that cannot reach the others goes on showing data by the rights that it knows. Longer
/// than an election, and short enough for a withdrawn right.
pub const RIGHTS_CONFIRMED_FOR: Duration = Duration::from_secs(10);

/// For how many groups one port remembers that: group 0, a key space, the groups of services, and the 16 data groups of
/// streams. A further one
/// would be confirmed for every request.
pub(crate) const GROUPS_CONFIRMED_MAX: usize = 32;

/// The longest id of an access key that the audit log shows. A longer one may be a secret in the wrong place.
pub(crate) const AUDITED_KEY_BYTES_MAX: usize = 32;

/// How long a request waits for the node to learn of changed rights. As long as for a leader.
pub(crate) const RIGHTS_TIMEOUT: Duration = Duration::from_secs(5);

/// How many passwords a node hashes at a time. Requests must keep most of the processor.
pub(crate) const HASHES_AT_ONCE: usize = 2;

/// So many logins wait for the hash of one user's password. Those who know it are usually remembered, and do
/// not wait.
pub(crate) const LOGINS_WAITING_MAX: usize = 100;

/// So many logins of one address wait for a hash, each of another user. More than an application has users.
pub(crate) const ADDRESS_LOGINS_WAITING_MAX: usize = 1000;

/// How long a wrong password keeps the next one of the same user and address waiting. Ten guesses a
/// second find no password of a reasonable length, and a right one among them still gets in.
pub(crate) const GUESS_INTERVAL: Duration = Duration::from_millis(100);

/// A node that has not seen a token yet cannot know when it was last used elsewhere. It accepts tokens
/// that were issued no longer ago.
pub(crate) const UNSEEN_TOKEN_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// How many tokens a node remembers, at about 200 bytes each. Without an entry, a token is verified
/// again, which takes a microsecond.
pub(crate) const TOKENS_KNOWN_MAX: usize = 100_000;

/// How many events may wait for the audit log. One takes about 300 bytes, and a disk writes so many in a
/// fraction of a second.
pub(crate) const AUDIT_EVENTS_MAX: usize = 10_000;

/// For how many key spaces a node remembers the logins of transactions. Far more than a cluster has at a time, so this only
/// drops those that were deleted.
pub(crate) const KEY_SPACES_KNOWN_MAX: usize = 4096;

/// How long a login for a diagnosis waits for a majority. An election ends sooner, and commands wait five seconds.
pub(crate) const DIAGNOSIS_LOGIN_PATIENCE: Duration = Duration::from_secs(2);
