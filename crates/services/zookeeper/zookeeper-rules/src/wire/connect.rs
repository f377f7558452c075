//! The first frame of a connection, and its answer.

use super::field::{Buffer, Field, Malformed};
use bytes::{Bytes, BytesMut};

/// What a client asks for when it connects.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ConnectRequest {
    /// Always 0.
    pub protocol: i32,
    /// The newest transaction that the client has seen.
    pub last_zxid: i64,
    /// The session timeout that it wants, in milliseconds.
    pub timeout_ms: i32,
    /// The session; 0 for a new one.
    pub session: i64,
    /// The password of the session.
    pub password: Buffer,
    /// Whether a server without a quorum will do. Old clients do not send this field.
    pub read_only: Option<bool>,
}

/// What the client gets.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ConnectResponse {
    /// Always 0.
    pub protocol: i32,
    /// The session timeout in milliseconds; 0 if the session has expired.
    pub timeout_ms: i32,
    /// The session; 0 if it has expired.
    pub session: i64,
    /// The password of the session.
    pub password: Buffer,
    /// Whether the server has no quorum. Only for clients that sent the field.
    pub read_only: Option<bool>,
}

impl Field for ConnectRequest {
    fn read(input: &mut Bytes) -> Result<Self, Malformed> {
        Ok(Self {
            protocol: Field::read(input)?,
            last_zxid: Field::read(input)?,
            timeout_ms: Field::read(input)?,
            session: Field::read(input)?,
            password: Field::read(input)?,
            read_only: read_last(input)?,
        })
    }

    fn write(&self, out: &mut BytesMut) {
        self.protocol.write(out);
        self.last_zxid.write(out);
        self.timeout_ms.write(out);
        self.session.write(out);
        self.password.write(out);
        self.read_only.iter().for_each(|flag| flag.write(out));
    }
}

impl Field for ConnectResponse {
    fn read(input: &mut Bytes) -> Result<Self, Malformed> {
        Ok(Self {
            protocol: Field::read(input)?,
            timeout_ms: Field::read(input)?,
            session: Field::read(input)?,
            password: Field::read(input)?,
            read_only: read_last(input)?,
        })
    }

    fn write(&self, out: &mut BytesMut) {
        self.protocol.write(out);
        self.timeout_ms.write(out);
        self.session.write(out);
        self.password.write(out);
        self.read_only.iter().for_each(|flag| flag.write(out));
    }
}

/// A field that old programs omit.
fn read_last(input: &mut Bytes) -> Result<Option<bool>, Malformed> {
    if input.is_empty() { Ok(None) } else { bool::read(input).map(Some) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_field_may_be_missing() {
        let password = Some(Bytes::from_static(&[7; 16]));
        let response =
            ConnectResponse { timeout_ms: 4000, session: 5, password, ..Default::default() };
        for (read_only, length) in [(None, 36), (Some(false), 37), (Some(true), 37)] {
            let response = ConnectResponse { read_only, ..response.clone() };
            let mut out = BytesMut::new();
            response.write(&mut out);
            assert_eq!(out.len(), length);
            assert_eq!(ConnectResponse::read(&mut out.freeze()), Ok(response));
        }
    }
}
