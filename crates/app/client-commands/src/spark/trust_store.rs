//! The two files that make Hadoop trust the members' CAs.
//!
//! Hadoop reads no PEM, so the CAs go into a trust store in Java's format JKS. Hadoop 3.3, in Spark 3.5, takes the path
//! of that store only from an XML file on the class path.

use super::core_site;
use super::properties::Setting;
use std::path::Path;
use synod_cli::problem::Problem;

pub(super) const STORE_FILE: &str = "synod-trust-store.jks";

pub(super) const XML_FILE: &str = "synod-ssl-client.xml";

/// The setting with the name of the XML file.
pub(super) const XML_SETTING: &str = "spark.hadoop.hadoop.ssl.client.conf";

pub(super) const DRIVER_CLASS_PATH: &str = "spark.driver.extraClassPath";

pub(super) const EXECUTOR_CLASS_PATH: &str = "spark.executor.extraClassPath";

/// The magic number, and version 2.
const HEADER: [u8; 8] = [0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2];

/// The tag of an entry that is a trusted certificate.
const TRUSTED_CERTIFICATE: u32 = 2;

/// The store ends with a SHA-1 digest, which Java checks only if it is given a password. This store has none.
const NO_DIGEST: [u8; 20] = [0; 20];

pub(super) fn xml_setting() -> Setting {
    (XML_SETTING.into(), XML_FILE.into())
}

/// The contents of [`XML_FILE`], for a store in this directory.
pub(super) fn xml(directory: &str) -> String {
    core_site::format(&[(
        "ssl.client.truststore.location".into(),
        format!("{directory}/{STORE_FILE}"),
    )])
}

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
