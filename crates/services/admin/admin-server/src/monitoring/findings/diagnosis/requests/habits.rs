//! Clients whose requests succeed, but that leak resources or repeat what they should do once.

use super::super::super::super::accounts::{client, object, sums};
use super::{Requests, about, ending, protocol};
use synod_access::FindingKind;
use synod_frontend::accounting::{Accounts, CONNECT, Holding, Row};
use synod_service::Finding;
use synod_service::diagnosis::worst;

pub(super) const CONNECTIONS_MANY: FindingKind = FindingKind::new("connections-many");
const WATCHES_MANY: FindingKind = FindingKind::new("watches-many");
const GROUP_REBALANCING: FindingKind = FindingKind::new("group-rebalancing");
const CALLS_REPEATED: FindingKind = FindingKind::new("calls-repeated");
const CONNECTIONS_CHURNING: FindingKind = FindingKind::new("connections-churning");
const BROKERS_UNREACHED: FindingKind = FindingKind::new("brokers-unreached");

/// The connections of one address to one member. The pools of several programs together stay below it.
const CONNECTIONS_MIN: u64 = 300;

/// The watches of one address on one member, from which on they are advice, and from which on a warning.
const WATCHES_MIN: u64 = 1000;
const WATCHES_WARNING_MIN: u64 = 10_000;

/// Rebalances of one group in ten seconds. Consumers that start together cause one or two.
const REBALANCES_MIN: u64 = 3;

/// So many requests for metadata in ten seconds, and nothing else, are no idle client. librdkafka sends about five.
const UNANSWERED_METADATA_MIN: u64 = 4;

/// A fetch whose response has fewer bytes is empty.
const EMPTY_FETCH_BYTES: u64 = 200;

/// A scan has filtered most items out if it takes longer than reading a few, and its response is far smaller than a page.
const FILTERED_SCAN_MICROSECONDS: u64 = 10_000;
const FILTERED_SCAN_BYTES: u64 = 10_000;

const REUSE: &str = "Create the client once, and share it between requests.";
const WATCH: &str = "Let it keep what it has read, or follow a watch or a change feed.";

/// A protocol, the beginning of a call's name, how many of them one client may send in ten seconds, and what it should do instead.
const HABITS: [(&str, &str, u64, &str); 15] = [
    ("etcd", "Authenticate", 20, "Let it keep its token: each login hashes a password."),
    (
        "etcd",
        "Compact",
        10,
        "Compact every few minutes, or leave it to --auto-compaction-retention.",
    ),
    ("etcd", "Defragment", 5, "Remove the job: Synod frees space by itself."),
    (
        "etcd",
        "LeaseGrant",
        300,
        "Reuse a lease for keys with the same time to live, and revoke it when it is no longer needed.",
    ),
    ("etcd", "WatchCreate", 500, "Keep a watch open, and watch a prefix instead of each key."),
    ("zookeeper", "createSession", 50, "Keep one session: each new one is a write."),
    ("kafka", "InitProducerId", 30, REUSE),
    ("kafka", "Metadata", 200, "Create the client once, and check that its topics exist."),
    (
        "kafka",
        "OffsetCommit",
        2000,
        "Commit after each batch or every few seconds, not after each message.",
    ),
    ("kafka", "Fetch", 2000, "These fetches are empty: raise fetch.max.wait.ms."),
    ("s3", "ListObject", 200, WATCH),
    ("s3", "ListBuckets", 200, WATCH),
    (
        "dynamodb",
        "Scan",
        30,
        "These scans return little of what they read: query by key, or add an index.",
    ),
    ("dynamodb", "DescribeTable", 200, REUSE),
    ("sagas", "query", 1000, "Submit with wait_result instead of polling."),
];

pub(super) fn held(requests: &Requests) -> Vec<Finding> {
    let find = |of: fn(&Accounts) -> &Vec<Holding>,
                (least, warning): (u64, u64),
                (kind, noun, remedy): (FindingKind, _, _)| {
        let all = requests
            .by_member
            .iter()
            .flat_map(|(member, it)| of(it).iter().map(move |it| (member, it)));
        worst(all.filter(|(_, it)| it.count >= least).map(|(member, it)| {
            let text =
                format!("A client of {} keeps very many {noun} open.", protocol(&it.protocol));
            let finding = Finding {
                client: it.address.clone(),
                is_advice: it.count < warning,
                ..Finding::new(kind.clone(), "", text)
            };
            let evidence = format!("It has {} on {member}.", it.count);
            (it.count, finding.on(member.clone()).evidence(evidence).remedy(remedy, &["top"]))
        }))
    };
    let connections = "Close clients after use, or share one. If the address is a proxy, look at the clients behind it.";
    let watches = "Cancel watches that are no longer needed, and watch a prefix or a subtree instead of each key.";
    [
        find(
            |it| &it.connections,
            (CONNECTIONS_MIN, CONNECTIONS_MIN),
            (CONNECTIONS_MANY, "connections", connections),
        ),
        find(
            |it| &it.watches,
            (WATCHES_MIN, WATCHES_WARNING_MIN),
            (WATCHES_MANY, "watches", watches),
        ),
    ]
    .concat()
}

pub(super) fn repeated(requests: &Requests) -> Vec<Finding> {
    [rebalances(requests), calls(requests), reconnections(requests)].concat()
}

fn rebalances(requests: &Requests) -> Vec<Finding> {
    let groups = sums(requests.objects().filter(|it| it.account.call == "Rebalance"), object);
    // Each one stops the group for seconds, so a few in an hour matter.
    let least = if requests.is_long() { 3 * REBALANCES_MIN } else { REBALANCES_MIN };
    worst(groups.iter().filter(|it| it.account.requests >= least).map(|row| {
        // The group's leader reports a rebalance. The member that causes it is the one that leaves.
        let has_left = |it: &&Row| it.account.call == "LeaveGroup" && object(it) == object(row);
        let leaving = sums(requests.objects().filter(has_left), object).pop();
        let mut finding = about(
            Finding::new(GROUP_REBALANCING, "", "A consumer group keeps rebalancing.".to_owned()),
            &leaving.as_ref().unwrap_or(row).account,
        );
        if leaving.is_none() {
            finding.client.clear();
        }
        let count = row.account.requests;
        let evidence = format!("{}, it rebalanced {count} times{}", requests.period(), ending(row));
        let remedy = "Find the consumer that keeps leaving: it restarts, or needs longer than max.poll.interval.ms for a batch. With \
                      group.instance.id, a restart causes no rebalance.";
        let name = String::from_utf8_lossy(&row.account.object);
        (count, finding.evidence(evidence).remedy(remedy, &["consumer-group", "describe", "--", &name]))
    }))
}

fn calls(requests: &Requests) -> Vec<Finding> {
    let of_habit = |(name, call, count, remedy): (&str, &str, u64, &'static str)| {
        let is_such = |it: &&Row| {
            it.account.protocol == name && it.account.call.starts_with(call) && it.cause.is_none()
        };
        let is_wasted = |Row { account: it, .. }: &Row| match call {
            "Fetch" => it.sent_bytes < EMPTY_FETCH_BYTES * it.requests,
            "Scan" => {
                it.sent_bytes < FILTERED_SCAN_BYTES * it.requests
                    && it.microseconds > FILTERED_SCAN_MICROSECONDS * it.requests
            }
            _ => true,
        };
        let mut rows = sums(requests.clients().filter(is_such), client);
        rows.retain(|it| it.account.requests >= requests.threshold(count) && is_wasted(it));
        let finding = |row: &Row| {
            let it = &row.account;
            let text = format!(
                "A client of {} repeats {} far more often than it needs to.",
                protocol(name),
                it.call
            );
            let evidence =
                format!("{}, it sent {} of them{}", requests.period(), it.requests, ending(row));
            let finding = about(Finding::new(CALLS_REPEATED, "", text), it).evidence(evidence);
            (it.requests / count, finding.remedy(remedy, &["top"]))
        };
        Vec::from_iter(rows.iter().map(finding))
    };
    worst(HABITS.into_iter().flat_map(of_habit))
}

/// Connections come before logins, so they are compared by address.
fn reconnections(requests: &Requests) -> Vec<Finding> {
    /// In ten seconds: more than a pool that fills, or a script that runs commands.
    const CONNECTS_MIN: u64 = 300;
    /// A connection that serves more requests has paid for itself.
    const REQUESTS_EACH_MAX: u64 = 5;

    let connects = sums(
        requests.clients().filter(|it| it.account.call == CONNECT && it.cause.is_none()),
        client,
    );
    worst(connects.iter().filter_map(|row| {
        let it = &row.account;
        let is_own = |other: &&Row| {
            (&other.account.protocol, &other.account.address) == (&it.protocol, &it.address)
                && other.account.call != CONNECT
        };
        let own = sums(requests.clients().filter(is_own), |_| ()).pop().unwrap_or_default().account;
        let is_churn = it.requests >= requests.threshold(CONNECTS_MIN)
            && own.requests <= REQUESTS_EACH_MAX * it.requests;
        (is_churn && !it.address.is_empty()).then(|| {
            let text = format!(
                "A client of {} opens a new connection for every few requests.",
                protocol(&it.protocol)
            );
            let evidence = format!(
                "{}, it opened {} connections for {} requests{}",
                requests.period(),
                it.requests,
                own.requests,
                ending(row)
            );
            let named = if own.requests > 0 { &own } else { it };
            (
                it.requests,
                about(Finding::new(CONNECTIONS_CHURNING, "", text), named)
                    .evidence(evidence)
                    .remedy(REUSE, &["top"]),
            )
        })
    }))
}

/// A client that cannot reach the addresses in the metadata asks its bootstrap server again and again.
pub(super) fn unreached_brokers(requests: &Requests) -> Vec<Finding> {
    let is_kafka = |it: &&Row| it.account.protocol == "kafka" && it.account.call != CONNECT;
    let is_looking = |it: &Row| {
        ["Metadata", "FindCoordinator", "InitProducerId"].contains(&&*it.account.call)
            && it.cause.is_none()
    };
    let all = sums(
        requests.clients().filter(is_kafka).filter(|it| it.account.call == "Metadata"),
        client,
    );
    worst(all.iter().filter_map(|row| {
        let it = &row.account;
        let only_looks = requests.clients().filter(|other| is_kafka(other) && client(other) == client(row)).all(is_looking);
        (only_looks && it.requests >= requests.threshold(UNANSWERED_METADATA_MIN)).then(|| {
            let text = "A client of Kafka keeps looking up the brokers, and sends them nothing.".to_owned();
            let evidence = format!("{}, it asked {} times{}", requests.period(), it.requests, ending(row));
            let remedy = "Unless it is a monitor, check that it can resolve and reach the addresses that the members advertise: \
                          `kcat -L` on its machine lists them.";
            (it.requests, about(Finding::new(BROKERS_UNREACHED, "", text), it).evidence(evidence).remedy(remedy, &[]))
        })
    }))
}
