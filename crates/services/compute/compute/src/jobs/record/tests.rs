use super::*;
use crate::wire::Counter;

const CLUSTER: u64 = 7;

fn submitted() -> Record {
    let job = Job { id: "a".into(), user: "ann".into(), submitted_ms: 5, ..Job::default() };
    Record { job, cluster: CLUSTER, digest: Bytes::from_static(b"d"), ..Record::default() }
}

fn after(events: &[Event]) -> Record {
    events.iter().fold(submitted(), |record, event| record.after(event, 9))
}

fn state(events: &[Event]) -> State {
    after(events).job.state()
}

fn begin() -> Event {
    Event::Begin { cluster: CLUSTER, interruption: "a node was lost".into() }
}

fn published() -> Event {
    Event::Published(JobResult::default())
}

fn fail(attempt: u32) -> Event {
    Event::Fail { attempt, error: Status::invalid_argument("wrong"), notices: vec![] }
}

fn cancel() -> Event {
    Event::Cancel { by: "root".into() }
}

#[test]
fn a_job_is_cancelled_only_once_its_files_are_discarded() {
    assert_eq!(state(&[begin(), Event::Discarded]), State::Running);
    assert_eq!(state(&[begin(), cancel()]), State::Stopping);
    let job = after(&[begin(), cancel(), Event::Discarded]).job;
    assert_eq!((job.state(), job.ended_ms), (State::Cancelled, 9));
    assert_eq!(job.error().unwrap().message(), "job a was cancelled by root");
}

#[test]
fn a_job_whose_output_exists_succeeds_whatever_stopped_it() {
    for stop in [cancel(), fail(1)] {
        assert_eq!(after(&[begin(), stop, published()]), after(&[begin(), published()]));
    }
}

#[test]
fn a_stopping_job_keeps_its_first_reason_and_begins_no_attempt() {
    for stop in [cancel(), fail(1)] {
        let stopping = after(&[begin(), stop]);
        for event in [begin(), fail(1), Event::Cancel { by: "bob".into() }] {
            assert_eq!(stopping.after(&event, 9), stopping);
        }
    }
    let error = after(&[begin(), fail(1), cancel(), Event::Discarded]).job.error().unwrap();
    assert_eq!((error.code(), error.message()), (Code::InvalidArgument, "wrong"));
}

#[test]
fn a_job_that_has_ended_never_changes() {
    for end in [[published(), begin()], [cancel(), Event::Discarded], [fail(0), Event::Discarded]] {
        let ended = after(&end);
        assert!(ended.job.has_ended());
        for event in [begin(), fail(0), cancel(), published(), Event::Discarded] {
            assert_eq!(ended.after(&event, 99), ended);
        }
    }
}

#[test]
fn an_attempt_of_an_earlier_leader_does_not_fail_the_job() {
    assert_eq!(state(&[begin(), begin(), fail(1)]), State::Running);
}

#[test]
fn a_job_fails_after_its_last_attempt() {
    let mut events = vec![begin(); limits::ATTEMPTS_MAX as usize];
    assert_eq!(state(&events), State::Running);
    events.extend([begin(), Event::Discarded]);
    let error = after(&events).job.error().unwrap();
    assert_eq!(error.code(), Code::Internal);
    assert!(error.message().contains("a node was lost"), "{error}");
}

#[test]
fn a_recovered_cluster_begins_no_job_of_the_lost_one() {
    let begin = Event::Begin { cluster: CLUSTER + 1, interruption: String::new() };
    let job = after(&[begin, Event::Discarded]).job;
    assert_eq!((job.state(), job.attempt), (State::Failed, 0));
}

#[test]
fn only_the_same_user_and_request_are_a_retry() {
    let mut other_user = submitted();
    other_user.job.user = "bob".into();
    let other_request = Record { digest: Bytes::new(), ..submitted() };
    let ended = after(&[begin(), fail(1)]);
    assert!(ended.check_retry(&submitted()).is_ok());
    for other in [other_user, other_request] {
        assert_eq!(ended.check_retry(&other).unwrap_err().code(), Code::AlreadyExists);
    }
}

#[test]
fn a_record_stays_small() {
    let counter = Counter { group: "g".repeat(1000), ..Counter::default() };
    let done = MapReduceDone { parts: 3, counters: vec![counter; 100], ..Default::default() };
    let job = after(&[Event::Published(JobResult { done: Some(done), ..Default::default() })]).job;
    assert_eq!(job.done, Some(MapReduceDone { parts: 3, ..Default::default() }));
    assert_eq!(job.notices.len(), 1);

    let error = Status::internal(format!("first {} last", "ä".repeat(limits::ERROR_BYTES_MAX)));
    let text = after(&[Event::Fail { attempt: 0, error, notices: vec![] }]).job.error_message;
    assert!(text.len() <= limits::ERROR_BYTES_MAX);
    assert!(text.starts_with("first") && text.ends_with("last"));
}

#[test]
fn ended_jobs_expire_by_age_and_by_number() {
    let job = |ended_ms: u64| Job { id: ended_ms.to_string(), ended_ms, ..Job::default() };
    let jobs: Vec<Job> = (1..=limits::ENDED_JOBS_MAX as u64 + 2).map(job).collect();
    assert_eq!(expired(jobs.iter(), 0), ["2", "1"]);
    let retention_ms = u64::try_from(limits::ENDED_JOB_RETENTION.as_millis()).unwrap();
    assert_eq!(expired(jobs[..3].iter(), retention_ms + 2), ["1"]);
}

#[test]
fn the_backoff_doubles_up_to_its_limit() {
    assert_eq!([backoff(1), backoff(3)], [limits::BACKOFF_MIN, 4 * limits::BACKOFF_MIN]);
    assert_eq!(backoff(u32::MAX), limits::BACKOFF_MAX);
}

#[test]
fn an_id_is_safe_in_keys_and_file_names() {
    assert!(check_id("Daily-2026_1").is_ok());
    for id in ["", "a/b", "..", "ä", "a\n", &"a".repeat(129)] {
        assert!(check_id(id).is_err(), "{id}");
    }
}

#[test]
fn records_keep_their_format() {
    let record = after(&[begin(), cancel()]);
    let bytes = b"\x0a\x14\x0a\x01a\x18\x01\x22\x03ann\x38\x01\x40\x05\x72\x04root\
        \x11\x07\0\0\0\0\0\0\0\x1a\0\x22\x01d";
    assert_eq!(record.encode_to_vec(), bytes);
}
