//! Jobs and running queries.

use crate::problem::Problem;
use crate::view::{Cell, Page, Section, Tone};
use crate::visitor::{Visitor, answer};
use crate::{shell, text};
use http::uri::PathAndQuery;
use prost::Message;
use tonic::client::Grpc;
use tonic::{Code, Request, Response};
use tonic_prost::ProstCodec;

const LIST: PathAndQuery = PathAndQuery::from_static("/synod.compute.v1.Jobs/List");

/// The fields of `compute/proto/jobs.proto` that the page shows. The generated types exist only in builds with the engine.
#[derive(Message)]
struct JobList {
    #[prost(message, repeated, tag = "1")]
    jobs: Vec<Job>,
}

#[derive(Message)]
struct Job {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(uint32, tag = "2")]
    kind: u32,
    #[prost(uint32, tag = "3")]
    state: u32,
    #[prost(string, tag = "4")]
    user: String,
    #[prost(string, tag = "5")]
    description: String,
    #[prost(uint64, tag = "8")]
    submitted_ms: u64,
    #[prost(uint64, tag = "9")]
    ended_ms: u64,
    #[prost(message, optional, tag = "10")]
    progress: Option<Progress>,
}

#[derive(Message)]
struct Progress {
    #[prost(uint32, tag = "4")]
    partitions: u32,
    #[prost(uint32, tag = "5")]
    partitions_done: u32,
}

const KINDS: [&str; 3] = ["query", "copy", "MapReduce"];
const STATES: [(&str, Tone); 5] = [
    ("running", Tone::Plain),
    ("stopping", Tone::Warning),
    ("succeeded", Tone::Good),
    ("failed", Tone::Bad),
    ("cancelled", Tone::Plain),
];

pub(crate) async fn show(visitor: Visitor) -> Result<Page, Problem> {
    let mut client = Grpc::new(visitor.channel());
    let listed = answer(async {
        let codec = ProstCodec::<(), JobList>::default();
        match client.unary(Request::new(()), LIST, codec).await {
            Err(status) if status.code() == Code::Unimplemented => Ok(Response::new(None)),
            answered => answered.map(|response| response.map(Some)),
        }
    });
    let section = Section::new("jobs", "").of(listed.await, |section, listed| match listed {
        None => section.note(
            "This member has no engine for SQL and MapReduce. The package synod-compute has it.",
        ),
        Some(list) => section.table(
            &[
                "Job",
                "Kind",
                "State",
                "Progress",
                "Submitted",
                "Duration",
                "User",
                "Description",
                "Details",
            ],
            list.jobs.iter().map(|job| row(&visitor, job)),
            "There are no jobs.",
        ),
    });
    let section = section.command(visitor.command(&["job", "list"], Vec::new()));
    Ok(Page::new("jobs", "Jobs").with(section).refreshed_every(5))
}

fn row(visitor: &Visitor, job: &Job) -> Vec<Cell> {
    let (state, tone) = STATES.get(job.state as usize).copied().unwrap_or(("unknown", Tone::Plain));
    let progress = job.progress.as_ref().map(|Progress { partitions, partitions_done: done }| {
        Cell::plain(format!("{done} of {partitions} partitions"))
            .with_bar(&[(*done).into()], (*partitions).into())
    });
    let ended = if job.ended_ms == 0 { text::now() } else { job.ended_ms };
    vec![
        Cell::data(&job.id),
        Cell::plain(*KINDS.get(job.kind as usize).unwrap_or(&"unknown")),
        Cell::plain(state).tone(tone),
        progress.unwrap_or_default(),
        Cell::time(job.submitted_ms),
        Cell::duration(ended.saturating_sub(job.submitted_ms) / 1_000),
        Cell::data(&job.user),
        Cell::data(&job.description),
        Cell::command(visitor.command(&["job", "show"], shell::name(&job.id))),
    ]
}
