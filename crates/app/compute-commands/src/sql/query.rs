//! Sends one request and receives its rows.
//!
//! # Invariants
//! No row is printed twice. A request with an id takes effect once, so it is sent to the next member if one fails, but only as
//! long as nothing was printed.

use super::print::{Format, Printer};
use crate::job::{Waiting, random_id, unless_silent};
use bytes::Bytes;
use datafusion::arrow::buffer::Buffer;
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::ipc::reader::StreamDecoder;
use synod_cli::connection::Cluster;
use synod_cli::problem::Problem;
use synod_client::Kind;
use synod_compute::sql::Effect;
use synod_compute::wire::compute_client::ComputeClient;
use synod_compute::wire::sql_reply::Reply;
use synod_compute::wire::{SqlRequest, SqlSession};

/// Runs a request, and prints its rows if there is a format. Returns its session, if it asks for that.
pub(super) async fn run(
    request: SqlRequest,
    cluster: &Cluster,
    format: Option<Format>,
) -> Result<Option<SqlSession>, Problem> {
    let request = SqlRequest { id: random_id()?, ..request };
    let kind = if Effect::of_text(&request.text) == Effect::Definition {
        Kind::Repeatable
    } else {
        Kind::Read
    };
    let (mut waiting, mut problem) =
        (Waiting::new(), Problem::Usage("no endpoints are given".into()));
    for member in 0..cluster.members() {
        let mut answer = Answer::new(format);
        match run_at(request.clone(), kind, (cluster, member), &mut answer, &mut waiting).await {
            // That this member did nothing says nothing of an earlier one.
            Err(Problem::Unavailable(_)) if matches!(problem, Problem::Unknown(_)) => {}
            Err(next @ (Problem::Unavailable(_) | Problem::Unknown(_)))
                if !answer.has_printed() =>
            {
                problem = next
            }
            Err(Problem::Refused(text)) if matches!(kind, Kind::Read) => {
                return Err(Problem::Query(text));
            }
            outcome => return outcome,
        }
    }
    Err(problem)
}

async fn run_at(
    request: SqlRequest,
    kind: Kind,
    (cluster, member): (&Cluster, usize),
    answer: &mut Answer,
    waiting: &mut Waiting,
) -> Result<Option<SqlSession>, Problem> {
    let problem = |status| Problem::of_job(&status, kind);
    let mut client =
        ComputeClient::new(cluster.one(member).await?).max_decoding_message_size(usize::MAX);
    let mut replies = unless_silent(client.sql(request)).await.map_err(problem)?.into_inner();
    let mut session = None;
    while let Some(reply) = replies.message().await.map_err(problem)? {
        match reply.reply {
            Some(Reply::Arrow(piece)) => {
                waiting.clear();
                answer.take(piece)?;
            }
            Some(Reply::Progress(progress)) => waiting.progress(&progress),
            Some(Reply::Notice(text)) => waiting.notice(&text),
            Some(Reply::Session(state)) => session = Some(state),
            None => {}
        }
    }
    answer.finish().map(|()| session)
}

/// Prints a whole Arrow stream.
pub(super) fn print(stream: Bytes, format: Format) -> Result<(), Problem> {
    let mut answer = Answer::new(Some(format));
    answer.take(stream).and_then(|()| answer.finish())
}

/// Decodes the pieces of an Arrow stream, and prints its rows.
struct Answer {
    decoder: StreamDecoder,
    printer: Option<Printer>,
}

impl Answer {
    fn new(format: Option<Format>) -> Self {
        Self { decoder: StreamDecoder::new(), printer: format.map(Printer::new) }
    }

    fn has_printed(&self) -> bool {
        self.printer.as_ref().is_some_and(Printer::has_printed)
    }

    fn take(&mut self, piece: Bytes) -> Result<(), Problem> {
        let mut rest = Buffer::from(piece);
        while let Some(batch) = self.decoder.decode(&mut rest).map_err(unreadable)? {
            self.printer.iter_mut().try_for_each(|printer| printer.take(&batch))?;
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<(), Problem> {
        let schema = self.decoder.schema();
        let schema = schema.ok_or_else(|| {
            Problem::Unavailable("the member returned an empty response; try again".into())
        })?;
        match &mut self.printer {
            // A definition has no columns, and prints nothing.
            Some(printer) if printer.has_printed() || !schema.fields().is_empty() => {
                printer.finish(schema)
            }
            _ => Ok(()),
        }
    }
}

fn unreadable(error: ArrowError) -> Problem {
    Problem::Unavailable(format!("cannot decode the response: {error}"))
}
