//! Responds to a request whose call or version is not offered.
//!
//! Kafka's protocol has no general error response, so Kafka closes the connection, and a client that has not asked for the
//! offered versions reports a broken pipe. Here it gets `UNSUPPORTED_VERSION` in the form that it expects. Many responses have
//! their codes only in the elements of an array, and clients take an empty array for a success. So such an array repeats the
//! topics, partitions or groups of the request, or else has one element without a name.

mod layouts;

use std::fmt;

use bytes::Bytes;

use crate::api_versions::ApiVersionsResponse;
use crate::field::Field;
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;
use crate::{ApiKey, ErrorCode, RequestHeader, encode_response};
use layouts::{LAYOUTS, Layout, Part};

/// The most elements of a request that its response repeats. With a text in each, they take about 2 MiB.
const REPEATED_ELEMENTS_MAX: usize = 10_000;

/// A request whose call or version is not offered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsupported {
    /// The number of the call.
    pub key: i16,
    /// The version of the request.
    pub version: i16,
    pub(crate) correlation_id: i32,
    /// What follows the client's id.
    pub(crate) rest: Bytes,
}

/// What the response repeats of a request, or of an element in it.
#[derive(Default)]
struct Repeated {
    keys: Vec<Option<Bytes>>,
    elements: Vec<Repeated>,
    /// Whether the request is a `Produce` with `acks=0`.
    expects_no_response: bool,
}

impl Unsupported {
    /// Kafka's name of the call, if this crate knows it.
    #[must_use]
    pub fn name(&self) -> Option<&'static str> {
        let other =
            || LAYOUTS.iter().find(|layout| layout.key == self.key).map(|layout| layout.name);
        ApiKey::from_code(self.key).map(ApiKey::name).or_else(other)
    }

    /// The frame with the error; `None` if the client reads no response, and so learns of an error only by a closed connection.
    ///
    /// For a call or version that this crate does not know, the code is all that follows the correlation id.
    #[must_use]
    pub fn response(&self) -> Option<Vec<Bytes>> {
        if self.key == ApiKey::ApiVersions.code() {
            return Some(self.versions_to_retry_with());
        }
        let mut writer = Writer::new(self.version);
        self.correlation_id.write(&mut writer);
        let Some(layout) = self.layout() else {
            ErrorCode::UNSUPPORTED_VERSION.write(&mut writer);
            return Some(writer.finish());
        };
        let repeated = self.read(layout);
        if repeated.expects_no_response {
            return None;
        }
        writer.flexible = layout.is_flexible;
        writer.no_tagged_fields();
        repeated.write(layout.response, &self.to_string(), &mut writer);
        Some(writer.finish())
    }

    pub(crate) fn has_response(&self) -> bool {
        self.layout().is_none_or(|layout| !self.read(layout).expects_no_response)
    }

    fn layout(&self) -> Option<&'static Layout> {
        LAYOUTS
            .iter()
            .find(|layout| layout.key == self.key && layout.versions.contains(&self.version))
    }

    /// This response has version 0, which every client reads.
    fn versions_to_retry_with(&self) -> Vec<Bytes> {
        let (api, correlation_id) = (ApiKey::ApiVersions, self.correlation_id);
        let header = RequestHeader { api, version: 0, correlation_id, client_id: None };
        let response = ApiVersionsResponse {
            error_code: ErrorCode::UNSUPPORTED_VERSION,
            api_keys: vec![api.into()],
            throttle_time_ms: 0,
        };
        encode_response(&header, &response.into())
    }

    fn read(&self, layout: &Layout) -> Repeated {
        let mut reader = Reader::new(self.rest.clone(), REPEATED_ELEMENTS_MAX);
        reader.flexible = layout.is_flexible;
        let mut repeated = Repeated::default();
        let read =
            reader.skip_tagged_fields().and_then(|()| repeated.read(layout.request, &mut reader));
        if read.is_err() {
            repeated.elements.clear();
        }
        repeated
    }
}

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, version, .. } = self;
        if let Some(api) = ApiKey::from_code(*key) {
            let (name, (min, max)) = (api.name(), api.versions().into_inner());
            return write!(
                f,
                "Synod does not support version {version} of {name}, only {min} to {max}: let the client ask for the \
                 versions, or configure it for Kafka 3.2"
            );
        }
        let Some(name) = self.name() else {
            return write!(f, "Synod does not support the call with API key {key}");
        };
        let advice = match name {
            "ElectLeaders" => ": it places leaders itself",
            "DescribeClientQuotas" | "AlterClientQuotas" => {
                ": it has limits of users instead; see `synod user --help`"
            }
            "DescribeUserScramCredentials" | "AlterUserScramCredentials" => {
                ": see `synod user --help`"
            }
            _ => "",
        };
        write!(f, "Synod does not support {name}{advice}")
    }
}

impl Repeated {
    fn read(&mut self, parts: &[Part], reader: &mut Reader) -> Result<(), Malformed> {
        parts.iter().try_for_each(|part| self.read_part(part, reader))
    }

    fn read_part(&mut self, part: &Part, reader: &mut Reader) -> Result<(), Malformed> {
        match part {
            Part::Number(bytes) | Part::Zero(bytes) => _ = reader.take(*bytes)?,
            Part::Key(bytes) => self.keys.push(Some(reader.take(*bytes)?)),
            Part::Name => self.keys.push(reader.string()?),
            Part::Text | Part::Reason => _ = reader.string()?,
            Part::Empty => _ = Bytes::read(reader)?,
            Part::Code => _ = ErrorCode::read(reader)?,
            Part::Acks => self.expects_no_response = i16::read(reader)? == 0,
            Part::Ignored(part) => Self::default().read_part(part, reader)?,
            Part::Each(parts) => self.read_elements(reader, |element, reader| {
                element.read(parts, reader)?;
                reader.skip_tagged_fields()
            })?,
            Part::Values(part) => {
                self.read_elements(reader, |element, reader| element.read_part(part, reader))?
            }
        }
        Ok(())
    }

    fn read_elements(
        &mut self,
        reader: &mut Reader,
        read: impl Fn(&mut Self, &mut Reader) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        let count = reader.length()?.unwrap_or(0);
        reader.count_elements(count)?;
        for _ in 0..count {
            let mut element = Self::default();
            read(&mut element, reader)?;
            self.elements.push(element);
        }
        Ok(())
    }

    fn write(&self, parts: &[Part], reason: &str, writer: &mut Writer) {
        let mut keys = self.keys.iter();
        for part in parts {
            match part {
                Part::Number(bytes) => writer.put(&[0xff; 8][..*bytes]),
                Part::Zero(bytes) => writer.put(&[0; 16][..*bytes]),
                Part::Key(bytes) => {
                    let key = keys.next().and_then(Option::as_deref);
                    writer.put(key.unwrap_or(&[0; 16][..*bytes]));
                }
                Part::Name => {
                    let name = keys.next().map_or(Some(&[][..]), Option::as_deref);
                    writer.string(name.map(String::from_utf8_lossy).as_deref());
                }
                Part::Text => writer.string(Some("")),
                Part::Reason => writer.string(Some(reason)),
                Part::Empty => writer.length(Some(0)),
                Part::Code => ErrorCode::UNSUPPORTED_VERSION.write(writer),
                Part::Each(parts) => {
                    let nameless = [Self::default()];
                    let elements =
                        if self.elements.is_empty() { &nameless[..] } else { &self.elements };
                    writer.length(Some(elements.len()));
                    for element in elements {
                        element.write(parts, reason, writer);
                    }
                }
                Part::Acks | Part::Ignored(_) | Part::Values(_) => {
                    unreachable!("only requests have this part")
                }
            }
        }
        writer.no_tagged_fields();
    }
}
