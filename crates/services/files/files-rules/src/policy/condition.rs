//! The conditions of a statement, and the variable `${aws:username}`.
//!
//! # Invariants
//! What cannot be evaluated never widens access: an `Allow` needs [`Truth::True`], and a `Deny` applies unless it is
//! [`Truth::False`].

use super::network::Network;
use super::{OneOrMore, matches};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::borrow::Cow;
use synod_auth::Channel;

pub(super) const USER_VARIABLE: &str = "${aws:username}";

/// What conditions and variables refer to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Requester<'a> {
    pub(crate) user: Option<&'a str>,
    pub(crate) channel: Channel,
}

impl Requester<'_> {
    /// A text with the user's name in the place of the variable. `None` without a user, or if the name would act as a
    /// wildcard or reach into the directory of another user.
    pub(super) fn expand<'a>(&self, text: &'a str) -> Option<Cow<'a, str>> {
        if !text.contains(USER_VARIABLE) {
            return Some(text.into());
        }
        let user = self.user.filter(|user| !user.contains(['*', '?', '/']))?;
        Some(text.replace(USER_VARIABLE, user).into())
    }
}

/// Three-valued logic. "And" is the minimum, and "or" the maximum.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Truth {
    False,
    Unknown,
    True,
}

impl Truth {
    fn of(fact: Option<bool>) -> Self {
        match fact {
            Some(true) => Self::True,
            Some(false) => Self::False,
            None => Self::Unknown,
        }
    }

    fn negated(self) -> Self {
        match self {
            Self::True => Self::False,
            Self::False => Self::True,
            Self::Unknown => Self::Unknown,
        }
    }
}

/// One operator on one key. Without negation, it holds if any of its values matches.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Condition {
    Prefix(TextTest),
    User(TextTest),
    Address { networks: Vec<Network>, is_negated: bool },
    Tls(Vec<bool>),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct TextTest {
    values: Vec<String>,
    has_wildcards: bool,
    is_negated: bool,
}

impl Condition {
    /// Only a listing has a `prefix`.
    pub(super) fn evaluate(&self, requester: Requester<'_>, prefix: Option<&str>) -> Truth {
        let Channel { address, has_tls } = requester.channel;
        match self {
            Self::Prefix(test) => test.evaluate(requester, prefix),
            Self::User(test) => test.evaluate(requester, requester.user),
            Self::Address { networks, is_negated } => {
                let is_listed = |address| networks.iter().any(|network| network.contains(address));
                Truth::of(address.map(|address| is_listed(address) != *is_negated))
            }
            Self::Tls(values) => Truth::of(has_tls.map(|has_tls| values.contains(&has_tls))),
        }
    }

    /// Whether it is `StringEquals` or `StringLike` on `s3:prefix`, without a variable.
    pub(super) fn is_plain_prefix(&self) -> bool {
        let Self::Prefix(test) = self else { return false };
        !test.is_negated && !test.values.iter().any(|value| value.contains(USER_VARIABLE))
    }
}

impl TextTest {
    fn evaluate(&self, requester: Requester<'_>, text: Option<&str>) -> Truth {
        // AWS lets a negation hold for an absent key. Here, that is no reason to allow something.
        let Some(text) = text else {
            return if self.is_negated { Truth::Unknown } else { Truth::False };
        };
        let is_match = |value: Cow<'_, str>| {
            if self.has_wildcards { matches(&value, text) } else { value == text }
        };
        let truths =
            self.values.iter().map(|value| Truth::of(requester.expand(value).map(is_match)));
        let truth = truths.max().unwrap_or(Truth::False);
        if self.is_negated { truth.negated() } else { truth }
    }
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, rename_all = "PascalCase", expecting = "a condition")]
pub(super) struct ConditionText {
    string_equals: Option<TextKeys>,
    string_like: Option<TextKeys>,
    #[serde(default, deserialize_with = "not_null")]
    string_not_equals: Option<TextKeys>,
    #[serde(default, deserialize_with = "not_null")]
    string_not_like: Option<TextKeys>,
    #[serde(default, deserialize_with = "not_null")]
    ip_address: Option<AddressKey>,
    #[serde(default, deserialize_with = "not_null")]
    not_ip_address: Option<AddressKey>,
    #[serde(default, deserialize_with = "not_null")]
    bool: Option<TlsKey>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = r#"{"s3:prefix": ...} or {"aws:username": ...}"#)]
struct TextKeys {
    #[serde(rename = "s3:prefix", default, deserialize_with = "not_null")]
    prefixes: Option<OneOrMore<String>>,
    #[serde(rename = "aws:username", default, deserialize_with = "not_null")]
    users: Option<OneOrMore<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = r#"{"aws:SourceIp": ...}"#)]
struct AddressKey {
    #[serde(rename = "aws:SourceIp", alias = "aws:SourceIP")]
    networks: OneOrMore<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = r#"{"aws:SecureTransport": ...}"#)]
struct TlsKey {
    #[serde(rename = "aws:SecureTransport")]
    values: Value,
}

/// Refuses `null`, which would drop a condition unnoticed.
fn not_null<'a, D: Deserializer<'a>, T: Deserialize<'a>>(json: D) -> Result<Option<T>, D::Error> {
    T::deserialize(json).map(Some)
}

impl ConditionText {
    pub(super) fn parse(self) -> Result<Vec<Condition>, String> {
        let mut conditions = Vec::new();
        for (keys, has_wildcards, is_negated) in [
            (self.string_equals, false, false),
            (self.string_like, true, false),
            (self.string_not_equals, false, true),
            (self.string_not_like, true, true),
        ] {
            let Some(TextKeys { prefixes, users }) = keys else { continue };
            if prefixes.is_none() && users.is_none() {
                return Err("a condition on strings must name s3:prefix or aws:username".into());
            }
            let test = |values| {
                with_known_variables(values).map(|values| TextTest {
                    values,
                    has_wildcards,
                    is_negated,
                })
            };
            conditions.extend(prefixes.map(test).transpose()?.map(Condition::Prefix));
            conditions.extend(users.map(test).transpose()?.map(Condition::User));
        }
        for (key, is_negated) in [(self.ip_address, false), (self.not_ip_address, true)] {
            let Some(AddressKey { networks: OneOrMore(texts) }) = key else { continue };
            let networks = texts.iter().map(|text| text.parse()).collect::<Result<_, String>>()?;
            conditions.push(Condition::Address { networks, is_negated });
        }
        if let Some(TlsKey { values }) = self.bool {
            conditions.push(Condition::Tls(parse_flags(&values)?));
        }
        Ok(conditions)
    }
}

/// Policies have truth values with and without quotes, alone and in lists.
fn parse_flags(values: &Value) -> Result<Vec<bool>, String> {
    let parse = |value: &Value| {
        let quoted = value.as_str().and_then(|text| text.to_ascii_lowercase().parse().ok());
        let flag = value.as_bool().or(quoted);
        flag.ok_or_else(|| format!("aws:SecureTransport must be true or false, not {value}"))
    };
    match values {
        Value::Array(list) if !list.is_empty() => list.iter().map(parse).collect(),
        value => Ok(vec![parse(value)?]),
    }
}

pub(super) fn with_known_variables(
    OneOrMore(texts): OneOrMore<String>,
) -> Result<Vec<String>, String> {
    match texts.iter().find(|text| text.split(USER_VARIABLE).any(|rest| rest.contains("${"))) {
        Some(text) => {
            Err(format!("Synod supports no variable but {USER_VARIABLE}, unlike {text:?}"))
        }
        None => Ok(texts),
    }
}
