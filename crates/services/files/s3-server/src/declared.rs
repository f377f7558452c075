//! The hashes that a client declares for its data.

use crate::checksum;
use crate::encoding::from_hex;
use crate::error::{Code, Error, Result};
use crate::head::Head;
use crate::signature::CONTENT_SHA256;
use base64::Engine;
use base64::prelude::BASE64_STANDARD as BASE64;
use synod_files_server::{Algorithm, Checksum, Digests};

pub(crate) const TRAILER: &str = "x-amz-trailer";

/// See the module's documentation.
pub(crate) struct Declared {
    md5: Option<[u8; 16]>,
    sha256: Option<[u8; 32]>,
    /// From a header, or from the trailer once it has arrived.
    pub(crate) checksum: Option<Checksum>,
    /// The algorithm of the trailer.
    pub(crate) trailer: Option<Algorithm>,
}

impl Declared {
    pub(crate) fn of(head: &Head) -> Result<Self> {
        checksum::chosen(head)?;
        let checksum = checksum::declared(head)?;
        let trailer =
            head.header(TRAILER)?.map(|name| checksum::algorithm_named(name, |names| names.header));
        let trailer = trailer.transpose()?;
        if checksum.is_some() && trailer.is_some() {
            return Err(checksum::several());
        }
        let (md5, sha256) = (
            head.header("content-md5")?.map(md5).transpose()?,
            head.header(CONTENT_SHA256)?.and_then(from_hex),
        );
        Ok(Self { md5, sha256, checksum, trailer })
    }

    /// The algorithm of the client's `x-amz-checksum-` header or trailer.
    pub(crate) fn algorithm(&self) -> Option<Algorithm> {
        self.checksum.as_ref().map(|checksum| checksum.algorithm).or(self.trailer)
    }

    /// What [`Declared::verify`] needs beside the MD5.
    pub(crate) fn algorithms(&self) -> Vec<Algorithm> {
        self.algorithm().into_iter().chain(self.sha256.map(|_| Algorithm::Sha256)).collect()
    }

    /// Compares the digests of all data with what the client declared.
    pub(crate) fn verify(&self, digests: &Digests) -> Result<()> {
        let mismatch = |code: Code, header: &str| {
            Err(code.because(format!(
                "The body does not match its {header}, so nothing was changed. Send it again."
            )))
        };
        let sha256 = digests.checksum(Algorithm::Sha256).map(|checksum| &checksum.value[..]);
        if self.sha256.is_some_and(|declared| Some(&declared[..]) != sha256) {
            return mismatch(Code::XAmzContentSHA256Mismatch, CONTENT_SHA256);
        }
        if self.md5.is_some_and(|declared| declared != digests.md5) {
            return mismatch(Code::BadDigest, "Content-MD5");
        }
        match self.algorithm() {
            Some(algorithm) if digests.checksum(algorithm) != self.checksum.as_ref() => {
                mismatch(Code::BadDigest, checksum::names(algorithm).header)
            }
            _ => Ok(()),
        }
    }
}

fn md5(text: &str) -> Result<[u8; 16]> {
    let digest = BASE64.decode(text).ok().and_then(|bytes| bytes.try_into().ok());
    digest.ok_or_else(|| Error {
        code: Code::InvalidDigest,
        ..Error::invalid("Content-MD5", text, "16 bytes in base64")
    })
}
