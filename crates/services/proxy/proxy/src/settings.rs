//! What a proxy does.

use http::HeaderName;
use http::uri::PathAndQuery;
use std::str::FromStr;
use std::time::Duration;
use synod_balance::Policy;

/// What is passed on.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Mode {
    /// HTTP requests, each to the server that suits it best.
    #[default]
    Http,
    /// The bytes of connections.
    Tcp,
}

/// What requests that belong together have in common, for [`Policy::Key`].
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub enum KeySource {
    /// The path, with the query; with [`Mode::Tcp`], the same as [`KeySource::Client`].
    #[default]
    Path,
    /// The client's IP address.
    Client,
    /// The value of a header. Requests without it belong together.
    Header(HeaderName),
}

impl FromStr for KeySource {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            None if text == "path" => Ok(Self::Path),
            None if text == "client" => Ok(Self::Client),
            Some(("header", name)) => name
                .parse()
                .map(Self::Header)
                .map_err(|_| format!("`{name}` is no name of a header")),
            _ => Err(format!("`{text}` is neither `path`, `client` nor `header:NAME`")),
        }
    }
}

/// An active check: a `GET` without TLS, which a server passes with a status from 200 to 399.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Check {
    /// What to get.
    pub path: PathAndQuery,
    /// Where, if not at the port that serves clients.
    pub port: Option<u16>,
    /// How long the response may take.
    pub timeout: Duration,
}

/// The settings of a proxy.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Settings {
    /// What is passed on.
    pub mode: Mode,
    /// How to choose servers.
    pub policy: Policy,
    /// What requests that belong together have in common.
    pub key: KeySource,
    /// How long an answer may take to begin after the request was sent, over all attempts.
    pub deadline: Duration,
    /// How long a client may take to send the header of its next request.
    pub header_timeout: Duration,
    /// How long the body of a request may stand still on its way to a server.
    pub upload_pause_max: Duration,
    /// How long a server may take to accept or refuse a request with `Expect: 100-continue`, before it gets the body anyway.
    pub continue_timeout: Duration,
    /// Whether to ask a second server if the first one takes longer than usual.
    pub hedges: bool,
    /// How many clients may be connected, and how many requests may be in progress. Each takes a file of the process.
    pub connections_max: usize,
    /// Without one, only the outcomes of clients' requests tell how a server does.
    pub check: Option<Check>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            mode: Mode::default(),
            policy: Policy::default(),
            key: KeySource::default(),
            deadline: Duration::from_secs(30),
            header_timeout: crate::limits::HEADER_TIMEOUT,
            upload_pause_max: crate::limits::UPLOAD_PAUSE_MAX,
            continue_timeout: crate::limits::CONTINUE_TIMEOUT,
            hedges: false,
            connections_max: crate::limits::CONNECTIONS_MAX,
            check: None,
        }
    }
}

/// A server.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Target {
    /// `HOST:PORT`. The host is resolved for every connection.
    pub address: String,
    /// How much it can do, compared with the others. With 0 it gets requests only if all others fail.
    pub weight: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_read_from_its_text() {
        assert_eq!("path".parse(), Ok(KeySource::Path));
        assert_eq!("client".parse(), Ok(KeySource::Client));
        let header = HeaderName::from_static("x-user");
        assert_eq!("header:X-User".parse(), Ok(KeySource::Header(header)));
        for wrong in ["", "header", "header:", "header:a b", "cookie:a"] {
            assert!(wrong.parse::<KeySource>().is_err(), "{wrong}");
        }
    }
}
