//! The requests of clients, and a reference model of what each does.

use bytes::Bytes;
use std::collections::BTreeMap;
use synod_files_rules::{Blob, Etag, Name, Refusal, md5};

/// The one bucket of a run.
pub(super) const BUCKET: &str = "bucket";

/// The number of an object's key.
pub(super) type Key = u64;

pub(super) fn name(key: Key) -> Name {
    Name::new(BUCKET, format!("{key:02}")).expect("the name is valid")
}

/// The key and the id of a multipart upload.
pub(super) type UploadId = (Key, Blob);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Condition {
    None,
    Absent,
    Matches(Etag),
}

/// A completion lists one part, because all parts but the last need 5 MiB.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Operation {
    Get { key: Key },
    Put { key: Key, body: Bytes, is_inline: bool, condition: Condition },
    Delete { key: Key, condition: Condition },
    Rename { from: Key, to: Key, condition: Condition },
    CreateUpload { upload: UploadId },
    PutPart { upload: UploadId, part: u16, body: Bytes },
    Complete { upload: UploadId, part: u16, body: Bytes, condition: Condition },
    Abort { upload: UploadId },
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Value {
    body: Bytes,
    /// The upload and the part that it was made of.
    source: Option<(Blob, u16)>,
}

impl Value {
    pub(super) fn etag(&self) -> Etag {
        match self.source {
            None => Etag { md5: md5(&self.body), parts: 0 },
            Some(_) => Etag { md5: md5(&md5(&self.body)), parts: 1 },
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Model {
    pub(super) objects: BTreeMap<Key, Value>,
    /// What was replaced or deleted, the newest first. A bucket with versioning keeps it.
    pub(super) replaced: BTreeMap<Key, Vec<Etag>>,
    pub(super) uploads: BTreeMap<UploadId, BTreeMap<u16, Bytes>>,
}

impl Model {
    /// Carries out a request. Returns the bytes that a get reads. A refused request changes nothing.
    pub(super) fn apply(&mut self, operation: &Operation) -> Result<Option<Bytes>, Refusal> {
        match operation.clone() {
            Operation::Get { key } => return Ok(Some(self.object(key)?.body)),
            Operation::Put { key, body, condition, .. } => {
                self.check(key, &condition)?;
                self.replace(key, Some(Value { body, source: None }));
            }
            Operation::Delete { key, condition } => {
                self.check(key, &condition)?;
                self.replace(key, None);
            }
            Operation::Rename { from, to, condition } => {
                let value = self.object(from)?;
                self.check(to, &condition)?;
                if from != to {
                    self.replace(from, None);
                    self.replace(to, Some(value));
                }
            }
            Operation::CreateUpload { upload } => {
                self.uploads.insert(upload, BTreeMap::new());
            }
            Operation::PutPart { upload, part, body } => {
                self.uploads.get_mut(&upload).ok_or(Refusal::NoSuchUpload)?.insert(part, body);
            }
            Operation::Complete { upload, part, body, condition } => {
                self.complete(upload, part, body, &condition)?;
            }
            Operation::Abort { upload } => {
                self.uploads.remove(&upload).ok_or(Refusal::NoSuchUpload)?;
            }
        }
        Ok(None)
    }

    fn complete(
        &mut self,
        upload @ (key, blob): UploadId,
        part: u16,
        body: Bytes,
        condition: &Condition,
    ) -> Result<(), Refusal> {
        let value = Value { body, source: Some((blob, part)) };
        if self.objects.get(&key) == Some(&value) {
            return Ok(());
        }
        if self.uploads.get(&upload).ok_or(Refusal::NoSuchUpload)?.get(&part) != Some(&value.body) {
            return Err(Refusal::InvalidPart(part));
        }
        self.check(key, condition)?;
        self.uploads.remove(&upload);
        self.replace(key, Some(value));
        Ok(())
    }

    fn replace(&mut self, key: Key, new: Option<Value>) {
        if let Some(old) = self.objects.remove(&key) {
            self.replaced.entry(key).or_default().insert(0, old.etag());
        }
        self.objects.extend(new.map(|new| (key, new)));
    }

    fn object(&self, key: Key) -> Result<Value, Refusal> {
        self.objects.get(&key).cloned().ok_or(Refusal::NoSuchKey)
    }

    fn check(&self, key: Key, condition: &Condition) -> Result<(), Refusal> {
        let holds = match condition {
            Condition::None => true,
            Condition::Absent => !self.objects.contains_key(&key),
            Condition::Matches(etag) => self.object(key)?.etag() == *etag,
        };
        if holds { Ok(()) } else { Err(Refusal::PreconditionFailed) }
    }
}
