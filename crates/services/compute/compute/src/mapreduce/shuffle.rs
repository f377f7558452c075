//! Moves map output from the nodes that have it to the reducers, and tells the leader what each node has.

use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use prost::Message;
use synod_access::Availability;
use synod_consensus::StoreId;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::limits::LIST_TIMEOUT;
use super::map_store::{MapStore, PartReader};
use crate::error::Error;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::network::dial::Dialer;
use crate::wire::shuffle_client::ShuffleClient;
use crate::wire::{
    ListMapOutputsRequest, MapOutput, MapOutputBlocks, MapOutputList, ReadMapOutputsRequest,
    shuffle_server,
};

type Messages = BoxStream<'static, Result<MapOutputBlocks, Status>>;

/// The map outputs that reducers read from one node.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Source {
    #[prost(uint64, tag = "1")]
    pub(super) store: u64,
    #[prost(message, repeated, tag = "2")]
    pub(super) outputs: Vec<MapOutput>,
}

/// This node's map outputs, and the way to those of other nodes.
pub(crate) struct Shuffle {
    pub(crate) outputs: MapStore,
    /// Has connections of its own. A reducer that reads slowly fills the window of a connection, and must not delay polls.
    pub(crate) dialer: Dialer,
    /// While this node's disk is stalled, its outputs count as lost: a reducer could wait for them forever.
    pub(crate) availability: Availability,
}

impl Shuffle {
    /// Returns everything that a source has for a part. The stream ends with an [unavailable](Error::is_unavailable) error if
    /// an output is lost or damaged, or its node cannot be reached.
    pub(super) fn fetch(
        &self,
        job: &str,
        source: &Source,
        part: u32,
    ) -> BoxStream<'static, Result<MapOutputBlocks, Error>> {
        let store = StoreId(source.store);
        let request =
            ReadMapOutputsRequest { job: job.to_owned(), outputs: source.outputs.clone(), part };
        let messages = self.messages(store, request).take_until(self.dialer.lost(store)).boxed();
        let step = move |(mut messages, outputs_left): (Messages, usize)| async move {
            match messages.try_next().await {
                Ok(Some(message)) => {
                    let outputs_left = outputs_left.saturating_sub(message.outputs_done as usize);
                    Ok(Some((message, (messages, outputs_left))))
                }
                Ok(None) if outputs_left == 0 => Ok(None),
                Ok(None) => {
                    Err(lost(store, "the node is gone, or its files are missing or damaged"))
                }
                Err(status) => Err(lost(store, status.message())),
            }
        };
        stream::try_unfold((messages, source.outputs.len()), step).boxed()
    }

    fn messages(&self, store: StoreId, request: ReadMapOutputsRequest) -> Messages {
        if store == self.dialer.store() {
            return read_files(self.outputs.read(request));
        }
        let mut client = client(&self.dialer, store);
        async move { client.read(request).await.map(Response::into_inner) }
            .try_flatten_stream()
            .boxed()
    }
}

#[tonic::async_trait]
impl shuffle_server::Shuffle for Shuffle {
    type ReadStream = Messages;

    async fn list(
        &self,
        request: Request<ListMapOutputsRequest>,
    ) -> Result<Response<MapOutputList>, Status> {
        if self.availability.is_disk_stalled() {
            return Ok(Response::new(MapOutputList::default()));
        }
        let store = self.outputs.clone();
        let listing = spawn_blocking(move || store.list(&request.get_ref().job));
        Ok(Response::new(MapOutputList { outputs: listing.await.map_err(|_| stopping())? }))
    }

    async fn read(
        &self,
        request: Request<ReadMapOutputsRequest>,
    ) -> Result<Response<Messages>, Status> {
        let messages = read_files(self.outputs.read(request.into_inner()));
        Ok(Response::new(messages.take_until(self.availability.until_disk_stalls()).boxed()))
    }
}

/// Returns the map outputs that a node has of a job; none if it does not answer.
pub(super) async fn list(dialer: &Dialer, store: StoreId, job: &str) -> Vec<MapOutput> {
    let ask = || async {
        client(dialer, store).list(ListMapOutputsRequest { job: job.to_owned() }).await
    };
    // The first call may only find that the connection has broken.
    let asking = timeout(LIST_TIMEOUT, ask().or_else(|_| ask()));
    let listed = tokio::select! {
        answer = asking => answer.ok().and_then(Result::ok),
        () = dialer.lost(store) => None,
    };
    listed.map(|list| list.into_inner().outputs).unwrap_or_default()
}

fn client(dialer: &Dialer, store: StoreId) -> ShuffleClient<Channel> {
    ShuffleClient::new(dialer.connection(store)).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

/// Occupies a thread only while it reads, and not while the reducer is busy.
fn read_files(reader: PartReader) -> Messages {
    let step = |mut reader: PartReader| {
        let reading = spawn_blocking(move || Some((reader.next_message()?, reader)));
        reading.map_err(|_| stopping())
    };
    stream::try_unfold(reader, step).boxed()
}

fn stopping() -> Status {
    Status::unavailable("the node is stopping")
}

fn lost(store: StoreId, cause: &str) -> Error {
    Error::unavailable(format!("map output on store {store} was lost: {cause}"))
}
