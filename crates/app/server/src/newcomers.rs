//! What a member with the operator's certificates tells a machine that joins, so that its node admits the same clients and peers.

use crate::flags::StartFlags;
use crate::settings::Settings;

/// The flags that must agree between members, and have no path of a certificate. An empty value closes a port, or asks for no
/// client certificate.
pub(crate) fn flags_for_newcomers(flags: &StartFlags) -> Settings {
    let mut passed = flags.settings.given.clone();
    let mut pass = |name: &str, value: &str| passed.0.insert(name.to_owned(), value.to_owned());
    pass("initial-cluster-token", &flags.initial_cluster_token);
    pass("auth-token", &flags.logins.auth_token);
    for (name, allowed) in [
        ("peer-cert-allowed-cn", &flags.tls.peer_cert_allowed_cn),
        ("peer-cert-allowed-hostname", &flags.tls.peer_cert_allowed_hostname),
    ] {
        if !allowed.is_empty() {
            pass(name, &allowed.join(","));
        }
    }
    if flags.tls.trusted_ca_file.is_none() {
        pass("trusted-ca-file", "");
    }
    for name in flags.protocols.closed_ports() {
        pass(name, "");
    }
    passed
}
