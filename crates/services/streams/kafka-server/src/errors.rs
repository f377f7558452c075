//! Gives the failures of the cluster the codes to which Kafka's clients react in the right way.

use synod_access::{Failure, Refused};
use synod_kafka_rules::Error;
use synod_kafka_wire::ErrorCode;

/// For a request to a partition's group. All codes but those of rights and room make a client retry.
pub(crate) fn of_partition(failure: &Failure) -> Error {
    match failure {
        Failure::Refused(Refused::Denied(_)) => denied(),
        Failure::Refused(Refused::DiskFull) => no_space(),
        Failure::Refused(Refused::TooManyRequests) => Error::new(
            ErrorCode::NOT_ENOUGH_REPLICAS,
            "the node is overloaded; nothing was written",
        ),
        Failure::Refused(_) => not_leader(),
        Failure::Unknown(_) | Failure::Fatal(_) => unknown(failure),
    }
}

/// The error of a request about topics that has met a failure of the cluster.
#[must_use]
pub fn of_topics(failure: &Failure) -> Error {
    match failure {
        Failure::Refused(Refused::Denied(_)) => denied(),
        Failure::Refused(Refused::DiskFull) => Error::new(
            ErrorCode::POLICY_VIOLATION,
            "a disk is nearly full: delete topics, or add space",
        ),
        Failure::Refused(Refused::KeySpaces(reason)) => {
            Error::new(ErrorCode::LEADER_NOT_AVAILABLE, reason.to_string())
        }
        Failure::Refused(_) => {
            let text = format!("the cluster cannot serve this now ({failure}): try again");
            Error::new(ErrorCode::LEADER_NOT_AVAILABLE, text)
        }
        Failure::Unknown(_) | Failure::Fatal(_) => unknown(failure),
    }
}

/// For a request to the coordinator. Clients retry on all but a missing right.
pub(crate) fn of_coordinator(failure: &Failure) -> ErrorCode {
    match failure {
        Failure::Refused(Refused::Denied(_)) => ErrorCode::GROUP_AUTHORIZATION_FAILED,
        Failure::Refused(Refused::TooManyRequests) => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        Failure::Refused(_) | Failure::Unknown(_) | Failure::Fatal(_) => ErrorCode::NOT_COORDINATOR,
    }
}

fn unknown(failure: &Failure) -> Error {
    Error::new(ErrorCode::REQUEST_TIMED_OUT, format!("it may have been carried out: {failure}"))
}

fn denied() -> Error {
    let text = "the user lacks the right to this topic: consumers need `read`, producers `write`, and changes \
                of the topic `manage`";
    Error::new(ErrorCode::TOPIC_AUTHORIZATION_FAILED, text)
}

pub(crate) fn not_leader() -> Error {
    Error::new(ErrorCode::NOT_LEADER_OR_FOLLOWER, "this node does not lead the partition")
}

pub(crate) fn no_space() -> Error {
    let text = "the quota of streams is used up, or a disk is nearly full: shorten the retention, or add space";
    Error::new(ErrorCode::POLICY_VIOLATION, text)
}

/// Makes a lack of space an error that producers retry, the one of a full disk in Kafka. After a final error, the idempotent producers
/// of kafka-python and aiokafka refuse all further messages.
pub(crate) fn for_producers(error: Error) -> Error {
    match error.code {
        ErrorCode::POLICY_VIOLATION => Error { code: ErrorCode::KAFKA_STORAGE_ERROR, ..error },
        _ => error,
    }
}

/// The code and the text of a response.
pub(crate) fn fields<T>(result: &Result<T, Error>) -> (ErrorCode, Option<String>) {
    result
        .as_ref()
        .map_or_else(|error| (error.code, Some(error.text.clone())), |_| (ErrorCode::NONE, None))
}
