//! What a consumer group has left unread in one topic. Sans-IO.

use crate::history::{Subject, Sums};

/// Fewer unread offsets in a partition count as none. Many clients never commit beyond a last marker of a transaction, and a
/// sample cannot examine all those partitions.
pub(crate) const UNREAD_MIN: u64 = 5;

/// A consumer group in one topic.
#[derive(Clone, Debug, Default)]
pub(crate) struct Consumption {
    pub(crate) group: String,
    pub(crate) topic: String,
    pub(crate) has_members: bool,
    /// The group has neither members nor a recent commit.
    pub(crate) is_idle: bool,
    pub(crate) retention_ms: Option<u64>,
    /// The limit for each partition.
    pub(crate) retention_bytes: Option<u64>,
    /// The available partitions for which the group has committed an offset.
    pub(crate) backlogs: Vec<Backlog>,
    /// Whether other such partitions are unavailable.
    pub(crate) is_partial: bool,
    /// The sums of the history with their times in seconds since 1970, the oldest first.
    pub(crate) past: Vec<(u64, Sums)>,
}

/// What lies behind a group's committed offset in one partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Backlog {
    pub(crate) partition: u32,
    pub(crate) committed: u64,
    /// The offset of the partition's oldest message.
    pub(crate) start: u64,
    /// All messages behind that offset, also the deleted ones.
    pub(crate) lag: u64,
    /// Those of them that are deleted.
    pub(crate) deleted: u64,
    /// Whether a host has searched them for a message that consumers get. Otherwise `readable`, `age_ms` and `bytes` are 0.
    pub(crate) is_examined: bool,
    /// Those from the first such message up to the oldest open transaction.
    pub(crate) readable: u64,
    /// The time since the arrival of that message.
    pub(crate) age_ms: u64,
    /// The size of the messages from that one on.
    pub(crate) bytes: u64,
    /// The host and the client id of the member that has the partition.
    pub(crate) member: Option<String>,
    /// Since when every sample has found it [waiting](Self::is_waiting) at this offset, in seconds since 1970.
    pub(crate) waiting_since_seconds: Option<u64>,
}

impl Backlog {
    /// Whether a member has messages to read.
    pub(crate) fn is_waiting(&self) -> bool {
        self.member.is_some() && self.readable >= UNREAD_MIN
    }

    /// The part of the lag that is the consumer's: it has missed these messages, or could read them.
    pub(crate) fn own_lag(&self) -> u64 {
        if self.is_examined { self.deleted + self.readable } else { self.lag }
    }

    /// What is known of the offsets without a message, given what the earlier samples at this committed offset have found.
    pub(crate) fn skippable(&self, known: Skippable) -> Skippable {
        let has_lost_messages = self.deleted >= UNREAD_MIN;
        if !self.is_examined || has_lost_messages || known.precedes_message {
            return known;
        }
        if self.readable == 0 {
            return Skippable { count: self.lag, precedes_message: false };
        }
        // A transaction that was open may have committed.
        let count = known.count.min(self.lag.saturating_sub(self.readable));
        Skippable { count, precedes_message: true }
    }
}

/// The offsets right behind a committed one that have no message for consumers. Once retention has deleted them, nothing else
/// tells them from lost messages.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Skippable {
    pub(crate) count: u64,
    /// Whether a sample has found a message behind them. The count is then final.
    precedes_message: bool,
}

impl Consumption {
    pub(crate) fn subject(&self) -> Subject {
        Subject { group: Some(self.group.clone()), topic: self.topic.clone() }
    }

    /// The shares of `retention.ms` and of `retention.bytes` that a backlog has used. Its deletion begins when one reaches 1.
    pub(crate) fn retention_shares(&self, backlog: &Backlog) -> [f64; 2] {
        [(backlog.age_ms, self.retention_ms), (backlog.bytes, self.retention_bytes)]
            .map(|(used, limit)| limit.map_or(0.0, |limit| used as f64 / limit.max(1) as f64))
    }

    /// The sums over the available partitions.
    pub(crate) fn sums(&self) -> Sums {
        let mut sums = Sums::default();
        for backlog in &self.backlogs {
            // A client may commit any number.
            sums.offsets = sums.offsets.saturating_add(backlog.committed);
            sums.lag += backlog.lag;
            sums.deleted += if backlog.deleted >= UNREAD_MIN { backlog.deleted } else { 0 };
            let shares = self.retention_shares(backlog);
            sums.retention_share = shares.into_iter().fold(sums.retention_share, f64::max);
        }
        sums
    }
}
