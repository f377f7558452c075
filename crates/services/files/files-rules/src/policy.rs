//! Bucket policies, in a subset of AWS's policy language. What lies outside of it is refused by name.
//!
//! # Invariants
//! Only [`Policy::parse`] validates. A stored policy is read without that, so a stricter rule never locks a bucket.

mod condition;
mod condition_text;
mod moved_tags;
mod network;
mod revocation;
mod stored;
mod visibility;

pub(crate) use condition::{Facts, Requester};
pub(crate) use moved_tags::MovedTags;

use crate::limits::POLICY_BYTES_MAX;
use crate::{Action, Right};
use bytes::Bytes;
use condition::{Condition, TagKey, Truth, USER_VARIABLE};
use condition_text::{ConditionText, with_known_variables};
use serde::Deserialize;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer, StrDeserializer};
use serde::de::{self, Deserializer, MapAccess, SeqAccess, Visitor};
use std::collections::BTreeMap;
use std::fmt;

const RESOURCE_START: &str = "arn:aws:s3:::";

/// An action that no request needs. Its `Allow` shows the bucket, as every `Allow` does.
const LIST_ALL_BUCKETS: &str = "listallmybuckets";

/// Why a policy with a clear meaning is not accepted, for people.
type Objections = Vec<String>;

/// The policy of a bucket.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Policy {
    text: Bytes,
    statements: Vec<Statement>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Statement {
    allows: bool,
    /// Names of users; `*` for everybody.
    users: Vec<String>,
    /// Patterns of actions, in lower case and without `s3:`.
    actions: Vec<String>,
    is_on_bucket: bool,
    /// Patterns of keys, which may have the user's name as a variable.
    keys: Vec<String>,
    /// Whether a resource has a wildcard in the place of the bucket.
    is_on_any_bucket: bool,
    /// All of them must hold.
    conditions: Vec<Condition>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase", expecting = "a policy")]
struct PolicyText {
    version: Option<String>,
    #[serde(rename = "Id", alias = "ID")]
    _id: Option<String>,
    statement: OneOrMore<StatementText>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase", expecting = "a statement")]
struct StatementText {
    #[serde(rename = "Sid")]
    _id: Option<String>,
    effect: Effect,
    principal: PrincipalText,
    action: OneOrMore<String>,
    resource: OneOrMore<String>,
    #[serde(default)]
    condition: ConditionText,
}

#[derive(Deserialize, PartialEq)]
enum Effect {
    Allow,
    Deny,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = r#"Principal must be "*" or {"AWS": ...}"#)]
enum PrincipalText {
    Everybody(String),
    ByKind(BTreeMap<String, OneOrMore<String>>),
}

/// A list, or its only item. An untagged enum would hide which element of an item is not supported.
struct OneOrMore<T>(Vec<T>);

impl<'a, T: Deserialize<'a>> Deserialize<'a> for OneOrMore<T> {
    fn deserialize<D: Deserializer<'a>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_any(Self(Vec::new())).map(Self)
    }
}

impl<'a, T: Deserialize<'a>> Visitor<'a> for OneOrMore<T> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("one item or more")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Vec<T>, E> {
        Ok(vec![T::deserialize(StrDeserializer::new(text))?])
    }

    fn visit_map<A: MapAccess<'a>>(self, map: A) -> Result<Vec<T>, A::Error> {
        Ok(vec![T::deserialize(MapAccessDeserializer::new(map))?])
    }

    fn visit_seq<A: SeqAccess<'a>>(self, list: A) -> Result<Vec<T>, A::Error> {
        let items = Vec::deserialize(SeqAccessDeserializer::new(list))?;
        if items.is_empty() { Err(de::Error::invalid_length(0, &self)) } else { Ok(items) }
    }
}

impl Policy {
    /// Parses and validates a new policy.
    ///
    /// # Errors
    /// What is wrong or not supported, for people.
    pub fn parse(text: Bytes, bucket: &str) -> Result<Self, String> {
        if text.len() > POLICY_BYTES_MAX {
            return Err(format!("it has more than {POLICY_BYTES_MAX} bytes"));
        }
        let mut objections = Objections::new();
        let statements = statements(&text, bucket, &mut objections)?;
        objections.into_iter().next().map_or(Ok(Self { text, statements }), Err)
    }

    /// Parses a stored policy. One that cannot be understood denies everything, which still lets `root` replace it.
    #[must_use]
    pub fn read(text: Bytes, bucket: &str) -> Self {
        let statements = statements(&text, bucket, &mut Objections::new());
        Self { statements: statements.unwrap_or_else(|_| vec![Statement::denying_all()]), text }
    }

    /// Whether it has an element that members before cluster version 6 cannot read.
    #[must_use]
    pub fn needs_version_6(&self) -> bool {
        self.statements.iter().any(|it| it.is_on_any_bucket || it.lists_all_buckets())
            || self.conditions().any(Condition::needs_version_6)
    }

    fn conditions(&self) -> impl Iterator<Item = &Condition> {
        self.statements.iter().flat_map(|statement| &statement.conditions)
    }

    fn tag_keys(&self) -> impl Iterator<Item = &TagKey> {
        self.conditions().filter_map(Condition::tag_key)
    }

    fn reads_tags(&self) -> bool {
        self.tag_keys().next().is_some()
    }

    pub(crate) fn reads_existing_tags(&self) -> bool {
        self.tag_keys().any(|key| matches!(key, TagKey::Existing(_)))
    }

    /// Whether a condition depends on the value of a tag.
    fn reads_tag(&self, name: &str) -> bool {
        self.tag_keys().any(
            |key| matches!(key, TagKey::Existing(read) | TagKey::Requested(read) if read == name),
        )
    }

    pub(crate) fn text(&self) -> Bytes {
        self.text.clone()
    }

    /// The names of the users that it mentions.
    pub fn principals(&self) -> impl Iterator<Item = &str> {
        let names = self.statements.iter().flat_map(|statement| &statement.users);
        names.map(String::as_str).filter(|name| *name != "*")
    }

    /// Whether it allows something to everybody, even if only under a condition.
    pub(crate) fn is_public(&self) -> bool {
        self.statements.iter().any(|it| it.allows && it.names("*"))
    }

    /// The statements that apply to a requester. The steps that a node takes for a client whose rights it has checked have no
    /// user, channel or tags, so every condition on those would deny them.
    fn binding(&self, requester: Requester<'_>) -> impl Iterator<Item = &Statement> {
        let is_node = requester.is_node;
        self.statements.iter().filter(move |it| !(is_node && it.depends_on_request()))
    }

    /// Whether it denies any part of a right.
    pub(crate) fn denies(&self, requester: Requester<'_>, right: &Right, facts: Facts<'_>) -> bool {
        let is_meant =
            |it: &Statement| it.names("*") || requester.user.is_some_and(|user| it.names(user));
        // A role allows both forms of an action, so naming a version must not get past the denial of the plain one.
        let has_action =
            |it: &Statement| it.has_action(right.action.name) || it.names_action(right);
        let mut statements = self.binding(requester).filter(|it| !it.allows && is_meant(it));
        right.action != Action::SEE
            && statements.any(|it| has_action(it) && it.applies_to(requester, right, facts))
    }

    /// Whether a statement for `principal`, which is a user's name or `*`, allows all of a right.
    pub(crate) fn allows(
        &self,
        principal: &str,
        requester: Requester<'_>,
        right: &Right,
        facts: Facts<'_>,
    ) -> bool {
        let mut statements = self.binding(requester).filter(|it| it.allows && it.names(principal));
        if right.action == Action::SEE {
            return statements.any(|it| it.shows(requester, &right.key))
                || self.lets_list_within(principal, requester, right);
        }
        statements.any(|it| it.names_action(right) && it.applies_to(requester, right, facts))
    }
}

fn statements(
    text: &[u8],
    bucket: &str,
    objections: &mut Objections,
) -> Result<Vec<Statement>, String> {
    let policy: PolicyText = serde_json::from_slice(text).map_err(|error| {
        error.to_string().replace("unknown field", "Synod does not support the element")
    })?;
    if policy.version.is_some_and(|it| !["2012-10-17", "2008-10-17"].contains(&it.as_str())) {
        objections.push("Version must be 2012-10-17".into());
    }
    policy.statement.0.into_iter().map(|text| Statement::of(text, bucket, objections)).collect()
}

impl Statement {
    fn of(text: StatementText, bucket: &str, objections: &mut Objections) -> Result<Self, String> {
        let mut statement = Self {
            allows: text.effect == Effect::Allow,
            users: users(text.principal)?,
            conditions: text.condition.parse(objections)?,
            ..Self::default()
        };
        for name in &text.action.0 {
            match action(name) {
                Ok(pattern) => statement.actions.push(pattern),
                Err(objection) => objections.push(objection),
            }
        }
        for resource in with_known_variables(text.resource)? {
            if !statement.add_resource(&resource, bucket) {
                objections.push(format!(
                    "the resource {resource:?} is none of *, {RESOURCE_START}{bucket} and {RESOURCE_START}{bucket}/PATTERN"
                ));
            }
        }
        objections.extend(statement.lack_of_effect(bucket));
        Ok(statement)
    }

    fn denying_all() -> Self {
        let all = vec!["*".to_owned()];
        Self {
            users: all.clone(),
            actions: all.clone(),
            is_on_bucket: true,
            keys: all,
            ..Self::default()
        }
    }

    /// Returns whether the resource is in the bucket.
    fn add_resource(&mut self, resource: &str, bucket: &str) -> bool {
        let Some(path) = resource.strip_prefix(RESOURCE_START).or((resource == "*").then_some("*"))
        else {
            return false;
        };
        match path.split_once('/') {
            None if path == bucket => self.is_on_bucket = true,
            None if path == "*" => {
                self.is_on_bucket = true;
                self.is_on_any_bucket = true;
                self.keys.push("*".to_owned());
            }
            Some(("*", "*")) => {
                self.is_on_any_bucket = true;
                self.keys.push("*".to_owned());
            }
            Some((name, key)) if name == bucket => self.keys.push(key.to_owned()),
            _ => return false,
        }
        true
    }

    /// Why the statement would not do what its author expects.
    fn lack_of_effect(&self, bucket: &str) -> Option<String> {
        let is_of_listing = self.conditions.iter().any(|it| matches!(it, Condition::Listing(..)));
        let has_resource = |it: &&Action| match it.is_on_objects {
            true => !self.keys.is_empty() && !is_of_listing,
            false => self.is_on_bucket,
        };
        let is_named =
            |it: &&Action| self.has_action(it.name) || self.has_action(it.versioned_name);
        let actions: Vec<_> = Action::NAMED.iter().filter(is_named).filter(has_resource).collect();
        if self.lists_all_buckets() && !self.allows {
            return Some(
                "s3:ListAllMyBuckets cannot be denied: users see the buckets in which they have a right".into(),
            );
        }
        if actions.is_empty() && !(self.lists_all_buckets() && self.is_on_bucket) {
            return Some(format!(
                "no action of a statement applies to its resources. Actions on objects need {RESOURCE_START}{bucket}/PATTERN and \
                 no s3:prefix or s3:delimiter, the others {RESOURCE_START}{bucket}"
            ));
        }
        // A `Deny` that spells out an action must guard it.
        let is_guarded = |action: &Action| {
            let is_spelled_out = |pattern: &String| pattern.eq_ignore_ascii_case(action.name);
            !self.allows && self.actions.iter().any(is_spelled_out)
        };
        self.conditions.iter().filter_map(Condition::tag_key).find_map(|key| {
            let (name, has_key): (_, fn(Action) -> bool) = match key {
                TagKey::Existing(_) => ("s3:ExistingObjectTag", Action::has_existing_tags),
                TagKey::Requested(_) => ("s3:RequestObjectTag", Action::sets_tags),
                TagKey::RequestedKeys => ("s3:RequestObjectTagKeys", Action::sets_tags),
            };
            let is_unused = !actions.iter().any(|action| has_key(**action));
            let mut lacking = actions.iter().filter(|action| !has_key(***action));
            let action = lacking.find(|action| is_unused || is_guarded(action))?;
            Some(format!("as in AWS, {name} does not apply to s3:{}", action.name))
        })
    }

    fn names(&self, user: &str) -> bool {
        self.users.iter().any(|it| it == user)
    }

    fn has_action(&self, name: &str) -> bool {
        let name = name.to_ascii_lowercase();
        self.actions.iter().any(|pattern| matches(pattern, &name))
    }

    fn lists_all_buckets(&self) -> bool {
        self.actions.iter().any(|pattern| pattern == LIST_ALL_BUCKETS)
    }

    fn names_action(&self, Right { action, version, .. }: &Right) -> bool {
        self.has_action(if version.is_some() { action.versioned_name } else { action.name })
    }

    fn depends_on_request(&self) -> bool {
        self.keys.iter().any(|key| key.contains(USER_VARIABLE))
            || !self.conditions.iter().all(Condition::is_plain_prefix)
    }

    /// An `Allow` must certainly apply to all of a right. For a `Deny`, it is enough that it may apply to a part.
    fn applies_to(&self, requester: Requester<'_>, right: &Right, facts: Facts<'_>) -> bool {
        let has_resource = match right.action.is_on_objects {
            true => self.has_key(requester, right),
            false => self.is_on_bucket,
        };
        let least = if self.allows { Truth::True } else { Truth::Unknown };
        let holds = |condition: &Condition| match condition {
            Condition::Tags(..) if facts.defers_tags => self.allows,
            _ => condition.evaluate(requester, facts) >= least,
        };
        has_resource && self.conditions.iter().all(holds)
    }

    fn has_key(&self, requester: Requester<'_>, right: &Right) -> bool {
        let fits = match (right.is_prefix, self.allows) {
            (false, _) => matches,
            (true, true) => covers,
            (true, false) => overlaps,
        };
        self.keys.iter().any(|pattern| match requester.expand(pattern) {
            Some(pattern) => fits(&pattern, &right.key),
            None => !self.allows && fits(&pattern.replace(USER_VARIABLE, "*"), &right.key),
        })
    }
}

fn users(principal: PrincipalText) -> Result<Vec<String>, String> {
    let mut kinds = match principal {
        PrincipalText::Everybody(text) if text == "*" => return Ok(vec![text]),
        PrincipalText::Everybody(_) => BTreeMap::new(),
        PrincipalText::ByKind(kinds) => kinds,
    };
    match (kinds.remove("AWS"), kinds.keys().next()) {
        (_, Some(kind)) => Err(format!("Synod does not support principals of the kind {kind:?}")),
        (Some(names), None) => names.0.iter().map(|it| user(it)).collect(),
        (None, None) => Err(r#"Principal must be "*" or {"AWS": ...}"#.into()),
    }
}

/// The user of a principal: `*`, a name, or an ARN with any account.
fn user(principal: &str) -> Result<String, String> {
    if principal.contains("${") {
        return Err(format!("a principal cannot have variables, unlike {principal:?}"));
    }
    let name = match principal.strip_prefix("arn:aws:iam::") {
        Some(rest) => rest.split_once(":user/").map(|(_, name)| name),
        None => Some(principal).filter(|it| !it.starts_with("arn:")),
    };
    let name = name.filter(|it| principal == "*" || !(it.is_empty() || it.contains(['*', '?'])));
    name.map(Into::into).ok_or_else(|| {
        format!("Synod does not support the principal {principal:?}: write \"*\" or arn:aws:iam:::user/NAME")
    })
}

fn action(text: &str) -> Result<String, String> {
    let lower = text.to_ascii_lowercase();
    let pattern = if lower == "*" { Some("*") } else { lower.strip_prefix("s3:") };
    let names = || Action::NAMED.iter().flat_map(|it| [it.name, it.versioned_name]);
    let is_named = |pattern| names().any(|name| matches(pattern, &name.to_ascii_lowercase()));
    let known = pattern.filter(|it| *it == LIST_ALL_BUCKETS || is_named(it));
    known.map(Into::into).ok_or_else(|| format!("Synod does not support the action {text:?}"))
}

/// Whether a text matches a pattern with `*` and `?`. It goes back only to the last `*`, so its time is at most their product.
fn matches(pattern: &str, text: &str) -> bool {
    let (mut pattern, mut text, mut last_star) = (pattern.chars(), text.chars(), None);
    loop {
        let before = text.clone();
        match (pattern.next(), text.next()) {
            (Some('*'), _) if pattern.as_str().is_empty() => return true,
            (Some('*'), _) => (last_star, text) = (Some((pattern.clone(), before.clone())), before),
            (Some(wanted), Some(found)) if wanted == '?' || wanted == found => {}
            (None, None) => return true,
            _ => {
                let Some((after_star, skipped)) = &mut last_star else { return false };
                if skipped.next().is_none() {
                    return false;
                }
                (pattern, text) = (after_star.clone(), skipped.clone());
            }
        }
    }
}

/// Whether a pattern matches all keys with a prefix.
fn covers(pattern: &str, prefix: &str) -> bool {
    pattern.ends_with('*') && matches(pattern, prefix)
}

/// Whether a pattern matches any key with a prefix.
fn overlaps(pattern: &str, prefix: &str) -> bool {
    completion(pattern, prefix).is_some()
}

/// A text with which a prefix becomes a match of a pattern, if there is one.
fn completion<'a>(mut pattern: &'a str, prefix: &str) -> Option<&'a str> {
    for found in prefix.chars() {
        if pattern.starts_with('*') {
            break;
        }
        pattern = pattern.strip_prefix([found, '?'])?;
    }
    Some(pattern)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn matches_naively(pattern: &[char], text: &[char]) -> bool {
        match (pattern, text) {
            (['*', rest @ ..], _) => (0..=text.len()).any(|at| matches_naively(rest, &text[at..])),
            ([wanted, pattern @ ..], [found, text @ ..]) => {
                (*wanted == '?' || wanted == found) && matches_naively(pattern, text)
            }
            _ => pattern.is_empty() && text.is_empty(),
        }
    }

    proptest! {
        #[test]
        fn patterns_match_as_defined(pattern in "[aä/*?]{0,6}", prefix in "[aä/*]{0,4}", rest in "[aä/]{0,4}") {
            let key = format!("{prefix}{rest}");
            let is_match = matches_naively(&Vec::from_iter(pattern.chars()), &Vec::from_iter(key.chars()));
            prop_assert_eq!(matches(&pattern, &key), is_match);
            prop_assert!(is_match || !covers(&pattern, &prefix));
            prop_assert!(!is_match || overlaps(&pattern, &prefix));
            let completed = completion(&pattern, &prefix).map(|end| format!("{prefix}{end}"));
            prop_assert!(completed.is_none_or(|key| matches(&pattern, &key)));
        }
    }
}
