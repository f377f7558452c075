//! The head of a request, with path and query decoded.

use crate::encoding::{decimal, decode_component, decode_path, encode_path};
use crate::error::{Code, Error, Result, quoted};
use crate::hosts::Addressing;
use crate::limits::QUERY_PARAMETERS_MAX;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use std::collections::BTreeMap;
use std::str::FromStr;
use synod_access::Channel;
use synod_files_server::VersionId;
use synod_frontend::{Peer, channel_of};

/// The beginning of the names of S3's own headers.
pub(crate) const AMZ: &str = "x-amz-";

/// The parameters of a presigned URL that are its signature.
const SIGNATURE_PARAMETERS: [&str; 6] = [
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Expires",
    "X-Amz-Signature",
    "X-Amz-SignedHeaders",
];

/// The parameters of a presigned URL of signature version 2. The last two repeat the headers that boto3 has signed.
pub(crate) const VERSION_2_PARAMETERS: [&str; 5] =
    ["AWSAccessKeyId", "Expires", "Signature", "content-md5", "content-type"];

/// The only parameter that may be repeated.
pub(crate) const EVENTS: &str = "events";

/// The CRC-32 of no bytes. The SDK for JavaScript puts it into presigned URLs, whose body it does not know.
const PLACEHOLDER_CHECKSUM: (&str, &str) = ("x-amz-checksum-crc32", "AAAAAA==");

/// What a request asks for.
#[derive(Debug)]
pub(crate) struct Head {
    pub(crate) method: Method,
    pub(crate) addressing: Addressing,
    /// Whether the connection to this node has TLS.
    is_encrypted: bool,
    channel: Channel,
    /// Empty for a request about all buckets.
    pub(crate) bucket: String,
    /// Empty for a request about a bucket.
    pub(crate) key: String,
    pub(crate) query: BTreeMap<String, String>,
    /// All values of [`EVENTS`], in their order. `query` has the first.
    pub(crate) events: Vec<String>,
    /// The headers, and the `x-amz-` parameters that replace headers in presigned URLs.
    pub(crate) headers: HeaderMap,
}

impl Head {
    pub(crate) fn parse(parts: &Parts, addressing: Addressing) -> Result<Self> {
        let path = decode_path(parts.uri.path()).ok_or_else(not_utf8)?;
        let path = path.strip_prefix('/').unwrap_or(&path);
        let (bucket, key) = match &addressing {
            Addressing::Host(bucket) => (bucket.as_str(), path),
            Addressing::Path | Addressing::UnknownHost(_) => {
                path.split_once('/').unwrap_or((path, ""))
            }
        };
        if bucket.is_empty() && !key.is_empty() {
            let message = "The path begins with two slashes. It must be /BUCKET/KEY.";
            return Err(Code::InvalidBucketName.because(message));
        }
        let (query, events) = parse_query(parts.uri.query().unwrap_or_default())?;
        let headers = with_parameters(parts.headers.clone(), &query)?;
        let (method, bucket, key) = (parts.method.clone(), bucket.into(), key.into());
        let peer = parts.extensions.get::<Peer>();
        let is_encrypted = peer.is_some_and(|peer| peer.is_encrypted);
        let channel = channel_of(&parts.extensions);
        Ok(Self { method, addressing, is_encrypted, channel, bucket, key, query, events, headers })
    }

    /// Only for the URLs in a response, where a false claim misleads nobody but its sender.
    fn client_uses_tls(&self) -> bool {
        self.is_encrypted || self.header("x-forwarded-proto") == Ok(Some("https"))
    }

    /// Whether the client is known to use TLS, or to run on the node's own machine.
    pub(crate) fn is_private(&self) -> bool {
        let is_local = self.channel.address.is_some_and(|address| address.is_loopback());
        is_local || self.channel.has_tls == Some(true)
    }

    /// The version that the query names.
    pub(crate) fn version(&self) -> Result<Option<VersionId>> {
        self.parameter("versionId").map(version_id).transpose()
    }

    /// Whether a header with a truth value is set.
    pub(crate) fn flag(&self, name: &str) -> Result<bool> {
        let text = self.header(name)?.unwrap_or("false");
        text.to_ascii_lowercase().parse().map_err(|_| Error::invalid(name, text, "true or false"))
    }

    /// The URL of the object, with the host name and in the style of this request.
    pub(crate) fn object_url(&self) -> String {
        let header = |name| self.header(name).ok().flatten();
        let path = match self.addressing {
            Addressing::Host(_) => encode_path(&self.key),
            Addressing::Path | Addressing::UnknownHost(_) => encode_path(&self.resource()),
        };
        let scheme = if self.client_uses_tls() { "https" } else { "http" };
        let origin = header("host").map(|host| format!("{scheme}://{host}"));
        format!("{}/{path}", origin.unwrap_or_default())
    }

    /// The bucket and key, for the audit log.
    pub(crate) fn resource(&self) -> String {
        match self.key.as_str() {
            "" => self.bucket.clone(),
            key => format!("{}/{key}", self.bucket),
        }
    }

    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.query.get(name).map(String::as_str)
    }

    pub(crate) fn number_parameter<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        self.parameter(name).map(|text| number(name, text)).transpose()
    }

    /// The value of a header that has only one.
    pub(crate) fn header(&self, name: &str) -> Result<Option<&str>> {
        let mut values = self.headers.get_all(name).iter();
        let Some(value) = values.next() else { return Ok(None) };
        if values.any(|other| other != value) {
            let message = format!("The header {name} has several values. Send one.");
            return Err(Code::InvalidArgument.because(message));
        }
        text_of(name, value).map(Some)
    }

    /// The values of a header that may be repeated, joined by commas.
    pub(crate) fn list_header(&self, name: &str) -> Result<Option<String>> {
        let values = self.headers.get_all(name).iter().map(|value| text_of(name, value));
        let values = values.collect::<Result<Vec<_>>>()?;
        Ok((!values.is_empty()).then(|| values.join(",")))
    }

    pub(crate) fn number_header<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        self.header(name)?.map(|text| number(name, text)).transpose()
    }
}

/// Whether a parameter is part of a signature or replaces a header.
pub(crate) fn is_amz(name: &str) -> bool {
    name.get(..AMZ.len()).is_some_and(|start| start.eq_ignore_ascii_case(AMZ))
}

pub(crate) fn version_id(text: &str) -> Result<VersionId> {
    VersionId::parse(text).ok_or_else(|| {
        Error::invalid("The version id", text, "null, or one that a listing of versions shows")
    })
}

fn number<T: FromStr>(name: &str, text: &str) -> Result<T> {
    decimal(text).ok_or_else(|| Error::invalid(name, text, "a whole number in its range"))
}

fn text_of<'a>(name: &str, value: &'a HeaderValue) -> Result<&'a str> {
    str::from_utf8(value.as_bytes())
        .map_err(|_| Code::InvalidArgument.because(format!("The header {name} is not UTF-8.")))
}

fn not_utf8() -> Error {
    Code::InvalidURI.because("The URL is not percent-encoded UTF-8.")
}

fn parse_query(text: &str) -> Result<(BTreeMap<String, String>, Vec<String>)> {
    let (mut query, mut events) = (BTreeMap::new(), Vec::new());
    for (count, pair) in text.split('&').filter(|pair| !pair.is_empty()).enumerate() {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let (name, value) =
            decode_component(name).zip(decode_component(value)).ok_or_else(not_utf8)?;
        if name == EVENTS {
            events.push(value.clone());
        } else if query.contains_key(&name) {
            let message = format!("The parameter {} is repeated. Send it once.", quoted(&name));
            return Err(Code::InvalidArgument.because(message));
        }
        if count == QUERY_PARAMETERS_MAX {
            let message = format!("The query has more than {QUERY_PARAMETERS_MAX} parameters.");
            return Err(Code::InvalidArgument.because(message));
        }
        query.entry(name).or_insert(value);
    }
    Ok((query, events))
}

fn with_parameters(mut headers: HeaderMap, query: &BTreeMap<String, String>) -> Result<HeaderMap> {
    for (name, value) in query {
        let pair = (name.as_str(), value.as_str());
        let is_header = is_amz(name)
            || (query.contains_key(VERSION_2_PARAMETERS[0])
                && VERSION_2_PARAMETERS[3..].contains(&pair.0)
                && !headers.contains_key(name));
        if !is_header || SIGNATURE_PARAMETERS.contains(&pair.0) || pair == PLACEHOLDER_CHECKSUM {
            continue;
        }
        let header = HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok());
        let (name, value) =
            header.ok_or_else(|| Error::invalid(&quoted(name), value, "valid as a header"))?;
        if headers.get(&name) != Some(&value) {
            headers.append(name, value);
        }
    }
    Ok(headers)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A request from a line such as `GET /bucket`.
    pub(crate) fn parts(line: &str, headers: &[(&str, &str)]) -> Parts {
        let (method, uri) = line.split_once(' ').unwrap();
        let request = http::Request::builder().method(method).uri(uri);
        let request = headers.iter().fold(request, |it, (name, value)| it.header(*name, *value));
        request.body(()).unwrap().into_parts().0
    }

    pub(crate) fn head(line: &str, headers: &[(&str, &str)]) -> Head {
        Head::parse(&parts(line, headers), Addressing::Path).unwrap()
    }

    #[test]
    fn a_key_is_decoded_and_not_normalized() {
        for (path, bucket, key) in [
            ("/", "", ""),
            ("/b/", "b", ""),
            ("/b//a/../c/./", "b", "/a/../c/./"),
            ("/b/a%2Fb+c%20%25", "b", "a/b+c %"),
        ] {
            let head = head(&format!("GET {path}"), &[]);
            assert_eq!((head.bucket.as_str(), head.key.as_str()), (bucket, key));
        }
    }

    #[test]
    fn malformed_targets_are_refused() {
        let many: String = (0..=QUERY_PARAMETERS_MAX).map(|n| format!("p{n}&")).collect();
        for (target, code) in [
            ("/b/%ff", Code::InvalidURI),
            ("/b?prefix=%ff", Code::InvalidURI),
            ("//key", Code::InvalidBucketName),
            ("/b?a=1&a=2", Code::InvalidArgument),
            ("/b?x-amz-meta-a=%0D%0Ab", Code::InvalidArgument),
            (&format!("/b?{many}"), Code::InvalidArgument),
        ] {
            let parts = parts(&format!("GET {target}"), &[]);
            assert_eq!(Head::parse(&parts, Addressing::Path).unwrap_err().code, code, "{target}");
        }
    }

    #[test]
    fn parameters_of_a_presigned_url_count_as_headers() {
        let query = "X-Amz-Meta-A=1&x-amz-acl=a&X-Amz-Expires=5&x-amz-checksum-crc32=AAAAAA%3D%3D";
        let head = head(&format!("PUT /b/k?{query}"), &[("x-amz-acl", "b")]);
        assert_eq!(head.header("x-amz-meta-a"), Ok(Some("1")));
        assert!(head.header("x-amz-acl").is_err());
        assert_eq!(head.headers.keys_len(), 2);
    }
}
