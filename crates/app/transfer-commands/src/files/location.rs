//! Names of buckets, objects and directories on the command line.

use std::fmt;
use synod_api::synod::files::v1::Name;
use synod_cli::problem::Problem;
use synod_cli::text::readable;
use synod_contract::files::{check_bucket_name, check_object_name};

/// `BUCKET[/KEY]`. It is displayed with control characters escaped.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Location {
    pub(super) bucket: String,
    /// A key, a prefix, or empty.
    pub(super) key: String,
}

impl Location {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let text = text.strip_prefix("s3://").unwrap_or(text);
        let (bucket, key) = text.split_once('/').unwrap_or((text, ""));
        check_bucket_name(bucket).map_err(|why| format!("write BUCKET/KEY; {why}"))?;
        Ok(Self { bucket: bucket.to_owned(), key: key.to_owned() })
    }

    /// Another key of the same bucket.
    pub(super) fn with_key(&self, key: impl Into<String>) -> Self {
        Self { bucket: self.bucket.clone(), key: key.into() }
    }

    /// Whether it names a bucket, or ends with a slash.
    pub(super) fn is_directory(&self) -> bool {
        self.key.is_empty() || self.key.ends_with('/')
    }

    /// The prefix of all keys below it: `a` does not cover `ab`.
    pub(super) fn directory(&self) -> Self {
        if self.is_directory() { self.clone() } else { self.joined("/") }
    }

    pub(super) fn joined(&self, rest: &str) -> Self {
        self.with_key(format!("{}{rest}", self.key))
    }

    /// What follows this prefix in a key that was listed for it.
    pub(super) fn rest_of<'a>(&self, key: &'a str) -> &'a str {
        key.strip_prefix(&self.key).unwrap_or(key)
    }

    /// What follows the last slash.
    pub(super) fn file_name(&self) -> &str {
        self.key.rsplit('/').next().unwrap_or_default()
    }

    /// Says that a listing of this prefix has failed, and what may help if the user's roles lack a right.
    pub(super) fn not_listed(&self, problem: Problem) -> Problem {
        let lacks_role = problem.reason().starts_with("permission denied: the user has no right");
        match problem.about(self) {
            Problem::Refused(text) if lacks_role && !self.is_directory() => {
                let directory = self.directory();
                Problem::Refused(format!(
                    "{text}. A right to {directory} does not cover {self}, which also matches the names \
                     beside that directory: add the slash"
                ))
            }
            problem => problem,
        }
    }

    /// Its name as that of an object.
    pub(super) fn name(&self) -> Result<Name, Problem> {
        let Self { bucket, key } = self.clone();
        if key.is_empty() {
            return Err(Problem::Usage("this is a bucket: add a key, or --recursive".into()));
        }
        check_object_name(&bucket, &key).map_err(|why| Problem::Usage(why.to_string()))?;
        Ok(Name { bucket, key })
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&readable(format!("{}/{}", self.bucket, self.key).as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_role_gets_the_hint_about_the_slash() {
        let location = Location::parse("abc/d").unwrap();
        let has_hint = |message| {
            location.not_listed(Problem::refused_with(message)).reason().contains("add the slash")
        };
        assert!(has_hint("etcdserver: permission denied"));
        assert!(!has_hint("permission denied by the bucket's policy"));
    }

    #[test]
    fn a_location_has_a_valid_bucket_and_any_key() {
        let shown = |text| Location::parse(text).map(|location| location.to_string());
        assert_eq!(shown("s3://abc/d//e\x1b"), Ok("abc/d//e\\u{1b}".into()));
        assert_eq!(shown("abc"), Ok("abc/".into()));
        for text in ["", "s3://", "/abc/d", "./abc", "http://abc/d"] {
            assert!(shown(text).is_err(), "{text}");
        }
    }
}
