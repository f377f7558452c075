//! Turns the message of a table's feed into a record of its stream.

use super::names::SequenceNumber;
use serde::{Deserialize, Serialize};
use synod_items::Item;
use synod_table_rules::{Error, Result, Stream, StreamView};

/// It is read from a message of the feed.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Record {
    #[serde(rename = "eventID")]
    event_id: String,
    event_name: String,
    event_version: String,
    event_source: String,
    aws_region: String,
    dynamodb: Change,
    /// Only if the time to live has deleted the item.
    #[serde(skip_serializing_if = "Option::is_none")]
    user_identity: Option<Identity>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Change {
    approximate_creation_date_time: i64,
    keys: Item,
    #[serde(skip_serializing_if = "Option::is_none")]
    new_image: Option<Item>,
    #[serde(skip_serializing_if = "Option::is_none")]
    old_image: Option<Item>,
    sequence_number: String,
    size_bytes: usize,
    stream_view_type: String,
}

/// Messages spell it as Lambda's events do, and the API with capital letters.
#[derive(Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase", deserialize = "camelCase"))]
struct Identity {
    principal_id: String,
    r#type: String,
}

impl Record {
    pub(crate) fn of(stream: &Stream, offset: i64, message: &[u8], region: &str) -> Result<Self> {
        let mut record: Self = serde_json::from_slice(message).map_err(|error| {
            Error::Fatal(format!("The record {offset} of a stream cannot be read: {error}"))
        })?;
        region.clone_into(&mut record.aws_region);
        record.dynamodb.sequence_number = SequenceNumber::of_record(stream, offset).text();
        record.dynamodb.narrow_to(stream.view);
        Ok(record)
    }
}

impl Change {
    /// A member of 0.5 stores both images, whatever the view.
    fn narrow_to(&mut self, view: StreamView) {
        // Also if the feed has left out images that were too large.
        if self.stream_view_type == StreamView::KeysOnly.name() {
            return;
        }
        if !view.has_new_image() {
            self.new_image = None;
        }
        if !view.has_old_image() {
            self.old_image = None;
        }
        let images = self.new_image.iter().chain(&self.old_image);
        self.size_bytes = self.keys.size() + images.map(Item::size).sum::<usize>();
        view.name().clone_into(&mut self.stream_view_type);
    }
}
