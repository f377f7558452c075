//! Serves the streams that other nodes open to this store.

use super::answer::answer;
use super::frame::Frame;
use super::{Request, Response};
use crate::limits::{STORE_TIMEOUT, STREAM_REQUESTS_MAX};
use crate::shared::Shared;
use futures::stream::{FuturesUnordered, StreamExt};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use synod_access::{Service, Stream};
use tokio::io::BufReader;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;
use tracing::debug;

/// The number of streams from one member. It uses two; older ones are left from connections that broke unnoticed.
const STREAMS_PER_MEMBER_MAX: usize = 4;

/// Offers the service at once, and serves until the future is dropped.
pub(crate) fn serve(shared: Arc<Shared>) -> impl Future<Output = ()> {
    let mut opened = shared.stores.peers.take_streams(Service::CHUNKS);
    async move {
        let mut tasks = JoinSet::new();
        let mut streams: BTreeMap<_, VecDeque<AbortHandle>> = BTreeMap::new();
        while let Some((member, stream)) = opened.recv().await {
            while tasks.try_join_next().is_some() {}
            let shared = Arc::clone(&shared);
            let of_member = streams.entry(member).or_default();
            of_member.retain(|it| !it.is_finished());
            of_member.push_back(tasks.spawn(async move {
                let ended = serve_stream(&shared, stream.into_stream()).await;
                debug!(%member, "a stream from a gateway has ended: {ended:?}");
            }));
            if of_member.len() > STREAMS_PER_MEMBER_MAX {
                of_member.pop_front().inspect(AbortHandle::abort);
            }
        }
    }
}

async fn serve_stream(shared: &Arc<Shared>, mut stream: Stream) -> io::Result<()> {
    stream.move_to_current_runtime()?;
    let (reading, mut writing) = stream.into_split();
    let mut reading = BufReader::new(reading);
    let (requests, mut received) = mpsc::channel(1);
    let (responses, mut answered) = mpsc::channel::<Frame>(1);
    let receive = async {
        loop {
            let begun = Frame::begin(&mut reading).await?;
            let share = shared.memory.receiving.take(begun.payload_bytes).await;
            // A gateway that pauses in the middle of a chunk must not keep the memory.
            let frame = timeout(STORE_TIMEOUT, begun.finish(&mut reading)).await??;
            requests.send((frame, share)).await.map_err(|_| io::ErrorKind::BrokenPipe)?;
        }
    };
    let work = async {
        let mut open = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some((frame, share)) = received.recv(), if open.len() < STREAM_REQUESTS_MAX => {
                    let responses = &responses;
                    open.push(async move {
                        let response = respond(shared, frame).await;
                        drop(share);
                        let _ = responses.send(response).await;
                    });
                }
                Some(()) = open.next() => {}
                else => return Ok(()),
            }
        }
    };
    let send = async {
        while let Some(frame) = answered.recv().await {
            timeout(STORE_TIMEOUT, frame.write(&mut writing)).await??;
        }
        Ok(())
    };
    tokio::select! { ended = receive => ended, ended = work => ended, ended = send => ended }
}

async fn respond(shared: &Arc<Shared>, frame: Frame) -> Frame {
    let id = frame.id;
    match Request::decode(frame) {
        Ok(Request::Put(chunk)) if !chunk.blocks.is_intact() => Response::Failed,
        Ok(request) => answer(shared, request).await,
        Err(_) => Response::Failed,
    }
    .frame(id)
}
