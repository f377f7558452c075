//! What a change of an object's record means, in the terms of S3's event notifications.

use crate::state::{decoded, name_of};
use crate::{Error, Name, Object, State, Tags, Version, keys};
use synod_mvcc::{Event, KeyRange, KeyValue, Range};

/// A change of the current object of a name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ObjectEvent {
    /// S3's `eventName`, such as `ObjectCreated:Put`.
    pub kind: &'static str,
    /// The name.
    pub name: Name,
    /// What the name has afterwards.
    pub object: Option<Object>,
    /// The version or delete marker that was written, or else the version that was removed.
    pub version: Version,
}

impl ObjectEvent {
    /// For the change of a property, the event that would announce the object as it is now.
    #[must_use]
    pub fn as_creation(&self) -> Option<Self> {
        let is_of_property = self.object.is_some() && !self.kind.starts_with("ObjectCreated:");
        is_of_property.then(|| Self { kind: "ObjectCreated:Copy", ..self.clone() })
    }

    /// The keys whose changes are the events of the objects with a prefix.
    #[must_use]
    pub fn keys(bucket: &str, prefix: &str) -> KeyRange {
        keys::prefixed(&keys::within(keys::OBJECTS, bucket, prefix))
    }
}

impl State {
    /// Interprets a change of one of [`ObjectEvent::keys`], whose revision is not compacted. `None` if the object is as it was.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn object_event(
        &self,
        event: &Event,
        previous: Option<&KeyValue>,
    ) -> Result<Option<ObjectEvent>, Error> {
        let before = previous.map(|it| decoded(it, Object::decode)).transpose()?;
        if let Event::Put(found) = event {
            let (name, object) = (name_of(found)?, decoded(found, Object::decode)?);
            let kind = kind_of_write(before.as_ref(), &object);
            return Ok(kind.map(|kind| ObjectEvent {
                kind,
                name,
                version: object.version,
                object: Some(object),
            }));
        }
        let (previous, before) = previous
            .zip(before)
            .ok_or_else(|| Error::Unreadable("a deleted object has no earlier record".into()))?;
        let name = name_of(previous)?;
        let head = Range {
            revision: Some(event.revision()),
            ..Range::of(KeyRange::single(keys::versions(&name)))
        };
        let marker = self
            .0
            .range_stale(&head)?
            .keys
            .first()
            .map(|it| decoded(it, Object::decode))
            .transpose()?;
        // An older marker becomes the head when the version above it is deleted for good.
        let (kind, version) = match marker.filter(|it| it.version.order > before.version.order) {
            Some(marker) => ("ObjectRemoved:DeleteMarkerCreated", marker.version),
            None => ("ObjectRemoved:Delete", before.version),
        };
        Ok(Some(ObjectEvent { kind, name, object: None, version }))
    }
}

fn kind_of_write(before: Option<&Object>, after: &Object) -> Option<&'static str> {
    let content = |it: &Object| (it.blob, it.size, it.version);
    let Some(before) = before.filter(|it| content(it) == content(after)) else {
        return Some(if after.etag.parts > 0 {
            "ObjectCreated:CompleteMultipartUpload"
        } else {
            "ObjectCreated:Put"
        });
    };
    let (old, new) = (&before.properties, &after.properties);
    let kinds = [
        (
            (&before.headers, before.modified_ms) != (&after.headers, after.modified_ms),
            "ObjectCreated:Copy",
        ),
        (old.tags != new.tags && new.tags == Tags::default(), "ObjectTagging:Delete"),
        (old.tags != new.tags, "ObjectTagging:Put"),
        (old.is_public != new.is_public, "ObjectAcl:Put"),
        (old.retention != new.retention, "ObjectRetention:Put"),
        (old.legal_hold != new.legal_hold, "ObjectLegalHold:Put"),
    ];
    kinds.into_iter().find(|it| it.0).map(|it| it.1)
}
