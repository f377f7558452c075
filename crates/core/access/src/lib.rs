//! The interface through which every client protocol reaches the cluster.
//!
//! A protocol crate translates: it decodes requests, calls the cluster, and encodes the answers. A
//! node implements [`Backend`] for its data, [`Administration`] for the cluster as a whole, and [`Peers`] for the
//! other nodes. Protocols reach the first two through [`AccessControl`], which decides who may do what: it turns
//! the [`Credentials`] of a request into an [`Access`]. A protocol that needs more extends these types; it
//! never defines its own.
//!
//! # Invariants
//! - Every call names a [`Context`]. Rights are decided here, never in a protocol.
//! - A request has exactly one outcome, and a [`Failure`] says what is known of it.
//! - A proposal is submitted before [`Backend::propose`] returns, and is never submitted twice.
//!
//! # Boundaries
//! The port of a team's key space has no [`Administration`], so it refuses every call that is added there. Users, alarms,
//! defragmentation and leader transfers exist for each key space, so they are in [`Backend`].
//!
//! # Tests
//! `tests/suite/` decides rights on one real node. The node's implementation is tested in `crates/core/node/tests/`.

mod access;
mod access_control;
mod access_keys;
mod accounts;
mod administration;
mod alarms;
mod audit;
mod availability;
mod backups;
mod broadcasts;
mod calls;
mod commit;
mod comparison;
mod confirmations;
mod context;
mod data;
mod data_limits;
mod diagnosis_logins;
mod environment;
mod events;
mod failure;
mod feature;
mod finding_kind;
mod group_finder;
mod history;
mod jwt;
mod key_spaces;
mod limits;
mod lines;
mod live;
mod logins;
mod members;
mod overview;
mod peers;
mod placement;
mod problems;
mod safety;
mod status;
mod time;
mod tokens;
mod transactions;
mod tree;
mod upgrade_delay;

pub use access::{Access, Heard, Listener, Share, ShareFailure};
pub use access_control::{AccessControl, Credentials, LoginOptions, draw};
pub use accounts::SharedAccounts;
pub use administration::Administration;
pub use alarms::{
    ALARMS_MAX, Alarm, AlarmChange, AlarmKind, AlarmRefusal, SharedAlarms, adds_data,
};
pub use audit::{Audit, AuditEvent, AuditEvents, AuditLine, AuditResult, Audited, AuditedRequest};
pub use availability::{Availability, Inability};
pub use backups::{
    BackupSource, KeySpaceRestore, PinnedCluster, PinnedKeySpace, PinnedService, PinnedState,
    StateChunks, chunks_of,
};
pub use broadcasts::{BROADCAST_BYTES_MAX, BroadcastMessage, BroadcastRefusal, Route};
pub use calls::{
    Boxed, CALL_BYTES_MAX, CallError, Calls, Framing, Handler, Plain, serve_calls, serve_framed,
};
pub use commit::{Decision, FirstState, read_decide_commit};
pub use comparison::ComparedSlice;
pub use context::Context;
pub use data::{Backend, CallFuture, SharedBackend};
pub use data_limits::DataLimits;
pub use environment::{ClusterKind, Environment};
pub use events::{ClusterEvent, NodeView};
pub use failure::{Failure, Refused, Unknown};
pub use feature::{CLUSTER_VERSION_MIN, Feature};
pub use finding_kind::FindingKind;
pub use group_finder::GroupFinder;
pub use history::{HistoryReader, SharedHistoryReader};
pub use jwt::{JwtKey, JwtKeyError};
pub use key_spaces::{
    KeySpace, KeySpaceChange, KeySpaceRefusal, KeySpaceReplica, KeySpaceSettings,
};
pub use limits::RIGHTS_CONFIRMED_FOR;
pub use live::Live;
pub use members::{HandOverRefusal, Member, MemberChange, MemberRefusal};
pub use overview::{
    GroupContent, GroupRoute, KnownGroup, KnownMember, LackOfSpace, LocalGroup, LocalReplica,
    Overview,
};
pub use peers::{Opening, Peers, serve_streams};
pub use placement::{Copies, KeySpaceMove, MemberShare, NoPlan, PlacementPlan, PlanRefusal};
pub use problems::{
    CATCHING_UP, DISK_FULL, FILES_KEY_MISSING, LIMIT_REACHED, LOG_DAMAGED, MEMBER_QUARANTINED,
    MemberProblem, MemberProblems, NOT_CATCHING_UP, REPLICA_DAMAGED, REPLICA_QUARANTINED,
    catch_up_subject,
};
pub use safety::{Judge, SharedJudge};
pub use status::{
    ClusterVersions, Identity, Leadership, MemberVersion, NodeMetrics, StageDurations,
    StateMetrics, Status,
};
pub use synod_auth::Channel;
pub use synod_catalog::BackupRecord;
pub use synod_clock::ClusterClock;
pub use synod_contract::proxies::{PROXIES_TOPIC, PROXY_REPORT_INTERVAL, ProxyReport};
pub use synod_metrics::Histogram;
pub use synod_transport::{InboundStream, LinkMetrics, Service, Stream};
pub use time::{TimeChange, TimeRefusal};
pub use tokens::TokenKind;
pub use transactions::Transactions;
pub use tree::NoTree;
pub use upgrade_delay::{UPGRADE_AFTER_HOURS, UpgradeDelay};
