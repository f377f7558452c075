//! Finds states that all groups had at the same time.
//!
//! 1. Each *round* pins a confirmed state of every group. It begins after the round before has ended.
//! 2. If two rounds in a row find the same last entry in every group, then no group committed anything between them. So the
//!    cluster had all these states at that time.
//! 3. In a busy cluster that hardly ever happens by itself. So every member raises a *barrier*: it holds its proposals back.
//!
//! # Invariants
//! - Only step 2 decides. A barrier that is late, ends early or misses a member costs an attempt, and never gives a wrong result.
//! - A member lifts its barrier when the stream that asked for it ends, and by itself after the time that it was given.

use super::{Contents, Pins};
use crate::handle::NodeHandle;
use crate::key_spaces::questions::Question;
use crate::limits::{
    ANSWER_TIMEOUT, BARRIER_ATTEMPTS_MAX, BARRIER_GAP, BARRIER_ROUNDS, BARRIER_SETUP_TIMEOUT,
    BARRIER_TIME_MAX, BARRIER_TIME_MIN, PIN_OWN_TIMEOUT, QUESTION_BYTES_MAX,
};
use crate::message::{receive, send};
use crate::tasks::Tasks;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;
use synod_access::{InboundStream, Stream};
use synod_codec::{Reader, Writer};
use synod_consensus::{GroupId, LogIndex};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

impl Pins {
    /// The last entry of each state.
    fn positions(&self) -> BTreeMap<GroupId, LogIndex> {
        let own = self.own.iter().map(|(group, state)| (*group, state.applied()));
        let placed = self.placed.iter().map(|(group, state)| (*group, state.position()));
        own.chain(placed).collect()
    }

    fn is_same_as(&self, earlier: &Self) -> bool {
        self.positions() == earlier.positions()
    }
}

/// Where the rounds pin each group.
struct Sources {
    /// The groups that every member hosts.
    everywhere: Vec<GroupId>,
    here: Vec<GroupId>,
    elsewhere: BTreeSet<GroupId>,
}

/// The barriers of all members that respond. They are lifted when this is dropped.
struct Barriers<'a> {
    node: &'a NodeHandle,
    peers: Vec<Stream>,
}

impl<'a> Barriers<'a> {
    /// Connects first, so that no member holds its proposals back while another one shakes hands.
    async fn raise(node: &'a NodeHandle, time: Duration) -> Self {
        let members = node.roster().unwrap_or_default().members.into_keys();
        let mut connections = JoinSet::new();
        for member in members.filter(|member| node.is_able_peer(*member)) {
            let node = node.clone();
            let asked = async move { node.ask_on_stream(member, Question::Barrier).await };
            connections.spawn(timeout(BARRIER_SETUP_TIMEOUT, asked));
        }
        let answers = connections.results().await.into_iter().flatten().flatten();
        let mut barriers = Self { node, peers: answers.map(|(_, stream)| stream).collect() };

        let mut request = Writer::new();
        request.varint(time.as_millis() as u64);
        let request = request.into_bytes();
        node.host().hold_proposals(time);
        for peer in &mut barriers.peers {
            // The rounds show whether the member has mattered.
            let _ = send(peer, &request).await;
        }
        barriers
    }
}

impl Drop for Barriers<'_> {
    fn drop(&mut self) {
        self.node.host().hold_proposals(Duration::ZERO);
    }
}

impl NodeHandle {
    /// Returns `None` if a group cannot be read, or no attempt has succeeded.
    pub(super) async fn pin_one_moment(&self, contents: &Contents) -> Option<Pins> {
        let sources = self.choose_sources(contents).await;
        // An idle cluster needs no barrier.
        let first = self.pin_round(&sources).await?;
        let began = Instant::now();
        let second = self.pin_round(&sources).await?;
        let round_time = began.elapsed();
        if second.is_same_as(&first) {
            return Some(second);
        }
        if 2 * round_time > BARRIER_TIME_MAX {
            // Writes would wait in vain.
            return None;
        }

        let mut time = BARRIER_TIME_MIN.max(BARRIER_ROUNDS * round_time);
        for _ in 0..BARRIER_ATTEMPTS_MAX {
            time = time.min(BARRIER_TIME_MAX);
            let barriers = Barriers::raise(self, time).await;
            if let Ok(found) = timeout(time, self.pin_until_unchanged(&sources)).await {
                return found;
            }
            drop(barriers);
            sleep(BARRIER_GAP).await;
            time *= 2;
        }
        None
    }

    /// Finds out once which of this node's replicas lag, so that no round waits for them.
    async fn choose_sources(&self, contents: &Contents) -> Sources {
        let data = contents.data_groups.values().flatten().copied();
        let mut elsewhere: BTreeSet<GroupId> = contents.key_spaces().chain(data).collect();
        let current = self.pin_own_within(elsewhere.clone(), PIN_OWN_TIMEOUT).await;
        elsewhere.retain(|group| !current.contains_key(group));
        let mut everywhere = vec![GroupId::META, GroupId::DEFAULT];
        everywhere.extend(contents.services.iter().map(|(_, group)| *group));
        Sources { everywhere, here: current.into_keys().collect(), elsewhere }
    }

    /// The first rounds differ by the entries that were on their way when the barriers rose.
    async fn pin_until_unchanged(&self, sources: &Sources) -> Option<Pins> {
        let mut earlier = self.pin_round(sources).await?;
        loop {
            let pins = self.pin_round(sources).await?;
            if pins.is_same_as(&earlier) {
                return Some(pins);
            }
            earlier = pins;
        }
    }

    /// Returns `None` unless it has every group.
    async fn pin_round(&self, sources: &Sources) -> Option<Pins> {
        let (own, here, mut placed) = tokio::join!(
            self.pin_own(sources.everywhere.clone()),
            self.pin_own(sources.here.clone()),
            self.pin_elsewhere(sources.elsewhere.clone())
        );
        for (group, state) in here {
            placed.insert(group, Box::new(state));
        }
        let count = sources.everywhere.len() + sources.here.len() + sources.elsewhere.len();
        (own.len() + placed.len() == count).then_some(Pins { own, placed, is_one_moment: true })
    }

    /// Answers [`Question::Barrier`].
    pub(in crate::key_spaces) async fn raise_barrier_for(
        &self,
        mut stream: InboundStream,
    ) -> io::Result<()> {
        timeout(ANSWER_TIMEOUT, send(&mut stream, &Bytes::new())).await??;
        let request = timeout(ANSWER_TIMEOUT, receive(&mut stream, QUESTION_BYTES_MAX)).await??;
        let time_ms = Reader::new(request).varint().map_err(io::Error::other)?;
        let time = Duration::from_millis(time_ms).min(BARRIER_TIME_MAX);
        self.host().hold_proposals(time);
        // After the timeout, a barrier would be that of a later attempt.
        if timeout(time, receive(&mut stream, QUESTION_BYTES_MAX)).await.is_ok() {
            self.host().hold_proposals(Duration::ZERO);
        }
        Ok(())
    }
}
