//! Clients that read too much, that compete for a key or a lock, or that do not keep up with their watches.

use super::super::super::measurements::{Conflicts, LargeReads, LockQueue, Measurements, Subject};
use super::Measured;
use std::collections::BTreeMap;
use synod_access::FindingKind;
use synod_mvcc::TREE_PREFIX;
use synod_service::Finding;
use synod_service::diagnosis::{mebibytes, worst};

pub(super) const RANGE_READS_EXPENSIVE: FindingKind = FindingKind::new("range-reads-expensive");
const KEY_CONTENDED: FindingKind = FindingKind::new("key-contended");
const LOCK_CONTENDED: FindingKind = FindingKind::new("lock-contended");
const WATCHER_LAGGING: FindingKind = FindingKind::new("watcher-lagging");

/// The large reads of one client and prefix are expensive from one of these rates on, and if they are repeated. One list of
/// everything is how a client starts.
const READ_KEYS_PER_SECOND_MIN: u64 = 10_000;
const READ_BYTES_PER_SECOND_MIN: u64 = 10 << 20;
const READS_MIN: u64 = 3;

/// A key is contended if conditions on it fail so often, and at least as often as they hold.
const CONFLICTS_PER_SECOND_MIN: u64 = 10;

/// A lock is contended if so many clients wait for it. Fewer are only advice, because they may be the standby instances of a program.
const WAITERS_WARNING_MIN: u64 = 8;
const WAITERS_MIN: u64 = 3;

/// The sums of some numbers over the members, and the member with the largest first one.
struct Total<const N: usize> {
    sums: [u64; N],
    largest: (u64, String),
}

/// Adds up what the members have counted for each subject.
fn totals<'a, T: 'a, const N: usize>(
    measured: Measured<'a>,
    entries: fn(&Measurements) -> &Vec<T>,
    numbers: fn(&T) -> (&Subject, [u64; N]),
) -> BTreeMap<&'a Subject, Total<N>> {
    let mut totals = BTreeMap::new();
    for (member, measurements) in measured.members() {
        for (subject, numbers) in entries(measurements).iter().map(numbers) {
            let empty = || Total { sums: [0; N], largest: (0, String::new()) };
            let Total { sums, largest } = totals.entry(subject).or_insert_with(empty);
            sums.iter_mut().zip(numbers).for_each(|(sum, it)| *sum = sum.saturating_add(it));
            *largest = (numbers[0], member.name()).max(largest.clone());
        }
    }
    totals
}

/// `text` gets the key space at its end.
fn about(kind: FindingKind, subject: &Subject, member: String, text: &str) -> Finding {
    let text = match subject.key_space.as_str() {
        "" => format!("{text}."),
        name => format!("{text} in key space {name}."),
    };
    let (client, key) = (subject.client.clone(), Some(subject.key.clone()));
    Finding { client, key, ..Finding::new(kind, "", text).on(member) }
}

pub(super) fn large_reads(measured: Measured<'_>) -> Vec<Finding> {
    let totals = totals(
        measured,
        |it| &it.large_reads,
        |LargeReads { subject, requests, keys, bytes }| (subject, [*keys, *bytes, *requests]),
    );
    let seconds = measured.seconds;
    worst(totals.into_iter().filter_map(|(subject, total)| {
        let Total { sums: [keys, bytes, requests], largest: (_, member) } = total;
        let is_much = keys >= READ_KEYS_PER_SECOND_MIN * seconds
            || bytes >= READ_BYTES_PER_SECOND_MIN * seconds;
        (is_much && requests >= READS_MIN).then(|| {
            let text = format!("A client keeps {member} busy with large range reads");
            let evidence = format!(
                "In {seconds} s, {requests} reads visited {keys} keys and returned {}.",
                mebibytes(bytes)
            );
            let remedy = "Let it read once and then watch, or read a narrower prefix. A limit helps \
                          only without sorting and filters.";
            let finding = about(RANGE_READS_EXPENSIVE, subject, member, &text).evidence(evidence);
            (keys.saturating_add(bytes >> 10), finding.remedy(remedy, &["cluster", "slow"]))
        })
    }))
}

pub(super) fn contended_keys(measured: Measured<'_>) -> Vec<Finding> {
    let totals = totals(
        measured,
        |it| &it.conflicts,
        |Conflicts { subject, requests, failures }| (subject, [*failures, *requests]),
    );
    let seconds = measured.seconds;
    worst(totals.into_iter().filter_map(|(subject, total)| {
        let Total { sums: [failures, requests], largest: (_, member) } = total;
        (failures >= (CONFLICTS_PER_SECOND_MIN * seconds).max(requests / 2)).then(|| {
            let evidence = format!(
                "In {seconds} s, {failures} of {requests} writes with a condition on it failed."
            );
            let remedy = "Split the key, retry with backoff, or let the writers queue for a lock: \
                          each failed attempt costs as much as a write.";
            let finding = about(KEY_CONTENDED, subject, member, "Clients compete for one key");
            (failures, finding.evidence(evidence).remedy(remedy, &[]))
        })
    }))
}

pub(super) fn contended_locks(measured: Measured<'_>) -> Vec<Finding> {
    let queues =
        measured.members().flat_map(|(member, it)| it.locks.iter().map(move |it| (member, it)));
    worst(queues.filter(|(_, queue)| queue.waiters >= WAITERS_MIN).map(|(member, queue)| {
        let holding = match (queue.holder, queue.has_kept_holder) {
            (0, _) => "",
            (_, true) => " The same client held it both times.",
            (_, false) => " Its holder has changed in between.",
        };
        let evidence = format!(
            "At least {} waited for it, in the middle and at the end of the period.{holding}",
            queue.waiters
        );
        let remedy =
            "Check whether its holder hangs. Otherwise hold it for less time, or split it.";
        let finding =
            about(LOCK_CONTENDED, &queue.subject, member.name(), "Clients queue for one lock");
        let is_advice = queue.waiters < WAITERS_WARNING_MIN;
        let finding = Finding { is_advice, client: holder_of(queue), ..finding };
        (queue.waiters, finding.evidence(evidence).remedy(remedy, &[]))
    }))
}

/// Clients show the id of their lease or session in their logs, and the operator can end it.
fn holder_of(queue: &LockQueue) -> String {
    match queue.holder {
        0 => String::new(),
        id if queue.subject.key.starts_with(TREE_PREFIX) => format!("the holder: session {id:#x}"),
        id => format!("the holder: lease {id:x}"),
    }
}

pub(super) fn lagging(measured: Measured<'_>) -> Vec<Finding> {
    let clients =
        measured.members().flat_map(|(member, it)| it.lagging.iter().map(move |it| (member, it)));
    worst(clients.map(|(member, client)| {
        let text = format!("A watcher does not keep up with the events from {}", member.name());
        let mut finding = about(WATCHER_LAGGING, &client.subject, member.name(), &text);
        let behind = if client.bytes > 0 {
            // ZooKeeper's clients have one queue for all their watches.
            finding.key = None;
            mebibytes(client.bytes)
        } else {
            format!("{} revisions", client.revisions)
        };
        let evidence = format!("It is {behind} behind, and more than {} s.", measured.seconds / 2);
        let remedy = "Make the client read faster, or watch fewer keys. Once the history is compacted \
                      or its queue overflows, it has to start over.";
        (client.revisions.max(client.bytes >> 10), finding.evidence(evidence).remedy(remedy, &[]))
    }))
}
