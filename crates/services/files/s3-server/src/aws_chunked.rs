//! Decodes bodies in the `aws-chunked` framing: chunks with their sizes, optionally signed, and optionally a trailer.
//!
//! # Invariants
//! - Data is passed on as it arrives, since a chunk may be as large as the object. So only [`Decoder::finish`] tells that the
//!   data was complete and authentic.
//! - The decoder buffers at most one chunk header or the trailer.

#[cfg(test)]
mod tests;

use crate::encoding::from_hex;
use crate::error::{Code, Error, Result};
use crate::limits::{CHUNK_HEADER_BYTES_MAX, TRAILER_BYTES_MAX};
use crate::signature::SignatureChain;
use bytes::Bytes;
use ring::digest::{Context, SHA256};

/// Whether chunks have signatures.
#[derive(Debug)]
pub(crate) enum Signing {
    Unsigned,
    /// They have, but the secret is unknown: authentication is disabled.
    Unverified,
    Verified(Box<SignatureChain>),
}

#[derive(Clone, Copy, Debug)]
enum State {
    Header,
    Data {
        remaining_bytes: u64,
    },
    /// The line break after a chunk's data.
    DataEnd,
    Trailer,
}

/// The decoder of one body.
pub(crate) struct Decoder {
    signing: Signing,
    /// The name of the trailer that the request announced, in lower case.
    trailer: Option<String>,
    state: State,
    buffer: Vec<u8>,
    /// The hash of the current chunk so far and its signature, if they are to be verified.
    chunk: Option<(Context, [u8; 32])>,
}

impl Decoder {
    pub(crate) fn new(signing: Signing, trailer: Option<String>) -> Self {
        Self { signing, trailer, state: State::Header, buffer: Vec::new(), chunk: None }
    }

    /// Whether decoding computes SHA-256 of the data.
    pub(crate) fn hashes(&self) -> bool {
        matches!(self.signing, Signing::Verified(_))
    }

    /// Returns the data within the next bytes of the body, without copying it.
    pub(crate) fn decode(&mut self, mut input: Bytes) -> Result<Vec<Bytes>> {
        let mut data = Vec::new();
        while !input.is_empty() {
            match self.state {
                State::Data { remaining_bytes } => {
                    data.push(self.take_data(&mut input, remaining_bytes))
                }
                State::Header | State::DataEnd => self.take_line(&mut input)?,
                State::Trailer => self.append(&std::mem::take(&mut input), TRAILER_BYTES_MAX)?,
            }
        }
        Ok(data)
    }

    /// Checks the end of the body, and returns the value of its trailer.
    pub(crate) fn finish(mut self) -> Result<Option<String>> {
        if !matches!(self.state, State::Trailer) || !self.buffer.ends_with(b"\r\n") {
            return Err(
                Code::IncompleteBody.because("The body ended before the end of its last chunk.")
            );
        }
        let rest = String::from_utf8_lossy(&self.buffer);
        // Clients differ in line ends and empty lines here.
        let mut lines = rest.lines().filter(|line| !line.is_empty());
        let mut value = None;
        if let Some(name) = &self.trailer {
            let text = trailer_value(lines.next(), name)?;
            if !matches!(self.signing, Signing::Unsigned) {
                let signature = signature(trailer_value(lines.next(), "x-amz-trailer-signature")?)?;
                if let Signing::Verified(chain) = &mut self.signing {
                    chain.verify_trailer(&format!("{name}:{text}\n"), signature)?;
                }
            }
            value = Some(text.to_owned());
        }
        match lines.next() {
            Some(_) => Err(malformed("bytes follow its last chunk")),
            None => Ok(value),
        }
    }

    fn take_data(&mut self, input: &mut Bytes, remaining_bytes: u64) -> Bytes {
        let data =
            input.split_to(input.len().min(remaining_bytes.try_into().unwrap_or(usize::MAX)));
        if let Some((hash, _)) = &mut self.chunk {
            hash.update(&data);
        }
        self.state = match remaining_bytes - data.len() as u64 {
            0 => State::DataEnd,
            remaining_bytes => State::Data { remaining_bytes },
        };
        data
    }

    fn take_line(&mut self, input: &mut Bytes) -> Result<()> {
        let end = input.iter().position(|byte| *byte == b'\n');
        self.append(
            &input.split_to(end.map_or(input.len(), |end| end + 1)),
            CHUNK_HEADER_BYTES_MAX,
        )?;
        if end.is_none() {
            return Ok(());
        }
        let line = std::mem::take(&mut self.buffer);
        match (self.state, str::from_utf8(&line).ok().and_then(|line| line.strip_suffix("\r\n"))) {
            (State::Header, Some(header)) => self.begin_chunk(header),
            (State::DataEnd, Some("")) => self.end_chunk(State::Header),
            _ => Err(malformed("a chunk does not have the size that precedes it")),
        }
    }

    fn append(&mut self, bytes: &[u8], bytes_max: usize) -> Result<()> {
        if self.buffer.len() + bytes.len() > bytes_max {
            return Err(malformed("a chunk header or the trailer is too long"));
        }
        self.buffer.extend_from_slice(bytes);
        Ok(())
    }

    fn begin_chunk(&mut self, header: &str) -> Result<()> {
        let size = if matches!(self.signing, Signing::Unsigned) {
            header
        } else {
            let (size, text) = header
                .split_once(";chunk-signature=")
                .ok_or_else(|| malformed("a chunk has no signature"))?;
            let signature = signature(text)?;
            self.chunk = self.hashes().then(|| (Context::new(&SHA256), signature));
            size
        };
        match u64::from_str_radix(size, 16).ok().filter(|_| !size.starts_with('+')) {
            None => Err(malformed("the size of a chunk is not a hexadecimal number")),
            Some(0) => self.end_chunk(State::Trailer),
            Some(remaining_bytes) => {
                self.state = State::Data { remaining_bytes };
                Ok(())
            }
        }
    }

    fn end_chunk(&mut self, next: State) -> Result<()> {
        self.state = next;
        match (&mut self.signing, self.chunk.take()) {
            (Signing::Verified(chain), Some((hash, signature))) => {
                chain.verify_chunk(&hash.finish(), signature)
            }
            _ => Ok(()),
        }
    }
}

fn signature(text: &str) -> Result<[u8; 32]> {
    from_hex(text).ok_or_else(|| malformed("a signature does not have 64 hexadecimal digits"))
}

fn trailer_value<'a>(line: Option<&'a str>, name: &str) -> Result<&'a str> {
    match line.and_then(|line| line.split_once(':')) {
        Some((found, value)) if found.eq_ignore_ascii_case(name) => {
            Ok(value.trim_matches([' ', '\t']))
        }
        _ => Err(Code::MalformedTrailerError
            .because(format!("The trailer {name} is missing after the last chunk."))),
    }
}

fn malformed(reason: &str) -> Error {
    Code::InvalidRequest.because(format!("The body is not valid aws-chunked: {reason}."))
}
