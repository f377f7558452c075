//! The parsers of this crate without a server, for fuzz targets. Each returns whether it accepts its input.

use crate::aws_chunked::{Decoder, Signing};
use crate::cors::Rules;
use crate::error::Result;
use crate::head::Head;
use crate::hosts::Addressing;
use crate::operations::{parse_completion, parse_deletions, parse_source};
use crate::range::ByteRange;
use crate::route::{COPY_SOURCE, Operation, check_support};
use crate::signature::Signature;
use crate::{checksum, conditions, metadata};
use bytes::Bytes;
use http::request::Parts;
use jiff::Timestamp;

/// Parses the head of a request as of the start of 1970: route, signature, checksums, conditions, metadata and ranges.
#[must_use]
pub fn head(parts: &Parts) -> bool {
    let parse = || -> Result<()> {
        let head = Head::parse(parts, Addressing::Path)?;
        check_support(Operation::of(&head)?, &head)?;
        Signature::of(parts, &head, Timestamp::UNIX_EPOCH)?.and_then(|it| it.verify("secret"));
        checksum::declared(&head)?;
        checksum::of_upload(&head)?;
        conditions::of_target(&head)?;
        metadata::stored(&head)?;
        metadata::overrides(&head)?;
        head.header("range")?
            .and_then(ByteRange::parse)
            .map(|range| range.within(100))
            .transpose()?;
        head.header(COPY_SOURCE)?.map(parse_source).transpose().map(drop)
    };
    parse().is_ok()
}

/// Decodes an `aws-chunked` body that arrives in these pieces, and returns its data. Signatures are parsed, not verified.
#[must_use]
pub fn aws_chunked(pieces: &[&[u8]], is_signed: bool, trailer: Option<&str>) -> Option<Vec<u8>> {
    let signing = if is_signed { Signing::Unverified } else { Signing::Unsigned };
    let (mut decoder, mut data) = (Decoder::new(signing, trailer.map(Into::into)), Vec::new());
    for piece in pieces {
        data.extend(decoder.decode(Bytes::copy_from_slice(piece)).ok()?.concat());
    }
    decoder.finish().ok().map(|_| data)
}

/// Parses the XML of a completion, of deletions, and of CORS rules.
///
/// # Panics
/// If CORS rules differ after they were written and parsed again.
#[must_use]
pub fn xml(bytes: &[u8]) -> bool {
    if let Ok(rules) = Rules::parse(bytes) {
        assert_eq!(Rules::parse(rules.document().with_declaration().as_bytes()), Ok(rules));
        return true;
    }
    parse_completion(bytes).is_ok() || parse_deletions(bytes, "bucket").is_ok()
}
