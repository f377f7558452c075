//! What one node knows of its cluster and of itself, without asking others. Monitoring begins with it.

use crate::{AlarmKind, Leadership, Member};
use std::collections::BTreeSet;
use std::time::SystemTime;

/// The members and groups, as this node's copy of group 0 has them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Overview {
    /// By name.
    pub members: Vec<KnownMember>,
    /// Those that serve clients, by id.
    pub groups: Vec<KnownGroup>,
}

/// A member, and this node's connection to it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KnownMember {
    /// What group 0 has of it.
    pub member: Member,
    /// What can fail together with it.
    pub zone: String,
    /// Its weight when replicas and leaders are placed.
    pub capacity: u32,
    /// Whether its node was ever started.
    pub has_joined: bool,
    /// Whether this node is connected to it, or is it.
    pub is_connected: bool,
    /// When this process last had a connection to it, to the second.
    pub last_connected: Option<SystemTime>,
    /// Whether its release may be asked for reports.
    pub can_report: bool,
}

/// A group, wherever it is hosted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KnownGroup {
    /// Its id.
    pub id: u64,
    /// What it stores.
    pub content: GroupContent,
    /// The members that should have a replica.
    pub hosts: Vec<u64>,
    /// The alarms that administrators have raised for it.
    pub alarms: BTreeSet<AlarmKind>,
}

/// What a group stores.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupContent {
    /// The members and users.
    Members,
    /// The default key space.
    Keys,
    /// The metadata of files.
    Files,
    /// Sagas and the other transactions over services.
    Sagas,
    /// The key space of a team, with its name.
    KeySpace(String),
}

/// This node's part in a group.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LocalGroup {
    /// The group's id.
    pub id: u64,
    /// `None` if the node has no replica, or one that waits for its data.
    pub replica: Option<LocalReplica>,
    /// Why the node cannot open the group's port.
    pub port_problem: Option<String>,
}

/// A replica on this node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LocalReplica {
    /// The leader that it believes in.
    pub leadership: Leadership,
    /// The members that vote, by its log.
    pub voters: Vec<u64>,
    /// Its size in bytes.
    pub bytes: u64,
    /// The size from which on the node refuses writes that add data.
    pub quota_bytes: Option<u64>,
}
