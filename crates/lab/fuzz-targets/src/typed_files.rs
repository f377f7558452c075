//! Files that people type: certificates and keys, etcd's configuration, declarations, workloads.

use crate::Target;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use synod_access::JwtKey;
use synod_cli::{duration, settings_file, url};
use synod_declaration::Declaration;
use synod_server::etcd::config_file;
use synod_text::{decode, decode_lossy, saved_forms};
use synod_tls::{Certificate, pem};
use synod_workload::{Workload, presets};

const PEM_FILES: [&str; 5] = [
    include_str!("../../../core/access/test-keys/p256.certificate.pem"),
    include_str!("../../../core/access/test-keys/p256.pem"),
    include_str!("../../../core/access/test-keys/p256.pub.pem"),
    include_str!("../../../core/access/test-keys/ed25519.pem"),
    include_str!("../../../core/access/test-keys/rsa.pkcs1.pub.pem"),
];

/// A PEM file, or the DER of a certificate or key, which is tried under every label.
pub(crate) const PEM: Target = Target {
    name: "pem",
    run: |input| {
        let certificate = Certificate::from(input.to_vec());
        let _ = (certificate.common_name(), certificate.subject(), certificate.hosts());
        let _ = (certificate.is_for("localhost"), pem::sec1_parts(input));
        let body = BASE64_STANDARD.encode(input);
        let labelled =
            ["CERTIFICATE", "PUBLIC KEY", "RSA PUBLIC KEY", "PRIVATE KEY"].map(|label| {
                format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n").into()
            });
        let has_key = |file: &Vec<u8>| {
            pem::public_key(file).is_some() | JwtKey::new("ES256", None, Some(file)).is_ok()
        };
        labelled.iter().chain([&input.to_vec()]).filter(|file| has_key(file)).count() > 0
    },
    seeds: || {
        let der = |file: &str| {
            let body: String = file.lines().filter(|line| !line.starts_with('-')).collect();
            BASE64_STANDARD.decode(body).unwrap()
        };
        PEM_FILES.into_iter().flat_map(|file| [file.into(), der(file)]).collect()
    },
    is_slow: false,
};

/// etcd's configuration file in any encoding, and its values as URLs and durations. Also Synod's own files in TOML.
pub(crate) const CONFIGURATION: Target = Target {
    name: "configuration",
    run: |input| {
        let text = decode_lossy(input);
        assert!(!text.contains('\r') && decode(input).ok().is_none_or(|strict| strict == text));
        let is_toml = settings_file::parse("synod.toml".as_ref(), &text, &["name", "cors"]).is_ok();
        let declaration = Declaration::with_secrets(String::new(), text.clone(), [].into());
        let Ok(flags) = config_file::read(&text) else { return is_toml || declaration.is_ok() };
        for (name, value) in flags {
            let _ = (url::HostPort::parse(&name, &value), duration::parse_duration(&value));
        }
        true
    },
    seeds: || {
        let yaml = "# é\nname: &n 007\nquota-backend-bytes: 8e9\nlisten-peer-urls: https://[::1]:2380\n\
                    auto-compaction-retention: '1h30m'\npeer-transport-security:\n  allowed-cn: [*n, \"b\"]\n  \
                    auto-tls: no\ninitial-cluster: >\n  a=http://a:1\n";
        let json = r#"{"name": "a", "max-txn-ops": 1, "log-outputs": ["stderr"]}"#;
        let toml = "# é\nname = 'a'\ncors = [\"b\", 1, true]\n";
        let saved = saved_forms(yaml).into_iter().step_by(5);
        let declaration = "[[topic]]\nname = 'a'\nconfig = { retention.ms = 1 }\n[[user]]\nname = 'a'\n\
                           password = 'b'\nrights = [{ allow = 'read', topic = 'a' }]\n";
        saved.chain([yaml, json, toml, declaration].map(Vec::from)).collect()
    },
    is_slow: false,
};

pub(crate) const WORKLOAD: Target = Target {
    name: "workload",
    run: |input| Workload::parse(&decode_lossy(input)).is_ok(),
    seeds: || presets::ALL.map(|preset| preset.text.into()).into(),
    is_slow: false,
};
