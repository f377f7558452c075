//! The URLs that a node may call. Clients choose the URLs, so without it they could reach whatever the node can. Pure.

use crate::limits::URL_BYTES_MAX;
use http::Uri;
use percent_encoding::percent_decode_str;
use std::str::FromStr;

/// A service, or a part of one: `http://stock:9001`, `https://pay.example/api`, or `http://127.0.0.1:*` for every port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AllowedUrl {
    is_encrypted: bool,
    host: String,
    /// `None` for all.
    port: Option<u16>,
    /// Without a slash at its end.
    path: String,
}

impl FromStr for AllowedUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let service = synod_saga_rules::service_of(text.trim());
        let (without_port, rest) = (service.strip_suffix(":*"), &text.trim()[service.len()..]);
        let url = format!("{}{rest}", without_port.unwrap_or(service));
        if url.contains(['?', '*']) {
            return Err("write a scheme, a host, and optionally a port and a path; `*` stands only for the port".into());
        }
        let (uri, port) = parse(&url)?;
        Ok(Self {
            is_encrypted: is_encrypted(&uri),
            host: uri.host().unwrap_or_default().to_owned(),
            port: without_port.is_none().then_some(port),
            path: uri.path().trim_end_matches('/').to_owned(),
        })
    }
}

impl AllowedUrl {
    fn has(&self, uri: &Uri, port: u16) -> bool {
        let below = uri.path().strip_prefix(&self.path);
        self.is_encrypted == is_encrypted(uri)
            && uri.host().is_some_and(|host| host.eq_ignore_ascii_case(&self.host))
            && self.port.is_none_or(|own| own == port)
            && below.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AllowList(pub Vec<AllowedUrl>);

impl AllowList {
    /// Whether any of its services needs TLS.
    #[must_use]
    pub fn needs_tls(&self) -> bool {
        self.0.iter().any(|allowed| allowed.is_encrypted)
    }

    /// Returns why a URL may not be called.
    pub(crate) fn check(&self, url: &str) -> Result<(), String> {
        let (uri, port) = parse(url)?;
        if self.0.iter().any(|allowed| allowed.has(&uri, port)) {
            return Ok(());
        }
        Err(format!("{url} is not allowed: an operator can add it to --saga-urls on every member"))
    }
}

pub(crate) fn is_encrypted(uri: &Uri) -> bool {
    uri.scheme_str() == Some("https")
}

/// The given port, or that of the scheme; `None` if it is no port.
pub(crate) fn port_of(uri: &Uri) -> Option<u16> {
    match uri.authority()?.as_str().strip_prefix(uri.host()?)? {
        "" => Some(if is_encrypted(uri) { 443 } else { 80 }),
        _ => uri.port_u16().filter(|port| *port > 0),
    }
}

/// Refuses every URL that a service could read differently than this node does. Errors quote none that may have a password.
fn parse(url: &str) -> Result<(Uri, u16), String> {
    if url.len() > URL_BYTES_MAX {
        return Err(format!("a URL has at most {URL_BYTES_MAX} bytes: pass data in the payload"));
    }
    if !url.starts_with("http://") && !url.starts_with("https://") {
        return Err(
            "a URL must begin with http:// or https://; gRPC and topics are not supported".into()
        );
    }
    if synod_saga_rules::service_of(url).contains('@') {
        return Err(
            "a URL cannot have a user or a password: send Authorization in `branch_headers`".into(),
        );
    }
    let uri = Some(url)
        .filter(|it| it.is_ascii() && !it.contains('#'))
        .and_then(|it| it.parse::<Uri>().ok());
    let uri = uri.filter(|uri| uri.host().is_some_and(|host| !host.is_empty()));
    let Some((port, uri)) = uri.and_then(|uri| Some((port_of(&uri)?, uri))) else {
        return Err(format!(
            "{url:?} is not a URL: check its host and port, and percent-encode special characters"
        ));
    };
    let path: Vec<u8> = percent_decode_str(uri.path()).collect();
    // Some servers also split at backslashes, and drop what follows a semicolon.
    if path.split(|byte| b"/\\;".contains(byte)).any(|segment| segment == b"..") {
        return Err(format!("{url} has `..` in its path: write the path without it"));
    }
    Ok((uri, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list() -> AllowList {
        let urls = ["http://stock:9001", " https://pay.example/api/", "http://[::1]:*/v1"];
        AllowList(urls.map(|url| url.parse().unwrap()).into())
    }

    #[test]
    fn scheme_host_and_port_count_as_a_whole_and_paths_by_segment() {
        for url in [
            "http://stock:9001",
            "http://STOCK:9001/take?next=/../a@b",
            "https://pay.example/api",
            "https://pay.example:443/api/take..",
            "http://[::1]:7/v1/a",
            "http://[::1]/v1",
        ] {
            assert_eq!(list().check(url), Ok(()));
        }
        for (url, reason) in [
            ("http://stock:90011/", "is not a URL"),
            ("http://stock:900/", "is not allowed"),
            ("http://stock/", "is not allowed"),
            ("https://stock:9001/", "is not allowed"),
            ("https://pay.example.other/api", "is not allowed"),
            ("https://pay.example:x/api", "is not a URL"),
            ("https://pay.example/apix", "is not allowed"),
            ("http://[::1]:7/v2", "is not allowed"),
            ("http://stock:9001@other/", "password"),
            ("http://other#stock:9001/", "is not a URL"),
            ("http://stock:9001/a b", "is not a URL"),
            ("http://stock:9001/a\r\nHost: b", "is not a URL"),
            ("https://pay.example/api/../admin", "`..`"),
            ("https://pay.example/api/%2E%2e%2fadmin", "`..`"),
            ("https://pay.example/api/..;/admin", "`..`"),
            ("https://pay.example/api/..%5cadmin", "`..`"),
            ("stock:9001/busi.Busi/Take", "must begin"),
        ] {
            let refusal = list().check(url).unwrap_err();
            assert!(refusal.contains(reason), "{url}: {refusal}");
        }
    }

    #[test]
    fn an_entry_has_no_query_and_no_other_wildcard() {
        for wrong in [
            "",
            "*",
            "stock:9001",
            "http://*",
            "http://*.example",
            "http://a/*",
            "http://a?b",
            "http://a:0",
        ] {
            assert!(wrong.parse::<AllowedUrl>().is_err(), "{wrong}");
        }
    }
}
