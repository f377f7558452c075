//! The messages that report changes. `docs/guides/feeds.md` describes them.

use crate::items::ItemChange;
use crate::{Interruption, Source};
use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;
use synod_files_rules::{Name, ObjectEvent, State, Version};
use synod_kafka_rules::topics::Topic;
use synod_kafka_wire::records::{Header, Record};
use synod_mvcc::{Event, EventAndPrevious, Reader, Revision, TREE_PREFIX};
use synod_table_rules::StreamView;

/// S3 encodes keys as in a form, but keeps slashes. Spaces become `+` afterwards.
const ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'*').remove(b'/').remove(b' ');

/// What the messages of one step share.
pub(crate) struct Reporter<'a> {
    pub(crate) source: &'a Source,
    pub(crate) state: &'a Reader,
    pub(crate) topic: &'a Topic,
    /// The id of the cluster in which the feed has got its start.
    pub(crate) cluster: u64,
    /// Which images the messages about items have.
    pub(crate) view: StreamView,
    /// A restored bucket numbers its revisions anew, and its feed then has a later epoch.
    pub(crate) epoch: u64,
    pub(crate) is_snapshot: bool,
    pub(crate) is_compacted: bool,
    pub(crate) now_ms: i64,
}

impl Reporter<'_> {
    /// The key of the messages about a key of the source.
    pub(crate) fn key(&self, stored: &Bytes) -> Bytes {
        stored.slice(self.prefix().len()..)
    }

    /// The key of the source that a message is about, unless the source is a table.
    pub(crate) fn stored_key(&self, key: &[u8]) -> Bytes {
        [&self.prefix(), key].concat().into()
    }

    fn prefix(&self) -> Bytes {
        match self.source {
            Source::Keys(_) | Source::Table(_) => Bytes::new(),
            Source::Znodes(_) => Bytes::from_static(TREE_PREFIX),
            Source::Objects { bucket, .. } => ObjectEvent::keys(bucket, "").start,
        }
    }

    /// Calls `push` for each message about a change.
    pub(crate) fn report(
        &self,
        key: Bytes,
        (event, previous): &EventAndPrevious,
        item: Option<ItemChange<'_>>,
        mut push: impl FnMut(&Record),
    ) -> Result<(), Interruption> {
        let (kind, value) = match event {
            Event::Put(put) => {
                (if self.is_snapshot { "snapshot" } else { "put" }, Some(put.value.clone()))
            }
            Event::Delete { .. } => ("delete", None),
        };
        let revision = event.revision();
        let record = Record { value, ..self.tombstone(key, kind, revision) };
        let descriptions: Vec<Bytes> = if let Some(item) = item {
            item.record(self, revision).into_iter().collect()
        } else if matches!(self.source, Source::Objects { .. }) {
            let found = State(self.state.clone())
                .object_event(event, previous.as_ref())
                .map_err(Interruption::retry)?;
            // Compaction keeps only the last message, and many readers know no events but those of creation and removal.
            let restated =
                found.as_ref().filter(|_| self.is_compacted).and_then(ObjectEvent::as_creation);
            found.iter().chain(&restated).map(|event| self.notification(event, revision)).collect()
        } else {
            push(&record);
            return Ok(());
        };
        for description in &descriptions {
            push(&Record { value: Some(description.clone()), ..record.clone() });
        }
        // Only a tombstone lets compaction forget a name.
        if !descriptions.is_empty() && record.value.is_none() && self.is_compacted {
            push(&record);
        }
        Ok(())
    }

    /// Calls `push` for each message that removes a key from a compacted topic, because the source lacks it at `revision`.
    pub(crate) fn report_absent(
        &self,
        key: Bytes,
        revision: Revision,
        item: Option<ItemChange<'_>>,
        mut push: impl FnMut(&Record),
    ) -> Result<(), Interruption> {
        let description = if let Source::Objects { bucket, .. } = self.source {
            let name =
                Name::new(bucket, String::from_utf8_lossy(&key)).map_err(Interruption::retry)?;
            let event = ObjectEvent {
                kind: "ObjectRemoved:Delete",
                name,
                object: None,
                version: Version::default(),
            };
            Some(self.notification(&event, revision))
        } else {
            item.and_then(|item| item.record(self, revision))
        };
        let tombstone = self.tombstone(key, "delete", revision);
        if description.is_some() {
            push(&Record { value: description, ..tombstone.clone() });
        }
        push(&tombstone);
        Ok(())
    }

    fn tombstone(&self, key: Bytes, kind: &'static str, revision: Revision) -> Record {
        let headers =
            [("synod-event", kind.into()), ("synod-revision", revision.0.to_string().into())];
        let headers =
            headers.map(|(name, value)| Header { key: name.into(), value: Some(value) }).into();
        Record { offset_delta: 0, timestamp: self.now_ms, key: Some(key), value: None, headers }
    }

    /// Amazon S3's "event message structure". Records do not say who has written them, but parsers require those fields.
    fn notification(&self, event: &ObjectEvent, revision: Revision) -> Bytes {
        let (bucket, sequencer) =
            (event.name.bucket(), format!("{:08X}{:016X}", self.epoch, revision.0));
        let key = utf8_percent_encode(event.name.key(), ESCAPED).to_string().replace(' ', "+");
        let mut object = json!({ "key": key, "sequencer": sequencer });
        if let Some(it) = &event.object {
            (object["size"], object["eTag"]) = (it.size.into(), it.etag.to_string().into());
        }
        if event.version.has_id {
            object["versionId"] = event.version.id().to_string().into();
        }
        let time = jiff::Timestamp::from_millisecond(self.now_ms).unwrap_or_default();
        let record = json!({
            "eventVersion": "2.1",
            "eventSource": "aws:s3",
            "awsRegion": "us-east-1",
            "eventTime": format!("{time:.3}"),
            "eventName": event.kind,
            "userIdentity": { "principalId": "synod" },
            "requestParameters": { "sourceIPAddress": "0.0.0.0" },
            "responseElements": { "x-amz-request-id": sequencer, "x-amz-id-2": "" },
            "s3": {
                "s3SchemaVersion": "1.0",
                "configurationId": self.topic.name,
                "bucket": { "name": bucket, "ownerIdentity": { "principalId": "synod" }, "arn": format!("arn:aws:s3:::{bucket}") },
                "object": object,
            },
        });
        format!(r#"{{"Records":[{record}]}}"#).into()
    }
}
