//! Takes a deleted user out of the policies that allow it something. A `Deny` stays as it is: it gives a namesake nothing.

use super::{Policy, user};
use crate::codec::encode_bucket;
use crate::{Decision, Document, Entry, Error, Now, Settings, State, keys};
use bytes::Bytes;
use serde_json::Value;

/// Where a statement names the users that it is for, as JSON pointers.
const PRINCIPALS: &str = "/Principal/AWS";
const USER_CONDITIONS: [&str; 2] =
    ["/Condition/StringEquals/aws:username", "/Condition/StringLike/aws:username"];

impl State {
    /// The buckets whose policies allow something to a user by its name, each with the text of its policy.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn policies_allowing(&self, name: &str) -> Result<Vec<(String, Bytes)>, Error> {
        let mut policies = Vec::new();
        for found in self.scan(keys::prefixed(&keys::document(Document::Policy, ""))) {
            let found = found?;
            let bucket = String::from_utf8_lossy(&found.key[1..]).into_owned();
            let mut policy = json_of(&found.value, &bucket)?;
            if remove_user(&mut policy, name) {
                policies.push((bucket, found.value));
            }
        }
        Ok(policies)
    }

    /// Takes a user out of a bucket's policy, unless that is no longer `seen`. A policy without statements is deleted.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn revoke_grants(
        &self,
        bucket: &str,
        seen: &Bytes,
        name: &str,
        now: Now,
    ) -> Result<Decision<()>, Error> {
        let key = keys::document(Document::Policy, bucket);
        if self.find(key.clone())?.is_none_or(|stored| stored.value != *seen) {
            return Ok(Decision::Done(()));
        }
        let rest = without_user(seen, bucket, name)?;
        // Not through `change_bucket`: the public access block must not refuse a policy that was public before.
        let old = self.stored_bucket(bucket)?.bucket;
        let has_public_policy = rest.as_ref().is_some_and(Policy::is_public);
        let settings = Settings { has_policy: rest.is_some(), has_public_policy, ..old.settings };
        let record = encode_bucket(old.created_ms, now.write_id, settings);
        let entry = Entry::putting(self, keys::bucket(bucket), record);
        let entry = match rest {
            Some(policy) => entry.put(key, policy.text()),
            None => entry.delete(key),
        };
        Ok(Decision::Propose(entry, ()))
    }
}

fn unreadable(bucket: &str, why: impl std::fmt::Display) -> Error {
    Error::Unreadable(format!("the policy of {bucket}: {why}"))
}

fn json_of(text: &[u8], bucket: &str) -> Result<Value, Error> {
    serde_json::from_slice(text).map_err(|why| unreadable(bucket, why))
}

/// `None` if no statement is left.
fn without_user(text: &[u8], bucket: &str, name: &str) -> Result<Option<Policy>, Error> {
    let mut policy = json_of(text, bucket)?;
    remove_user(&mut policy, name);
    if is_empty(&policy["Statement"]) {
        return Ok(None);
    }
    Ok(Some(Policy::read(policy.to_string().into(), bucket)))
}

/// Returns whether an `Allow` has named the user.
fn remove_user(policy: &mut Value, name: &str) -> bool {
    let before = policy.clone();
    if let Some(statements) = policy.get_mut("Statement") {
        retain(statements, |statement| remains_without(statement, name));
    }
    *policy != before
}

/// Takes a user out of an `Allow`. Returns whether the statement is still for anybody.
fn remains_without(statement: &mut Value, name: &str) -> bool {
    if statement["Effect"] != "Allow" {
        return true;
    }
    if let Some(principals) = statement.pointer_mut(PRINCIPALS) {
        // `*` stands for everybody, even if a user has that name.
        let is_meant = |text: &str| text != "*" && user(text).is_ok_and(|user| user == name);
        retain(principals, |principal| !principal.as_str().is_some_and(is_meant));
    }
    for pointer in USER_CONDITIONS {
        if let Some(names) = statement.pointer_mut(pointer) {
            retain(names, |other| *other != name);
        }
    }
    let mut lists = USER_CONDITIONS.into_iter().chain([PRINCIPALS]);
    !lists.any(|pointer| statement.pointer(pointer).is_some_and(is_empty))
}

/// Filters a list, or its only item.
fn retain(items: &mut Value, mut keep: impl FnMut(&mut Value) -> bool) {
    if let Value::Array(list) = items {
        list.retain_mut(keep);
    } else if !keep(items) {
        *items = Value::Array(Vec::new());
    }
}

fn is_empty(items: &Value) -> bool {
    items.as_array().is_some_and(Vec::is_empty)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn statement(effect: &str, principal: Value, condition: Value) -> Value {
        json!({"Effect": effect, "Principal": {"AWS": principal}, "Condition": condition,
               "Action": "s3:GetObject", "Resource": "arn:aws:s3:::pics/*"})
    }

    fn without_ann(statements: Value) -> Option<Value> {
        let text = json!({ "Statement": statements }).to_string();
        let rest = without_user(text.as_bytes(), "pics", "ann").unwrap()?;
        Some(json_of(&rest.text(), "pics").unwrap()["Statement"].take())
    }

    #[test]
    fn a_user_leaves_every_allow_and_no_deny() {
        let allow = |principal| statement("Allow", principal, json!({}));
        let by_name = |operator: &str, names: Value| {
            statement("Allow", json!("*"), json!({ operator: {"aws:username": names} }))
        };
        let deny = statement("Deny", json!("ann"), json!({}));
        let all_others = by_name("StringNotEquals", json!("ann"));
        let before = json!([
            allow(json!(["arn:aws:iam:::user/ann", "anna"])),
            allow(json!("ann")),
            by_name("StringEquals", json!(["ann", "bob"])),
            by_name("StringLike", json!("ann")),
            all_others,
            deny,
        ]);
        let after = json!([
            allow(json!(["anna"])),
            by_name("StringEquals", json!(["bob"])),
            all_others,
            deny
        ]);
        assert_eq!(without_ann(before), Some(after));
        assert_eq!(without_ann(allow(json!("ann"))), None);
    }
}
