//! Under which names the console answers.
//!
//! A web page elsewhere can point its own name at a member's address (DNS rebinding), and its browser then lets it read what
//! the member answers under that name. So without TLS, a name must be one that the operator has given.

use http::Uri;
use http::uri::Authority;
use std::net::IpAddr;

/// Whether a request without TLS may name this host. `urls` are the advertised ones and those of `--cors`.
pub(crate) fn is_own(host: &Authority, urls: impl IntoIterator<Item = impl AsRef<str>>) -> bool {
    let name = host.host();
    let has_name = |url: &str| {
        url.parse::<Uri>()
            .is_ok_and(|url| url.host().is_some_and(|it| it.eq_ignore_ascii_case(name)))
    };
    name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || name.eq_ignore_ascii_case("localhost")
        || urls.into_iter().any(|url| has_name(url.as_ref()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_must_be_an_address_or_given_by_the_operator() {
        let is_own = |host| is_own(&Authority::from_static(host), ["http://N1.example:2379", "*"]);
        for host in ["127.0.0.1:2379", "[::1]:80", "10.0.0.1", "localhost:1", "n1.example:8080"] {
            assert!(is_own(host), "{host}");
        }
        for host in ["other.example", "n1.example.other", "127.0.0.1.example", "localhost.example"]
        {
            assert!(!is_own(host), "{host}");
        }
    }
}
