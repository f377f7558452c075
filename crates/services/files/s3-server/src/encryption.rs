//! The headers of encryption by the server: SSE-S3 and SSE-C.

use crate::error::{Code, Error, Result, quoted};
use crate::head::Head;
use base64::Engine;
use base64::prelude::BASE64_STANDARD as BASE64;
use synod_files_server::{Encryption, Envelope, Key, md5};

pub(crate) const HEADER: &str = "x-amz-server-side-encryption";

/// The same for the source of a copy.
pub(crate) const OF_SOURCE: &str = "x-amz-copy-source-server-side-encryption";

pub(crate) const ALGORITHM: &str = "AES256";

/// How a request wants its new object encrypted.
pub(crate) fn requested(head: &Head) -> Result<Encryption> {
    match (head.header(HEADER)?.filter(|it| !it.is_empty()), customer_key(head, HEADER)?) {
        (None, key) => Ok(key.map_or(Encryption::Default, Encryption::Customer)),
        (Some(algorithm), None) => check_algorithm(algorithm).map(|()| Encryption::Master),
        (Some(_), Some(_)) => Err(Code::InvalidArgument
            .because(format!("The request has {HEADER} and a customer's key. Send one."))),
    }
}

pub(crate) fn check_algorithm(algorithm: &str) -> Result<()> {
    let refusal = || {
        Error::unsupported(format_args!("the encryption {}. Use {ALGORITHM}", quoted(algorithm)))
    };
    if algorithm == ALGORITHM { Ok(()) } else { Err(refusal()) }
}

/// The key in the headers that begin with `start`. No message quotes a value, which may be the key.
pub(crate) fn customer_key(head: &Head, start: &str) -> Result<Option<Key>> {
    let part = |name| head.header(&format!("{start}-customer-{name}"));
    let (algorithm, text, digest) = (part("algorithm")?, part("key")?, part("key-md5")?);
    if [algorithm, text, digest] == [None; 3] {
        return Ok(None);
    }
    let key = text.and_then(|it| BASE64.decode(it).ok()?.try_into().ok()).map(Key);
    let problem = match key {
        _ if !head.is_private() => "must be sent over TLS",
        _ if algorithm != Some(ALGORITHM) => "needs the algorithm AES256",
        Some(key) if digest == Some(&BASE64.encode(md5(&key.0))) => return Ok(Some(key)),
        Some(_) => "needs its MD5 in base64, and does not match it",
        None => "must be 32 bytes in base64",
    };
    Err(Code::InvalidArgument.because(format!("The key in {start}-customer-key {problem}.")))
}

/// The headers that confirm how an object or upload is encrypted.
pub(crate) fn confirmation(head: &Head, envelope: Option<Envelope>) -> Vec<(String, String)> {
    if envelope.is_some_and(|it| !it.is_of_customer) {
        return vec![(HEADER.into(), ALGORITHM.into())];
    }
    let names = ["algorithm", "key-md5"].map(|it| format!("{HEADER}-customer-{it}"));
    let repeated = |name: String| Some((head.header(&name).ok()??.to_owned(), name));
    names
        .into_iter()
        .filter(|_| envelope.is_some())
        .filter_map(repeated)
        .map(|(value, name)| (name, value))
        .collect()
}
