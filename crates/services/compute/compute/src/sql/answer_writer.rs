//! Sends an answer as pieces of one Arrow IPC stream.

use bytes::Bytes;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::ipc::writer::StreamWriter;
use tokio::sync::mpsc;
use tonic::Status;

use crate::nested::visible_rows;
use crate::time::Zone;
use crate::wire::{SqlReply, sql_reply};
use crate::{json, limits};

/// Sends the replies to one request.
pub(crate) type Replies = mpsc::Sender<Result<SqlReply, Status>>;

/// Encodes batches, and sends them in pieces of at most [`limits::PIECE_BYTES_MAX`].
pub(crate) struct AnswerWriter {
    writer: StreamWriter<Vec<u8>>,
    replies: Replies,
}

impl AnswerWriter {
    /// Begins an answer by sending its schema, in which instants have the session's zone.
    pub(crate) async fn begin(
        schema: &Schema,
        zone: &Zone,
        replies: Replies,
    ) -> Result<Self, Status> {
        let schema = json::schema_as_text(schema);
        let schema =
            Schema::new_with_metadata(zone.label(schema.fields()), schema.metadata().clone());
        let writer = StreamWriter::try_new(Vec::new(), &schema).map_err(internal)?;
        let mut answer_writer = Self { writer, replies };
        answer_writer.flush().await?;
        Ok(answer_writer)
    }

    /// Sends rows, and waits for capacity.
    pub(crate) async fn send(&mut self, batch: &RecordBatch) -> Result<(), Status> {
        let batch = json::as_text(batch).map_err(internal)?;
        let batch = visible_rows(&batch).map_err(internal)?;
        self.writer.write(&batch).map_err(internal)?;
        self.flush().await
    }

    /// Ends the answer.
    pub(crate) async fn end(mut self) -> Result<(), Status> {
        self.writer.finish().map_err(internal)?;
        self.flush().await
    }

    async fn flush(&mut self) -> Result<(), Status> {
        let mut bytes = Bytes::from(std::mem::take(self.writer.get_mut()));
        while !bytes.is_empty() {
            let piece = bytes.split_to(bytes.len().min(limits::PIECE_BYTES_MAX));
            let reply = SqlReply { reply: Some(sql_reply::Reply::Arrow(piece)) };
            let sent = self.replies.send(Ok(reply)).await;
            sent.map_err(|_| Status::cancelled("the client no longer reads the answer"))?;
        }
        Ok(())
    }
}

fn internal(error: ArrowError) -> Status {
    Status::internal(format!("cannot encode the answer: {error}"))
}
