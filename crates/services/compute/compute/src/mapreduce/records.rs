//! Records of finished work among the staged files of a job, from which a later attempt continues.
//!
//! A task records its part in a file beside it, and the leader records the cuts of a sorted output. `docs/format/jobs.md` has
//! the format. The records are removed with the staged files. One that is missing or damaged only makes its work run again.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt, stream};
use prost::Message;
use synod_codec::checksum;

use super::limits::RECORDS_AT_ONCE_MAX;
use super::output::StagedOutput;
use super::report::Part;
use crate::error::Error;
use crate::storage::{Storage, is_stored};

/// What the name of a record adds to that of its subject.
const SUFFIX: &str = ".record";

/// It has one of the two fields.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Record {
    #[prost(message, optional, tag = "1")]
    pub(super) part: Option<Part>,
    #[prost(message, optional, tag = "2")]
    pub(super) cuts: Option<Cuts>,
}

/// The sort keys at which the parts of a sorted output begin.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Cuts {
    /// The fingerprint of the job and its input files.
    #[prost(fixed64, tag = "1")]
    pub(super) fingerprint: u64,
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub(super) keys: Vec<Vec<u8>>,
}

impl Record {
    /// Writes the record beside `subject`, which is the URL or path of a staged file.
    pub(super) async fn write(&self, storage: &Storage, subject: &str) -> Result<(), Error> {
        let (url, bytes) = (format!("{subject}{SUFFIX}"), self.seal());
        if !is_stored(&url) {
            let written = tokio::fs::write(&url, bytes).await;
            return written
                .map_err(|cause| Error::failed(format!("{url} cannot be written: {cause}")));
        }
        let mut writer = storage.create(&url).await?;
        writer.write(bytes.into()).await?;
        writer.commit().await
    }

    fn seal(&self) -> Vec<u8> {
        let mut bytes = self.encode_to_vec();
        bytes.extend(checksum(&bytes).to_le_bytes());
        bytes
    }

    fn unseal(bytes: &[u8]) -> Option<Self> {
        let (message, sum) = bytes.split_last_chunk()?;
        (checksum(message) == u32::from_le_bytes(*sum)).then(|| Self::decode(message).ok())?
    }
}

/// Reads the records of all attempts, except those of the `known` parts and of parts that are no longer staged.
pub(super) async fn read(
    output: &StagedOutput,
    known: &BTreeSet<String>,
) -> Result<Vec<Record>, Error> {
    let sizes: BTreeMap<String, u64> = output.staged_files().await?.into_iter().collect();
    let is_new = |url: &&String| url.strip_suffix(SUFFIX).is_some_and(|part| !known.contains(part));
    let reads: Vec<_> = sizes.keys().filter(is_new).map(|url| output.read_staged(url)).collect();
    let contents: Vec<_> = stream::iter(reads).buffered(RECORDS_AT_ONCE_MAX).try_collect().await?;
    let is_staged = |part: &Part| sizes.get(&part.url) == Some(&part.bytes);
    let records = contents.iter().flatten().filter_map(|bytes| Record::unseal(bytes));
    Ok(records.filter(|record| record.part.as_ref().is_none_or(is_staged)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_that_is_cut_or_changed_is_ignored() {
        let part = Part { number: 3, url: "/part".into(), records: 7, ..Part::default() };
        let record = Record { part: Some(part), cuts: None };
        let bytes = record.seal();
        assert_eq!(Record::unseal(&bytes), Some(record));
        for offset in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[offset] ^= 1;
            assert_eq!((Record::unseal(&changed), Record::unseal(&bytes[..offset])), (None, None));
        }
    }
}
