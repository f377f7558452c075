//! Begins the puts that copy an object. A copy of what the master key encrypts is never stored in plain text.
//!
//! A multipart upload begins before its source is known. So the first part from such a source makes the upload encrypted, and its
//! completion encrypts the parts that were stored before.

use crate::limits::{PART_BYTES_MIN, PARTS_MAX};
use crate::local_node::LocalNode;
use crate::{Body, Error, Files, ObjectTarget, OpenObject, PartTarget, Put, Written};
use std::ops::Range;
use synod_access::{Access, Feature};
use synod_files_rules::procedures::PieceReader;
use synod_files_rules::{
    Action, Blob, ChecksumType, Cipher, CompletedPart, Completion, Content, Decision, Encryption,
    Key, Name, Piece, PieceId, PutOptions, Refusal, Settings, State,
};

fn has_master_key(source: &OpenObject) -> bool {
    source.object().properties.envelope.is_some_and(|envelope| !envelope.is_of_customer)
}

impl Files {
    /// Like [`Files::begin_put`], for all bytes of `source`.
    pub async fn begin_copy(
        &self,
        access: &Access,
        source: &OpenObject,
        name: Name,
        mut options: PutOptions,
    ) -> Result<Put<ObjectTarget>, Error> {
        if has_master_key(source) && options.encryption == Encryption::Default {
            options.encryption = Encryption::Master;
        }
        options.is_copy = true;
        self.begin_put(access, name, options, Body::of(source.object().size)).await
    }

    /// Like [`Files::begin_part`], for `size` bytes of `source`.
    pub async fn begin_part_copy(
        &self,
        access: &Access,
        (source, size): (&OpenObject, u64),
        name: Name,
        part: (Blob, u16),
        key: Option<&Key>,
    ) -> Result<Put<PartTarget>, Error> {
        // A member of an older release would complete such an upload with its plain parts.
        if has_master_key(source)
            && key.is_none()
            && self.shared.cluster.supports(Feature::SharedBytes)
        {
            self.encrypt_upload(access, &name, part.0).await?;
        }
        let put = self.begin_part(access, name, part, Body::of(size), key).await?;
        if has_master_key(source) && !put.encrypts() {
            return Err(Refusal::UploadNotEncrypted.into());
        }
        Ok(put)
    }

    async fn encrypt_upload(&self, access: &Access, name: &Name, blob: Blob) -> Result<(), Error> {
        let rights = [Action::PUT_OBJECT.on(name).deferring_tags()];
        let request = self.request(access, &rights)?;
        let upload = request.check(|state| state.upload(name, blob)).await?;
        if upload.properties.envelope.is_some() {
            return Ok(());
        }
        let sealing = self.new_envelope(&Encryption::Master, Settings::default()).await?;
        let (envelope, _) = sealing.ok_or(Refusal::NoMasterKey)?;
        request.write(|state, _| state.encrypt_upload(name, blob, envelope)).await
    }

    /// Replaces the plain ones among the `listed` parts of an encrypted upload, which ascend. They keep their ETags and checksums.
    pub(crate) async fn encrypt_parts(
        &self,
        access: &Access,
        name: &Name,
        blob: Blob,
        listed: &[CompletedPart],
    ) -> Result<(), Error> {
        let state = self.shared.cluster.state()?;
        let envelope = state.upload(name, blob)?.properties.envelope;
        let cipher =
            self.cipher(access, envelope.as_ref(), None)?.ok_or(Refusal::UploadNotEncrypted)?;
        let parts = state.parts(blob, 1).collect::<Result<Vec<_>, _>>()?;
        // An old state keeps the engine from freeing space.
        drop(state);
        for (part, piece) in parts {
            let is_listed = listed.binary_search_by_key(&part, |listed| listed.number).is_ok();
            if is_listed && piece.digests.sealed_crc64.is_none() {
                self.encrypt_part(access, (name, PieceId { blob, part }), piece, cipher.clone())
                    .await?;
            }
        }
        Ok(())
    }

    async fn encrypt_part(
        &self,
        access: &Access,
        (name, id): (&Name, PieceId),
        plain: Piece,
        cipher: Cipher,
    ) -> Result<(), Error> {
        let right = Action::PUT_OBJECT.on(name).deferring_tags();
        let size = plain.digests.size;
        let algorithms =
            plain.digests.checksums.iter().map(|checksum| checksum.algorithm).collect();
        let body = (Body { size, algorithms }, false);
        let mut put =
            self.begin_piece((access, right.clone()), (name, id), body, Some(cipher)).await?;
        let _turn = self.shared.memory.begin_download().await?;
        let node = LocalNode::new(&self.shared);
        let mut reader = PieceReader::new(id, plain.clone(), 0..size);
        while !reader.rest().is_empty() {
            let bytes = reader.next(&node, self.shared.memory.blocks_per_read()).await?;
            put.write(&bytes).await?;
        }
        let written = put.finish().await?;
        let Content::Piece(sealed) = &written.content else {
            unreachable!("a part is never inline")
        };
        let decide = |state: &State, _| {
            let is_replaced = state.piece(id)?.is_none_or(|piece| piece.stamp != plain.stamp);
            if is_replaced { Ok(Decision::Done(())) } else { state.put_part(name, id, sealed) }
        };
        self.request(access, &[right])?.write(decide).await
    }

    /// Copies all bytes of `source` to a new object: in parts if one put cannot take them.
    pub(crate) async fn copy(
        &self,
        access: &Access,
        source: &OpenObject,
        name: &Name,
        mut options: PutOptions,
    ) -> Result<(), Error> {
        let size = source.object().size;
        if size <= self.shared.options.stream_piece_bytes {
            let put = self.begin_copy(access, source, name.clone(), options).await?;
            return transfer(source, 0..size, put).await?.commit().await.map(drop);
        }
        if has_master_key(source) {
            options.encryption = Encryption::Master;
        }
        let conditions = std::mem::take(&mut options.conditions);
        let checksum = options.checksum.map(|algorithm| match algorithm.is_crc() {
            true => (algorithm, ChecksumType::FullObject),
            false => (algorithm, ChecksumType::Composite),
        });
        let (upload, _) = self.create_upload(access, name, options, checksum).await?;
        let copying = async {
            let parts = self.copy_parts(access, source, (name, upload)).await?;
            let completion = Completion { parts, conditions, ..Completion::default() };
            self.complete_upload(access, name, upload, &completion).await
        };
        let copied = copying.await;
        if copied.is_err() {
            // If this fails too, the upload expires.
            let _ = self.abort_upload(&access.as_node(), name, upload).await;
        }
        copied.map(drop)
    }

    async fn copy_parts(
        &self,
        access: &Access,
        source: &OpenObject,
        (name, upload): (&Name, Blob),
    ) -> Result<Vec<CompletedPart>, Error> {
        let size = source.object().size;
        let part_bytes = size
            .div_ceil(PARTS_MAX.into())
            .max(self.shared.options.stream_piece_bytes)
            .max(PART_BYTES_MIN);
        let mut parts = Vec::new();
        for (number, index) in (1..).zip(0..size.div_ceil(part_bytes)) {
            let range = index * part_bytes..size.min((index + 1) * part_bytes);
            let copied = (source, range.end - range.start);
            let put =
                self.begin_part_copy(access, copied, name.clone(), (upload, number), None).await?;
            let piece = transfer(source, range, put).await?.commit().await?;
            parts.push(CompletedPart {
                number,
                etag: piece.etag().to_string(),
                checksums: Vec::new(),
            });
        }
        Ok(parts)
    }
}

async fn transfer<T>(
    source: &OpenObject,
    range: Range<u64>,
    mut put: Put<T>,
) -> Result<Written<T>, Error> {
    let mut download = source.clone().read(range).await?;
    while let Some(data) = download.next().await? {
        put.write(&data).await?;
    }
    put.finish().await
}
