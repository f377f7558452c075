//! The id by which a slow request is found.

use std::hash::{BuildHasher, RandomState};
use tonic::codegen::http::{HeaderMap, HeaderValue};

/// The header in which a client can name its request. Proxies such as Envoy set it, too.
const HEADER: &str = "x-request-id";

/// The longest id that a client can give: that of a trace with its span fits.
const GIVEN_BYTES_MAX: usize = 64;

/// What is known of an id while its request runs. Few requests are slow, so it is formatted only for those.
#[derive(Clone, Debug, Default)]
pub enum RequestId {
    /// The request has no id yet.
    #[default]
    None,
    /// What the client has sent, which is not checked yet.
    Given(HeaderValue),
    /// What the protocol tells its client, in 16 hexadecimal digits.
    Number(u64),
    /// A session and the number of the request in it.
    InSession(i64, i32),
}

impl RequestId {
    /// The id among the headers of a request, if there is one.
    #[must_use]
    pub fn of(headers: &HeaderMap) -> Self {
        headers.get(HEADER).cloned().map_or(Self::None, Self::Given)
    }

    /// The id as one word that needs no quotes in a log or a shell; a random one if there is no such id.
    #[must_use]
    pub fn text(&self) -> String {
        match self {
            Self::Given(value) if is_word(value.as_bytes()) => {
                String::from_utf8_lossy(value.as_bytes()).into_owned()
            }
            Self::None | Self::Given(_) => Self::Number(RandomState::new().hash_one(())).text(),
            Self::Number(number) => format!("{number:016X}"),
            Self::InSession(session, number) => format!("{session:#x}:{number}"),
        }
    }
}

fn is_word(id: &[u8]) -> bool {
    id.len() <= GIVEN_BYTES_MAX
        && id.first().is_some_and(u8::is_ascii_alphanumeric)
        && id.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_.:".contains(byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(id: &str) -> String {
        RequestId::of(&HeaderMap::from_iter([(HEADER.parse().unwrap(), id.parse().unwrap())]))
            .text()
    }

    #[test]
    fn a_clients_id_is_taken_only_if_it_is_a_short_word() {
        assert_eq!(given("order-17.a_b:c"), "order-17.a_b:c");
        for id in ["", "-rf", "a b", "<script>", "$(x)", "é", &"a".repeat(GIVEN_BYTES_MAX + 1)] {
            let text = given(id);
            assert!(text.len() == 16 && u64::from_str_radix(&text, 16).is_ok(), "{id}: {text}");
        }
    }

    #[test]
    fn requests_without_an_id_get_different_ones() {
        assert_ne!(RequestId::None.text(), RequestId::None.text());
    }
}
