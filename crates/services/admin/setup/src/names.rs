//! The hosts for which the CA for clients may sign (RFC 5280, section 4.2.1.10). Pure.

use crate::Error;
use crate::limits::NAMES_MAX;
use ipnet::IpNet;
use rcgen::GeneralSubtree;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// Every CA permits these. A CA that lists no name of a type would permit all names of that type.
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.0/8", "::1/128"];

/// The default: no public site has such an address (RFC 1918, 6598 and 4193) or name.
const PRIVATE: [&str; 6] =
    ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7", "internal"];

/// The longest host name, in bytes (RFC 1035).
const DOMAIN_BYTES_MAX: usize = 253;

/// A network, or a domain with its subdomains.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Subtree {
    /// One address counts as a network.
    Network(IpNet),
    /// In lower case.
    Domain(String),
}

impl Subtree {
    fn contains(&self, host: &str) -> bool {
        match (self, host.parse::<IpAddr>()) {
            (Self::Network(network), Ok(address)) => network.contains(&address),
            (Self::Domain(domain), Err(_)) => {
                let host = host.to_ascii_lowercase();
                host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
            }
            _ => false,
        }
    }
}

impl FromStr for Subtree {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if let Ok(network) = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)) {
            return Ok(Self::Network(network.trunc()));
        }
        let domain = text.trim_start_matches("*.").trim_matches('.');
        let is_label = |label: &str| {
            !label.is_empty() && label.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-')
        };
        let has_letter = domain.bytes().any(|it| it.is_ascii_alphabetic());
        if has_letter && domain.len() <= DOMAIN_BYTES_MAX && domain.split('.').all(is_label) {
            return Ok(Self::Domain(domain.to_ascii_lowercase()));
        }
        Err(format!(
            "'{text}' is neither a network such as 10.0.0.0/24 nor a domain such as db.example.org"
        ))
    }
}

impl TryFrom<String> for Subtree {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Subtree> for String {
    fn from(subtree: Subtree) -> Self {
        match subtree {
            Subtree::Network(network) => network.to_string(),
            Subtree::Domain(domain) => domain,
        }
    }
}

/// The permitted subtrees of a CA. The default has none, and so permits every host.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct NameConstraints(Vec<Subtree>);

impl NameConstraints {
    /// Permits loopback and `names`, or the private networks if there are none.
    ///
    /// # Errors
    /// There are more than [`NAMES_MAX`].
    pub fn of(names: &[Subtree]) -> Result<Self, Error> {
        let private = PRIVATE.iter().filter(|_| names.is_empty());
        let fixed = private.chain(&LOOPBACK).map(|it| it.parse().expect("the constants are valid"));
        let mut all: Vec<Subtree> = fixed.chain(names.iter().cloned()).collect();
        all.sort();
        all.dedup();
        if all.len() > NAMES_MAX {
            let text =
                format!("a CA has at most {NAMES_MAX} names: use larger networks or domains");
            return Err(Error::Refused(text));
        }
        Ok(Self(all))
    }

    /// The networks and domains.
    #[must_use]
    pub fn subtrees(&self) -> &[Subtree] {
        &self.0
    }

    /// Whether members sign a certificate for this host name or address.
    #[must_use]
    pub fn permits(&self, host: &str) -> bool {
        self.0.is_empty() || self.0.iter().any(|subtree| subtree.contains(host))
    }

    /// Only the domains: gRPC's TLS library refuses every certificate with an address whose CA constrains addresses. The networks
    /// only limit what members sign.
    pub(crate) fn extension(&self) -> rcgen::NameConstraints {
        let convert = |subtree: &Subtree| match subtree {
            Subtree::Domain(domain) => Some(GeneralSubtree::DnsName(domain.clone())),
            Subtree::Network(_) => None,
        };
        let permitted_subtrees = self.0.iter().filter_map(convert).collect();
        rcgen::NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() }
    }
}

/// As the flags take them.
impl fmt::Display for NameConstraints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().cloned().map(String::from).collect::<Vec<_>>().join(","))
    }
}
