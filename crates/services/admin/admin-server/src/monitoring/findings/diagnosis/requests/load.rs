//! Load that has risen suddenly, that is skewed, or that is slow.

use super::super::super::super::accounts::{bytes, client, object, sums};
use super::super::milliseconds;
use super::{Requests, about, ending, protocol};
use synod_access::FindingKind;
use synod_api::synod::monitoring::v1 as pb;
use synod_frontend::accounting::{Period, Row};
use synod_service::Finding;
use synod_service::diagnosis::{mebibytes, worst};

pub(super) const LOAD_SURGING: FindingKind = FindingKind::new("load-surging");
const PARTITION_SKEWED: FindingKind = FindingKind::new("partition-skewed");
const REQUESTS_SLOW: FindingKind = FindingKind::new("requests-slow");
const ZNODES_GROWING: FindingKind = FindingKind::new("znodes-growing");

/// A surge is this many times the earlier rate of a protocol on a member.
const SURGE_FACTOR: u64 = 5;

/// Lower rates trouble no member.
const SURGE_REQUESTS_PER_SECOND_MIN: u64 = 200;
const SURGE_BYTES_PER_SECOND_MIN: u64 = 10 << 20;

/// The earlier rate must be known for so long.
const USUAL_MILLISECONDS_MIN: u64 = 30_000;

/// A surge is only advice while its requests take less on average.
const SURGE_LATENCY_MICROSECONDS: u64 = 250_000;

/// A topic is judged from so many batches and bytes on. Producers without keys fill one batch after the other.
const SKEW_BATCHES_MIN: u64 = 50;
const SKEW_BYTES_MIN: u64 = 512 << 10;

/// Requests are slow from this average on, and if there are several.
const SLOW_MICROSECONDS_MIN: u64 = 1_000_000;
const SLOW_REQUESTS_MIN: u64 = 5;

/// So many more creations than deletions in ten seconds reach a million within a day.
const GROWTH_ZNODES_MIN: u64 = 120;

fn mean_microseconds(account: &pb::Account) -> u64 {
    account.microseconds / account.requests.max(1)
}

/// Requests and bytes per second.
pub(super) fn rates(period: &Period, is_counted: impl Fn(&Row) -> bool) -> [u64; 2] {
    let sum = sums(period.clients.iter().filter(|it| is_counted(it)), |_| ())
        .pop()
        .unwrap_or_default()
        .account;
    [sum.requests, bytes(&sum)].map(|it| it.saturating_mul(1000) / period.milliseconds.max(1000))
}

pub(super) fn surges(requests: &Requests) -> Vec<Finding> {
    let judged = requests
        .by_member
        .iter()
        .filter(|(_, it)| it.before_peak.milliseconds >= USUAL_MILLISECONDS_MIN);
    let mut found = Vec::new();
    for (member, accounts) in judged {
        let (peak, before) = (&accounts.peak, &accounts.before_peak);
        for total in sums(&peak.clients, |it| &it.account.protocol) {
            let name = &total.account.protocol;
            let [now, usual] =
                [peak, before].map(|period| rates(period, |it| it.account.protocol == *name));
            let least = [SURGE_REQUESTS_PER_SECOND_MIN, SURGE_BYTES_PER_SECOND_MIN];
            let Some(measure) = (0..2)
                .find(|at| now[*at] >= least[*at].max(SURGE_FACTOR.saturating_mul(usual[*at])))
            else {
                continue;
            };
            let rise = |row: &&Row| {
                let [now, usual] =
                    [peak, before].map(|period| rates(period, |it| client(it) == client(row)));
                now[measure].saturating_sub(usual[measure])
            };
            let clients =
                sums(peak.clients.iter().filter(|it| it.account.protocol == *name), client);
            let Some(row) = clients.iter().max_by_key(rise) else { continue };
            let [from, to] = [usual, now]
                .map(|it| format!("{} requests and {} per second", it[0], mebibytes(it[1])));
            let latency = mean_microseconds(&total.account);
            let evidence = format!(
                "It rose from {from} to {to}, which took {} on average{}",
                milliseconds(latency),
                ending(&total)
            );
            let text = format!("The load of {} on {member} has risen suddenly.", protocol(name));
            let finding = Finding {
                is_advice: latency < SURGE_LATENCY_MICROSECONDS,
                ..Finding::new(LOAD_SURGING, "", text)
            };
            let remedy = "If you did not expect it, look at what has changed in this client: a new release, a batch job, or retries without backoff.";
            let finding = about(finding, &row.account).on(member.clone()).evidence(evidence);
            found.push((now[measure] / least[measure], finding.remedy(remedy, &["top"])));
        }
    }
    worst(found.into_iter())
}

pub(super) fn skewed_partitions(requests: &Requests) -> Vec<Finding> {
    let produced = sums(
        requests.objects().filter(|it| it.account.call == "Produce" && it.cause.is_none()),
        object,
    );
    worst(produced.iter().filter_map(|row| {
        let it = &row.account;
        let count = *requests.partitions.get(&it.object[..]).filter(|count| **count > 1 && it.partition.is_some())?;
        let of_topic = produced.iter().filter(|other| other.account.object == it.object);
        let total: u64 = of_topic.map(|it| it.account.received_bytes).sum();
        let percent = it.received_bytes.saturating_mul(100) / total.max(1);
        let is_much = it.requests >= SKEW_BATCHES_MIN && it.received_bytes >= SKEW_BYTES_MIN;
        // Four times its share, but at least half, and never more than nine tenths.
        (is_much && percent >= (400 / count).clamp(50, 90)).then(|| {
            let text = "One partition gets most of a topic's messages.".to_owned();
            let evidence = format!("{}, one of its {count} partitions got {percent}% of {}{}", requests.period(), mebibytes(total), ending(row));
            let remedy = "Give the messages a key with many values, or none. Only one consumer of a group can read this partition.";
            let finding = about(Finding::new(PARTITION_SKEWED, "", text), it).evidence(evidence);
            (total, finding.remedy(remedy, &["topic", "describe", "--", &String::from_utf8_lossy(&it.object)]))
        })
    }))
}

pub(super) fn slow(requests: &Requests) -> Vec<Finding> {
    // Queries take as long as their data needs.
    let timed = requests
        .clients()
        .filter(|it| it.cause.is_none() && !matches!(&*it.account.protocol, "sql" | "postgres"));
    let calls = sums(timed, |it| (client(it), &it.account.call));
    worst(calls.iter().filter_map(|row| {
        let (it, mean) = (&row.account, mean_microseconds(&row.account));
        (it.requests >= SLOW_REQUESTS_MIN && mean >= SLOW_MICROSECONDS_MIN).then(|| {
            let text = format!("A client of {} waits long for {}.", protocol(&it.protocol), it.call);
            let evidence = format!("{}, {} of them took {} on average{}", requests.period(), it.requests, milliseconds(mean), ending(row));
            let remedy = "Remove the causes in the other findings. If there are none, let it ask for less at a time.";
            (it.microseconds, about(Finding::new(REQUESTS_SLOW, "", text), it).evidence(evidence).remedy(remedy, &["cluster", "slow"]))
        })
    }))
}

pub(super) fn growing_znodes(requests: &Requests) -> Vec<Finding> {
    let with_call = |call| {
        let is_such =
            move |it: &&Row| it.account.object_kind == "znode" && it.account.call.starts_with(call);
        sums(requests.objects().filter(is_such), object)
    };
    let (created, deleted) = (with_call("create"), with_call("delete"));
    worst(created.iter().filter_map(|row| {
        let count = row.account.requests;
        let gone = deleted.iter().find(|it| object(it) == object(row)).map_or(0, |it| it.account.requests);
        (count >= requests.threshold(GROWTH_ZNODES_MIN) && gone < count / 10).then(|| {
            let text = "A client of ZooKeeper creates znodes, and hardly any are deleted.".to_owned();
            let evidence = format!("{}, there were {count} creations and {gone} deletions{}", requests.period(), ending(row));
            let remedy = "Unless they are ephemeral or it is loading data, delete old ones or give them a time to live.";
            let finding = Finding { is_advice: true, ..Finding::new(ZNODES_GROWING, "", text) };
            (count, about(finding, &row.account).evidence(evidence).remedy(remedy, &[]))
        })
    }))
}
