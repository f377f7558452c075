//! An access key in the form of Hadoop's delegation tokens, which Hadoop's WebHDFS client sends with every request.
//!
//! Hadoop reads tokens from a variable, and selects one by its kind and service. The identifier is the key's id, and
//! the password is its secret.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use std::env;
use std::net::{SocketAddr, ToSocketAddrs};
use synod_cli::problem::Problem;
use synod_contract::access_key::is_access_key_id;

/// Tokens, separated by commas.
pub(crate) const TOKEN_VARIABLE: &str = "HADOOP_TOKEN";

/// A WebHDFS file system, as Hadoop's URLs name it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileSystem {
    pub(crate) has_tls: bool,
    /// `HOST:PORT`, or the name of an HA name service.
    pub(crate) authority: String,
}

impl FileSystem {
    /// Parses a URL, and ignores its path.
    pub(crate) fn parse(url: &str) -> Result<Self, String> {
        let wrong = || "write webhdfs://HOST:PORT or swebhdfs://HOST:PORT".to_owned();
        let (has_tls, rest) = match url.split_once("://") {
            Some(("webhdfs", rest)) => (false, rest),
            Some(("swebhdfs", rest)) => (true, rest),
            _ => return Err(wrong()),
        };
        let authority = rest.split('/').next().filter(|it| !it.is_empty()).ok_or_else(wrong)?;
        Ok(Self { has_tls, authority: authority.to_owned() })
    }

    pub(crate) fn scheme(&self) -> &'static str {
        if self.has_tls { "swebhdfs" } else { "webhdfs" }
    }

    pub(crate) fn url(&self) -> String {
        format!("{}://{}", self.scheme(), self.authority)
    }

    /// The services under which Hadoop may look for the token: it resolves a host to one of its addresses.
    fn services(&self) -> Result<Vec<String>, Problem> {
        if !self.authority.contains(':') {
            return Ok(vec![format!("ha-{}:{}", self.scheme(), self.authority)]);
        }
        let addresses = self.authority.to_socket_addrs().map_err(|error| {
            Problem::Usage(format!("cannot resolve {}: {error}", self.authority))
        })?;
        Ok(addresses.map(java_form).collect())
    }
}

/// Java neither abbreviates an IPv6 address nor puts it in brackets.
fn java_form(address: SocketAddr) -> String {
    match address {
        SocketAddr::V4(address) => address.to_string(),
        SocketAddr::V6(address) => {
            let segments = address.ip().segments().map(|segment| format!("{segment:x}"));
            format!("{}:{}", segments.join(":"), address.port())
        }
    }
}

/// An access key with its secret.
pub(crate) struct Credential {
    pub(crate) id: String,
    pub(crate) secret: String,
}

impl Credential {
    /// Reads the variables of S3's clients. `user` is for the error's advice.
    pub(crate) fn of_environment(user: &str) -> Result<Self, Problem> {
        let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
        match (variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY")) {
            (Some(id), Some(secret)) => Ok(Self { id, secret }),
            _ => Err(Problem::Usage(format!(
                "this needs an access key, but AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not both set: `synod user key \
                 create {user} --user root` prints both variables"
            ))),
        }
    }

    /// Refuses what may be the key of another store, whose secret must not be sent to this one. `advice` says how to use a
    /// key with a chosen id.
    pub(crate) fn require_drawn_id(&self, user: &str, advice: &str) -> Result<(), Problem> {
        if is_access_key_id(&self.id) {
            return Ok(());
        }
        Err(Problem::Usage(format!(
            "this needs an access key, but AWS_ACCESS_KEY_ID does not look like the id of one of Synod's keys: `synod user key \
             create {user} --user root` prints both variables. If the key was created with --id, {advice}"
        )))
    }

    /// The value of [`TOKEN_VARIABLE`] for these file systems.
    pub(crate) fn tokens(&self, file_systems: &[FileSystem]) -> Result<String, Problem> {
        let mut tokens = Vec::new();
        for file_system in file_systems {
            let kind = format!("{} delegation", file_system.scheme().to_uppercase());
            tokens.extend(file_system.services()?.iter().map(|service| self.token(&kind, service)));
        }
        Ok(tokens.join(","))
    }

    fn token(&self, kind: &str, service: &str) -> String {
        let mut bytes = Vec::new();
        for field in [&self.id, &self.secret, kind, service] {
            push_length(&mut bytes, field.len());
            bytes.extend(field.as_bytes());
        }
        URL_SAFE_NO_PAD.encode(bytes)
    }
}

/// Hadoop's `VInt`: one byte below 128; otherwise -112 minus the number of bytes, and the bytes in big-endian order.
fn push_length(bytes: &mut Vec<u8>, length: usize) {
    let digits: Vec<u8> = length.to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
    match u8::try_from(length) {
        Ok(small @ ..128) => bytes.push(small),
        _ => {
            let count = i8::try_from(digits.len()).expect("a length has at most 8 bytes");
            bytes.push((-112 - count).cast_unsigned());
            bytes.extend(digits);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(url: &str) -> Vec<u8> {
        let credential = Credential { id: "id".into(), secret: "secret".into() };
        let token = credential.tokens(&[FileSystem::parse(url).unwrap()]).unwrap();
        URL_SAFE_NO_PAD.decode(token).unwrap()
    }

    #[test]
    fn a_token_has_the_kind_and_service_that_hadoop_looks_for() {
        let plain = b"\x02id\x06secret\x12WEBHDFS delegation\x0e127.0.0.1:9870";
        assert_eq!(decoded("webhdfs://127.0.0.1:9870/data"), plain);
        let name_service = b"\x02id\x06secret\x13SWEBHDFS delegation\x11ha-swebhdfs:synod";
        assert_eq!(decoded("swebhdfs://synod"), name_service);
        assert!(decoded("webhdfs://[::1]:1").ends_with(b"\x110:0:0:0:0:0:0:1:1"));
    }

    #[test]
    fn lengths_from_128_take_several_bytes() {
        let mut bytes = Vec::new();
        [0, 127, 128, 256].into_iter().for_each(|length| push_length(&mut bytes, length));
        assert_eq!(bytes, [0, 127, 0x8f, 128, 0x8e, 1, 0]);
    }

    #[test]
    fn other_urls_are_refused() {
        for url in ["hdfs://a:1", "http://a:1", "a:1", "webhdfs:///data"] {
            assert!(FileSystem::parse(url).is_err(), "{url}");
        }
    }
}
