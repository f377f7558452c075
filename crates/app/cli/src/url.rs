//! The URLs that nodes listen on and advertise: `http://host:port`, `https://host:port`. Pure.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;

/// Whether connections are encrypted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scheme {
    /// Plain text.
    Http,
    /// TLS.
    Https,
}

/// An address to listen on or to connect to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HostPort {
    /// Whether connections use TLS.
    pub scheme: Scheme,
    /// A name or an address, without brackets.
    pub host: String,
    /// 0 selects a free port.
    pub port: u16,
}

impl HostPort {
    /// Parses a URL that was given with `flag`.
    ///
    /// # Errors
    /// Returns a message that names the flag.
    pub fn parse(flag: &str, url: &str) -> Result<Self, String> {
        let wrong = |why: &str| {
            format!("--{flag}: '{url}' {why}; write http://host:port or https://host:port")
        };
        let (scheme, rest) = url.split_once("://").ok_or_else(|| wrong("has no scheme"))?;
        let scheme = match scheme.to_ascii_lowercase().as_str() {
            "http" => Scheme::Http,
            "https" => Scheme::Https,
            "unix" | "unixs" => {
                return Err(wrong("is a Unix socket, which is not supported"));
            }
            _ => return Err(wrong("has a scheme that is neither http nor https")),
        };
        let rest = rest.trim_end_matches('/');
        let (host, port) = rest.rsplit_once(':').ok_or_else(|| wrong("has no port"))?;
        let port = port.parse().map_err(|_| wrong("has an invalid port"))?;
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        if host.is_empty() || host.contains(['/', '@', '[', ']']) {
            return Err(wrong("has no host"));
        }
        Ok(Self { scheme, host: host.to_owned(), port })
    }

    /// Returns whether only this machine can connect to it.
    pub fn is_loopback(&self) -> bool {
        match self.host.parse::<IpAddr>() {
            Ok(address) => address.is_loopback(),
            Err(_) => self.host == "localhost",
        }
    }

    /// Returns the same address with another port.
    pub fn with_port(&self, port: u16) -> Self {
        Self { port, ..self.clone() }
    }

    /// Returns the same address with another scheme.
    pub fn with_scheme(&self, scheme: Scheme) -> Self {
        Self { scheme, ..self.clone() }
    }

    /// Returns whether it stands for all addresses of the machine (`0.0.0.0` or `[::]`).
    pub fn is_every_address(&self) -> bool {
        self.host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = match self.scheme {
            Scheme::Http => "http",
            Scheme::Https => "https",
        };
        if self.host.contains(':') {
            write!(f, "{scheme}://[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{scheme}://{}:{}", self.host, self.port)
        }
    }
}

/// Refuses a URL where a path of this machine is needed.
pub fn local_path(path: PathBuf) -> Result<PathBuf, &'static str> {
    let is_scheme = |text: &str| {
        text.starts_with(|it: char| it.is_ascii_alphabetic())
            && text.chars().all(|it| it.is_ascii_alphanumeric() || "+-.".contains(it))
    };
    if path.to_string_lossy().split_once("://").is_some_and(|(start, _)| is_scheme(start)) {
        return Err(
            "this is a URL, but only a path on this machine works here: use a local or mounted \
                    one. For a path that really has this name, put ./ before it",
        );
    }
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_read_and_written() {
        for url in ["http://127.0.0.1:2379", "http://localhost:0", "https://[::1]:80"] {
            let parsed = HostPort::parse("flag", url).unwrap();
            assert_eq!(parsed.to_string(), url);
            assert!(parsed.is_loopback(), "{url}");
        }
        let upper = HostPort::parse("flag", "HTTPS://a:1").unwrap();
        assert_eq!(upper.to_string(), "https://a:1");
        assert!(!HostPort::parse("flag", "http://0.0.0.0:2379/").unwrap().is_loopback());
        assert!(!HostPort::parse("flag", "http://node.example:2379").unwrap().is_loopback());
    }

    #[test]
    fn what_cannot_be_used_is_refused_with_the_flag() {
        for url in ["127.0.0.1:1", "ftp://a:1", "unix://a:1", "http://a", "http://:1", "http://a:x"]
        {
            let error = HostPort::parse("listen-peer-urls", url).unwrap_err();
            assert!(error.contains("--listen-peer-urls") && error.contains(url), "{error}");
        }
    }
}
