//! Parses the element `Condition` of a statement.

use super::condition::{Condition, ListingKey, Quantifier, TagKey, Test, TextTest, USER_VARIABLE};
use super::{Objections, OneOrMore};
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::fmt;

/// The keys and values of each operator.
#[derive(Deserialize, Default)]
pub(super) struct ConditionText(Members<Option<Members<Value>>>);

/// The members of a JSON object. A map would drop a repeated one unnoticed.
struct Members<T>(Vec<(String, T)>);

impl<T> Default for Members<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<'a, T: Deserialize<'a>> Deserialize<'a> for Members<T> {
    fn deserialize<D: Deserializer<'a>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_map(Self::default())
    }
}

impl<'a, T: Deserialize<'a>> Visitor<'a> for Members<T> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#"a condition such as {"StringEquals": {"s3:prefix": ...}}"#)
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = map.next_entry::<String, T>()? {
            if self.0.iter().any(|(other, _)| *other == name) {
                return Err(de::Error::custom(format_args!("a condition has {name:?} twice")));
            }
            self.0.push((name, value));
        }
        Ok(self)
    }
}

impl ConditionText {
    pub(super) fn parse(self, objections: &mut Objections) -> Result<Vec<Condition>, String> {
        let mut conditions = Vec::new();
        for (operator, keys) in self.0.0 {
            let keys = keys.unwrap_or_default().0;
            if keys.is_empty() {
                objections.push(format!("the condition {operator:?} must name a key"));
            }
            for (key, values) in keys {
                conditions.push(condition(&operator, &key, &values)?);
            }
        }
        Ok(conditions)
    }
}

fn condition(operator: &str, key: &str, values: &Value) -> Result<Condition, String> {
    let unsupported = || format!("Synod does not support the condition {operator:?} on {key:?}");
    // The values come last, so that an error names what is not supported, whatever their type is.
    let text_test = |allows_sets: bool| {
        let is_plain = |test: &TextTest| test.quantifier.is_none() && !test.is_optional;
        let test = text_operator(operator).filter(|test| allows_sets || is_plain(test));
        let test = test.ok_or_else(unsupported)?;
        let values = with_known_variables(parse_texts(key, values)?)?;
        Ok::<_, String>(TextTest { values, ..test })
    };
    let test = |allows_sets| match operator {
        "Null" => parse_flags(key, values).map(Test::Absence),
        _ => text_test(allows_sets).map(Test::Text),
    };
    Ok(match (operator, key) {
        ("IpAddress" | "NotIpAddress", "aws:SourceIp" | "aws:SourceIP") => {
            let texts = parse_texts(key, values)?.0;
            let networks = texts.iter().map(|text| text.parse()).collect::<Result<_, String>>()?;
            Condition::Address { networks, is_negated: operator == "NotIpAddress" }
        }
        ("Bool", "aws:SecureTransport") => Condition::Tls(parse_flags(key, values)?),
        (_, "s3:prefix") => Condition::Listing(ListingKey::Prefix, test(false)?),
        (_, "s3:delimiter") => Condition::Listing(ListingKey::Delimiter, test(false)?),
        (_, "aws:username") => Condition::User(text_test(false)?),
        _ => Condition::Tags(tag_key(key).ok_or_else(unsupported)?, test(true)?),
    })
}

/// The test of an operator on strings, without its values.
fn text_operator(operator: &str) -> Option<TextTest> {
    let (quantifier, operator) = match operator.split_once(':') {
        None => (None, operator),
        Some(("ForAllValues", rest)) => (Some(Quantifier::All), rest),
        Some(("ForAnyValue", rest)) => (Some(Quantifier::Any), rest),
        Some(_) => return None,
    };
    let required = operator.strip_suffix("IfExists");
    let (has_wildcards, is_negated) = match required.unwrap_or(operator) {
        "StringEquals" => (false, false),
        "StringLike" => (true, false),
        "StringNotEquals" => (false, true),
        "StringNotLike" => (true, true),
        _ => return None,
    };
    let is_optional = required.is_some();
    Some(TextTest { values: Vec::new(), has_wildcards, is_negated, quantifier, is_optional })
}

fn tag_key(key: &str) -> Option<TagKey> {
    match key.split_once('/') {
        None if key == "s3:RequestObjectTagKeys" => Some(TagKey::RequestedKeys),
        Some((_, name)) if name.is_empty() || name.contains("${") => None,
        Some(("s3:ExistingObjectTag", name)) => Some(TagKey::Existing(name.to_owned())),
        Some(("s3:RequestObjectTag", name)) => Some(TagKey::Requested(name.to_owned())),
        _ => None,
    }
}

fn parse_texts(key: &str, values: &Value) -> Result<OneOrMore<String>, String> {
    OneOrMore::deserialize(values).map_err(|_| format!("{key} needs a string, or a list of them"))
}

/// Policies have truth values with and without quotes, alone and in lists.
fn parse_flags(key: &str, values: &Value) -> Result<Vec<bool>, String> {
    let parse = |value: &Value| {
        let quoted = value.as_str().and_then(|text| text.to_ascii_lowercase().parse().ok());
        let flag = value.as_bool().or(quoted);
        flag.ok_or_else(|| format!("{key} must be true or false, not {value}"))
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
