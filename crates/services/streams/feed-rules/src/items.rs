//! The messages about items, in the form of the records of DynamoDB Streams.

use crate::Interruption;
use crate::messages::Reporter;
use bytes::Bytes;
use serde_json::json;
use synod_codec::Writer;
use synod_items::Item;
use synod_items::codec::Field;
use synod_mvcc::{Event, EventAndPrevious, Revision};
use synod_table_rules::changes::History;
use synod_table_rules::{StreamView, Table, version_of};

/// A message must fit into a log entry. Only tens of thousands of numbers like 1E125 make the images longer than this.
const IMAGES_BYTES_MAX: usize = 6 << 20;

/// The member by which consumers recognize a deletion by the time to live.
const EXPIRY_IDENTITY: &str =
    r#","userIdentity":{"type":"Service","principalId":"dynamodb.amazonaws.com"}"#;

pub(crate) struct ItemChange<'a> {
    table: &'a Table,
    key: Item,
    old: Option<Item>,
    new: Option<Item>,
    /// Whether the time to live has deleted the item.
    has_expired: bool,
}

impl<'a> ItemChange<'a> {
    pub(crate) fn of(
        history: History<'_>,
        table: &'a Table,
        (event, previous): &EventAndPrevious,
    ) -> Result<Self, Interruption> {
        let decode = |value: &Bytes| Item::decode(value.clone()).map_err(Interruption::retry);
        let new = if let Event::Put(put) = event { Some(decode(&put.value)?) } else { None };
        let old = previous.as_ref().map(|it| decode(&it.value)).transpose()?;
        let item = new.as_ref().or(old.as_ref());
        let item = item.ok_or_else(|| Interruption::retry("a deletion has no item"))?;
        let may_have_expired = new.is_none() && table.time_to_live().is_some();
        let has_expired = may_have_expired && history.is_expiry(event.revision())?;
        Ok(Self { table, key: item.only(|it| table.key.has(it)), old, new, has_expired })
    }

    /// The deletion of an item of which only the key is known.
    pub(crate) fn of_absent(table: &'a Table, key: Item) -> Self {
        Self { table, old: Some(key.clone()), key, new: None, has_expired: false }
    }

    pub(crate) fn message_key(&self) -> Bytes {
        json!(self.key).to_string().into()
    }

    /// Differs from that of every other record, also in other feeds, and in other clusters that were restored from one backup.
    fn event_id(&self, reporter: &Reporter<'_>, sequence: &str) -> String {
        let mut scope = Writer::new();
        scope.u64(reporter.cluster).raw(&reporter.topic.id.0).u64(self.table.id);
        scope.string(sequence).raw(&self.key.encode());
        format!("{:x}", version_of(Some(&scope.into_bytes())))
    }

    /// `None` for a write that has changed nothing.
    pub(crate) fn record(&self, reporter: &Reporter<'_>, revision: Revision) -> Option<Bytes> {
        let Reporter { epoch, view, now_ms, .. } = *reporter;
        let name = match (&self.old, &self.new) {
            (old, new) if old == new => return None,
            (None, _) => "INSERT",
            (_, None) => "REMOVE",
            _ => "MODIFY",
        };
        // Revisions count within a group, and a move raises the table's version.
        let sequence = format!("{epoch:06}{:010}{:019}", self.table.version, revision.0);
        let (mut images, mut size) = (String::new(), self.key.size());
        let new = self.new.as_ref().filter(|_| view.has_new_image());
        let old = self.old.as_ref().filter(|_| view.has_old_image());
        for (name, image) in [("NewImage", new), ("OldImage", old)] {
            let Some(image) = image else { continue };
            // As text, because a tree of JSON values would be fifty times as large.
            images += &format!(r#","{name}":{}"#, serde_json::to_string(image).ok()?);
            size += image.size();
        }
        let (images, view) = if images.len() > IMAGES_BYTES_MAX {
            ("", StreamView::KeysOnly.name())
        } else {
            (&*images, view.name())
        };
        let (key, table, seconds) = (json!(self.key), &self.table.name, now_ms / 1000);
        let id = self.event_id(reporter, &sequence);
        let start = format!(
            r#""eventID":"{id}","eventName":"{name}","eventVersion":"1.1","eventSource":"aws:dynamodb","awsRegion":"us-east-1""#
        );
        let end = format!(
            r#""SequenceNumber":"{sequence}","SizeBytes":{size},"StreamViewType":"{view}""#
        );
        let identity = if self.has_expired { EXPIRY_IDENTITY } else { "" };
        Some(format!(r#"{{{start}{identity},"tableName":"{table}","dynamodb":{{"ApproximateCreationDateTime":{seconds},"Keys":{key}{images},{end}}}}}"#).into())
    }
}
