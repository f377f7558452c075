use synod_mvcc::Revision;
use synod_test_node::TestNode;
use tonic::Code;

use super::*;
use crate::wire::{Job, SqlRequest};

fn store(node: &TestNode) -> Store {
    Store { meta: node.access_control().as_node(TestNode::CONTEXT) }
}

async fn create(store: &Store, id: &str, text: &str) -> Result<(), Status> {
    let sql = SqlRequest { text: text.into(), ..SqlRequest::default() };
    let request = Submission { map_reduce: None, sql: Some(sql) };
    let job = Job { id: id.into(), ..Job::default() };
    store.create(&Record { job, digest: request.digest()?, ..Record::default() }, &request).await
}

async fn end(store: &Store, id: &str) {
    store.apply(id, &Event::Published(Default::default())).await.unwrap();
}

#[tokio::test]
async fn a_request_is_kept_until_the_end_and_a_retry_does_not_bring_it_back() {
    let node = TestNode::start();
    let store = store(&node);
    create(&store, "a", "first").await.unwrap();
    store.apply("a", &Event::Cancel { by: String::new() }).await.unwrap();
    assert_eq!(store.request("a").unwrap().unwrap().sql.unwrap().text, "first");
    store.apply("a", &Event::Discarded).await.unwrap();
    create(&store, "a", "first").await.unwrap();
    assert_eq!(store.pending().unwrap(), [""; 0]);
    assert_eq!(create(&store, "a", "second").await.unwrap_err().code(), Code::AlreadyExists);
}

#[tokio::test]
async fn a_job_outlasts_a_change_of_its_user_but_is_not_that_of_a_namesake() {
    let node = TestNode::start();
    let store = store(&node);
    let write_user = || PutIfUnchanged::default().and_put(user_key("ann"), Bytes::new());
    let request = Submission { map_reduce: None, sql: Some(SqlRequest::default()) };
    let job = Job { id: "a".into(), user: "ann".into(), ..Job::default() };
    let record = Record { job, ..Record::default() };
    store.propose(write_user()).await.unwrap();
    store.create(&record, &request).await.unwrap();
    store.propose(write_user()).await.unwrap();
    assert!(!store.is_of_earlier_user(&record.job).unwrap());

    store.propose(PutIfUnchanged::default().and_delete(user_key("ann"))).await.unwrap();
    store.propose(write_user()).await.unwrap();
    assert!(store.is_of_earlier_user(&record.job).unwrap());
    assert_eq!(store.create(&record, &request).await.unwrap_err().code(), Code::AlreadyExists);
}

#[tokio::test]
async fn too_many_and_too_large_requests_are_refused() {
    let node = TestNode::start();
    let store = store(&node);
    let large = "x".repeat(super::super::limits::REQUEST_BYTES_MAX);
    assert_eq!(create(&store, "large", &large).await.unwrap_err().code(), Code::InvalidArgument);
    for number in 0..JOBS_MAX {
        create(&store, &number.to_string(), "").await.unwrap();
    }
    assert_eq!(create(&store, "more", "").await.unwrap_err().code(), Code::ResourceExhausted);
    create(&store, "0", "").await.expect("a retry is no new job");
    end(&store, "0").await;
    create(&store, "more", "").await.unwrap();
}

#[tokio::test]
async fn a_sweep_frees_old_records_and_the_history_of_requests() {
    let node = TestNode::start();
    let store = store(&node);
    for id in ["ended", "running"] {
        create(&store, id, "").await.unwrap();
    }
    end(&store, "ended").await;
    let mut old = store.record("ended").unwrap().unwrap();
    old.job = Job { id: "old".into(), ended_ms: 1, ..old.job };
    let put = PutIfUnchanged::default().and_put(key(RECORDS, "old"), old.encode_to_vec().into());
    store.propose(put).await.unwrap();
    let history = Range { revision: Some(Revision(2)), ..Range::of(KeyRange::prefix(REQUESTS)) };
    assert_eq!(store.read(&history).unwrap().len(), 1);

    store.sweep().await.unwrap();
    let ids: Vec<String> = store.records().unwrap().into_iter().map(|it| it.job.id).collect();
    assert_eq!(ids, ["ended", "running"]);
    assert!(store.read(&history).is_err());
    assert_eq!(store.pending().unwrap(), ["running"]);
}
