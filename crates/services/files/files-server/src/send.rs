//! Sends the chunks of a piece to the members of one row.

use crate::Error;
use crate::error::STOPPING;
use crate::limits::{RETRY_DELAY, SENDING_CHUNKS_MAX, SLOW_TIMEOUT, STORE_TIMEOUT, WAIT_TIMEOUT};
use crate::memory::Share;
use crate::shared::{Shared, random};
use crate::status::Condition;
use crate::stores::{self, Request, Response};
use crate::writers::LeasedKey;
use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use synod_chunk_store::{Blocks, Chunk};
use synod_consensus::StoreId;
use synod_files_rules::{ChunkId, Digests, Piece};
use synod_files_rules::{PieceId, Placement};
use synod_metrics::stages::{Stages, charge};
use synod_pacer::Turn;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout, timeout_at};

const TOO_FEW: Error = Error::Unavailable("too few members accept chunks");

/// Refuses a put of any size while no row has a quorum with space left: the reserve is for deletions and for consensus.
pub(crate) async fn check_space(shared: &Arc<Shared>) -> Result<(), Error> {
    let placement = shared.cluster.placement()?;
    refuse_if_full(&placement, &stores::conditions(shared, &placement).await)
}

fn refuse_if_full(
    placement: &Placement,
    conditions: &BTreeMap<StoreId, Condition>,
) -> Result<(), Error> {
    let with_space = members(conditions, |it| it != Condition::Full);
    let is_full = with_space.len() < conditions.len() && placement.choose(0, &with_space).is_none();
    if is_full { Err(Error::Full) } else { Ok(()) }
}

fn members(
    conditions: &BTreeMap<StoreId, Condition>,
    wanted: impl Fn(Condition) -> bool,
) -> BTreeSet<StoreId> {
    conditions.iter().filter(|(_, it)| wanted(**it)).map(|(store, _)| *store).collect()
}

/// Chooses the row for a piece. Passes over members that are down, full or slow, as far as a quorum allows.
pub(crate) async fn choose_slot(shared: &Arc<Shared>) -> Result<u16, Error> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        let (placement, random) = (shared.cluster.placement()?, random()?);
        let conditions = stores::conditions(shared, &placement).await;
        let among =
            |wanted: fn(Condition) -> bool| placement.choose(random, &members(&conditions, wanted));
        let slot = among(|it| it == Condition::Accepts)
            .or_else(|| among(|it| matches!(it, Condition::Accepts | Condition::Slow)));
        if let Some(slot) = slot {
            return Ok(slot);
        }
        refuse_if_full(&placement, &conditions)?;
        if Instant::now() > deadline {
            return Err(TOO_FEW);
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Sends chunks in order, a few at a time.
#[derive(Debug)]
pub(crate) struct ChunkSender {
    shared: Arc<Shared>,
    writer: Arc<LeasedKey>,
    next: ChunkId,
    slot: u16,
    chunk_bytes: usize,
    /// The stores that chunks were sent to.
    receivers: BTreeSet<StoreId>,
    /// Whether each chunk on its way has reached a quorum.
    quorums: VecDeque<oneshot::Receiver<Result<(), Error>>>,
}

impl ChunkSender {
    /// Returns once the key of its writer is committed.
    pub(crate) async fn begin(
        shared: &Arc<Shared>,
        piece: PieceId,
        slot: u16,
        chunk_bytes: usize,
    ) -> Result<Self, Error> {
        let (stamp, writer) = shared.writers.stamp(shared).await?;
        let next = ChunkId { piece, stamp, index: 0 };
        Ok(Self {
            shared: Arc::clone(shared),
            writer,
            next,
            slot,
            chunk_bytes,
            receivers: BTreeSet::new(),
            quorums: VecDeque::new(),
        })
    }

    pub(crate) async fn send(&mut self, blocks: Blocks) -> Result<(), Error> {
        self.wait_until_at_most(SENDING_CHUNKS_MAX - 1).await?;
        let turn = self.shared.turn(blocks.data.len()).await?;
        let memory = self.shared.memory.sending.take(blocks.data.len()).await;
        let chunk = Chunk { name: self.next.into(), slot: self.slot, blocks };
        self.next.index += 1;
        let (reached, quorum) = oneshot::channel();
        self.quorums.push_back(quorum);
        let placement = self.shared.cluster.placement()?;
        self.receivers.extend(placement.holders(self.slot));
        self.shared.spawn(replicate(
            Arc::clone(&self.shared),
            placement,
            chunk,
            reached,
            turn,
            memory,
        ));
        Ok(())
    }

    /// Waits until a quorum has every chunk. The writer must live until the piece is committed.
    pub(crate) async fn finish(
        mut self,
        digests: Digests,
        written_ms: u64,
    ) -> Result<(Piece, Arc<LeasedKey>), Error> {
        self.wait_until_at_most(0).await?;
        self.check_after_removals().await?;
        let chunk_bytes = u32::try_from(self.chunk_bytes).expect("a chunk has at most 4 MiB");
        Ok((
            Piece { stamp: self.next.stamp, slot: self.slot, chunk_bytes, written_ms, digests },
            self.writer,
        ))
    }

    /// A store that counted towards a quorum may have been replaced since, and no store fetches chunks that are not committed. So
    /// after a removal, the remaining stores must still have a quorum of each chunk.
    async fn check_after_removals(&self) -> Result<(), Error> {
        let placement = self.shared.cluster.placement()?;
        if self.receivers.is_subset(placement.members()) {
            return Ok(());
        }
        for index in 0..self.next.index {
            let read =
                Request::Read { name: ChunkId { index, ..self.next }.into(), first: 0, count: 1 };
            let ask =
                |it: &StoreId| timeout(STORE_TIMEOUT, stores::ask(&self.shared, *it, read.clone()));
            let responses =
                join_all(self.receivers.intersection(placement.members()).map(ask)).await;
            let copies = responses.iter().filter(|it| matches!(it, Ok(Some(Response::Blocks(_)))));
            if copies.count() < placement.quorum() {
                return Err(Error::Unavailable("a member with chunks of this upload was removed"));
            }
        }
        Ok(())
    }

    async fn wait_until_at_most(&mut self, chunks: usize) -> Result<(), Error> {
        while self.quorums.len() > chunks
            && let Some(quorum) = self.quorums.pop_front()
        {
            let since = Instant::now();
            let reached = quorum.await;
            self.charge_wait(since.elapsed());
            reached.map_err(|_| STOPPING)??;
        }
        Ok(())
    }

    /// Charges the request with a wait for a quorum: one for the network, unless only one store has the chunk.
    fn charge_wait(&self, waited: Duration) {
        let placement = self.shared.cluster.placement();
        charge(match placement.is_ok_and(|it| it.holders(self.slot).len() == 1) {
            true => Stages { log: waited, ..Stages::ZERO },
            false => Stages { network: waited, ..Stages::ZERO },
        });
    }
}

/// Sends a chunk to all holders, and reports when a quorum has it. A holder that misses it fetches it later.
async fn replicate(
    shared: Arc<Shared>,
    placement: Arc<Placement>,
    chunk: Chunk,
    reached: oneshot::Sender<Result<(), Error>>,
    turn: Option<Turn>,
    _memory: Share,
) {
    let holders = placement.holders(chunk.slot);
    let attempt = |holder: StoreId, delay| {
        let (shared, chunk) = (&shared, &chunk);
        async move {
            if let Some(delay) = delay {
                sleep(delay).await;
            }
            (holder, stores::ask(shared, holder, Request::Put(chunk.clone())).await)
        }
    };
    let mut attempts: FuturesUnordered<_> = holders.iter().map(|it| attempt(*it, None)).collect();
    let mut open: BTreeSet<StoreId> = holders.iter().copied().collect();
    let (mut copies, mut failure, deadline) = (0, TOO_FEW, Instant::now() + STORE_TIMEOUT);
    while copies < placement.quorum()
        && copies + open.len() >= placement.quorum()
        && let Ok(Some((holder, response))) = timeout_at(deadline, attempts.next()).await
    {
        match response {
            Some(Response::Done) => copies += 1,
            Some(Response::Refused(Condition::Full)) => failure = Error::Full,
            Some(Response::Refused(_)) => {}
            _ => {
                attempts.push(attempt(holder, Some(RETRY_DELAY)));
                continue;
            }
        }
        open.remove(&holder);
    }
    drop(turn);
    let has_quorum = copies >= placement.quorum();
    // The upload may have been given up.
    let _ = reached.send(if has_quorum { Ok(()) } else { Err(failure) });
    // Waiting for the last copy holds the memory, which slows uploads to the pace of a store that works.
    open.retain(|holder| has_quorum && shared.stores.condition(*holder) == Condition::Accepts);
    let deadline = Instant::now() + SLOW_TIMEOUT;
    while !open.is_empty() {
        let Ok(Some((holder, _))) = timeout_at(deadline, attempts.next()).await else { break };
        open.remove(&holder);
    }
    open.into_iter().for_each(|holder| shared.stores.note_slow(holder));
}
