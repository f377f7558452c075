//! How to choose.

use std::fmt;
use std::str::FromStr;

/// How to choose among the servers that work. Each respects their weights.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Policy {
    /// Any.
    Random,
    /// One after the other.
    RoundRobin,
    /// Who has the fewest requests in progress.
    LeastRequests,
    /// Of two random ones, the one that answers sooner and has less to do. Unlike the others, it avoids slow servers.
    #[default]
    TwoChoices,
    /// The same one for the same key, as long as it is there and has at most a quarter more to do than its share: so caches are of use.
    Key,
}

impl Policy {
    /// All policies.
    pub const ALL: [Self; 5] =
        [Self::Random, Self::RoundRobin, Self::LeastRequests, Self::TwoChoices, Self::Key];

    /// Its name in commands and settings.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Random => "random",
            Self::RoundRobin => "round-robin",
            Self::LeastRequests => "least-requests",
            Self::TwoChoices => "two-choices",
            Self::Key => "key",
        }
    }
}

impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// There is no policy of this name.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("there is no load balancing policy `{0}`; use one of: {names}", names = Policy::ALL.map(Policy::name).join(", "))]
pub struct UnknownPolicy(pub String);

impl FromStr for Policy {
    type Err = UnknownPolicy;

    fn from_str(name: &str) -> Result<Self, UnknownPolicy> {
        let found = Self::ALL.into_iter().find(|policy| policy.name() == name);
        found.ok_or_else(|| UnknownPolicy(name.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_policy_has_a_name() {
        assert!(Policy::ALL.iter().all(|policy| policy.to_string().parse() == Ok(*policy)));
        let error = "fastest".parse::<Policy>().unwrap_err().to_string();
        assert!(error.contains("fastest") && error.contains("two-choices"), "{error}");
    }
}
