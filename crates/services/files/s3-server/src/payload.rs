//! The data of a request: its body without framing, and the length that the client declared for it.
//!
//! # Invariants
//! - `x-amz-content-sha256` determines the framing, never `Content-Encoding`, which some clients leave out.
//! - [`Payload::next`] never returns more than the declared length, and reports the end only at that length.

use crate::aws_chunked::{Decoder, Signing};
use crate::body::RequestBody;
use crate::checksum;
use crate::declared::{Declared, TRAILER};
use crate::encoding::from_hex;
use crate::error::{Code, Error, Result};
use crate::head::Head;
use crate::limits::{INLINE_WORK_BYTES_MAX, XML_BYTES_MAX};
use crate::signature::{CONTENT_SHA256, SignatureChain, UNSIGNED_PAYLOAD};
use bytes::Bytes;
use std::sync::Arc;
use std::thread::available_parallelism;
use synod_files_server::{Algorithm, Hasher};
use tokio::sync::Semaphore;

const DECODED_LENGTH: &str = "x-amz-decoded-content-length";

/// The turns on blocking threads, one for each core. More threads would finish no sooner, and each may hold the tree of a large XML document.
pub(crate) struct Workers(Arc<Semaphore>);

impl Workers {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Semaphore::new(available_parallelism().map_or(1, usize::from))))
    }

    /// Runs work whose time grows with `bytes`, on a blocking thread if it would delay other requests.
    async fn compute<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        if bytes <= INLINE_WORK_BYTES_MAX {
            return Ok(work());
        }
        let turn = Arc::clone(&self.0).acquire_owned().await.expect("it is never closed");
        let work = move || {
            let _turn = turn;
            work()
        };
        tokio::task::spawn_blocking(work).await.map_err(|error| {
            Code::InternalError.because(format!("Cannot process the body: {error}."))
        })
    }
}

/// Reads and verifies the data of one request.
pub(crate) struct Payload<'a> {
    body: &'a mut RequestBody,
    workers: &'a Workers,
    decoder: Option<Decoder>,
    decoded: std::vec::IntoIter<Bytes>,
    length: Option<u64>,
    received_bytes: u64,
    pub(crate) declared: Declared,
}

impl<'a> Payload<'a> {
    /// Checks the headers that describe the body. `chain` is `None` unless the head's signature was verified.
    pub(crate) fn new(
        head: &Head,
        body: &'a mut RequestBody,
        chain: Option<SignatureChain>,
        workers: &'a Workers,
    ) -> Result<Self> {
        let declared = Declared::of(head)?;
        let format = head.header(CONTENT_SHA256)?.unwrap_or(UNSIGNED_PAYLOAD);
        let decoder = decoder(format, declared.trailer, chain)?;
        Ok(Self {
            body,
            workers,
            length: length(head, decoder.is_some())?,
            decoder,
            decoded: Vec::new().into_iter(),
            received_bytes: 0,
            declared,
        })
    }

    /// The size of an object or part, which must be declared.
    pub(crate) fn length(&self) -> Result<u64> {
        self.length.ok_or_else(|| {
            Code::MissingContentLength.because(format!(
                "The size of the body is unknown. Send Content-Length without Transfer-Encoding, or {DECODED_LENGTH}."
            ))
        })
    }

    /// The next data; `None` once all of it has arrived.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            if let Some(data) = self.decoded.next() {
                self.received_bytes += data.len() as u64;
                if let Some(length) = self.length.filter(|length| self.received_bytes > *length) {
                    return Err(Code::IncompleteBody
                        .because(format!("The body has more than the declared {length} bytes.")));
                }
                return Ok(Some(data));
            }
            match self.body.next().await? {
                Some(bytes) => self.decoded = self.decode(bytes).await?.into_iter(),
                None => return self.end().map(|()| None),
            }
        }
    }

    /// Reads, verifies and parses a body of XML or JSON.
    pub(crate) async fn document<T: Send + 'static>(
        mut self,
        parse: impl FnOnce(&[u8]) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let too_large = || {
            Code::MaxMessageLengthExceeded
                .because(format!("The XML has more than {XML_BYTES_MAX} bytes."))
        };
        if self.length.is_some_and(|length| length > XML_BYTES_MAX as u64) {
            return Err(too_large());
        }
        let mut bytes = Vec::new();
        while let Some(data) = self.next().await? {
            if bytes.len() + data.len() > XML_BYTES_MAX {
                return Err(too_large());
            }
            bytes.extend_from_slice(&data);
        }
        let mut hasher = Hasher::new(self.declared.algorithms());
        let (digests, parsed) = self
            .workers
            .compute(bytes.len(), move || {
                hasher.update(&bytes);
                (hasher.finish(), parse(&bytes))
            })
            .await?;
        self.declared.verify(&digests).and(parsed)
    }

    async fn decode(&mut self, bytes: Bytes) -> Result<Vec<Bytes>> {
        let Some(mut decoder) = self.decoder.take() else { return Ok(vec![bytes]) };
        let hashed_bytes = if decoder.hashes() { bytes.len() } else { 0 };
        let (data, decoder) =
            self.workers.compute(hashed_bytes, move || (decoder.decode(bytes), decoder)).await?;
        self.decoder = Some(decoder);
        data
    }

    fn end(&mut self) -> Result<()> {
        let value = self.decoder.take().map(Decoder::finish).transpose()?.flatten();
        if let Some((algorithm, value)) = self.declared.trailer.zip(value) {
            self.declared.checksum = Some(checksum::decode(algorithm, &value)?);
        }
        match self.length {
            Some(length) if length != self.received_bytes => {
                Err(Code::IncompleteBody.because(format!(
                    "The body has only {} of the declared {length} bytes.",
                    self.received_bytes
                )))
            }
            _ => Ok(()),
        }
    }
}

fn decoder(
    format: &str,
    trailer: Option<Algorithm>,
    chain: Option<SignatureChain>,
) -> Result<Option<Decoder>> {
    let signed = || chain.map_or(Signing::Unverified, |chain| Signing::Verified(Box::new(chain)));
    let signing = match format {
        "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" | "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER" => {
            Some(signed())
        }
        "STREAMING-UNSIGNED-PAYLOAD-TRAILER" => Some(Signing::Unsigned),
        _ if format == UNSIGNED_PAYLOAD || from_hex::<32>(format).is_some() => None,
        _ => {
            let expected = "a SHA-256 in hexadecimal, UNSIGNED-PAYLOAD, STREAMING-UNSIGNED-PAYLOAD-TRAILER, or \
                            STREAMING-AWS4-HMAC-SHA256-PAYLOAD with or without -TRAILER";
            return Err(Error::invalid(CONTENT_SHA256, format, expected));
        }
    };
    if format.ends_with("-TRAILER") != trailer.is_some() {
        let message = format!(
            "{TRAILER} must name a checksum if, and only if, {CONTENT_SHA256} ends with -TRAILER."
        );
        return Err(Code::InvalidRequest.because(message));
    }
    let trailer = trailer.map(|algorithm| checksum::names(algorithm).header.into());
    Ok(signing.map(|signing| Decoder::new(signing, trailer)))
}

fn length(head: &Head, is_framed: bool) -> Result<Option<u64>> {
    let (decoded, plain) =
        (head.number_header(DECODED_LENGTH)?, head.number_header("content-length")?);
    // A client that frames its body without saying so would otherwise store the framing.
    if !is_framed && decoded.is_some() && decoded != plain {
        let message = format!(
            "{DECODED_LENGTH} differs from Content-Length, but {CONTENT_SHA256} names no STREAMING format."
        );
        return Err(Code::InvalidRequest.because(message));
    }
    Ok(if is_framed { decoded } else { plain })
}
