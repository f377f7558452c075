//! The errors with fixed texts, as a table, and which failure leads to which of them.

use super::status;
use synod_access::{MemberRefusal, Refused, Unknown};
use synod_auth::{ChangeRefusal, Denied};
use synod_contract::refusals::{TOO_FEW_STARTED, UNHEALTHY};
use synod_mvcc::Refusal;
use tonic::{Code, Status};

/// Every error that has a fixed text.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Error {
    /// The key is empty.
    EmptyKey,
    /// `ignore_value` or `ignore_lease` of a missing key; also an empty operation of a transaction.
    KeyNotFound,
    /// `ignore_value` beside a value.
    ValueProvided,
    /// `ignore_lease` beside a lease.
    LeaseProvided,
    /// More operations in a transaction than allowed.
    TooManyOperations,
    /// A key twice in one transaction.
    DuplicateKey,
    /// A sort order or target that the protocol does not define.
    InvalidSortOption,
    /// A key longer than the key space takes; etcd has no such limit.
    KeyTooLong,
    /// A request over the size limit.
    TooLarge,
    /// A revision that is compacted.
    Compacted,
    /// A revision that does not exist yet.
    FutureRevision,
    /// The disk is full, or the quota is used up.
    NoSpace,
    /// The alarm CORRUPT is raised.
    Corrupt,
    /// Too many requests are waiting.
    TooManyRequests,
    /// No such lease.
    LeaseNotFound,
    /// The id of the new lease is taken.
    LeaseExists,
    /// A lease longer than [`synod_mvcc::LEASE_TTL_SECONDS_MAX`].
    LeaseTtlTooLarge,
    /// A lease that would linger for longer than [`synod_mvcc::LEASE_LINGER_SECONDS_MAX`].
    LingerTooLong,
    /// No leader is known.
    NoLeader,
    /// The leader was replaced before it accepted the request.
    LeaderChanged,
    /// This member is stopping.
    Stopped,
    /// There was no answer in time.
    Timeout,
    /// The leader that accepted the request was replaced.
    TimeoutLeaderLost,
    /// The connection to the leader broke.
    TimeoutConnectionLost,
    /// A learner does not serve such requests.
    Learner,
    /// Only the leader can do this.
    NotLeader,
    /// The named member cannot become the leader.
    BadTransferee,
    /// A change feed has yet to read what a compaction would discard.
    HistoryNeeded,
    /// Leadership was not transferred in time.
    TimeoutTransfer,
    /// A client offers a user and a password, but there are no users. Clients continue without.
    AuthNotEnabled,
    /// No such member.
    MemberNotFound,
    /// A member's URLs are missing or invalid.
    MemberBadUrls,
    /// Another member has the peer URL.
    PeerUrlTaken,
    /// There are as many learners as there may be.
    TooManyLearners,
    /// The last member that runs and votes cannot be removed.
    TooFewStarted,
    /// Without the member, too few of the others can be reached for a majority.
    Unhealthy,
    /// Only learners can be promoted.
    NotLearner,
    /// The learner has not caught up yet.
    LearnerNotReady,
    /// As many members vote as may vote; etcd has no such limit.
    TooManyVoters,
    /// Authentication needs a user `root`.
    RootUserNotExist,
    /// Authentication needs the user `root` to have the role `root`.
    RootRoleNotExist,
    /// The name of a new user is taken.
    UserAlreadyExist,
    /// A request without a user, or a user without a name.
    UserEmpty,
    /// No such user.
    UserNotFound,
    /// The name of a new role is taken.
    RoleAlreadyExist,
    /// No such role.
    RoleNotFound,
    /// A role without a name.
    RoleEmpty,
    /// A wrong name or password.
    AuthFailed,
    /// A grant of nothing.
    PermissionNotGiven,
    /// The user has no right to the request.
    PermissionDenied,
    /// The user does not have the role.
    RoleNotGranted,
    /// The role does not have the right.
    PermissionNotGranted,
    /// The token is not valid, or not valid any more.
    InvalidAuthToken,
    /// The node has no key to sign tokens, only one to verify them.
    VerifyOnly,
    /// A change that would lock out every administrator, or a range that is none.
    InvalidAuthMgmt,
    /// A name of a user or role is too long; etcd has no such limit.
    NameTooLong,
    /// Disabling authentication would open a port to other machines.
    PortNeedsLogins,
    /// A new user would inherit from a deleted one.
    NameNotFree,
    /// A new user would get what a bucket policy allows to its name.
    NameInPolicy,
    /// The port serves one key space, and the request is about the cluster.
    KeySpaceOnly,
}

impl Error {
    /// Every error, for tests.
    pub const ALL: [Self; 60] = [
        Self::EmptyKey,
        Self::KeyNotFound,
        Self::ValueProvided,
        Self::LeaseProvided,
        Self::TooManyOperations,
        Self::DuplicateKey,
        Self::InvalidSortOption,
        Self::KeyTooLong,
        Self::TooLarge,
        Self::Compacted,
        Self::FutureRevision,
        Self::NoSpace,
        Self::Corrupt,
        Self::TooManyRequests,
        Self::LeaseNotFound,
        Self::LeaseExists,
        Self::LeaseTtlTooLarge,
        Self::LingerTooLong,
        Self::NoLeader,
        Self::LeaderChanged,
        Self::Stopped,
        Self::Timeout,
        Self::TimeoutLeaderLost,
        Self::TimeoutConnectionLost,
        Self::Learner,
        Self::NotLeader,
        Self::BadTransferee,
        Self::HistoryNeeded,
        Self::TimeoutTransfer,
        Self::AuthNotEnabled,
        Self::VerifyOnly,
        Self::MemberNotFound,
        Self::MemberBadUrls,
        Self::PeerUrlTaken,
        Self::TooManyLearners,
        Self::TooFewStarted,
        Self::Unhealthy,
        Self::NotLearner,
        Self::LearnerNotReady,
        Self::TooManyVoters,
        Self::RootUserNotExist,
        Self::RootRoleNotExist,
        Self::UserAlreadyExist,
        Self::UserEmpty,
        Self::UserNotFound,
        Self::RoleAlreadyExist,
        Self::RoleNotFound,
        Self::RoleEmpty,
        Self::AuthFailed,
        Self::PermissionNotGiven,
        Self::PermissionDenied,
        Self::RoleNotGranted,
        Self::PermissionNotGranted,
        Self::InvalidAuthToken,
        Self::InvalidAuthMgmt,
        Self::NameTooLong,
        Self::PortNeedsLogins,
        Self::NameNotFree,
        Self::NameInPolicy,
        Self::KeySpaceOnly,
    ];

    /// etcd's code and text.
    #[must_use]
    pub const fn parts(self) -> (Code, &'static str) {
        match self {
            Self::EmptyKey => (Code::InvalidArgument, "etcdserver: key is not provided"),
            Self::KeyNotFound => (Code::InvalidArgument, "etcdserver: key not found"),
            Self::ValueProvided => (Code::InvalidArgument, "etcdserver: value is provided"),
            Self::LeaseProvided => (Code::InvalidArgument, "etcdserver: lease is provided"),
            Self::TooManyOperations => {
                (Code::InvalidArgument, "etcdserver: too many operations in txn request")
            }
            Self::DuplicateKey => {
                (Code::InvalidArgument, "etcdserver: duplicate key given in txn request")
            }
            Self::InvalidSortOption => (Code::InvalidArgument, "etcdserver: invalid sort option"),
            Self::KeyTooLong => {
                (Code::InvalidArgument, "etcdserver: key is longer than 32000 bytes")
            }
            Self::TooLarge => (Code::InvalidArgument, "etcdserver: request is too large"),
            Self::Compacted => {
                (Code::OutOfRange, "etcdserver: mvcc: required revision has been compacted")
            }
            Self::FutureRevision => {
                (Code::OutOfRange, "etcdserver: mvcc: required revision is a future revision")
            }
            Self::NoSpace => (Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded"),
            Self::Corrupt => (Code::DataLoss, "etcdserver: corrupt cluster"),
            Self::TooManyRequests => (Code::ResourceExhausted, "etcdserver: too many requests"),
            Self::LeaseNotFound => (Code::NotFound, "etcdserver: requested lease not found"),
            Self::LeaseExists => (Code::FailedPrecondition, "etcdserver: lease already exists"),
            Self::LeaseTtlTooLarge => (Code::OutOfRange, "etcdserver: too large lease TTL"),
            Self::LingerTooLong => {
                (Code::OutOfRange, "etcdserver: lease lingers for longer than 60 seconds")
            }
            Self::NoLeader => (Code::Unavailable, "etcdserver: no leader"),
            Self::LeaderChanged => (Code::Unavailable, "etcdserver: leader changed"),
            Self::Stopped => (Code::Unavailable, "etcdserver: server stopped"),
            Self::Timeout => (Code::Unavailable, "etcdserver: request timed out"),
            Self::TimeoutLeaderLost => (
                Code::Unavailable,
                "etcdserver: request timed out, possibly due to previous leader failure",
            ),
            Self::TimeoutConnectionLost => (
                Code::Unavailable,
                "etcdserver: request timed out, possibly due to connection lost",
            ),
            Self::Learner => {
                (Code::FailedPrecondition, "etcdserver: rpc not supported for learner")
            }
            Self::NotLeader => (Code::FailedPrecondition, "etcdserver: not leader"),
            Self::BadTransferee => (Code::FailedPrecondition, "etcdserver: bad leader transferee"),
            Self::HistoryNeeded => (
                Code::FailedPrecondition,
                "synod: a change feed has yet to read this history: retry, or give it up with `synod topic stop`; \
                 `synod cluster health` names it",
            ),
            Self::TimeoutTransfer => {
                (Code::Unavailable, "etcdserver: request timed out, leader transfer took too long")
            }
            Self::AuthNotEnabled => {
                (Code::FailedPrecondition, "etcdserver: authentication is not enabled")
            }
            Self::VerifyOnly => {
                (Code::Unknown, "auth: token signing attempted with verify-only key")
            }
            Self::MemberNotFound => (Code::NotFound, "etcdserver: member not found"),
            Self::MemberBadUrls => {
                (Code::InvalidArgument, "etcdserver: given member URLs are invalid")
            }
            Self::PeerUrlTaken => {
                (Code::FailedPrecondition, "etcdserver: Peer URLs already exists")
            }
            Self::TooManyLearners => {
                (Code::FailedPrecondition, "etcdserver: too many learner members in cluster")
            }
            // The only refusal of a change for which etcd has no better code.
            Self::TooFewStarted => (Code::Unknown, TOO_FEW_STARTED),
            Self::Unhealthy => (Code::Unavailable, UNHEALTHY),
            Self::NotLearner => {
                (Code::FailedPrecondition, "etcdserver: can only promote a learner member")
            }
            Self::LearnerNotReady => (
                Code::FailedPrecondition,
                "etcdserver: can only promote a learner member which is in sync with leader",
            ),
            Self::TooManyVoters => (
                Code::FailedPrecondition,
                "synod: at most 7 members can vote: add this one as a learner",
            ),
            Self::KeySpaceOnly => (
                Code::FailedPrecondition,
                "synod: this port serves one key space: use a client port of the cluster",
            ),
            Self::RootUserNotExist => {
                (Code::FailedPrecondition, "etcdserver: root user does not exist")
            }
            Self::RootRoleNotExist => {
                (Code::FailedPrecondition, "etcdserver: root user does not have root role")
            }
            Self::UserAlreadyExist => {
                (Code::FailedPrecondition, "etcdserver: user name already exists")
            }
            Self::UserEmpty => (Code::InvalidArgument, "etcdserver: user name is empty"),
            Self::UserNotFound => (Code::FailedPrecondition, "etcdserver: user name not found"),
            Self::RoleAlreadyExist => {
                (Code::FailedPrecondition, "etcdserver: role name already exists")
            }
            Self::RoleNotFound => (Code::FailedPrecondition, "etcdserver: role name not found"),
            Self::RoleEmpty => (Code::InvalidArgument, "etcdserver: role name is empty"),
            Self::AuthFailed => (
                Code::InvalidArgument,
                "etcdserver: authentication failed, invalid user ID or password",
            ),
            Self::PermissionNotGiven => (Code::InvalidArgument, "etcdserver: permission not given"),
            Self::PermissionDenied => (Code::PermissionDenied, "etcdserver: permission denied"),
            Self::RoleNotGranted => {
                (Code::FailedPrecondition, "etcdserver: role is not granted to the user")
            }
            Self::PermissionNotGranted => {
                (Code::FailedPrecondition, "etcdserver: permission is not granted to the role")
            }
            Self::InvalidAuthToken => (Code::Unauthenticated, "etcdserver: invalid auth token"),
            Self::InvalidAuthMgmt => (Code::InvalidArgument, "etcdserver: invalid auth management"),
            Self::NameTooLong => {
                (Code::InvalidArgument, "synod: the name of a user or role has at most 1024 bytes")
            }
            Self::PortNeedsLogins => (
                Code::FailedPrecondition,
                "synod: other machines reach a port of a member, and only authentication keeps strangers out: \
                 restart every member with --insecure first, and unset without-client-certs",
            ),
            Self::NameInPolicy => (
                Code::FailedPrecondition,
                "synod: a bucket policy allows something to this name, perhaps for a deleted user: take the name out \
                 of the policy, add the user, and then grant what it needs. The member's log names the buckets",
            ),
            Self::NameNotFree => (
                Code::FailedPrecondition,
                "synod: the cluster is still revoking what a deleted user of this name has owned: try again, \
                 after you have repaired what `synod cluster health` finds",
            ),
        }
    }

    /// Whether the request was certainly not carried out.
    #[must_use]
    pub const fn is_certain(self) -> bool {
        !matches!(
            self,
            Self::Timeout
                | Self::TimeoutLeaderLost
                | Self::TimeoutConnectionLost
                | Self::TimeoutTransfer
        )
    }
}

impl From<Error> for Status {
    fn from(error: Error) -> Self {
        let (code, text) = error.parts();
        status(code, text, error.is_certain())
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Compacted { .. } => Self::Compacted,
            Refusal::FutureRevision => Self::FutureRevision,
            Refusal::KeyNotFound => Self::KeyNotFound,
            Refusal::LeaseNotFound => Self::LeaseNotFound,
            Refusal::LeaseExists => Self::LeaseExists,
            Refusal::LingerTooLong => Self::LingerTooLong,
            Refusal::DuplicateKey => Self::DuplicateKey,
            Refusal::KeyTooLong => Self::KeyTooLong,
            // Only the expiry of leases is refused so, and no client requests that.
            Refusal::StaleLessor => Self::LeaderChanged,
            // The intent is resolved and the request repeated, so no client gets this; see
            // `intents.rs`.
            Refusal::BlockedByIntent(_) => Self::LeaderChanged,
            // Only the parts of commits over several groups are refused so, which have errors of their own.
            Refusal::ConditionFailed { .. }
            | Refusal::PreconditionFailed
            | Refusal::Update { .. }
            | Refusal::Closed { .. }
            | Refusal::Paused
            | Refusal::Znode { .. }
            | Refusal::ZnodeUnreadable { .. } => Self::LeaderChanged,
            // The access control checks the command again, so no client gets this.
            Refusal::OldRights { .. } => Self::LeaderChanged,
            // Only clients of the tree meet the others.
            Refusal::NotPermitted
            | Refusal::KeysInTree
            | Refusal::SessionExpired
            | Refusal::SessionMoved
            | Refusal::BatchKnown => Self::PermissionDenied,
        }
    }
}

impl From<Refused> for Error {
    fn from(reason: Refused) -> Self {
        match reason {
            // Clients then try the next endpoint, which may host the group.
            Refused::NoLeader | Refused::UnknownGroup => Self::NoLeader,
            Refused::LeaderChanged => Self::LeaderChanged,
            Refused::TooManyRequests => Self::TooManyRequests,
            Refused::TooLarge => Self::TooLarge,
            Refused::Stopped => Self::Stopped,
            Refused::DiskFull => Self::NoSpace,
            Refused::Corrupt => Self::Corrupt,
            Refused::Learner => Self::Learner,
            Refused::NotLeader => Self::NotLeader,
            Refused::BadTransferee => Self::BadTransferee,
            Refused::HistoryNeeded => Self::HistoryNeeded,
            Refused::Members(refusal) => refusal.into(),
            Refused::Denied(reason) => reason.into(),
            Refused::Accounts(refusal) => refusal.into(),
            // Another member may know the rights.
            Refused::OldRights => Self::NoLeader,
            // `failure` has a text for each reason of the former.
            Refused::KeySpaces(_)
            | Refused::Alarm(_)
            | Refused::Plan(_)
            | Refused::Broadcast(_)
            | Refused::KeySpaceOnly => Self::KeySpaceOnly,
        }
    }
}

impl From<Denied> for Error {
    fn from(reason: Denied) -> Self {
        match reason {
            Denied::NoUser => Self::UserEmpty,
            Denied::InvalidToken => Self::InvalidAuthToken,
            Denied::NotPermitted => Self::PermissionDenied,
            Denied::WrongLogin | Denied::UnknownKey | Denied::WrongSignature => Self::AuthFailed,
            Denied::NotEnabled => Self::AuthNotEnabled,
            Denied::VerifiesOnly => Self::VerifyOnly,
        }
    }
}

impl From<ChangeRefusal> for Error {
    fn from(refusal: ChangeRefusal) -> Self {
        match refusal {
            ChangeRefusal::NoRootUser => Self::RootUserNotExist,
            ChangeRefusal::NoRootRole => Self::RootRoleNotExist,
            ChangeRefusal::EmptyUser => Self::UserEmpty,
            ChangeRefusal::EmptyRole => Self::RoleEmpty,
            ChangeRefusal::NameTooLong => Self::NameTooLong,
            ChangeRefusal::UserExists => Self::UserAlreadyExist,
            ChangeRefusal::UserNotFound => Self::UserNotFound,
            ChangeRefusal::RoleExists => Self::RoleAlreadyExist,
            ChangeRefusal::RoleNotFound => Self::RoleNotFound,
            ChangeRefusal::RoleNotGranted => Self::RoleNotGranted,
            ChangeRefusal::RightNotGranted => Self::PermissionNotGranted,
            // `failure` has a text for each reason of the last three.
            ChangeRefusal::Invalid
            | ChangeRefusal::Files(_)
            | ChangeRefusal::Streams(_)
            | ChangeRefusal::Limits(_) => Self::InvalidAuthMgmt,
            ChangeRefusal::PortNeedsLogins => Self::PortNeedsLogins,
            ChangeRefusal::NameNotFree => Self::NameNotFree,
            ChangeRefusal::NameInPolicy => Self::NameInPolicy,
        }
    }
}

impl From<MemberRefusal> for Error {
    fn from(refusal: MemberRefusal) -> Self {
        match refusal {
            MemberRefusal::NotFound => Self::MemberNotFound,
            MemberRefusal::BadUrls => Self::MemberBadUrls,
            MemberRefusal::UrlsTaken => Self::PeerUrlTaken,
            MemberRefusal::TooManyVoters => Self::TooManyVoters,
            MemberRefusal::TooManyLearners => Self::TooManyLearners,
            MemberRefusal::TooFewStarted => Self::TooFewStarted,
            // `failure` has a text for each reason of the latter.
            MemberRefusal::QuorumAtRisk | MemberRefusal::HandOver(_) => Self::Unhealthy,
            MemberRefusal::NotLearner => Self::NotLearner,
            MemberRefusal::NotInSync => Self::LearnerNotReady,
        }
    }
}

impl From<Unknown> for Error {
    fn from(reason: Unknown) -> Self {
        match reason {
            Unknown::Timeout => Self::Timeout,
            Unknown::LeaderLost => Self::TimeoutLeaderLost,
            Unknown::ConnectionLost => Self::TimeoutConnectionLost,
            Unknown::TransferTimeout => Self::TimeoutTransfer,
        }
    }
}
