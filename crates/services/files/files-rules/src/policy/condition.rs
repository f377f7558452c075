//! The conditions of a statement, and the variable `${aws:username}`.
//!
//! # Invariants
//! What cannot be evaluated never widens access: an `Allow` needs [`Truth::True`], and a `Deny` applies unless it is
//! [`Truth::False`].

use super::matches;
use super::network::Network;
use std::borrow::Cow;
use synod_auth::Channel;

pub(super) const USER_VARIABLE: &str = "${aws:username}";

/// Who makes a request, for conditions and variables.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Requester<'a> {
    pub(crate) user: Option<&'a str>,
    /// `None` if no client has sent the request.
    pub(crate) channel: Option<Channel>,
    /// Whether a node takes a step for itself, or for a client whose rights it has checked.
    pub(crate) is_node: bool,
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

/// What a request is about, for conditions. By default, nothing is known.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Facts<'a> {
    /// Only a listing has it, and a delimiter.
    pub(crate) prefix: Option<&'a str>,
    pub(crate) delimiter: Option<&'a str>,
    /// The tags of the object; `None` for a request about many objects.
    pub(crate) existing_tags: Option<&'a [(String, String)]>,
    /// The tags that the request sets; `None` if they are not known.
    pub(crate) requested_tags: Option<&'a [(String, String)]>,
    /// Whether a later check decides on the conditions on tags.
    pub(crate) defers_tags: bool,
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
    Listing(ListingKey, Test),
    Tags(TagKey, Test),
    User(TextTest),
    Address { networks: Vec<Network>, is_negated: bool },
    Tls(Vec<bool>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ListingKey {
    Prefix,
    Delimiter,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum TagKey {
    /// `s3:ExistingObjectTag/KEY`.
    Existing(String),
    /// `s3:RequestObjectTag/KEY`.
    Requested(String),
    /// `s3:RequestObjectTagKeys`.
    RequestedKeys,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Test {
    Text(TextTest),
    /// `Null`: whether the key is absent.
    Absence(Vec<bool>),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct TextTest {
    pub(super) values: Vec<String>,
    pub(super) has_wildcards: bool,
    pub(super) is_negated: bool,
    pub(super) quantifier: Option<Quantifier>,
    /// Whether the operator ends with `IfExists`, and so holds for an absent key.
    pub(super) is_optional: bool,
}

/// `ForAllValues` or `ForAnyValue`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Quantifier {
    All,
    Any,
}

impl Condition {
    pub(super) fn evaluate(&self, requester: Requester<'_>, facts: Facts<'_>) -> Truth {
        let Channel { address, has_tls } = requester.channel.unwrap_or_default();
        match self {
            Self::Listing(key, test) => {
                let text = match key {
                    ListingKey::Prefix => facts.prefix,
                    ListingKey::Delimiter => facts.delimiter,
                };
                match test {
                    Test::Text(test) => test.of_optional(requester, text),
                    // Clients send an empty parameter or none, as they like.
                    Test::Absence(values) => {
                        Truth::of(Some(values.contains(&text.is_none_or(str::is_empty))))
                    }
                }
            }
            Self::Tags(key, test) => match (key.texts(facts), test) {
                (None, _) => Truth::Unknown,
                (Some(texts), Test::Text(test)) => test.of_set(requester, &texts),
                (Some(texts), Test::Absence(values)) => {
                    Truth::of(Some(values.contains(&texts.is_empty())))
                }
            },
            Self::User(test) => test.of_optional(requester, requester.user),
            Self::Address { .. } | Self::Tls(_) if requester.channel.is_none() => Truth::False,
            Self::Address { networks, is_negated } => {
                let is_listed = |address| networks.iter().any(|network| network.contains(address));
                Truth::of(address.map(|address| is_listed(address) != *is_negated))
            }
            Self::Tls(values) => Truth::of(has_tls.map(|has_tls| values.contains(&has_tls))),
        }
    }

    /// Whether it is `StringEquals` or `StringLike` on `s3:prefix`, without a variable.
    pub(super) fn is_plain_prefix(&self) -> bool {
        let Self::Listing(ListingKey::Prefix, Test::Text(test)) = self else { return false };
        !test.is_negated && !test.values.iter().any(|value| value.contains(USER_VARIABLE))
    }

    /// The values that it compares `s3:prefix` with.
    pub(super) fn prefixes(&self) -> &[String] {
        match self {
            Self::Listing(ListingKey::Prefix, Test::Text(test)) => &test.values,
            _ => &[],
        }
    }

    pub(super) fn tag_key(&self) -> Option<&TagKey> {
        if let Self::Tags(key, _) = self { Some(key) } else { None }
    }

    pub(super) fn needs_version_6(&self) -> bool {
        matches!(
            self,
            Self::Tags(..)
                | Self::Listing(ListingKey::Delimiter, _)
                | Self::Listing(_, Test::Absence(_))
        )
    }
}

impl TagKey {
    /// The values of the key in a request; `None` if they are not known.
    fn texts<'a>(&self, facts: Facts<'a>) -> Option<Vec<&'a str>> {
        let value_of = |name: &str, tags: &'a [(String, String)]| {
            let named = tags.iter().filter(|(key, _)| key == name);
            named.map(|(_, value)| value.as_str()).collect()
        };
        Some(match self {
            Self::Existing(name) => value_of(name, facts.existing_tags?),
            Self::Requested(name) => value_of(name, facts.requested_tags?),
            Self::RequestedKeys => {
                facts.requested_tags?.iter().map(|(key, _)| key.as_str()).collect()
            }
        })
    }
}

impl TextTest {
    fn of_text(&self, requester: Requester<'_>, text: &str) -> Truth {
        let is_match = |value: Cow<'_, str>| {
            if self.has_wildcards { matches(&value, text) } else { value == text }
        };
        let truths =
            self.values.iter().map(|value| Truth::of(requester.expand(value).map(is_match)));
        let truth = truths.max().unwrap_or(Truth::False);
        if self.is_negated { truth.negated() } else { truth }
    }

    /// AWS lets a negation hold for an absent key. For a user or a listing, that is no reason to allow something here.
    fn of_optional(&self, requester: Requester<'_>, text: Option<&str>) -> Truth {
        match text {
            Some(text) => self.of_text(requester, text),
            None if self.is_negated => Truth::Unknown,
            None => Truth::False,
        }
    }

    /// As in AWS, `ForAllValues` and a plain negation hold for an empty set.
    fn of_set(&self, requester: Requester<'_>, texts: &[&str]) -> Truth {
        if texts.is_empty() && self.is_optional {
            return Truth::True;
        }
        let truths = texts.iter().map(|text| self.of_text(requester, text));
        let plain = if self.is_negated { Quantifier::All } else { Quantifier::Any };
        match self.quantifier.unwrap_or(plain) {
            Quantifier::All => truths.min().unwrap_or(Truth::True),
            Quantifier::Any => truths.max().unwrap_or(Truth::False),
        }
    }
}
