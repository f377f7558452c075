//! What the host name of a request says about its bucket. Pure.
//!
//! Only the `Host` header counts, because a signature covers it. The authority of an absolute URL is not signed.

use http::HeaderMap;
use http::header::HOST;
use http::uri::Authority;
use std::net::Ipv4Addr;
use std::str::FromStr;
use synod_files_server::check_bucket_name;

/// A domain of every node: its subdomains resolve to loopback (RFC 6761, section 6.3), so SDKs use them.
const LOCALHOST: &str = "localhost";

/// A domain whose subdomains are buckets, such as `s3.example.org`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Domain(String);

impl FromStr for Domain {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let name = normalized(text);
        let is_allowed = |it: u8| it.is_ascii_alphanumeric() || b"-_".contains(&it);
        let is_label = |label: &str| !label.is_empty() && label.bytes().all(is_allowed);
        if !name.split('.').all(is_label) || is_address(&name) {
            return Err("write a host name such as s3.example.org, without scheme, port or `*.`");
        }
        Ok(Self(name))
    }
}

/// The host names that a node knows.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Hosts {
    domains: Vec<Domain>,
    own_names: Vec<String>,
}

/// Where a request names its bucket.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Addressing {
    /// In the first component of the path.
    Path,
    /// This bucket, in the host name ("virtual-hosted style").
    Host(String),
    /// The node does not know this host name. It uses the path, but the client may mean a bucket that the name begins with.
    UnknownHost(String),
}

impl Hosts {
    /// Takes the subdomains of `localhost` and of `domains` for buckets. The node's `own_names` never name a bucket.
    #[must_use]
    pub fn new(mut domains: Vec<Domain>, own_names: &[String]) -> Self {
        domains.push(Domain(LOCALHOST.to_owned()));
        Self { domains, own_names: own_names.iter().map(|name| normalized(name)).collect() }
    }

    pub(crate) fn addressing(&self, headers: &HeaderMap) -> Addressing {
        let authority = headers.get(HOST).and_then(|it| Authority::try_from(it.as_bytes()).ok());
        let Some(host) = authority.map(|it| normalized(it.host())) else { return Addressing::Path };
        let domains = || self.domains.iter().map(|Domain(name)| name);
        if is_address(&host) || domains().chain(&self.own_names).any(|name| *name == host) {
            return Addressing::Path;
        }
        // If one domain is below another, the longer one applies.
        let buckets = domains().filter_map(|domain| host.strip_suffix(domain)?.strip_suffix('.'));
        match buckets.min_by_key(|bucket| bucket.len()).filter(|bucket| !bucket.is_empty()) {
            Some(bucket) => Addressing::Host(bucket.to_owned()),
            None => Addressing::UnknownHost(host),
        }
    }
}

/// The names of buckets that `host` begins with, each followed by a dot. A bucket's name may have dots, too.
pub(crate) fn leading_buckets(host: &str) -> impl Iterator<Item = &str> {
    let beginnings = host.match_indices('.').map(|(at, _)| &host[..at]);
    beginnings.take_while(|name| check_bucket_name(name).is_ok())
}

/// DNS ignores case and a final dot.
fn normalized(host: &str) -> String {
    host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase()
}

fn is_address(host: &str) -> bool {
    host.starts_with('[') || host.parse::<Ipv4Addr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_subdomain_of_a_domain_is_a_bucket() {
        let domains = ["example.org", "S3.example.org"].map(|it| it.parse().unwrap());
        let hosts = Hosts::new(domains.into(), &["Node1.example.org".to_owned()]);
        let bucket = |name: &str| Addressing::Host(name.into());
        let unknown = |name: &str| Addressing::UnknownHost(name.into());
        for (host, expected) in [
            ("shop.s3.example.org:9000", bucket("shop")),
            ("My.Shop.s3.example.org.", bucket("my.shop")),
            ("shop.example.org", bucket("shop")),
            ("shop.localhost:9000", bucket("shop")),
            ("localhost:9000", Addressing::Path),
            ("s3.example.org:9000", Addressing::Path),
            ("node1.example.org", Addressing::Path),
            ("127.0.0.1:9000", Addressing::Path),
            ("[::ffff:10.0.0.1]:9000", Addressing::Path),
            ("", Addressing::Path),
            ("shop.counterexample.org", unknown("shop.counterexample.org")),
            ("shop.127.0.0.1", unknown("shop.127.0.0.1")),
        ] {
            let headers = HeaderMap::from_iter([(HOST, host.parse().unwrap())]);
            assert_eq!(hosts.addressing(&headers), expected, "{host}");
        }
    }

    #[test]
    fn a_domain_is_a_bare_host_name() {
        for text in ["", "http://a.org", "a.org:9000", "*.a.org", ".a.org", "10.0.0.1"] {
            assert!(text.parse::<Domain>().is_err(), "{text}");
        }
    }
}
