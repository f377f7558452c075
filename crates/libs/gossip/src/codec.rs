//! The bytes of SWIM's packets. A peer is a node id of 8 bytes, and its life as a varint.

use crate::Peer;
use bytes::{Buf, BufMut};
use foca::{Codec, Header, Member, Message, State};
use synod_codec::DecodeError;

/// Reads only packets of the node that sent them.
#[derive(Debug, Default)]
pub(crate) struct PeerCodec;

fn no_space(buf: &impl BufMut, bytes: usize) -> Result<(), DecodeError> {
    if buf.remaining_mut() < bytes { Err(DecodeError::Invalid("no room is left")) } else { Ok(()) }
}

/// The most bytes that [`put_peer`] writes.
const PEER_BYTES_MAX: usize = 18;

pub(crate) fn put_peer(buf: &mut impl BufMut, peer: Peer) {
    buf.put_u64_le(peer.node);
    put_varint(buf, peer.life);
}

pub(crate) fn put_varint(buf: &mut impl BufMut, mut value: u64) {
    while value >= 0x80 {
        buf.put_u8(value as u8 | 0x80);
        value >>= 7;
    }
    buf.put_u8(value as u8);
}

fn short<E>(_: E) -> DecodeError {
    DecodeError::Invalid("a packet that ends early")
}

pub(crate) fn peer(buf: &mut impl Buf) -> Result<Peer, DecodeError> {
    Ok(Peer { node: buf.try_get_u64_le().map_err(short)?, life: varint(buf)? })
}

pub(crate) fn varint(buf: &mut impl Buf) -> Result<u64, DecodeError> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = buf.try_get_u8().map_err(short)?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err(DecodeError::Invalid("a number with too many bytes"))
}

/// The tag of a message, its probe number, and the third node that it is about.
fn parts(message: &Message<Peer>) -> (u8, Option<u8>, Option<Peer>) {
    match *message {
        Message::Ping(number) => (0, Some(number), None),
        Message::Ack(number) => (1, Some(number), None),
        Message::PingReq { target, probe_number } => (2, Some(probe_number), Some(target)),
        Message::IndirectPing { origin, probe_number } => (3, Some(probe_number), Some(origin)),
        Message::IndirectAck { target, probe_number } => (4, Some(probe_number), Some(target)),
        Message::ForwardedAck { origin, probe_number } => (5, Some(probe_number), Some(origin)),
        Message::Announce => (6, None, None),
        Message::Feed => (7, None, None),
        Message::Gossip => (8, None, None),
        Message::Broadcast => (9, None, None),
        Message::TurnUndead => (10, None, None),
    }
}

fn message(buf: &mut impl Buf) -> Result<Message<Peer>, DecodeError> {
    let tag = buf.try_get_u8().map_err(short)?;
    Ok(match tag {
        0..=5 => {
            let probe_number = buf.try_get_u8().map_err(short)?;
            match tag {
                0 => Message::Ping(probe_number),
                1 => Message::Ack(probe_number),
                2 => Message::PingReq { target: peer(buf)?, probe_number },
                3 => Message::IndirectPing { origin: peer(buf)?, probe_number },
                4 => Message::IndirectAck { target: peer(buf)?, probe_number },
                _ => Message::ForwardedAck { origin: peer(buf)?, probe_number },
            }
        }
        6 => Message::Announce,
        7 => Message::Feed,
        8 => Message::Gossip,
        9 => Message::Broadcast,
        10 => Message::TurnUndead,
        other => return Err(DecodeError::UnknownTag("gossip message", other.into())),
    })
}

impl Codec<Peer> for PeerCodec {
    type Error = DecodeError;

    fn encode_header(
        &mut self,
        header: &Header<Peer>,
        mut buf: impl BufMut,
    ) -> Result<(), DecodeError> {
        no_space(&buf, 3 * PEER_BYTES_MAX + 4)?;
        put_peer(&mut buf, header.src);
        buf.put_u16_le(header.src_incarnation);
        put_peer(&mut buf, header.dst);
        let (tag, number, third) = parts(&header.message);
        buf.put_u8(tag);
        number.into_iter().for_each(|number| buf.put_u8(number));
        third.into_iter().for_each(|third| put_peer(&mut buf, third));
        Ok(())
    }

    fn decode_header(&mut self, mut buf: impl Buf) -> Result<Header<Peer>, DecodeError> {
        let src = peer(&mut buf)?;
        let src_incarnation = buf.try_get_u16_le().map_err(short)?;
        let dst = peer(&mut buf)?;
        Ok(Header { src, src_incarnation, dst, message: message(&mut buf)? })
    }

    fn encode_member(
        &mut self,
        member: &Member<Peer>,
        mut buf: impl BufMut,
    ) -> Result<(), DecodeError> {
        no_space(&buf, PEER_BYTES_MAX + 3)?;
        put_peer(&mut buf, *member.id());
        buf.put_u16_le(member.incarnation());
        buf.put_u8(match member.state() {
            State::Alive => 0,
            State::Suspect => 1,
            State::Down => 2,
        });
        Ok(())
    }

    fn decode_member(&mut self, mut buf: impl Buf) -> Result<Member<Peer>, DecodeError> {
        let id = peer(&mut buf)?;
        let incarnation = buf.try_get_u16_le().map_err(short)?;
        let state = match buf.try_get_u8().map_err(short)? {
            0 => State::Alive,
            1 => State::Suspect,
            2 => State::Down,
            other => return Err(DecodeError::UnknownTag("state of a node", other.into())),
        };
        Ok(Member::new(id, incarnation, state))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    prop_compose! {
        fn any_peer()(node: u64, life: u64) -> Peer {
            Peer { node, life }
        }
    }

    fn any_message() -> impl Strategy<Value = Message<Peer>> {
        (0u8..11, any::<u8>(), any_peer()).prop_map(|(tag, number, third)| {
            let mut bytes = vec![tag, number];
            put_peer(&mut bytes, third);
            message(&mut bytes.as_slice()).unwrap()
        })
    }

    proptest! {
        #[test]
        fn a_header_survives_a_round_trip(
            src in any_peer(), dst in any_peer(), src_incarnation: u16, message in any_message()
        ) {
            let header = Header { src, src_incarnation, dst, message };
            let mut bytes = Vec::new();
            PeerCodec.encode_header(&header, &mut bytes).unwrap();
            prop_assert_eq!(PeerCodec.decode_header(bytes.as_slice()), Ok(header));
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            let _ = PeerCodec.decode_header(bytes.as_slice());
            let _ = PeerCodec.decode_member(bytes.as_slice());
        }
    }
}
