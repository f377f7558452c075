//! Begins the puts that copy an object. A copy of what the master key encrypts is never stored in plain text.

use crate::{Body, Error, Files, ObjectTarget, OpenObject, PartTarget, Put};
use synod_access::Access;
use synod_files_rules::{Blob, Encryption, Key, Name, PutOptions, Refusal};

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
        let put = self.begin_part(access, name, part, Body::of(size), key).await?;
        if has_master_key(source) && !put.encrypts() {
            return Err(Refusal::UploadNotEncrypted.into());
        }
        Ok(put)
    }
}
