//! Fingerprints: hashes of everything that a task is given. Pure.
//!
//! Each attempt of a job resolves its inputs again, and reuses a result only if that has the fingerprint of a task that the attempt
//! would run. So an input that is replaced between two attempts contributes only its new version. A file on the nodes' disks
//! has no version: its size and the time of its last change stand for one.

use prost::Message;
use ring::digest::{Context, SHA256};

use super::split::Split;
use crate::storage::{InputFile, is_stored};
use crate::wire::MapReduceRequest;

/// Hashes a sequence of values.
#[derive(Clone)]
pub(super) struct Fingerprint(Context);

impl Fingerprint {
    pub(super) fn new() -> Self {
        Self(Context::new(&SHA256))
    }

    /// Begins with what all tasks of a job are given: the request, and the versions of its stored scripts.
    pub(super) fn of_job(request: &MapReduceRequest, versions: &[Option<InputFile>]) -> Self {
        let of_request = Self::new().bytes(&request.encode_to_vec());
        versions.iter().flatten().fold(of_request, Self::file)
    }

    pub(super) fn number(mut self, number: u64) -> Self {
        self.0.update(&number.to_le_bytes());
        self
    }

    pub(super) fn bytes(self, bytes: &[u8]) -> Self {
        let mut extended = self.number(bytes.len() as u64);
        extended.0.update(bytes);
        extended
    }

    pub(super) fn file(self, file: &InputFile) -> Self {
        let named = self.bytes(file.url.as_bytes()).number(file.size);
        // The version of a file on the nodes' disks is only the time at which it was resolved.
        if is_stored(&file.url) {
            named.bytes(file.version.as_bytes())
        } else {
            named.number(file.modified_ms)
        }
    }

    pub(super) fn split(self, split: &Split) -> Self {
        self.file(&split.file).number(split.index.into()).number(split.start).number(split.length)
    }

    /// 64 bits are enough, because a value is only compared with those of the same task of the same job.
    pub(super) fn finish(self) -> u64 {
        let digest = self.0.finish();
        u64::from_le_bytes(*digest.as_ref().first_chunk().expect("a SHA-256 has 32 bytes"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mapreduce::inputs::tests::file;

    #[test]
    fn only_another_content_changes_the_fingerprint_of_a_file() {
        let of = |file: &InputFile| Fingerprint::new().file(file).finish();
        let (stored, local) = (file("s3://b/a", 1), file("/a", 1));
        assert_ne!(of(&stored), of(&InputFile { version: "2".into(), ..stored.clone() }));
        assert_ne!(of(&stored), of(&InputFile { size: 2, ..stored.clone() }));
        assert_ne!(of(&local), of(&InputFile { modified_ms: 2, ..local.clone() }));
        assert_eq!(of(&local), of(&InputFile { version: "2".into(), ..local.clone() }));
    }
}
