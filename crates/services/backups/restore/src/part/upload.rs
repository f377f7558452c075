//! Sends one key space of a backup to a running cluster.

use crate::Error;
use crate::calls::{while_answering, working_channel};
use synod_api::synod::backup::v1::backup_client::BackupClient;
use synod_api::synod::backup::v1::{
    AccountsRecord, RecordPiece, RestoreKeySpaceRequest as Request, RestoreStart,
};
use synod_backup::{Backup, BackupError, Part, Record, Records};
use synod_client::{Client, Fate};
use synod_contract::refusals::explain;
use tokio::sync::mpsc::{self, Sender};
use tokio::sync::oneshot;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// A request has about so many bytes, at most twice as many: less than any member accepts.
const REQUEST_BYTES: usize = 128 << 10;

/// What the encoding adds to a record, in bytes.
const OVERHEAD_BYTES: usize = 16;

/// Completes once the key space exists. Takes as long as its data needs, whatever the command's timeout is.
pub(super) async fn upload(
    cluster: &Client,
    backup: &Backup,
    part: &Part,
    start: RestoreStart,
) -> Result<(), Error> {
    let (accounts, records) = (backup.accounts(part)?, backup.records(part));
    let channel = working_channel(cluster).await?;
    let mut client = BackupClient::new(channel.clone());
    let (requests, stream) = mpsc::channel(1);
    let mut batch =
        Batch { requests, next: Request { start: Some(start), ..Request::default() }, bytes: 0 };
    let (damage, mut found) = oneshot::channel();
    std::thread::spawn(move || {
        // Reported before the batch is dropped, which ends the stream.
        if let Err(error) = batch.send_all(accounts, records) {
            let _ = damage.send(error);
        }
    });
    let restored =
        while_answering(channel, client.restore_key_space(ReceiverStream::new(stream))).await;
    match restored {
        Ok(_) => Ok(()),
        // A damaged file ends the stream early, which the member refuses.
        Err(status) => Err(found.try_recv().map_or_else(|_| error_of(&status), Error::from)),
    }
}

fn error_of(status: &Status) -> Error {
    let text = status.message().trim_start_matches("synod: ");
    match Fate::of(status) {
        Fate::Refused => Error::Refused(explain(text)),
        Fate::NotDone => Error::Unavailable(text.to_owned()),
        Fate::MaybeDone => Error::Unknown(format!(
            "{text}; `synod keyspace list` shows the key space once it is complete"
        )),
    }
}

/// Collects records into requests.
struct Batch {
    requests: Sender<Request>,
    next: Request,
    bytes: usize,
}

impl Batch {
    /// Stops early if the member takes no more.
    fn send_all(&mut self, accounts: Vec<Record>, records: Records) -> Result<(), BackupError> {
        self.send();
        for (key, value) in accounts {
            let bytes = key.len() + value.len();
            self.next.accounts.push(AccountsRecord { key, value });
            self.added(bytes);
        }
        for record in records {
            if self.requests.is_closed() {
                return Ok(());
            }
            self.add_pieces(record?);
        }
        self.send();
        Ok(())
    }

    fn add_pieces(&mut self, (mut key, mut rest): Record) {
        loop {
            let value = rest.split_to(rest.len().min(REQUEST_BYTES));
            let bytes = key.len() + value.len();
            self.next.records.push(RecordPiece {
                key: std::mem::take(&mut key),
                value,
                is_continued: !rest.is_empty(),
            });
            self.added(bytes);
            if rest.is_empty() {
                return;
            }
        }
    }

    fn added(&mut self, bytes: usize) {
        self.bytes += bytes + OVERHEAD_BYTES;
        if self.bytes >= REQUEST_BYTES {
            self.send();
        }
    }

    fn send(&mut self) {
        // If the call has ended, its answer says why.
        let _ = self.requests.blocking_send(std::mem::take(&mut self.next));
        self.bytes = 0;
    }
}
