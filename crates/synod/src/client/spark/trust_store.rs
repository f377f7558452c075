//! Converts CAs from PEM to a trust store in Java's format JKS, because Hadoop reads no PEM.

use crate::client::problem::Problem;
use std::path::Path;

/// The magic number, and version 2.
const HEADER: [u8; 8] = [0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2];

/// The tag of an entry that is a trusted certificate.
const TRUSTED_CERTIFICATE: u32 = 2;

/// The store ends with a SHA-1 digest, which Java checks only if it is given a password. This store has none.
const NO_DIGEST: [u8; 20] = [0; 20];

/// Returns a store with all certificates of a file.
pub(super) fn of_pem_file(file: &Path) -> Result<Vec<u8>, Problem> {
    let failed = |why: String| Problem::Usage(format!("--cacert {}: {why}", file.display()));
    let pem = std::fs::read(file).map_err(|error| failed(error.to_string()))?;
    let certificates = synod_tls::pem::certificates(&pem);
    Ok(encode(&certificates.map_err(|_| failed("it has no valid certificate".into()))?))
}

fn encode(certificates: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let length = |length: usize| u32::try_from(length).expect("PEM files are small").to_be_bytes();
    let text = |text: &str| [&length(text.len())[2..], text.as_bytes()].concat();
    let mut store = [&HEADER[..], &length(certificates.len())].concat();
    for (index, certificate) in certificates.iter().map(AsRef::as_ref).enumerate() {
        let created_ms = 0_u64;
        store.extend(TRUSTED_CERTIFICATE.to_be_bytes());
        store.extend(text(&format!("ca{index}")));
        store.extend(created_ms.to_be_bytes());
        store.extend(text("X.509"));
        store.extend(length(certificate.len()));
        store.extend(certificate);
    }
    store.extend(NO_DIGEST);
    store
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_certificate_is_an_entry_with_its_own_alias() {
        let expected: [&[u8]; 4] = [
            b"\xfe\xed\xfe\xed\0\0\0\x02\0\0\0\x02",
            b"\0\0\0\x02\0\x03ca0\0\0\0\0\0\0\0\0\0\x05X.509\0\0\0\x03one",
            b"\0\0\0\x02\0\x03ca1\0\0\0\0\0\0\0\0\0\x05X.509\0\0\0\x05other",
            &[0; 20],
        ];
        assert_eq!(encode(&["one", "other"]), expected.concat());
    }
}
