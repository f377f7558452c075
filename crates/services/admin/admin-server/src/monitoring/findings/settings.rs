//! Members that run with different values of a flag that should be the same.

use super::super::observation::Observation;
use super::super::reports::FlagValue;
use std::collections::{BTreeMap, BTreeSet};
use synod_access::FindingKind;
use synod_service::{Finding, list};

const SETTINGS_DIFFER: FindingKind = FindingKind::new("settings-differ");

/// Its list may also have hosts that only one member needs.
const CERT_HOSTS: &str = "cert-hosts";

/// The names of the members that run with each value.
type Values<'a> = BTreeMap<&'a str, Vec<String>>;

/// Once the cluster has a value, a member's own flag is an intended exception.
pub(super) fn differences(cluster: &Observation) -> Vec<Finding> {
    let mut flags = BTreeMap::<&str, Values<'_>>::new();
    let mut overridden = BTreeSet::new();
    for (member, state) in cluster.reports() {
        for flag in &state.flags {
            flags
                .entry(&flag.name)
                .or_default()
                .entry(&flag.value)
                .or_default()
                .push(member.name());
            overridden.extend(flag.is_own.then_some(flag.name.as_str()));
        }
    }
    flags.retain(|_, values| !values.contains_key(FlagValue::SECRET));
    flags.retain(|name, values| {
        overridden.contains(name) && cluster.settings.get(name).is_none() && differ(name, values)
    });
    flags.into_iter().map(|(name, values)| finding(name, values)).collect()
}

fn differ(name: &str, values: &Values<'_>) -> bool {
    if name != CERT_HOSTS || values.contains_key("") {
        return values.len() > 1;
    }
    let mut counts = BTreeMap::<&str, usize>::new();
    for (hosts, members) in values {
        for host in hosts.split(',') {
            *counts.entry(host.trim()).or_default() += members.len();
        }
    }
    let members = values.values().map(Vec::len).sum();
    counts.values().any(|count| (2..members).contains(count))
}

fn finding(name: &str, values: Values<'_>) -> Finding {
    let clause = |(value, members): (&str, Vec<String>)| {
        let value = if value.is_empty() { "not set" } else { value };
        format!("{value} on {}", list(members).unwrap_or_default())
    };
    let clauses: Vec<_> = values.into_iter().map(clause).collect();
    let text = format!("The members differ in {name}: it is {}.", clauses.join("; "));
    let remedy = "Give the cluster the right value with `synod config set`. Members that keep a flag of their own \
                  then count as intended exceptions.";
    Finding::new(SETTINGS_DIFFER, name, text).for_root().remedy(remedy, &["config", "list"])
}

#[cfg(test)]
mod tests {
    use super::super::tests::healthy;
    use super::*;

    fn cluster_with(name: &str, values: [&str; 3]) -> Observation {
        let mut cluster = healthy();
        for (id, value) in (1..).zip(values) {
            let flag =
                FlagValue { name: name.into(), value: value.into(), is_own: !value.is_empty() };
            cluster.state(id).flags = vec![flag];
        }
        cluster
    }

    #[test]
    fn a_difference_is_intended_once_the_cluster_has_a_value() {
        let mut cluster = cluster_with("cors", ["a", "a", ""]);
        let expected = "The members differ in cors: it is not set on n3; a on n1 and n2.";
        assert_eq!(differences(&cluster)[0].text, expected);
        cluster.settings.0.insert("cors".into(), "b".into());
        assert_eq!(differences(&cluster), []);
    }

    #[test]
    fn each_member_may_have_hosts_of_its_own() {
        let count = |values| differences(&cluster_with(CERT_HOSTS, values)).len();
        assert_eq!([count(["a,s3", "b,s3", "c,s3"]), count(["a", "b", "c"])], [0, 0]);
        assert_eq!([count(["a,s3", "b,s3", "c"]), count(["s3", "", ""])], [1, 1]);
    }
}
