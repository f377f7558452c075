//! The names and values of checksums in headers and in XML.

use crate::error::{Code, Error, Result, quoted};
use crate::head::Head;
use base64::Engine;
use base64::prelude::BASE64_STANDARD as BASE64;
use synod_files_server::{Algorithm, Checksum, ChecksumType, Object};

const PREFIX: &str = "x-amz-checksum-";
pub(crate) const ALGORITHM: &str = "x-amz-checksum-algorithm";
pub(crate) const TYPE: &str = "x-amz-checksum-type";
const MODE: &str = "x-amz-checksum-mode";

/// How S3 spells an algorithm.
#[derive(Clone, Copy)]
pub(crate) struct Names {
    pub(crate) value: &'static str,
    pub(crate) header: &'static str,
    pub(crate) element: &'static str,
}

pub(crate) fn names(algorithm: Algorithm) -> Names {
    let (value, header, element) = match algorithm {
        Algorithm::Crc32 => ("CRC32", "x-amz-checksum-crc32", "ChecksumCRC32"),
        Algorithm::Crc32c => ("CRC32C", "x-amz-checksum-crc32c", "ChecksumCRC32C"),
        Algorithm::Crc64Nvme => ("CRC64NVME", "x-amz-checksum-crc64nvme", "ChecksumCRC64NVME"),
        Algorithm::Sha1 => ("SHA1", "x-amz-checksum-sha1", "ChecksumSHA1"),
        Algorithm::Sha256 => ("SHA256", "x-amz-checksum-sha256", "ChecksumSHA256"),
    };
    Names { value, header, element }
}

pub(crate) fn type_name(kind: ChecksumType) -> &'static str {
    match kind {
        ChecksumType::FullObject => "FULL_OBJECT",
        ChecksumType::Composite => "COMPOSITE",
    }
}

/// The algorithm that has `text` as the chosen kind of name.
pub(crate) fn algorithm_named(text: &str, kind: fn(Names) -> &'static str) -> Result<Algorithm> {
    let found = Algorithm::ALL.into_iter().find(|it| kind(names(*it)).eq_ignore_ascii_case(text));
    found.ok_or_else(|| {
        Code::InvalidRequest.because(format!(
            "Synod does not support the checksum {}. Use CRC32, CRC32C, CRC64NVME, SHA1 or SHA256.",
            quoted(text)
        ))
    })
}

pub(crate) fn encode(checksum: &Checksum) -> String {
    BASE64.encode(&checksum.value)
}

/// Ignores the number of parts behind a composite checksum.
pub(crate) fn decode(algorithm: Algorithm, text: &str) -> Result<Checksum> {
    let digits = text.split_once('-').map_or(text, |(digits, _)| digits);
    match BASE64.decode(digits) {
        Ok(value) if value.len() == algorithm.bytes() => {
            Ok(Checksum { algorithm, value: value.into() })
        }
        _ => {
            let expected = format!("{} bytes in base64", algorithm.bytes());
            Err(Error {
                code: Code::InvalidRequest,
                ..Error::invalid(names(algorithm).header, text, &expected)
            })
        }
    }
}

/// The checksum in the headers of a request.
pub(crate) fn declared(head: &Head) -> Result<Option<Checksum>> {
    let is_checksum =
        |name: &&str| name.starts_with(PREFIX) && ![ALGORITHM, TYPE, MODE].contains(name);
    let mut headers = head.headers.keys().map(|name| name.as_str()).filter(is_checksum);
    let Some(name) = headers.next() else { return Ok(None) };
    let algorithm = algorithm_named(name, |names| names.header)?;
    if headers.next().is_some() {
        return Err(several());
    }
    head.header(name)?.map(|text| decode(algorithm, text)).transpose()
}

pub(crate) fn several() -> Error {
    Code::InvalidRequest.because("The request has more than one x-amz-checksum- value. Send one.")
}

/// The algorithm that a request chooses by name.
pub(crate) fn chosen(head: &Head) -> Result<Option<Algorithm>> {
    let name = head.header(ALGORITHM)?.or(head.header("x-amz-sdk-checksum-algorithm")?);
    name.map(|name| algorithm_named(name, |names| names.value)).transpose()
}

pub(crate) fn chosen_type(head: &Head) -> Result<Option<ChecksumType>> {
    let parse = |text: &str| {
        let mut kinds = [ChecksumType::FullObject, ChecksumType::Composite].into_iter();
        let kind = kinds.find(|kind| type_name(*kind).eq_ignore_ascii_case(text));
        kind.ok_or_else(|| Error::invalid(TYPE, text, "FULL_OBJECT or COMPOSITE"))
    };
    head.header(TYPE)?.map(parse).transpose()
}

/// The checksum that a new multipart upload gets.
pub(crate) fn of_upload(head: &Head) -> Result<Option<(Algorithm, ChecksumType)>> {
    use ChecksumType::{Composite, FullObject};
    let refuse = |message: &str| Err(Code::InvalidRequest.because(message));
    match (chosen(head)?, chosen_type(head)?) {
        (None, None) => Ok(None),
        (None, Some(_)) => refuse("x-amz-checksum-type needs x-amz-checksum-algorithm."),
        (Some(Algorithm::Crc64Nvme), Some(Composite)) => {
            refuse("CRC64NVME supports only the type FULL_OBJECT.")
        }
        (Some(algorithm), Some(FullObject)) if !algorithm.is_crc() => {
            refuse("SHA1 and SHA256 support only the type COMPOSITE.")
        }
        (Some(Algorithm::Crc64Nvme), None) => Ok(Some((Algorithm::Crc64Nvme, FullObject))),
        (Some(algorithm), kind) => Ok(Some((algorithm, kind.unwrap_or(Composite)))),
    }
}

/// Whether a download asks for the checksum.
pub(crate) fn is_wanted(head: &Head) -> Result<bool> {
    match head.header(MODE)? {
        Some(mode) if !mode.eq_ignore_ascii_case("ENABLED") => {
            Err(Error::invalid(MODE, mode, "ENABLED"))
        }
        mode => Ok(mode.is_some()),
    }
}

/// The checksum of an object as clients see it.
pub(crate) struct Shown {
    pub(crate) names: Names,
    pub(crate) value: String,
    pub(crate) kind: &'static str,
}

impl Shown {
    /// The checksum that the writer chose, or else the CRC-64/NVME that every object has.
    pub(crate) fn of(object: &Object) -> Self {
        let default =
            || (Checksum::of_crc(Algorithm::Crc64Nvme, object.crc64), ChecksumType::FullObject);
        let (checksum, kind) = object.checksum.clone().unwrap_or_else(default);
        let value = match kind {
            ChecksumType::FullObject => encode(&checksum),
            ChecksumType::Composite => format!("{}-{}", encode(&checksum), object.etag.parts),
        };
        Self { names: names(checksum.algorithm), value, kind: type_name(kind) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::head::tests::head;

    #[test]
    fn unknown_malformed_and_several_checksums_are_refused() {
        let crc32 = ("x-amz-checksum-crc32", "DUoRhQ==");
        let parse =
            |headers: &[_]| declared(&head("PUT /b/k", headers)).map_err(|error| error.code);
        assert_eq!(
            parse(&[crc32, (TYPE, "FULL_OBJECT")]),
            Ok(Some(Checksum::of(Algorithm::Crc32, b"hello world")))
        );
        for headers in [
            &[("x-amz-checksum-sha512", "AAAA")][..],
            &[("x-amz-checksum-crc32", "AAAA")],
            &[crc32, ("x-amz-checksum-crc32c", "DUoRhQ==")],
        ] {
            assert_eq!(parse(headers), Err(Code::InvalidRequest), "{headers:?}");
        }
    }

    #[test]
    fn the_type_of_an_upload_fits_its_algorithm() {
        let kind = |headers: &[_]| Some(type_name(of_upload(&head("POST /b/k", headers)).ok()??.1));
        assert_eq!(kind(&[(ALGORITHM, "crc32")]), Some("COMPOSITE"));
        assert_eq!(kind(&[(ALGORITHM, "CRC64NVME")]), Some("FULL_OBJECT"));
        assert_eq!(kind(&[(ALGORITHM, "CRC32C"), (TYPE, "FULL_OBJECT")]), Some("FULL_OBJECT"));
        assert_eq!(kind(&[(ALGORITHM, "SHA256"), (TYPE, "FULL_OBJECT")]), None);
        assert_eq!(kind(&[(ALGORITHM, "XXHASH3")]), None);
    }
}
