//! What nodes have noticed of their cluster.

use std::time::Duration;

/// Something that a node has noticed or done.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ClusterEvent {
    /// When, by the clock of the node, since 1970.
    pub time: Duration,
    /// The node's name.
    pub node: String,
    /// A word for programs, such as `down`.
    pub kind: String,
    /// The name of the member or the group that it is about; empty if it is about none.
    pub subject: String,
    /// What has happened.
    pub text: String,
}

/// What a node knows of another one, of itself, or of a proxy.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NodeView {
    /// Its id.
    pub id: u64,
    /// Its name.
    pub name: String,
    /// Whether it lives, as far as gossip can tell.
    pub is_alive: bool,
    /// Whether it says that it [cannot do its work](crate::Inability).
    pub is_unable: bool,
    /// What can fail together with it.
    pub zone: String,
    /// The release that it runs.
    pub release: String,
    /// How much its processors have to do, in percent of what they can.
    pub load_percent: u32,
    /// Names of the members to which it has no connection. For a proxy, addresses of servers that it leaves out.
    pub unreached: Vec<String>,
    /// For a proxy, the service that it passes requests on to; empty for a member.
    pub service: String,
}
