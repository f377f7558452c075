//! The groups that a feed reads. Only a table has several.

use crate::Feeds;
use std::collections::BTreeSet;
use synod_consensus::GroupId;
use synod_feed_rules::{Lane, split_source};
use synod_kafka_rules::feed::{Feed, TABLE_SCHEME};
use synod_kafka_rules::topics::Topic;
use synod_table_rules::changes::History;
use synod_table_rules::{Error, Table};

/// The lanes from one group to all data groups of a topic.
pub(crate) fn lanes(topic: &Topic, source: GroupId) -> BTreeSet<Lane> {
    topic.partitions.iter().map(|&target| Lane { source, target }).collect()
}

impl Feeds {
    /// The groups that may have a part of the source.
    pub(crate) fn possible_sources(&self, feed: &Feed) -> Vec<GroupId> {
        match feed.table {
            Some(_) => {
                self.tables.as_node().cluster.groups().map(|it| it.data.clone()).unwrap_or_default()
            }
            None => vec![feed.start.group],
        }
    }

    /// Whether one of those groups has a part, by this node's replica of it. In doubt, it has.
    pub(crate) fn has_part(&self, feed: &Feed, group: GroupId) -> bool {
        let (Some(start), Ok(state)) = (&feed.table, &self.node.in_group(group).reader_now())
        else {
            return true;
        };
        History { state, group, table: start.id }.beginning() != Ok(None)
    }

    /// Whether a feed reads the history of a group.
    pub(crate) fn reads(&self, feed: &Feed, group: GroupId) -> bool {
        self.possible_sources(feed).contains(&group) && self.has_part(feed, group)
    }

    /// The table of a feed, by this node's catalog; `None` if it was deleted.
    pub(crate) fn table_of(&self, feed: &Feed) -> Result<Option<Table>, Error> {
        let (source, _) = split_source(feed);
        let name = source.strip_prefix(TABLE_SCHEME).unwrap_or_default();
        match self.tables.as_node().entry(name) {
            Err(Error::NotFound(_)) => Ok(None),
            entry => Ok(Some(entry?.table)
                .filter(|table| feed.table.as_ref().is_some_and(|it| it.id == table.id))),
        }
    }
}
