//! The table of differences that are known and intended. Each rule removes from two answers only
//! what it explains; the rest must be equal.

use super::answer::Answer;
use super::method::{Method, Reply};
use super::step::Step;
use super::ties;
use pb::range_request::{SortOrder, SortTarget};
use prost::Message;
use synod_etcd_server::proto::etcdserverpb as pb;
use tonic::Code;

pub struct Rule {
    pub name: &'static str,
    pub reason: &'static str,
    /// Takes it out of Synod's answer and etcd's.
    forgive: fn(&Step, &mut Answer, &mut Answer),
    /// Whether the two states differ once etcd has done it, so that nothing more can be compared.
    pub parts: bool,
}

/// Every difference is also a line in `docs/reference/compatibility.md`.
pub const RULES: &[Rule] = &[
    Rule {
        name: "undecodable",
        reason: "a message that cannot be decoded is refused with `Internal`; the text is the library's",
        forgive: undecodable,
        parts: false,
    },
    Rule {
        name: BROKEN,
        reason: "what no encoder makes (groups that do not match) is refused, and etcd takes some of it",
        forgive: broken,
        parts: true,
    },
    Rule {
        name: "equal in order",
        reason: "keys that are equal in what they are sorted by are sorted by key; in etcd, at random",
        forgive: ties::forgive,
        parts: false,
    },
    Rule {
        name: "stray",
        reason: "the text for an unknown method has its whole path",
        forgive: stray,
        parts: false,
    },
    Rule {
        name: "sorted before it is cut",
        reason: "the first ten by value should be the first ten by value, also without an order",
        forgive: ties::sorted_before_cut,
        parts: false,
    },
    Rule {
        name: "leases of keys only",
        reason: "a read of keys alone has their leases, too, as before etcd 3.7",
        forgive: ties::without_leases,
        parts: false,
    },
    Rule {
        name: "one of two refusals",
        reason: "a transaction that is refused for two reasons names one of them, as before etcd 3.7",
        forgive: one_of_two,
        parts: false,
    },
    Rule {
        name: "unknown sort",
        reason: "an order or target that there is not is refused, as in newer releases",
        forgive: unknown_sort,
        parts: false,
    },
    Rule {
        name: "long key",
        reason: "keys are at most 32,000 bytes long",
        forgive: long_key,
        parts: true,
    },
    Rule {
        name: "told without a claim",
        reason: "who waits and has lost its claim is granted nothing; etcd takes its turn for a grant",
        forgive: told_without_claim,
        parts: false,
    },
    Rule {
        name: "claim left behind",
        reason: "who gives up while its claim is being made takes it along; etcd may leave it to its lease",
        forgive: claim_left,
        parts: false,
    },
    Rule {
        name: "put and deleted at once",
        reason: "a key has one event a revision, also if one is nested, or a deletion has no end",
        forgive: put_and_deleted,
        parts: true,
    },
];

/// What is told of an explanation by its name.
pub fn reason(name: &str) -> &'static str {
    match name {
        LATE_DELETION => "a watch must not lose events",
        COMPACTED => "who waits goes on when history is compacted; etcd may have yet to read it",
        _ => {
            let rule = RULES.iter().find(|rule| rule.name == name);
            rule.expect("every difference has its reason").reason
        }
    }
}

/// What ends a stream of messages is compared elsewhere, too.
pub const BROKEN: &str = "broken message";

/// What two watches said is compared elsewhere; this is the one difference that is explained there.
pub const LATE_DELETION: &str = "deletions at the compacted revision";

/// The same of those who wait for locks and elections.
pub const COMPACTED: &str = "compacted under a waiter";

/// What explains that two answers differ: none if nothing does.
pub fn explain(step: &Step, subject: &Answer, oracle: &Answer) -> Option<Vec<&'static Rule>> {
    let (mut subject, mut oracle) = (subject.clone(), oracle.clone());
    let mut used = Vec::new();
    for rule in RULES {
        let before = (subject.clone(), oracle.clone());
        (rule.forgive)(step, &mut subject, &mut oracle);
        if before != (subject.clone(), oracle.clone()) {
            used.push(rule);
        }
        if subject == oracle {
            return Some(used);
        }
    }
    None
}

fn undecodable(_: &Step, subject: &mut Answer, oracle: &mut Answer) {
    if let (Answer::Error(Code::Internal, ours), Answer::Error(Code::Internal, theirs)) =
        (subject, oracle)
        && (theirs.starts_with("grpc: error unmarshalling request")
            || theirs.starts_with("grpc: failed to unmarshal the received message"))
        && ours.starts_with("failed to decode Protobuf message")
    {
        ours.clone_from(theirs);
    }
}

fn broken(step: &Step, subject: &mut Answer, oracle: &mut Answer) {
    let Some((method, message)) = step.message() else { return };
    let refused = matches!(subject, Answer::Error(Code::Internal, text)
        if text.starts_with("failed to decode Protobuf message"));
    if refused && method.request(message).is_none() {
        *subject = oracle.clone();
    }
}

fn stray(step: &Step, subject: &mut Answer, oracle: &mut Answer) {
    let refused = match oracle {
        Answer::Error(Code::Unimplemented | Code::ResourceExhausted, text) => {
            text.starts_with("unknown ") || text.starts_with("malformed method name")
        }
        _ => false,
    };
    let is_ours = matches!(subject, Answer::Error(Code::Unimplemented, text) if text.starts_with("unknown method "));
    if matches!(step, Step::Stray { .. }) && refused && is_ours {
        *subject = oracle.clone();
    }
}

/// Whether the claim is gone was looked at before.
fn told_without_claim(_: &Step, subject: &mut Answer, oracle: &mut Answer) {
    let lost =
        is(subject, "mutex: session is expired") || is(subject, "election: session is expired");
    if lost && matches!(oracle, Answer::Reply(Reply::Lock(_) | Reply::Campaign(_))) {
        *subject = oracle.clone();
    }
}

fn claim_left(step: &Step, subject: &mut Answer, oracle: &mut Answer) {
    if matches!(step, Step::GiveUp { .. })
        && (&*subject, &*oracle) == (&Answer::End, &Answer::Silence)
    {
        *subject = oracle.clone();
    }
}

fn is(answer: &Answer, text: &str) -> bool {
    matches!(answer, Answer::Error(_, said) if said == text)
}

pub fn range_request(step: &Step) -> Option<pb::RangeRequest> {
    match step {
        Step::Call { method: Method::Range, message } => {
            pb::RangeRequest::decode(message.clone()).ok()
        }
        _ => None,
    }
}

pub fn txn_request(step: &Step) -> Option<pb::TxnRequest> {
    match step {
        Step::Call { method: Method::Txn, message } => pb::TxnRequest::decode(message.clone()).ok(),
        _ => None,
    }
}

/// What a transaction is refused for once its operations are looked at.
const REFUSALS: [&str; 4] = [
    "etcdserver: key not found",
    "etcdserver: requested lease not found",
    "etcdserver: mvcc: required revision has been compacted",
    "etcdserver: mvcc: required revision is a future revision",
];

fn one_of_two(step: &Step, subject: &mut Answer, oracle: &mut Answer) {
    let refused = |answer: &Answer| REFUSALS.iter().any(|text| is(answer, text));
    if txn_request(step).is_some() && refused(subject) && refused(oracle) {
        *subject = oracle.clone();
    }
}

fn unknown_sort(step: &Step, subject: &mut Answer, oracle: &mut Answer) {
    let unknown = range_request(step).is_some_and(|request| {
        SortOrder::try_from(request.sort_order).is_err()
            || SortTarget::try_from(request.sort_target).is_err()
    });
    if unknown && is(subject, "etcdserver: invalid sort option") {
        *subject = oracle.clone();
    }
}

fn long_key(_: &Step, subject: &mut Answer, oracle: &mut Answer) {
    if is(subject, "etcdserver: key is longer than 32000 bytes") {
        *subject = oracle.clone();
    }
}

/// Only for transactions that put and delete; what one cannot tell from a difference in the order of
/// checks is left to tests of their own.
fn put_and_deleted(step: &Step, subject: &mut Answer, oracle: &mut Answer) {
    let suspect = txn_request(step).is_some_and(|request| {
        let shown = format!("{request:?}");
        shown.contains("RequestPut") && shown.contains("RequestDeleteRange")
    });
    if suspect && is(subject, "etcdserver: duplicate key given in txn request") {
        *subject = oracle.clone();
    }
}
