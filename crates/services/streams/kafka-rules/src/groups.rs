//! Consumer groups: Kafka's classic protocol and its consumer protocol (KIP-848), with static members, and committed offsets.
//!
//! One node runs the [`Coordinator`] of all groups. It keeps sessions and waiting requests in memory, and everything else in
//! keys of the service group, which any node can [read](read). `docs/format/consumer-groups.md` describes the keys.
//!
//! # Invariants
//! - A coordinator begins with a claim in the log, and each of its writes compares that claim: a deposed one changes nothing.
//! - No client learns of a generation, an assignment or a removal before it is in the log. So the next coordinator
//!   continues with the same ones, and never uses a generation twice.
//! - A response that expels a member is sent only after the log has confirmed the claim, later than the request arrived. With the
//!   consumer protocol, so is one that names a member's partitions.
//! - Offsets are written only while the record that permitted them is unchanged: an expelled member cannot commit.
//! - A member's offset in a deleted topic is not stored for a new topic of the same name.
//! - With the consumer protocol, the log has at most one holder of each partition. The next one gets it only after the last one
//!   has reported that it has revoked it, or was removed.

mod assignors;
mod coordinator;
mod group;
mod growth;
mod heartbeat;
mod join;
pub(crate) mod keys;
mod limits;
mod membership;
mod messages;
mod migration;
mod offsets;
mod pattern;
mod reconcile;
mod record;
mod recreation;
mod restore;
mod retention;
mod subscription;
mod sweep;
#[cfg(test)]
mod tests;
mod timing;

pub use assignors::Assignor;
pub use coordinator::{Coordinator, Deposed, Effect};
pub use heartbeat::{Heartbeat, Matched};
pub use keys::{Unreadable, took_effect};
pub use limits::{NAME_BYTES_MAX, OFFSET_METADATA_BYTES_MAX, is_valid_name};
pub use membership::{Membership, Partitions, Subscription, by_topic};
pub use messages::{Identity, Join, Request, Response, Ticket};
pub use offsets::{
    Committed, Offset, Permit, add_offsets, delete_offsets, keep_offsets, last_commits_ms, offset,
    offsets, set_offsets,
};
pub(crate) use offsets::{advance, publish};
pub use pattern::Pattern;
pub use record::{Header, Member, Record, State, list, read};
pub use restore::{after_restore, skip_committed_offsets};
pub use retention::OffsetRetention;
pub use subscription::TopicPartitions;
pub use sweep::Sweep;
pub use timing::{GroupSetting, Timing};
