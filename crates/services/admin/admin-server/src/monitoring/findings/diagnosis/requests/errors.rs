//! Requests that keep ending with the same kind of error.

use super::super::super::super::accounts::{client, sums};
use super::{Requests, about, ending, protocol};
use synod_access::FindingKind;
use synod_frontend::accounting::{Cause, KEPT_SECONDS, Row};
use synod_service::Finding;
use synod_service::diagnosis::worst;

const LOGINS_FAILING: FindingKind = FindingKind::new("logins-failing");
const REQUESTS_DENIED: FindingKind = FindingKind::new("requests-denied");
const HANDSHAKES_FAILING: FindingKind = FindingKind::new("handshakes-failing");
const CLIENT_CLOCK_WRONG: FindingKind = FindingKind::new("client-clock-wrong");
const REQUESTS_TOO_LARGE: FindingKind = FindingKind::new("requests-too-large");
const REQUESTS_LIMITED: FindingKind = FindingKind::new("requests-limited");
const OBJECT_MISSING: FindingKind = FindingKind::new("object-missing");
const POSITION_LOST: FindingKind = FindingKind::new("position-lost");
const SESSIONS_EXPIRING: FindingKind = FindingKind::new("sessions-expiring");
const CLIENTS_CONFLICTING: FindingKind = FindingKind::new("clients-conflicting");
const REQUESTS_UNSUPPORTED: FindingKind = FindingKind::new("requests-unsupported");
const REQUESTS_INVALID: FindingKind = FindingKind::new("requests-invalid");
const REQUESTS_ABANDONED: FindingKind = FindingKind::new("requests-abandoned");
const REQUESTS_FAILING: FindingKind = FindingKind::new("requests-failing");

/// So many errors of one client are no typing mistake. Clients that back off still reach it in ten seconds.
const ERRORS_MIN: u64 = 5;

/// A client may recover from these at once, so they never become frequent.
const RARE_ERRORS_MIN: u64 = 3;

/// How a cause is reported.
struct Rule {
    kind: FindingKind,
    /// Continues "A client of Kafka".
    text: &'static str,
    remedy: &'static str,
    /// Whether some such errors are normal, so that they count only if a tenth of the client's calls of that kind fail, or a hundredth in a long period.
    is_common: bool,
}

fn rule(cause: Cause) -> Rule {
    let (kind, text, remedy, is_common) = match cause {
        Cause::Login => (
            LOGINS_FAILING,
            "keeps failing to log in",
            "Give it valid credentials, or block the address if it is not yours. The audit log has the names that it tried. A proxy that changes headers or paths breaks signatures.",
            false,
        ),
        Cause::Denied => (
            REQUESTS_DENIED,
            "keeps asking for what its user has no right to",
            "Grant the right with `synod role grant-permission`, or correct the name that the client uses. The audit log has each refusal.",
            false,
        ),
        Cause::Handshake => (
            HANDSHAKES_FAILING,
            "keeps failing the TLS handshake",
            "Check that it uses TLS, trusts the cluster's CA, connects by a name in the member's certificate, and has a valid certificate of its own. The member's log has the reason.",
            false,
        ),
        Cause::Clock => (
            CLIENT_CLOCK_WRONG,
            "has a wrong clock",
            "Synchronize the clock of its machine with NTP.",
            false,
        ),
        Cause::TooLarge => (
            REQUESTS_TOO_LARGE,
            "keeps exceeding a size limit",
            "Split the data, or store it as a file and pass its name. Or raise the limit: --max-request-bytes, --zookeeper-max-request-bytes and jute.maxbuffer, or the topic's max.message.bytes.",
            false,
        ),
        Cause::Limit => (
            REQUESTS_LIMITED,
            "keeps reaching a quota or a limit",
            "Delete data or lower the load, or raise the limit that the client's error names. For a query, that is --compute-memory-bytes or --compute-disk-bytes. `synod user limit` prints the limits of users.",
            false,
        ),
        Cause::Missing => (
            OBJECT_MISSING,
            "keeps using something that does not exist",
            "Create it, or correct the name in the client's configuration.",
            true,
        ),
        Cause::OutOfRange => (
            POSITION_LOST,
            "keeps asking for a revision or an offset that is not stored",
            "Let it start over from the current state. If it was only away for a while, keep the history or the messages for longer.",
            false,
        ),
        Cause::Expired => (
            SESSIONS_EXPIRING,
            "keeps using leases, sessions or transactions that have ended",
            "Look for pauses of the client, such as garbage collection, and raise its timeout. After an expiry it must begin a new one.",
            false,
        ),
        Cause::Conflict => (
            CLIENTS_CONFLICTING,
            "keeps losing against another client",
            "Give each instance its own transactional.id or group.instance.id, and end transactions within their timeout. Writers of the same items should back off.",
            true,
        ),
        Cause::Unsupported => (
            REQUESTS_UNSUPPORTED,
            "keeps using a feature that this cluster lacks",
            "Turn the feature off in the client. The reference of the protocol lists what Synod supports.",
            true,
        ),
        Cause::Invalid => (
            REQUESTS_INVALID,
            "keeps sending invalid requests",
            "Correct the client. Its error, or else the member's log, says what is wrong.",
            true,
        ),
        Cause::Abandoned => (
            REQUESTS_ABANDONED,
            "keeps giving up before it gets a response",
            "Raise its timeout above the usual latency, and let it back off. A write that it gives up may still take effect.",
            true,
        ),
        Cause::Unavailable => (
            REQUESTS_FAILING,
            "gets errors because the cluster cannot serve it",
            "Remove the causes in the other findings. If there are none, the events say what happened.",
            false,
        ),
    };
    Rule { kind, text, remedy, is_common }
}

fn cause_of(row: &Row) -> Option<Cause> {
    // `synod status` and `etcdctl endpoint health` read this key, and take a refusal for a sign of life.
    let is_probe = row.account.call == "Range" && row.account.object == "health";
    row.cause?.try_into().ok().filter(|cause| !(is_probe && *cause == Cause::Denied))
}

/// Errors that the client or its operator can end.
pub(super) fn of_clients(requests: &Requests) -> Vec<Finding> {
    use Cause::*;
    let causes = [
        Handshake,
        Login,
        Clock,
        Denied,
        TooLarge,
        Limit,
        Missing,
        OutOfRange,
        Expired,
        Conflict,
        Unsupported,
        Invalid,
    ];
    causes.into_iter().flat_map(|cause| with_cause(requests, cause)).collect()
}

/// Errors that a slow or unavailable cluster causes.
pub(super) fn of_cluster(requests: &Requests) -> Vec<Finding> {
    [Cause::Unavailable, Cause::Abandoned]
        .into_iter()
        .flat_map(|cause| with_cause(requests, cause))
        .collect()
}

fn with_cause(requests: &Requests, cause: Cause) -> Vec<Finding> {
    let Rule { kind, text, remedy, is_common } = rule(cause);
    let is_rare =
        matches!(cause, Cause::Expired | Cause::OutOfRange | Cause::TooLarge | Cause::Limit);
    // A burst counts however long the period is.
    let least =
        if is_rare { RARE_ERRORS_MIN } else { ERRORS_MIN } * if requests.is_long() { 2 } else { 1 };
    let failed = sums(requests.clients().filter(|it| cause_of(it) == Some(cause)), client);
    worst(failed.iter().filter_map(|row| {
        let it = &row.account;
        let is_alike = |other: &&Row| client(other) == client(row) && other.account.call == it.call;
        let alike: u64 = requests.clients().filter(is_alike).map(|it| it.account.requests).sum();
        if it.errors < least
            || (is_common && it.errors < alike / if requests.is_long() { 100 } else { 10 })
        {
            return None;
        }
        let mut evidence = format!("{}, {} of its requests failed", requests.period(), it.errors);
        for (words, name) in [(", mostly ", &it.call), (", with the error: ", &it.error)] {
            evidence.extend([words, name].into_iter().filter(|_| !name.is_empty()));
        }
        let since = format!("{}s", requests.seconds.clamp(60, KEPT_SECONDS));
        let command = match cause {
            Cause::Unavailable => vec!["cluster", "events", "--since", &since],
            _ => vec!["top", "--sort", "errors", "--since", &since],
        };
        let finding = Finding::new(
            kind.clone(),
            "",
            format!("A client of {} {text}.", protocol(&it.protocol)),
        );
        Some((
            it.errors,
            about(finding, it).evidence(evidence + &ending(row)).remedy(remedy, &command),
        ))
    }))
}
