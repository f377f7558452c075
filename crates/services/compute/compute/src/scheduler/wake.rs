//! Wake-up streams, through which the leader notifies executors of work and sees that they are
//! alive.
//!
//! Every executor keeps one stream to the leader open. A message on it means that there may be
//! work. Its end means that the executor, or the connection to it, is gone, or that its disk is stalled.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::{Stream, StreamExt};
use synod_access::Availability;
use synod_consensus::StoreId;
use tokio::sync::{Notify, watch};
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};

use super::leader_term::LeaderTerm;
use crate::limits;
use crate::network::dial::Dialer;
use crate::wire::wake_client::WakeClient;
use crate::wire::wake_server::Wake;
use crate::wire::{WaitReply, WaitRequest};

/// The leader's side: serves wake-up streams.
pub(crate) struct WakeService {
    leader_term: watch::Receiver<Option<Arc<LeaderTerm>>>,
}

impl WakeService {
    pub(crate) fn new(leader_term: watch::Receiver<Option<Arc<LeaderTerm>>>) -> Self {
        Self { leader_term }
    }
}

#[tonic::async_trait]
impl Wake for WakeService {
    type WaitStream = WakeStream;

    async fn wait(&self, request: Request<WaitRequest>) -> Result<Response<WakeStream>, Status> {
        let leader_term = self.leader_term.borrow().clone();
        let leader_term =
            leader_term.ok_or_else(|| Status::unavailable("this node is not the leader"))?;
        let WaitRequest { executor, store } = request.into_inner();
        leader_term.stream_opened(&executor, StoreId(store));
        let reply = WaitReply { tenure: leader_term.name().to_owned() };
        let wake_ups = WatchStream::new(leader_term.work()).map(move |_| Ok(reply.clone()));
        // The stream must end with the leader term, and must not keep it alive.
        let presence = Presence { leader_term: Arc::downgrade(&leader_term), executor };
        Ok(Response::new(WakeStream { wake_ups: Box::pin(wake_ups), _presence: presence }))
    }
}

/// The wake-up stream of one executor. The first message is sent at once.
pub(crate) struct WakeStream {
    wake_ups: Pin<Box<dyn Stream<Item = Result<WaitReply, Status>> + Send>>,
    _presence: Presence,
}

impl Stream for WakeStream {
    type Item = Result<WaitReply, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.wake_ups.as_mut().poll_next(context)
    }
}

/// Reports the end of the stream to the leader term.
struct Presence {
    leader_term: std::sync::Weak<LeaderTerm>,
    executor: String,
}

impl Drop for Presence {
    fn drop(&mut self) {
        if let Some(leader_term) = self.leader_term.upgrade() {
            leader_term.stream_closed(std::mem::take(&mut self.executor));
        }
    }
}

/// The executor's side: listens to the current leader.
pub(crate) struct WakeListener {
    pub(crate) dialer: Dialer,
    pub(crate) leader: watch::Receiver<Option<StoreId>>,
    /// This executor's identity.
    pub(crate) executor: String,
    /// The executor has no stream while its disk is stalled.
    pub(crate) availability: Availability,
    /// Notifies the poll loop.
    pub(crate) poll_now: Arc<Notify>,
    /// Called with the name of a leader term when it differs from the previous one.
    pub(crate) on_leader_term: Box<dyn Fn(&str) + Send + Sync>,
}

impl WakeListener {
    /// Follows the leader. Never returns.
    pub(crate) async fn run(mut self) {
        let mut leader_term = String::new();
        loop {
            self.availability.until_disk_works().await;
            let Ok(leader) = self.leader.wait_for(Option::is_some).await.map(|leader| *leader)
            else {
                // The node is stopping, and will stop this engine.
                return std::future::pending().await;
            };
            let leader = leader.expect("waited for it");
            let mut changes = self.leader.clone();
            let changed = changes.wait_for(|now| *now != Some(leader));
            tokio::select! {
                ended = self.listen(leader, &mut leader_term) => {
                    if let Err(status) = ended {
                        tracing::debug!(%leader, %status, "no wake-up stream to the leader");
                    }
                }
                _ = changed => {}
                () = self.availability.until_disk_stalls() => {}
            }
            tokio::time::sleep(limits::WAKE_DELAY).await;
        }
    }

    async fn listen(&self, leader: StoreId, leader_term: &mut String) -> Result<(), Status> {
        let mut client = WakeClient::new(self.dialer.connection(leader));
        let request = WaitRequest { executor: self.executor.clone(), store: self.dialer.store().0 };
        let mut wake_ups = client.wait(request).await?.into_inner();
        while let Some(wake_up) = wake_ups.message().await? {
            if wake_up.tenure != *leader_term {
                (self.on_leader_term)(&wake_up.tenure);
                *leader_term = wake_up.tenure;
            }
            self.poll_now.notify_one();
        }
        Ok(())
    }
}
