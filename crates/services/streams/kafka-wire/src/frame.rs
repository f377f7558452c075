//! Frames: a length, a header and a message.

use std::fmt;

use bytes::Bytes;

use crate::field::Field;
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;
use crate::{ApiKey, ErrorCode, Request, Response, Unsupported};

/// The longest frame that a peer should accept, as Kafka's `socket.request.max.bytes`.
pub const MAX_FRAME_BYTES: usize = 100 << 20;

/// The most elements in all arrays of a request. One byte of input can become an element of about
/// 100 bytes, so the frame's length is no useful bound. A request that names each of 100,000
/// partitions in a topic of its own still fits.
pub const MAX_REQUEST_ELEMENTS: usize = 250_000;

/// The same for a response, where Metadata has up to 7 elements for each partition.
const MAX_RESPONSE_ELEMENTS: usize = 8 * MAX_REQUEST_ELEMENTS;

/// What precedes the body of a request, and decides the form of its response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestHeader {
    /// The call.
    pub api: ApiKey,
    /// The version of the request and of its response.
    pub version: i16,
    /// The client's number of the request, which the response repeats.
    pub correlation_id: i32,
    /// The name that the client gave itself.
    pub client_id: Option<String>,
}

/// A frame that is no request of an offered call and version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadRequest {
    /// The name that the client gave itself, if the frame has one.
    pub client_id: Option<String>,
    /// What is wrong.
    pub problem: Problem,
}

/// What is wrong with a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    /// The frame does not begin with a header.
    NoHeader,
    /// The call is not offered, or not in this version.
    Unsupported(Unsupported),
    /// The body does not fit its call and version.
    Malformed(ApiKey, i16, Malformed),
}

impl BadRequest {
    /// Whether there is a [response](Self::response).
    #[must_use]
    pub fn has_response(&self) -> bool {
        matches!(&self.problem, Problem::Unsupported(request) if request.has_response())
    }

    /// The frame to respond with; `None` if the server must close the connection.
    #[must_use]
    pub fn response(&self) -> Option<Vec<Bytes>> {
        match &self.problem {
            Problem::Unsupported(request) => request.response(),
            Problem::NoHeader | Problem::Malformed(..) => None,
        }
    }
}

impl fmt::Display for BadRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.problem {
            Problem::NoHeader => f.write_str("the frame is no request of Kafka's protocol"),
            Problem::Unsupported(request) => request.fmt(f),
            Problem::Malformed(api, version, why) => {
                write!(f, "a {} request of version {version} is invalid: {why}", api.name())
            }
        }
    }
}

impl std::error::Error for BadRequest {}

/// Reads a request from a frame without its length. `Bytes` fields share the frame's memory.
///
/// Ignores bytes after the message, as Kafka does: some clients send them.
///
/// # Errors
/// If the frame is no request of an offered call and version.
pub fn decode_request(frame: Bytes) -> Result<(RequestHeader, Request), BadRequest> {
    let mut reader = Reader::new(frame, MAX_REQUEST_ELEMENTS);
    let Ok((key, version, correlation_id, client_id)) = read_header(&mut reader) else {
        return Err(BadRequest { client_id: None, problem: Problem::NoHeader });
    };
    let Some(api) = ApiKey::from_code(key).filter(|api| api.versions().contains(&version)) else {
        let request = Unsupported { key, version, correlation_id, rest: reader.into_rest() };
        return Err(BadRequest { client_id, problem: Problem::Unsupported(request) });
    };
    reader.version = version;
    reader.flexible = api.is_flexible(version);
    match reader.skip_tagged_fields().and_then(|()| Request::read(api, &mut reader)) {
        Ok(body) => Ok((RequestHeader { api, version, correlation_id, client_id }, body)),
        Err(why) => Err(BadRequest { client_id, problem: Problem::Malformed(api, version, why) }),
    }
}

fn read_header(reader: &mut Reader) -> Result<(i16, i16, i32, Option<String>), Malformed> {
    let (key, version, correlation) = (i16::read(reader)?, i16::read(reader)?, i32::read(reader)?);
    let client_id = reader.string()?.map(|name| String::from_utf8_lossy(&name).into_owned());
    Ok((key, version, correlation, client_id))
}

/// Writes a request as the parts of a frame, with its length. Large `Bytes` are not copied.
///
/// # Panics
/// If the header names another call than the request.
#[must_use]
pub fn encode_request(header: &RequestHeader, request: &Request) -> Vec<Bytes> {
    assert_eq!(header.api, request.api());
    let mut writer = Writer::new(header.version);
    header.api.code().write(&mut writer);
    header.version.write(&mut writer);
    header.correlation_id.write(&mut writer);
    // The client id is an ordinary string in flexible versions, too.
    header.client_id.write(&mut writer);
    writer.flexible = header.api.is_flexible(header.version);
    writer.no_tagged_fields();
    request.write(&mut writer);
    writer.finish()
}

/// Writes the response to a request as the parts of a frame, with its length. Large `Bytes` are
/// not copied.
///
/// # Panics
/// If the header names another call than the response.
#[must_use]
pub fn encode_response(header: &RequestHeader, response: &Response) -> Vec<Bytes> {
    assert_eq!(header.api, response.api());
    let mut writer = Writer::new(header.version);
    header.correlation_id.write(&mut writer);
    writer.flexible = header.api.is_flexible(header.version);
    // A client reads the header of ApiVersions before it knows the broker's versions.
    if header.api != ApiKey::ApiVersions {
        writer.no_tagged_fields();
    }
    response.write(&mut writer);
    writer.finish()
}

/// Reads the response to a request from a frame without its length.
///
/// # Errors
/// If the frame is no response to that request.
pub fn decode_response(header: &RequestHeader, frame: Bytes) -> Result<Response, Malformed> {
    let unsupported = ErrorCode::UNSUPPORTED_VERSION.0.to_be_bytes();
    let is_version_0 = header.api == ApiKey::ApiVersions && frame.get(4..6) == Some(&unsupported);
    let mut reader = Reader::new(frame, MAX_RESPONSE_ELEMENTS);
    if i32::read(&mut reader)? != header.correlation_id {
        return Err(Malformed::Correlation);
    }
    reader.version = if is_version_0 { 0 } else { header.version };
    reader.flexible = header.api.is_flexible(reader.version);
    if header.api != ApiKey::ApiVersions {
        reader.skip_tagged_fields()?;
    }
    Response::read(header.api, &mut reader)
}
