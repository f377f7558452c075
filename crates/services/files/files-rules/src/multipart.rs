//! Decides on multipart uploads.
//!
//! # Invariants
//! Every part writes the key of its upload again. So a completion that finds that key unchanged has seen the pieces as
//! they stay. An upload that became encrypted may have parts that are not, but no object does.

use crate::entry::{Witness, deletion};
use crate::limits::{EXPIRED_PER_STEP_MAX, PAGE_RESULTS_MAX, PART_BYTES_MIN, PARTS_MAX};
use crate::state::{blob_of, decoded, name_of};
use crate::versions::Size;
use crate::{
    Algorithm, Blob, Checksum, ChecksumType, Conditions, Decision, Document, Entry, Envelope,
    Error, Etag, Lifecycle, Name, Now, Object, Piece, PieceId, Refusal, Run, State, Upload,
    Version, check_headers, keys, md5,
};
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_mvcc::{Compare, CompareOperator, CompareTarget, KeyRange, KeyValue};

/// What a client says when it completes an upload.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Completion {
    /// The parts of the object, ascending.
    pub parts: Vec<CompletedPart>,
    /// The conditions on the object that it replaces.
    pub conditions: Conditions,
    /// The checksum that the object must have, of the upload's type.
    pub checksum: Option<Checksum>,
    /// The size that the object must have.
    pub size: Option<u64>,
    /// Whether each part must be listed with its checksum if that of the object is composite, as in AWS.
    pub needs_part_checksums: bool,
}

/// A part, as a completion lists it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CompletedPart {
    /// Its number.
    pub number: u16,
    /// Its ETag, without quotes.
    pub etag: String,
    /// Checksums that it must have.
    pub checksums: Vec<Checksum>,
}

impl State {
    /// Begins an upload, with a blob that nothing else has.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`] or [`Refusal::MetadataTooLarge`].
    pub fn create_upload(
        &self,
        name: &Name,
        blob: Blob,
        upload: &Upload,
    ) -> Result<Decision<()>, Error> {
        check_headers(&upload.headers)?;
        let stored = self.stored_bucket(name.bucket())?;
        upload.properties.check(&stored.bucket.settings)?;
        if stored.bucket.settings.encrypts && upload.properties.envelope.is_none() {
            return Err(Refusal::EncryptionBegan.into());
        }
        let entry = Entry::putting(self, keys::upload(name, blob), upload.encode());
        Ok(Decision::Propose(entry.within(&stored), ()))
    }

    /// Has the object of an upload encrypted, unless it will be anyway. The parts so far must be encrypted before the completion.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`] or [`Refusal::NoSuchUpload`].
    pub fn encrypt_upload(
        &self,
        name: &Name,
        blob: Blob,
        envelope: Envelope,
    ) -> Result<Decision<()>, Error> {
        let mut upload = self.upload(name, blob)?;
        if upload.properties.envelope.is_some() {
            return Ok(Decision::Done(()));
        }
        upload.properties.envelope = Some(envelope);
        Ok(Decision::Propose(Entry::putting(self, keys::upload(name, blob), upload.encode()), ()))
    }

    /// The upload that a part is for, before its bytes are sent.
    ///
    /// # Errors
    /// [`Refusal::InvalidPartNumber`], [`Refusal::NoSuchBucket`] or [`Refusal::NoSuchUpload`].
    pub fn check_part(&self, name: &Name, id: PieceId) -> Result<Upload, Error> {
        if !(1..=PARTS_MAX).contains(&id.part) {
            return Err(Refusal::InvalidPartNumber.into());
        }
        let upload = self.upload(name, id.blob)?;
        if self.bucket(name.bucket())?.settings.encrypts && upload.properties.envelope.is_none() {
            return Err(Refusal::UploadNotEncrypted.into());
        }
        Ok(upload)
    }

    /// Adds or replaces a part. A majority of its holders has each of its chunks on disk.
    ///
    /// # Errors
    /// As [`State::check_part`], and [`Refusal::WriterEnded`].
    pub fn put_part(&self, name: &Name, id: PieceId, piece: &Piece) -> Result<Decision<()>, Error> {
        let credit_bytes = self.credit_of_parts(name, &self.check_part(name, id)?)?;
        let upload = self.upload_key(name, id.blob)?;
        // Parts do not conflict with each other, but none may undo `encrypt_upload`.
        let has_same_value = Compare {
            range: KeyRange::single(upload.key.clone()),
            operator: CompareOperator::Equal,
            target: CompareTarget::Value(upload.value.clone()),
        };
        let mut entry = Entry::putting(self, keys::piece(id), piece.encode())
            .if_created(upload.key.clone(), upload.create_revision)
            .only_if(has_same_value)
            .put(upload.key, upload.value)
            .within(&self.stored_bucket(name.bucket())?)
            .growing(
                name.bucket(),
                piece.digests.size.saturating_sub(self.piece(id)?.map_or(0, |it| it.digests.size)),
            );
        entry.credit_bytes = credit_bytes;
        Ok(Decision::Propose(self.while_writing(entry, piece)?, ()))
    }

    /// By how many bytes the parts of an upload may exceed the quota of its bucket: what their completion frees. So an upload in parts
    /// fits wherever a single put does.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`].
    pub fn credit_of_parts(&self, name: &Name, upload: &Upload) -> Result<u64, Error> {
        Ok(self.replaced_bytes(name)?.min(upload.credit_bytes))
    }

    /// How much of the quota of its bucket a write to a name frees; 0 without a quota.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`].
    pub fn replaced_bytes(&self, name: &Name) -> Result<u64, Error> {
        if self.bucket(name.bucket())?.settings.quota_bytes.is_none() {
            return Ok(0);
        }
        self.history(name)?.freed_bytes()
    }

    /// Makes an object of an upload. A completion that is repeated gets the same object again, while it exists.
    ///
    /// # Errors
    /// [`Refusal::NoSuchUpload`], the list does not fit the parts, or a condition does not hold.
    /// [`Refusal::EncryptionBegan`] if the upload is encrypted, and a part is not yet.
    pub fn complete_upload(
        &self,
        name: &Name,
        blob: Blob,
        completion: &Completion,
        now: Now,
    ) -> Result<Decision<Object>, Error> {
        if let Some(object) = self.object(name)?.filter(|object| object.blob == blob) {
            let is_same =
                self.listed_parts(blob, completion).is_ok_and(|it| runs(&it) == object.runs);
            return if is_same {
                Ok(Decision::Done(object))
            } else {
                Err(Refusal::NoSuchUpload.into())
            };
        }
        let upload = self.upload(name, blob)?;
        let parts = self.listed_parts(blob, completion)?;
        completion.check_part_checksums(&upload)?;
        let credit_bytes = upload.credit_bytes;
        let object = assemble(blob, upload, &parts, now)?;
        check_declared(&object, &parts, completion)?;
        let key = keys::upload(name, blob);
        let history = self.history(name)?;
        history.settings().check_encrypted(&object).map_err(|_| Refusal::UploadNotEncrypted)?;
        let has_plain_part = parts.iter().any(|(_, piece)| piece.digests.sealed_crc64.is_none());
        if has_plain_part && object.properties.envelope.is_some() {
            return Err(Refusal::EncryptionBegan.into());
        }
        let (mut entry, object) =
            history.replacing(self, object, Size::Counted, &completion.conditions, now)?;
        let freed_bytes = history.freed_bytes()?;
        if freed_bytes < credit_bytes {
            // The parts may have used room that is not freed after all. So the object must fit in their place.
            entry = entry.growing(name.bucket(), object.size);
            entry.credit_bytes = freed_bytes;
            for part in self.parts(blob, 1) {
                let (_, piece) = part?;
                entry.credit_bytes += piece.digests.size;
            }
        }
        Ok(Decision::Propose(entry.if_unchanged(key.clone()).delete(key), object))
    }

    /// Gives up an upload and its parts.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`] or [`Refusal::NoSuchUpload`].
    pub fn abort_upload(&self, name: &Name, blob: Blob, now: Now) -> Result<Decision<()>, Error> {
        let bucket = self.stored_bucket(name.bucket())?;
        Ok(Decision::Propose(
            self.abortion(&self.upload_key(name, blob)?, now)?.within(&bucket),
            (),
        ))
    }

    /// Looks at the next uploads behind the key `after`. Returns the entries that abort those which have neither begun nor got a
    /// part within `idle_ms`, and the key after which to continue, if any. Any state will do: a new part voids its upload's entry.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn abort_idle_uploads(
        &self,
        after: Option<&[u8]>,
        idle_ms: u64,
        now: Now,
    ) -> Result<(Vec<Entry>, Option<Bytes>), Error> {
        let mut entries = Vec::new();
        let Some(confirmed_ms) = now.confirmed_ms else { return Ok((entries, None)) };
        let idle_before_ms = confirmed_ms.saturating_sub(idle_ms);
        let all = keys::prefixed(keys::UPLOADS);
        let rest = KeyRange { start: after.map_or(all.start, keys::next), end: all.end };
        for (position, found) in self.scan(rest).enumerate() {
            let found = found?;
            if self.is_abandoned(&found, idle_before_ms)? {
                let bucket = self.stored_bucket(name_of(&found)?.bucket())?;
                let entry = self.abortion(&found, now)?.within(&bucket);
                entries.push(entry.if_unchanged(found.key.clone()));
            }
            if entries.len() >= EXPIRED_PER_STEP_MAX || position + 1 >= PAGE_RESULTS_MAX {
                return Ok((entries, Some(found.key)));
            }
        }
        Ok((entries, None))
    }

    /// An upload that a lifecycle rule aborts is left to that rule, which may allow it more time.
    fn is_abandoned(&self, found: &KeyValue, idle_before_ms: u64) -> Result<bool, Error> {
        let upload = decoded(found, Upload::decode)?;
        if upload.created_ms >= idle_before_ms {
            return Ok(false);
        }
        let name = name_of(found)?;
        if let Some(rules) = self.document(name.bucket(), Document::Lifecycle)?
            && Lifecycle::decode(&rules)?.expiry_of_upload(name.key(), &upload).is_some()
        {
            return Ok(false);
        }
        for part in self.parts(blob_of(found)?, 1) {
            let (_, piece) = part?;
            if piece.written_ms >= idle_before_ms {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The entry that aborts an upload, whatever parts are added meanwhile.
    pub(crate) fn abortion(&self, upload: &KeyValue, now: Now) -> Result<Entry, Error> {
        let deleted = keys::deleted(now.time_ms, blob_of(upload)?);
        // The value tells this entry from the deletion of the completed object.
        let value = Bytes::copy_from_slice(&now.write_id.to_le_bytes());
        let entry = Entry::new(self, deleted.clone(), Witness::Put(value.clone()));
        let entry = entry.if_created(upload.key.clone(), upload.create_revision);
        Ok(entry.delete(upload.key.clone()).put(deleted, value))
    }

    /// Adds the abortion of all uploads in a range of keys, on the condition that none has begun or ended there since this state.
    pub(crate) fn aborting_all(
        &self,
        mut entry: Entry,
        uploads: KeyRange,
        now: Now,
    ) -> Result<Entry, Error> {
        let value = Bytes::copy_from_slice(&now.write_id.to_le_bytes());
        let mut count = 0;
        for upload in self.scan(uploads.clone()) {
            entry = entry.put(keys::deleted(now.time_ms, blob_of(&upload?)?), value.clone());
            count += 1;
        }
        let none_has_begun = Compare {
            range: uploads.clone(),
            operator: CompareOperator::Less,
            target: CompareTarget::Create(self.revision().next()),
        };
        let none_has_ended = Compare {
            range: uploads.clone(),
            operator: CompareOperator::Equal,
            target: CompareTarget::Count(count),
        };
        Ok(entry.only_if(none_has_begun).only_if(none_has_ended).and(deletion(uploads)))
    }

    fn upload_key(&self, name: &Name, blob: Blob) -> Result<KeyValue, Error> {
        Ok(self.find(keys::upload(name, blob))?.ok_or(Refusal::NoSuchUpload)?)
    }

    /// The pieces that a completion lists, if they can form an object.
    fn listed_parts(
        &self,
        blob: Blob,
        completion: &Completion,
    ) -> Result<Vec<(u16, Piece)>, Error> {
        if !completion.parts.is_sorted_by(|one, next| one.number < next.number) {
            return Err(Refusal::InvalidPartOrder.into());
        }
        let mut stored = self.parts(blob, 1).collect::<Result<BTreeMap<_, _>, _>>()?;
        let take = |listed: &CompletedPart| {
            let piece = stored.remove(&listed.number).filter(|piece| listed.describes(piece));
            piece.map(|piece| (listed.number, piece)).ok_or(Refusal::InvalidPart(listed.number))
        };
        let parts = completion.parts.iter().map(take).collect::<Result<Vec<_>, _>>()?;
        let (_, before_last) = parts.split_last().ok_or(Refusal::NoParts)?;
        match before_last.iter().find(|(_, piece)| piece.digests.size < PART_BYTES_MIN) {
            Some((number, _)) => Err(Refusal::PartTooSmall(*number).into()),
            None => Ok(parts),
        }
    }
}

impl Completion {
    fn check_part_checksums(&self, upload: &Upload) -> Result<(), Refusal> {
        let Some((algorithm, ChecksumType::Composite)) = upload.checksum else { return Ok(()) };
        let lacks_it =
            |part: &&CompletedPart| part.checksums.iter().all(|it| it.algorithm != algorithm);
        match self.parts.iter().find(lacks_it) {
            Some(part) if self.needs_part_checksums => Err(Refusal::PartLacksChecksum(part.number)),
            _ => Ok(()),
        }
    }
}

impl CompletedPart {
    fn describes(&self, piece: &Piece) -> bool {
        let has =
            |checksum: &Checksum| piece.digests.checksum(checksum.algorithm) == Some(checksum);
        self.etag.eq_ignore_ascii_case(&piece.etag().to_string()) && self.checksums.iter().all(has)
    }
}

pub(crate) fn assemble(
    blob: Blob,
    upload: Upload,
    parts: &[(u16, Piece)],
    now: Now,
) -> Result<Object, Refusal> {
    let md5s: Vec<u8> = parts.iter().flat_map(|(_, piece)| piece.digests.md5).collect();
    let count = u16::try_from(parts.len()).map_err(|_| Refusal::InvalidPartNumber)?;
    let chosen = |(algorithm, kind)| Ok((checksum(parts, algorithm, kind)?, kind));
    Ok(Object {
        blob,
        write_id: now.write_id,
        size: parts.iter().map(|(_, piece)| piece.digests.size).sum(),
        modified_ms: now.time_ms,
        arrived_ms: None,
        etag: Etag { md5: md5(&md5s), parts: count },
        crc64: checksum(parts, Algorithm::Crc64Nvme, ChecksumType::FullObject)?.crc(),
        checksum: upload.checksum.map(chosen).transpose()?,
        headers: upload.headers,
        runs: runs(parts),
        version: Version::default(),
        properties: upload.properties,
        stored_crc64: stored_crc64(parts.iter().map(|(_, piece)| &piece.digests)),
    })
}

/// The CRC-64/NVME of two runs of bytes, the second one of this size.
pub(crate) fn joined_crc64(first: u64, second: u64, size: u64) -> u64 {
    match (first, size) {
        (_, 0) => first,
        // That of no bytes.
        (0, _) => second,
        _ => crc_fast::checksum_combine(crc_fast::CrcAlgorithm::Crc64Nvme, first, second, size),
    }
}

pub(crate) fn stored_crc64<'a>(pieces: impl Iterator<Item = &'a crate::Digests>) -> u64 {
    pieces.fold(0, |crc64, it| joined_crc64(crc64, it.stored_crc64(), it.stored_size()))
}

fn checksum(
    parts: &[(u16, Piece)],
    algorithm: Algorithm,
    kind: ChecksumType,
) -> Result<Checksum, Refusal> {
    let of_part = |(number, piece): &(u16, Piece)| {
        let checksum = piece.digests.checksum(algorithm).ok_or(Refusal::InvalidPart(*number))?;
        Ok((checksum.clone(), piece.digests.size))
    };
    let checksums = parts.iter().map(of_part).collect::<Result<Vec<_>, _>>()?;
    match kind {
        ChecksumType::FullObject => {
            Checksum::combined(algorithm, &checksums).ok_or(Refusal::ChecksumMismatch)
        }
        ChecksumType::Composite => {
            let values: Vec<u8> = checksums.into_iter().flat_map(|(it, _)| it.value).collect();
            Ok(Checksum::of(algorithm, &values))
        }
    }
}

fn check_declared(
    object: &Object,
    parts: &[(u16, Piece)],
    completion: &Completion,
) -> Result<(), Refusal> {
    if completion.size.is_some_and(|size| size != object.size) {
        return Err(Refusal::SizeMismatch);
    }
    let Some(declared) = &completion.checksum else { return Ok(()) };
    let actual = match &object.checksum {
        Some((actual, _)) if actual.algorithm == declared.algorithm => actual.clone(),
        _ => checksum(parts, declared.algorithm, ChecksumType::FullObject)?,
    };
    if actual == *declared { Ok(()) } else { Err(Refusal::ChecksumMismatch) }
}

fn runs(parts: &[(u16, Piece)]) -> Vec<Run> {
    let mut runs = Vec::new();
    parts.iter().for_each(|(number, piece)| extend_runs(&mut runs, *number, piece.digests.size));
    runs
}

pub(crate) fn extend_runs(runs: &mut Vec<Run>, number: u16, size: u64) {
    match runs.last_mut() {
        Some(run) if run.first + run.count == number && run.size == size => run.count += 1,
        _ => runs.push(Run { first: number, count: 1, size }),
    }
}
