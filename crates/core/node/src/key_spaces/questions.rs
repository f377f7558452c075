//! Questions to another member about its replicas and ports. `docs/format/peer-services.md` has the bytes.
//!
//! Most are calls. An export, a pin and a barrier last as long as a byte stream, so each has one of its own.

use crate::handle::NodeHandle;
use crate::limits::{ANSWER_TIMEOUT, QUESTION_BYTES_MAX, REPLICAS_MESSAGE_BYTES_MAX};
use crate::message::{receive, send};
use bytes::Bytes;
use std::io;
use std::time::Duration;
use synod_access::{InboundStream, Peers, Service, Stream, serve_calls, serve_streams};
use synod_codec::{DecodeError, Reader, Writer};
use synod_consensus::{GroupId, StoreId};
use tokio::time::timeout;

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Question {
    /// What is the state of your replicas and ports?
    Report,
    /// Can you listen on this port?
    PortIsFree(u16),
    /// Send the state of this group.
    Export(GroupId),
    /// Pin the states of these groups, and send them on request.
    Pin(Vec<GroupId>),
    /// Who leads the groups that you host?
    Leaders,
    /// Make this group require this version of the rights.
    RequireRights(GroupId, u64),
    /// How large are your replicas of these groups?
    Sizes(Vec<GroupId>),
    /// Remove me from this group, if you lead it and it fits into this room.
    Remove { group: GroupId, room_bytes: u64 },
    /// Hold your proposals back when I say so.
    Barrier,
    /// Where do your logs end?
    LogEnds,
}

pub(super) fn encode_groups<'a>(out: &'a mut Writer, groups: &[GroupId]) -> &'a mut Writer {
    groups.iter().fold(out.varint(groups.len() as u64), |out, group| out.u64(group.0))
}

pub(super) fn decode_groups(fields: &mut Reader) -> Result<Vec<GroupId>, DecodeError> {
    (0..fields.count("groups")?).map(|_| fields.u64().map(GroupId)).collect()
}

impl Question {
    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        match self {
            Self::Report => out.u8(1),
            Self::PortIsFree(port) => out.u8(2).varint((*port).into()),
            Self::Export(group) => out.u8(3).u64(group.0),
            Self::Pin(groups) => encode_groups(out.u8(4), groups),
            Self::Leaders => out.u8(5),
            Self::RequireRights(group, version) => out.u8(6).u64(group.0).varint(*version),
            Self::Sizes(groups) => encode_groups(out.u8(7), groups),
            Self::Remove { group, room_bytes } => out.u8(8).u64(group.0).varint(*room_bytes),
            Self::Barrier => out.u8(9),
            Self::LogEnds => out.u8(10),
        };
        out.into_bytes()
    }

    pub(super) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Reader::new(bytes);
        match fields.u8()? {
            1 => Ok(Self::Report),
            2 => {
                let port = u16::try_from(fields.varint()?);
                port.map(Self::PortIsFree).map_err(|_| DecodeError::Invalid("a port"))
            }
            3 => Ok(Self::Export(GroupId(fields.u64()?))),
            4 => decode_groups(&mut fields).map(Self::Pin),
            5 => Ok(Self::Leaders),
            6 => Ok(Self::RequireRights(GroupId(fields.u64()?), fields.varint()?)),
            7 => decode_groups(&mut fields).map(Self::Sizes),
            8 => Ok(Self::Remove { group: GroupId(fields.u64()?), room_bytes: fields.varint()? }),
            9 => Ok(Self::Barrier),
            10 => Ok(Self::LogEnds),
            other => Err(DecodeError::UnknownTag("question about replicas", other.into())),
        }
    }
}

impl NodeHandle {
    /// Asks a question that has one response.
    pub(crate) async fn ask_member(
        &self,
        member: StoreId,
        question: Question,
        limit: Duration,
    ) -> io::Result<Bytes> {
        Ok(self.shared.calls.replicas.call(self, member, question.encode(), limit).await?)
    }

    /// Asks a question that needs a stream. Returns the first message of the answer, and the stream with any further ones.
    pub(crate) async fn ask_on_stream(
        &self,
        member: StoreId,
        question: Question,
    ) -> io::Result<(Bytes, Stream)> {
        let mut stream = self.open_stream(member, Service::STATES).await?;
        send(&mut stream, &question.encode()).await?;
        Ok((receive(&mut stream, REPLICAS_MESSAGE_BYTES_MAX).await?, stream))
    }

    /// Answers the questions of other members. Runs as long as the node.
    pub(crate) async fn answer_about_replicas(self) {
        let node = self.clone();
        let answer_call = move |from, request| {
            let node = node.clone();
            async move {
                let question = Question::decode(request).map_err(io::Error::other)?;
                node.answer_call(from, question).await
            }
        };
        let answer_stream = |from, stream| self.clone().answer_stream(from, stream);
        tokio::join!(
            serve_calls(&self, Service::REPLICAS, answer_call),
            serve_streams(&self, Service::STATES, answer_stream),
        );
    }

    async fn answer_call(&self, from: StoreId, question: Question) -> io::Result<Bytes> {
        Ok(match question {
            Question::Report => self.own_report().encode(),
            Question::PortIsFree(port) => vec![u8::from(self.can_listen_on(port).await)].into(),
            Question::Leaders => self.own_leaders().encode(),
            Question::LogEnds => self.encode_log_ends(),
            Question::Sizes(groups) => self.encode_sizes(&groups),
            Question::Remove { group, room_bytes } => {
                self.answer_removal(from, group, room_bytes).await
            }
            Question::RequireRights(group, version) => {
                vec![u8::from(self.require_in(group, version).await.is_ok())].into()
            }
            Question::Export(_) | Question::Pin(_) | Question::Barrier => {
                return Err(io::Error::other("the question needs a stream of its own"));
            }
        })
    }

    async fn answer_stream(self, from: StoreId, mut stream: InboundStream) -> io::Result<()> {
        let question = timeout(ANSWER_TIMEOUT, receive(&mut stream, QUESTION_BYTES_MAX)).await??;
        match Question::decode(question).map_err(io::Error::other)? {
            Question::Export(group) => self.send_state(group, stream).await,
            Question::Pin(groups) => self.pin_for(groups, stream).await,
            Question::Barrier => self.raise_barrier_for(stream).await,
            // Calls come this way until `Feature::SharedCalls`.
            question => {
                let answer = self.answer_call(from, question).await?;
                timeout(ANSWER_TIMEOUT, send(&mut stream, &answer)).await?
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The bytes of the format's description.
    #[test]
    fn questions_keep_their_format() {
        let samples: [(_, &[u8]); 10] = [
            (Question::LogEnds, b"\x0a"),
            (Question::Barrier, b"\x09"),
            (Question::Report, b"\x01"),
            (Question::PortIsFree(4001), b"\x02\xa1\x1f"),
            (Question::Export(GroupId(17)), b"\x03\x11\0\0\0\0\0\0\0"),
            (Question::Pin(vec![GroupId(17)]), b"\x04\x01\x11\0\0\0\0\0\0\0"),
            (Question::Leaders, b"\x05"),
            (Question::RequireRights(GroupId(17), 300), b"\x06\x11\0\0\0\0\0\0\0\xac\x02"),
            (Question::Sizes(vec![GroupId(17)]), b"\x07\x01\x11\0\0\0\0\0\0\0"),
            (
                Question::Remove { group: GroupId(17), room_bytes: 300 },
                b"\x08\x11\0\0\0\0\0\0\0\xac\x02",
            ),
        ];
        for (question, bytes) in samples {
            assert_eq!(question.encode(), bytes);
            assert_eq!(Question::decode(Bytes::from_static(bytes)), Ok(question));
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = Question::decode(raw.into());
        }
    }
}
