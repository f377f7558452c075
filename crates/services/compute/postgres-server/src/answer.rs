//! The rows of one query, as they arrive from the engine. Dropping them cancels the query.

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::buffer::Buffer;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::ipc::reader::StreamDecoder;
use futures::StreamExt;
use synod_compute::gateway::reply_stream::ReplyStream;
use synod_compute::json;
use synod_compute::wire::sql_reply::Reply;
use synod_compute::wire::{SqlReply, SqlSession};
use synod_memory::Reservation;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until};

use crate::cancel::Cancel;
use crate::error::{Error, Result, notice};
use crate::limits::ENCODED_VALUES_MAX;
use crate::socket::{Socket, reserve};

/// The client for which a statement runs, and what ends its wait.
pub(crate) struct Client {
    pub(crate) socket: Socket,
    pub(crate) cancel: Cancel,
    pub(crate) deadline: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct Answer {
    /// `None` after the last reply.
    replies: Option<(ReplyStream<SqlReply>, OwnedSemaphorePermit)>,
    decoder: StreamDecoder,
    undecoded: Buffer,
    schema: Option<SchemaRef>,
    unsent: Option<RecordBatch>,
    memory: Option<Reservation>,
    /// The session after the statement, once the last row was taken.
    pub(crate) session: SqlSession,
}

impl Answer {
    pub(crate) fn of_engine(replies: ReplyStream<SqlReply>, permit: OwnedSemaphorePermit) -> Self {
        Self { replies: Some((replies, permit)), ..Self::default() }
    }

    pub(crate) fn of_rows(rows: RecordBatch) -> Self {
        Self { schema: Some(rows.schema()), unsent: Some(rows), ..Self::default() }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.replies.is_some()
    }

    pub(crate) async fn schema(&mut self, client: &mut Client) -> Result<SchemaRef> {
        while self.schema.is_none() && self.advance(client).await? {}
        self.schema
            .clone()
            .ok_or_else(|| Error::new("57P03", "the leader has returned no result: try again"))
    }

    /// Takes the next rows, at least one. `None` at the end.
    pub(crate) async fn rows(
        &mut self,
        client: &mut Client,
        rows_max: usize,
    ) -> Result<Option<RecordBatch>> {
        loop {
            if let Some(batch) = self.unsent.take().filter(|it| it.num_rows() > 0) {
                let count = batch
                    .num_rows()
                    .min(rows_max)
                    .min(ENCODED_VALUES_MAX.div_ceil(batch.num_columns().max(1)));
                self.unsent = Some(batch.slice(count, batch.num_rows() - count));
                return Ok(Some(batch.slice(0, count)));
            }
            self.memory = None;
            if !self.advance(client).await? {
                return Ok(None);
            }
        }
    }

    /// Decodes a batch, or takes a reply. Returns `false` at the end.
    async fn advance(&mut self, client: &mut Client) -> Result<bool> {
        if !self.undecoded.is_empty() {
            let batch = self.decoder.decode(&mut self.undecoded)?;
            self.unsent = batch.as_ref().map(json::from_text).transpose()?;
            self.schema = self.decoder.schema().map(|sent| json::schema_from_text(&sent).into());
            let columns = self.unsent.iter().flat_map(RecordBatch::columns);
            let bytes = columns.map(|it| it.to_data().get_slice_memory_size().unwrap_or(0)).sum();
            self.memory = Some(reserve(&client.socket.memory, bytes).await?);
            return Ok(true);
        }
        let Some((replies, _)) = &mut self.replies else { return Ok(false) };
        let reply = tokio::select! {
            biased;
            _ = client.cancel.requests.changed() => return Err(Error::new("57014", "canceling statement due to user request")),
            () = sleep_until(client.deadline.unwrap_or_else(Instant::now)), if client.deadline.is_some() => {
                return Err(Error::new("57014", "canceling statement due to statement timeout"));
            }
            reply = replies.next() => reply.transpose()?,
            gone = client.socket.closed() => return Err(gone),
        };
        match reply.map(|it| it.reply) {
            None => self.replies = None,
            Some(Some(Reply::Arrow(piece))) => self.undecoded = piece.into(),
            Some(Some(Reply::Notice(text))) => client.socket.send(&notice(&text))?,
            Some(Some(Reply::Session(session))) => self.session = session,
            Some(Some(Reply::Progress(_)) | None) => {}
        }
        Ok(true)
    }
}
