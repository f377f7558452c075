//! The way from the writer of a point to a directory, which may be on another machine. `docs/format/backup.md` has the messages.

use super::store::Pending;
use crate::contents::Section;
use crate::manifest_text::Labels;
use crate::{BackupError, Manifest};
use bytes::Bytes;
use std::fmt::Debug;
use std::path::PathBuf;
use synod_codec::{DecodeError, Reader, Writer, checksum};

/// The id of a chunk in its folder.
pub(crate) type ChunkId = [u8; 32];

/// Carries requests to a directory, and brings their responses back.
pub trait Link: Debug + Send + Sync {
    /// Sends a request. Only those of [`Request::Survey`] and [`Request::Get`] have a response with bytes.
    fn send(&self, request: Request) -> Pending<Option<Bytes>>;

    /// What messages call the directory.
    fn location(&self) -> PathBuf;
}

/// What the writer of a point asks of a directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Request {
    /// The first request: what do earlier backups have of this?
    Survey(Scope),
    /// Store an object durably.
    Put {
        /// Its name, as in a store.
        name: String,
        /// Its sealed bytes.
        content: Bytes,
    },
    /// Read an object. The response is empty if the directory has none.
    Get(String),
    /// The point needs these chunks, which were put or surveyed.
    Keep(Section, Vec<ChunkId>),
    /// Tell the operator.
    Warn(String),
    /// The last request: the backup is complete.
    Finish(Box<Manifest>, ObjectsRead),
}

/// What a new backup will have.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Scope {
    /// The id of the cluster.
    pub cluster: u64,
    /// The id of the key that encrypts it, if any.
    pub key_id: Option<u64>,
    /// The groups of its key spaces.
    pub groups: Vec<u64>,
    /// The names of its services, without files.
    pub services: Vec<String>,
    /// Whether it has the files.
    pub has_files: bool,
    /// The most chunks that the survey may name.
    pub chunks_max: u64,
}

/// The objects whose bytes were read from the cluster, because no earlier backup or object had them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ObjectsRead {
    /// Their number.
    pub objects: u64,
    /// The bytes that were read.
    pub bytes: u64,
}

/// The response to [`Request::Survey`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Survey {
    /// The sequence of the new point.
    pub(crate) sequence: u64,
    /// Its time, by the clock of the directory's machine.
    pub(crate) time_ms: u64,
    /// The object of the newest point with files; empty if there is none.
    pub(crate) files_point: String,
    /// The chunks that the new point may refer to.
    pub(crate) intact: Vec<ChunkId>,
}

impl Request {
    /// Its bytes, with a checksum: the directory cannot tell otherwise whether sealed bytes were changed on their way.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        match self {
            Self::Survey(scope) => scope.write(out.u8(1)),
            Self::Put { name, content } => _ = out.u8(2).string(name).bytes(content),
            Self::Get(name) => _ = out.u8(3).string(name),
            Self::Keep(section, chunks) => write_ids(out.u8(4).string(&section.title()), chunks),
            Self::Warn(text) => _ = out.u8(5).string(text),
            Self::Finish(manifest, read) => {
                out.u8(6).string(&manifest.encode(Labels::Uniform));
                out.varint(read.objects).varint(read.bytes);
            }
        }
        let sum = checksum(out.as_slice());
        out.u32(sum);
        out.into_bytes()
    }

    /// Decodes what [`Request::encode`] returns.
    ///
    /// # Errors
    /// The bytes were changed, or are of a later release.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let (body, sum) = bytes.split_last_chunk().ok_or(DecodeError::Truncated)?;
        if u32::from_le_bytes(*sum) != checksum(body) {
            return Err(DecodeError::Invalid("the checksum does not match"));
        }
        let mut input = Reader::new(bytes.slice(..body.len()));
        let request = match input.u8()? {
            1 => Self::Survey(Scope::read(&mut input)?),
            2 => Self::Put { name: input.string()?, content: input.bytes()? },
            3 => Self::Get(input.string()?),
            4 => {
                let section = Section::of_title(&input.string()?);
                Self::Keep(section.ok_or(DecodeError::Invalid("a section"))?, read_ids(&mut input)?)
            }
            5 => Self::Warn(input.string()?),
            6 => {
                let manifest = Manifest::decode(&input.string()?);
                let manifest = manifest.map_err(|_| DecodeError::Invalid("a manifest"))?;
                let read = ObjectsRead { objects: input.varint()?, bytes: input.varint()? };
                Self::Finish(Box::new(manifest), read)
            }
            tag => return Err(DecodeError::UnknownTag("request to a directory", tag.into())),
        };
        input.finish().map(|()| request)
    }
}

impl Scope {
    fn write(&self, out: &mut Writer) {
        out.u64(self.cluster).bool(self.key_id.is_some()).u64(self.key_id.unwrap_or(0));
        out.varint(self.groups.len() as u64);
        for group in &self.groups {
            out.varint(*group);
        }
        out.varint(self.services.len() as u64);
        for service in &self.services {
            out.string(service);
        }
        out.bool(self.has_files).varint(self.chunks_max);
    }

    fn read(input: &mut Reader) -> Result<Self, DecodeError> {
        let cluster = input.u64()?;
        let key_id = input.bool()?.then_some(input.u64()?);
        let groups = (0..input.count("groups")?).map(|_| input.varint());
        let groups = groups.collect::<Result<_, _>>()?;
        let services = (0..input.count("services")?).map(|_| input.string());
        let services = services.collect::<Result<_, _>>()?;
        let has_files = input.bool()?;
        Ok(Self { cluster, key_id, groups, services, has_files, chunks_max: input.varint()? })
    }
}

impl Survey {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u64(self.sequence).varint(self.time_ms).string(&self.files_point);
        write_ids(&mut out, &self.intact);
        out.into_bytes()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, BackupError> {
        let mut input = Reader::new(bytes);
        let survey = Self {
            sequence: input.u64()?,
            time_ms: input.varint()?,
            files_point: input.string()?,
            intact: read_ids(&mut input)?,
        };
        input.finish()?;
        Ok(survey)
    }
}

fn write_ids(out: &mut Writer, ids: &[ChunkId]) {
    out.bytes(ids.as_flattened());
}

fn read_ids(input: &mut Reader) -> Result<Vec<ChunkId>, DecodeError> {
    match input.bytes()?.as_chunks() {
        (ids, []) => Ok(ids.to_vec()),
        _ => Err(DecodeError::Truncated),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn requests() -> Vec<Request> {
        let scope = Scope {
            cluster: 0xc1,
            key_id: Some(7),
            groups: vec![1, 17],
            services: vec!["streams".into()],
            has_files: true,
            chunks_max: 9,
        };
        vec![
            Request::Survey(scope),
            Request::Put { name: "name".into(), content: "content".into() },
            Request::Get("name".into()),
            Request::Keep(Section::Group(17), vec![[1; 32], [2; 32]]),
            Request::Warn("text".into()),
        ]
    }

    #[test]
    fn a_request_is_decoded_only_if_it_is_unchanged() {
        for request in requests() {
            let encoded = request.encode();
            assert_eq!(Request::decode(&encoded), Ok(request));
            for at in 0..encoded.len() {
                let mut changed = encoded.to_vec();
                changed[at] ^= 1;
                assert!(Request::decode(&changed.into()).is_err());
            }
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(tag in 1..7u8, rest: Vec<u8>) {
            let body = [&[tag], &rest[..]].concat();
            let _ = Request::decode(&[&body[..], &checksum(&body).to_le_bytes()].concat().into());
            let _ = Survey::decode(rest.into());
        }
    }
}
