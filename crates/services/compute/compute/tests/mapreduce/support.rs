//! A temporary directory with the files of a job, and engines to run it.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use synod_compute::wire::compute_client::ComputeClient;
use synod_compute::wire::{MapReduceDone, MapReduceRequest, Progress, map_reduce_reply};
use tempfile::TempDir;
use tonic::Status;

use crate::common::{Cluster, Service, TEST_TIMEOUT};

pub(crate) const COUNT_MAP: &str = r#"awk '{ for (i = 1; i <= NF; i++) print $i "\t1" }'"#;
pub(crate) const COUNT_REDUCE: &str = r#"awk -F '\t' '
    $1 != last { if (NR > 1) print last "\t" n; last = $1; n = 0 }
    { n += $2 }
    END { if (NR) print last "\t" n }'"#;

pub(crate) struct JobFiles {
    pub(crate) directory: TempDir,
}

impl JobFiles {
    pub(crate) fn new() -> Self {
        Self { directory: tempfile::tempdir().unwrap() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        path.to_str().unwrap().to_owned()
    }

    /// A job from `in` to `out`, two reducers, splits of 1000 bytes.
    pub(crate) fn request(&self, map: &str, reduce: &str) -> MapReduceRequest {
        MapReduceRequest {
            inputs: vec![self.path("in").to_str().unwrap().to_owned()],
            output: self.path("out").to_str().unwrap().to_owned(),
            map: map.to_owned(),
            reduce: reduce.to_owned(),
            reduces: if reduce.is_empty() { 0 } else { 2 },
            split_bytes: 1000,
            ..MapReduceRequest::default()
        }
    }

    /// The content of each part, in order; fails the test unless the output is whole.
    pub(crate) fn parts(&self) -> Vec<Vec<u8>> {
        let mut files = BTreeMap::new();
        for entry in fs::read_dir(self.path("out")).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_str().unwrap().to_owned();
            files.insert(name, fs::read(path).unwrap());
        }
        assert!(files.remove("_SUCCESS").is_some());
        let expected: Vec<String> = (0..files.len()).map(|n| format!("part-{n:05}")).collect();
        assert_eq!(files.keys().cloned().collect::<Vec<_>>(), expected);
        files.into_values().collect()
    }

    pub(crate) fn lines(&self) -> Vec<Vec<u8>> {
        self.parts().iter().flat_map(|part| lines(part)).collect()
    }

    /// What lies in the directory besides what tests put there.
    pub(crate) fn left(&self) -> Vec<String> {
        let mut names: Vec<String> = fs::read_dir(self.directory.path())
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .filter(|name| name != "in")
            .collect();
        names.sort();
        names
    }
}

/// The lines of a text, each of which has its end.
pub(crate) fn lines(text: &[u8]) -> Vec<Vec<u8>> {
    let mut lines: Vec<Vec<u8>> = text.split(|b| *b == b'\n').map(<[u8]>::to_vec).collect();
    assert_eq!(lines.pop().as_deref(), Some(&b""[..]), "the last line has no end");
    lines
}

/// Has a node run a job, and shows its progress to `seen`.
pub(crate) async fn run_on(
    service: Service,
    request: MapReduceRequest,
    mut seen: impl FnMut(Progress),
) -> Result<MapReduceDone, Status> {
    let answered = async {
        let mut replies = ComputeClient::new(service).map_reduce(request).await?.into_inner();
        while let Some(reply) = replies.message().await? {
            match reply.reply.unwrap() {
                map_reduce_reply::Reply::Notice(_) => {}
                map_reduce_reply::Reply::Done(done) => return Ok(done),
                map_reduce_reply::Reply::Progress(progress) => seen(progress),
            }
        }
        panic!("a stream that ends well ends with what was done");
    };
    tokio::time::timeout(TEST_TIMEOUT, answered).await.expect("a job must not hang")
}

pub(crate) fn ask(
    cluster: &Cluster,
    node: u64,
    request: MapReduceRequest,
) -> Result<MapReduceDone, Status> {
    let answer = run_on(cluster.service(node), request, |_| {});
    cluster.runtime.block_on(answer)
}

/// Runs a job on a single new engine.
pub(crate) fn run(request: MapReduceRequest) -> Result<MapReduceDone, Status> {
    ask(&Cluster::start(1), 1, request)
}

/// Fails the test unless the job fails with all these words.
pub(crate) fn assert_fails(request: MapReduceRequest, words: &[&str]) {
    let failure = run(request).unwrap_err();
    assert!(words.iter().all(|words| failure.message().contains(words)), "{failure}");
}

pub(crate) fn counter(done: &MapReduceDone, name: &str) -> i64 {
    done.counters.iter().find(|counter| counter.name == name).unwrap().value
}
