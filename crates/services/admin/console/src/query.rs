//! The parameters of links and forms, which are bytes. `form_urlencoded` would replace those that are not UTF-8, and so name another key.
//!
//! A key can be longer than a URL may be. A link then has its beginning, and in a second parameter its length and checksum.

use crate::limits::{LINK_KEY_BYTES_MAX, NAMESAKES_MAX, PAGE_BYTES_MAX};
use crate::pages::key_space::{Snapshot, with_prefix};
use crate::problem::Problem;
use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};
use std::fmt;

/// The path below which all pages are.
pub(crate) const ROOT: &str = "/console/";

const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.');

/// The address of a page. It begins with [`ROOT`] and a name from the source, whatever its parameters are.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Link(String);

impl Link {
    pub(crate) fn to(page: &'static str) -> Self {
        Self(format!("{ROOT}{page}"))
    }

    pub(crate) fn with(self, name: &str, value: impl AsRef<[u8]>) -> Self {
        let separator = if self.0.contains('?') { '&' } else { '?' };
        Self(format!("{}{separator}{name}={}", self.0, percent_encode(value.as_ref(), ENCODED)))
    }

    /// Adds a key, or the beginning of one, for [`Query::key`].
    pub(crate) fn with_key(self, name: &str, key: &[u8]) -> Self {
        match key.split_at_checked(LINK_KEY_BYTES_MAX) {
            None | Some((_, [])) => self.with(name, key),
            Some((head, _)) => self.with(name, head).with(&format!("{name}-rest"), rest(key)),
        }
    }
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

fn rest(key: &[u8]) -> String {
    format!("{}-{:x}", key.len(), crc32c::crc32c(key))
}

/// The parameters of a request or a form.
#[derive(Clone, Debug, Default)]
pub(crate) struct Query(Vec<(Bytes, Bytes)>);

impl Query {
    pub(crate) fn parse(encoded: &[u8]) -> Self {
        let decode = |part: &[u8]| {
            let part: Vec<u8> =
                part.iter().map(|it| if *it == b'+' { b' ' } else { *it }).collect();
            percent_decode(&part).collect::<Bytes>()
        };
        let pairs = encoded.split(|byte| *byte == b'&').filter_map(|pair| {
            let at = pair.iter().position(|byte| *byte == b'=')?;
            Some((decode(&pair[..at]), decode(&pair[at + 1..])))
        });
        Self(pairs.collect())
    }

    /// Empty if there is no such parameter.
    pub(crate) fn bytes(&self, name: &str) -> Bytes {
        let found = self.0.iter().find(|(other, _)| other == name);
        found.map(|(_, value)| value.clone()).unwrap_or_default()
    }

    pub(crate) fn text(&self, name: &str) -> String {
        String::from_utf8_lossy(&self.bytes(name)).into_owned()
    }

    pub(crate) fn number(&self, name: &str) -> Result<Option<i64>, Problem> {
        let wrong = |_| Problem::BadLink(format!("The parameter “{name}” must be a number."));
        Some(self.text(name))
            .filter(|it| !it.is_empty())
            .map(|it| it.parse().map_err(wrong))
            .transpose()
    }

    /// What [`Link::with_key`] has added.
    pub(crate) fn key(&self, name: &str, snapshot: &Snapshot) -> Result<Bytes, Problem> {
        let (head, wanted) = (self.bytes(name), self.text(&format!("{name}-rest")));
        let Some(length) = wanted.split_once('-').and_then(|it| it.0.parse::<usize>().ok()) else {
            return Ok(head);
        };
        let (keys, _) = snapshot.keys(&with_prefix(&head), NAMESAKES_MAX, PAGE_BYTES_MAX)?;
        let candidates = keys.into_iter().filter(|it| it.key.len() >= length);
        candidates.map(|it| it.key.slice(..length)).find(|key| rest(key) == wanted).ok_or_else(|| {
            Problem::NotFound(
                "This link names a very long key, which is gone, or one of too many that begin alike. \
                 The command of their list prints them all."
                    .into(),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_form_has_plus_for_a_space() {
        let form = Query::parse(b"name=a+b%2B&&password=%3D=%zz&alone");
        assert_eq!((form.text("name"), form.text("password")), ("a b+".into(), "==%zz".into()));
        assert!(form.bytes("alone").is_empty() && form.number("name").is_err());
    }

    proptest! {
        #[test]
        fn any_bytes_return_from_a_link(one: Vec<u8>, other: Vec<u8>) {
            let link = Link::to("keys").with("one", &one).with("other", &other).to_string();
            let uri: http::Uri = link.parse()?;
            prop_assert_eq!(uri.path(), "/console/keys");
            let query = Query::parse(uri.query().unwrap_or_default().as_bytes());
            prop_assert_eq!((query.bytes("one"), query.bytes("other")), (one.into(), other.into()));
            prop_assert!(Query::parse(&query.bytes("one")).bytes("no such name").is_empty());
        }
    }
}
