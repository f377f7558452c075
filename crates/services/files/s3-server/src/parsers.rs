//! The parsers of this crate without a server, for fuzz targets. Each returns whether it accepts its input.

use crate::aws_chunked::{Decoder, Signing};
use crate::cors::Rules;
use crate::error::Result;
use crate::form::check_policy;
use crate::head::Head;
use crate::hosts::Addressing;
use crate::operations::{
    parse_acl, parse_block, parse_completion, parse_configuration, parse_deletions,
    parse_encryption, parse_source, parse_versioning,
};
use crate::range::ByteRange;
use crate::route::{COPY_SOURCE, Operation, check_support};
use crate::signature::{PlainSignature, Signature};
use crate::{checksum, lifecycle, metadata, properties};
use base64::Engine;
use base64::prelude::BASE64_STANDARD as BASE64;
use bytes::Bytes;
use http::request::Parts;
use jiff::Timestamp;
use synod_files_server::Policy;

/// Parses the head of a request as of the start of 1970: route, signature, checksums, conditions, metadata and ranges.
#[must_use]
pub fn head(parts: &Parts) -> bool {
    let parse = || -> Result<()> {
        let head = Head::parse(parts, Addressing::Path)?;
        check_support(Operation::of(&head)?, &head)?;
        Signature::of(parts, &head, Timestamp::UNIX_EPOCH)?.and_then(|it| it.verify("secret"));
        checksum::declared(&head)?;
        checksum::of_upload(&head)?;
        PlainSignature::of_url(parts, &head, Timestamp::UNIX_EPOCH)?.map(|it| it.verify("secret"));
        properties::put_options(&head)?;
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

/// Parses the XML of a completion, of deletions, and of settings.
///
/// # Panics
/// If CORS or lifecycle rules differ after they were written and parsed again.
#[must_use]
pub fn xml(bytes: &[u8]) -> bool {
    if let Ok(rules) = Rules::parse(bytes) {
        assert_eq!(Rules::parse(rules.document().with_declaration().as_bytes()), Ok(rules));
        return true;
    }
    if let Ok(rules) = lifecycle::parse(bytes) {
        assert_eq!(
            lifecycle::parse(lifecycle::document(&rules).with_declaration().as_bytes()),
            Ok(rules)
        );
        return true;
    }
    let is_setting = [parse_configuration, parse_encryption, parse_versioning]
        .iter()
        .any(|parse| parse(bytes).is_ok());
    is_setting
        || parse_acl(bytes).is_ok()
        || parse_block(bytes).is_ok()
        || properties::parse_tagging(bytes, usize::MAX).is_ok()
        || parse_completion(bytes).is_ok()
        || parse_deletions(bytes, "bucket").is_ok()
}

/// Parses the policy of the bucket `bucket`, and that of a form for it, as of the start of 1970.
#[must_use]
pub fn policy(bytes: &[u8]) -> bool {
    let fields =
        [("policy".to_owned(), BASE64.encode(bytes)), ("key".to_owned(), "a/b".to_owned())].into();
    Policy::parse(Bytes::copy_from_slice(bytes), "bucket").is_ok()
        || check_policy(&fields, "bucket", 0).is_ok()
}
