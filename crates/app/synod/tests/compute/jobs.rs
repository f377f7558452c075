//! Durable jobs as programs use them, by gRPC. `tests/compute/test_jobs.py` has the command line, and
//! the loss of nodes.

use crate::common::cluster::Cluster;
use crate::data::{Text, counted};
use crate::requests::{Ended, ask_mapreduce};
use synod_compute::wire::{MapReduceDone, MapReduceRequest};
use tonic::Code;

#[tokio::test(flavor = "multi_thread")]
async fn an_id_names_one_job_with_one_outcome() {
    let cluster = Cluster::start("raft");
    let text = Text::new(cluster.directory.path().join("text"), 1, 10);
    let output = cluster.directory.path().join("counts");
    let endpoints = cluster.endpoints();
    let run = async |node: usize, request: &MapReduceRequest| -> Ended<MapReduceDone> {
        ask_mapreduce(&endpoints[node], request.clone()).await.end().await
    };
    let request = MapReduceRequest {
        inputs: vec![text.directory.to_str().unwrap().into()],
        output: output.to_str().unwrap().into(),
        map: r"tr ' ' '\n'".into(),
        reduce: "uniq -c".into(),
        reduces: 1,
        id: "counts".into(),
        durable: true,
        ..MapReduceRequest::default()
    };
    let (first, second) = tokio::join!(run(0, &request), run(1, &request));
    assert_eq!((first.progress.recorded_as.as_str(), first.progress.attempt), ("counts", 1));
    let done = first.answer.unwrap();
    assert_eq!(second.answer.unwrap(), done);
    assert!(counted(&output, 1) == text.counts);

    let refused = MapReduceRequest { id: "refused".into(), ..request.clone() };
    let exists = run(0, &refused).await.answer.unwrap_err();
    assert!(exists.message().contains("exists"), "{exists}");
    std::fs::remove_dir_all(&output).unwrap();
    assert_eq!(run(2, &request).await.answer.unwrap(), done);
    assert_eq!(run(2, &refused).await.answer.unwrap_err().message(), exists.message());
    assert!(!output.exists(), "neither job has run again");

    let other = MapReduceRequest { reduces: 2, ..request.clone() };
    assert_eq!(run(1, &other).await.answer.unwrap_err().code(), Code::AlreadyExists);
    let wrong = MapReduceRequest { id: "../a".into(), ..request };
    assert_eq!(run(1, &wrong).await.answer.unwrap_err().code(), Code::InvalidArgument);

    let transient = run(1, &MapReduceRequest { durable: false, ..refused }).await;
    assert_eq!((transient.answer.unwrap(), transient.progress.recorded_as), (done, String::new()));
}
