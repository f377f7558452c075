//! The buckets and topics whose contents an operator leaves out of backups.

use crate::Settings;

/// The names in the two settings, each list ascending. Backups keep these buckets and topics, but not their objects and messages.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Skipped {
    /// The buckets.
    pub buckets: Vec<String>,
    /// The topics.
    pub topics: Vec<String>,
}

impl Skipped {
    /// The setting with the buckets.
    pub const BUCKETS: &str = "backup-skip-buckets";

    /// The setting with the topics.
    pub const TOPICS: &str = "backup-skip-topics";

    /// Reads the settings.
    #[must_use]
    pub fn of(settings: &Settings) -> Self {
        let names = |setting| {
            let mut names: Vec<_> = names_in(settings.get(setting).unwrap_or_default()).collect();
            names.sort_unstable();
            names.dedup();
            names.into_iter().map(str::to_owned).collect()
        };
        Self { buckets: names(Self::BUCKETS), topics: names(Self::TOPICS) }
    }

    /// Whether a text can be the value of either setting.
    #[must_use]
    pub fn is_list(value: &str) -> bool {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        names_in(value).all(|name| name.bytes().all(is_allowed))
    }
}

fn names_in(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_separated_by_commas_and_have_no_patterns() {
        let skipped = Skipped::of(&Settings::of_lines(["backup-skip-topics=logs, cache,logs,"]));
        assert_eq!(
            (skipped.topics, skipped.buckets.len()),
            (vec!["cache".into(), "logs".into()], 0)
        );
        assert!(Skipped::is_list("logs, a.b_c-1"));
        assert!(!["logs*", "logs cache", "s3://logs"].into_iter().any(Skipped::is_list));
    }
}
