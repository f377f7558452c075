//! Does the I/O of a follower, on a node that has a replica of the source.
//!
//! Several runners may work on one lane:
//!
//! 1. A runner on n1 reads a change. n1 pauses.
//! 2. n2 becomes the source's leader, and its runner writes that change.
//! 3. n1 continues, and writes it too.
//!
//! The topic is in another group, so n1's term cannot fence that entry. But each entry replaces the lane's position, and compares the
//! one that its runner has started from. So n1's entry is aborted, and its next runner starts from the stored position.

use crate::Feeds;
use crate::limits::{
    CHECK_INTERVAL, LINGER_FREE_REVISIONS, LINGER_MAX, LINGER_SHARE, PAUSE_MIN, PAUSE_PER_RUNNER,
    RECENT_REVISIONS_MAX, RESTART_BACKOFF, RETRY_DELAY, SAVE_INTERVAL,
};
use crate::rights::{Users, interruption};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Access, Share};
use synod_consensus::GroupId;
use synod_feed_rules::{Follower, Interruption, Lane, Position, STEP_BYTES, Step, TopicKeys};
use synod_kafka_rules::feed::{Feed, State, Stop};
use synod_kafka_rules::topics::Topic;
use synod_mvcc::{Author, CommitProtocol, Part, Reader, Revision};
use synod_transaction::Outcome;
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

/// Writes one feed to one data group. After an interruption, it must be dropped.
pub(crate) struct Runner<'a> {
    feeds: &'a Feeds,
    topic: Arc<Topic>,
    lane: Lane,
    /// The node's own access to the source.
    source: Access,
    users: Users,
    follower: Follower,
}

/// What a step has done.
struct Progress {
    has_written: bool,
    /// Whether it has read all changes that the source had at its beginning.
    is_caught_up: bool,
}

/// What a follower has read, and how it continues once that is written.
struct Read {
    entry: Option<Step>,
    is_caught_up: bool,
    follower: Follower,
}

fn target_is_silent() -> Interruption {
    Interruption::retry("a data group of the topic does not respond")
}

impl Feeds {
    /// A follower at the stored position. It works on any node.
    pub(crate) async fn follower(
        &self,
        topic: &Arc<Topic>,
        lane: Lane,
    ) -> Result<Follower, Interruption> {
        let wanted = [(self.node.in_group(lane.target), vec![Position::key(topic, lane.source)])];
        let Ok(Ok(read)) = self.node.read_groups(&wanted).await else {
            return Err(target_is_silent());
        };
        let stored = read[&lane.target].keys[0].as_ref().map(|found| found.value.clone());
        Follower::new(Arc::clone(topic), lane, stored)
    }

    /// A runner at the stored position, if the source's history continues there.
    pub(crate) async fn runner(
        &self,
        topic: &Arc<Topic>,
        feed: &Feed,
        lane: Lane,
    ) -> Result<Runner<'_>, Interruption> {
        if feed.start.cluster != self.node.identity().cluster_id {
            return Err(Interruption::Stop(Stop::Replaced));
        }
        let runner = Runner {
            feeds: self,
            topic: Arc::clone(topic),
            lane,
            source: self.node.in_group(lane.source),
            users: self.users(&topic.name, feed, lane.source).await?,
            follower: self.follower(topic, lane).await?,
        };
        runner.verify_history().await?;
        Ok(runner)
    }

    /// Runs one runner after another, until it is dropped.
    pub(crate) async fn run_lane(self: Arc<Self>, topic: Arc<Topic>, feed: Feed, lane: Lane) {
        let mut delay = RESTART_BACKOFF.min;
        loop {
            let began = Instant::now();
            let follow = async { self.runner(&topic, &feed, lane).await?.follow().await };
            let Err(why) = follow.await;
            if let Some(stop) = self.confirmed_stop(&topic, lane, why).await {
                self.set_state(&topic, &feed, State::Stopped(stop)).await;
            }
            let has_failed_at_once = began.elapsed() <= CHECK_INTERVAL;
            delay = if has_failed_at_once {
                RESTART_BACKOFF.following(delay)
            } else {
                RESTART_BACKOFF.min
            };
            sleep(delay).await;
        }
    }

    /// Whether the feed must stop. A runner also meets compacted history if another node has read that in its place.
    pub(crate) async fn confirmed_stop(
        &self,
        topic: &Arc<Topic>,
        lane: Lane,
        why: Interruption,
    ) -> Option<Stop> {
        match why {
            Interruption::Stop(Stop::Compacted) => {
                // In this order: a position that is read first may be behind a compaction that has waited for it.
                let source = self.node.in_group(lane.source);
                let compacted = source.reader_now().ok()?.compact_revision();
                let stored = self.follower(topic, lane).await.ok()?.position().revision();
                (stored < compacted).then_some(Stop::Compacted)
            }
            Interruption::Stop(stop) => Some(stop),
            Interruption::Retry(why) => {
                debug!(topic = topic.name, group = %lane.target, "a feed will try again: {why}");
                None
            }
        }
    }

    /// Stores the state of a feed, unless that has changed since `topic` was read. A caller that fails finds the same cause again.
    pub(crate) async fn set_state(&self, topic: &Topic, feed: &Feed, state: State) {
        let changed = Feed { state, ..feed.clone() };
        if let Err(failure) = self.streams.replace_feed(&self.node, topic, changed).await {
            debug!(topic = topic.name, "cannot store the state of a feed now: {failure}");
        }
    }
}

impl Runner<'_> {
    fn state(&self) -> Result<Reader, Interruption> {
        self.source.reader_now().map_err(interruption)
    }

    /// The state is confirmed after the position was read. So a replica that is only behind does not look like another history.
    async fn verify_history(&self) -> Result<(), Interruption> {
        self.source.linearize().await.map_err(interruption)?;
        self.follower.verify(&self.state()?)
    }

    /// Takes steps until the stored position has passed `revision`.
    pub(crate) async fn run_until(mut self, revision: Revision) -> Result<(), Interruption> {
        while self.follower.position().revision() < revision {
            self.step(true).await?;
        }
        Ok(())
    }

    async fn follow(mut self) -> Result<Infallible, Interruption> {
        let mut changed = self.source.revision_changed().map_err(interruption)?;
        let mut saved = Instant::now();
        let mut rights_checked = saved;
        loop {
            changed.mark_unchanged();
            let began = Instant::now();
            let is_save_due = began - saved >= SAVE_INTERVAL;
            let progress = self.step(is_save_due).await?;
            if progress.has_written {
                saved = began;
                rights_checked = began;
            } else if began - rights_checked >= CHECK_INTERVAL {
                self.require_rights().await?;
                rights_checked = began;
            }
            if !progress.is_caught_up {
                continue;
            }
            self.feeds.lags.note_caught_up(self.topic.id, self.lane, began);
            let pause = if progress.has_written {
                self.pause_after_entry(began.elapsed())?
            } else {
                self.pause_after_empty_step()
            };
            if pause >= PAUSE_MIN {
                sleep(pause).await;
            }
            if let Ok(Err(closed)) = timeout(CHECK_INTERVAL, changed.changed()).await {
                return Err(Interruption::retry(closed));
            }
        }
    }

    /// See [`LINGER_MAX`].
    fn pause_after_entry(&self, entry_took: Duration) -> Result<Duration, Interruption> {
        let lag = self.follower.lag(&self.state()?);
        let revisions =
            u32::try_from(lag.saturating_sub(LINGER_FREE_REVISIONS)).unwrap_or(u32::MAX);
        let per_revision = entry_took / LINGER_SHARE;
        Ok(per_revision.saturating_mul(revisions).min(LINGER_MAX))
    }

    fn pause_after_empty_step(&self) -> Duration {
        let runners = u32::try_from(self.feeds.lags.lane_count()).unwrap_or(u32::MAX);
        PAUSE_PER_RUNNER * runners
    }

    /// Reads the next changes, and writes their messages. If it `saves`, it stores its position also without any.
    async fn step(&mut self, saves: bool) -> Result<Progress, Interruption> {
        let pool = &self.feeds.node.environment().memory.kafka_responses;
        // The changes and their batches exist at the same time.
        let mut memory = pool.reserve(2 * STEP_BYTES).await;
        let Read { entry, is_caught_up, follower } = self.read(saves).await?;
        let (before, after) = (self.follower.position(), follower.position());
        assert!(after.revision() >= before.revision(), "the position of a runner never goes back");
        assert!(
            before.is_in_snapshot() || !after.is_in_snapshot(),
            "a runner does not return to its snapshot"
        );

        let has_written = entry.is_some();
        if let Some(entry) = entry {
            memory.resize(entry.bytes);
            self.write(entry).await?;
        }
        // Only now: the follower counts on its entry having taken effect.
        self.follower = follower;
        Ok(Progress { has_written, is_caught_up })
    }

    async fn read(&self, saves: bool) -> Result<Read, Interruption> {
        let now_ms = self.source.environment().clock.stamp_ms().await.cast_signed();
        let unswept = self.unswept_keys().await?;
        let state = self.state()?;
        let mut follower = self.follower.clone();
        let is_in_memory = follower.lag(&state) <= RECENT_REVISIONS_MAX;
        let read = move || {
            let entry = match unswept {
                Some(keys) => Some(follower.sweep(&state, keys, now_ms)?),
                None => follower.step(&state, now_ms, saves)?,
            };
            Ok(Read { entry, is_caught_up: follower.lag(&state) == 0, follower })
        };
        if is_in_memory { read() } else { self.feeds.streams.on_disk(read).await }
    }

    async fn unswept_keys(&self) -> Result<Option<TopicKeys>, Interruption> {
        let Some((partition, offset)) = self.follower.unswept() else { return Ok(None) };
        let keys = self.feeds.topic_reader.keys(self.lane.target, partition, offset).await;
        keys.map(Some).ok_or_else(target_is_silent)
    }

    async fn write(&self, entry: Step) -> Result<(), Interruption> {
        if let Some((former_source, revision)) = entry.awaits {
            self.until_former_lane_has_passed(former_source, revision).await?;
        }
        self.require_rights().await?;
        let topic = self.require_feed_runs()?;
        if entry.messages > 0 {
            self.require_space(&topic).await?;
        }
        self.commit_unless_overtaken(entry.part).await
    }

    /// Without space, the position stays where it is, and the source keeps the changes behind it.
    async fn require_space(&self, topic: &Topic) -> Result<(), Interruption> {
        if !self.source.has_space_for_appends(self.lane.target) {
            return Err(Interruption::retry("the topic has no space"));
        }
        self.feeds.streams.check_quota(topic).await.map_err(Interruption::retry)
    }

    /// Keeps the messages of an item in order when it has moved here from `source`.
    async fn until_former_lane_has_passed(
        &self,
        source: GroupId,
        revision: Revision,
    ) -> Result<(), Interruption> {
        loop {
            let former = self.feeds.follower(&self.topic, Lane { source, ..self.lane }).await?;
            let position = former.position();
            if !position.is_in_snapshot() && position.revision() >= revision {
                return Ok(());
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn require_rights(&self) -> Result<(), Interruption> {
        self.users.require(self.follower.source()).await
    }

    /// Returns the topic as it is now.
    fn require_feed_runs(&self) -> Result<Arc<Topic>, Interruption> {
        let topics = self.feeds.streams.topics().map_err(interruption)?;
        let runs = |topic: &Topic| topic.feed.as_ref().is_some_and(|feed| feed.stop().is_none());
        match topics.by_id(self.topic.id) {
            Some(topic) if runs(topic) => Ok(Arc::clone(topic)),
            _ => Err(Interruption::retry("the feed has ended")),
        }
    }

    /// Commits an entry, unless another runner has moved the position.
    async fn commit_unless_overtaken(&self, part: Part) -> Result<(), Interruption> {
        assert!(!part.conditions.is_empty(), "every entry compares the position");
        let user = &self.users.of_topic;
        let share = Share {
            part,
            needs: Some(vec![self.users.topic_need.clone()]),
            ..Share::of(user.in_group(self.lane.target))
        };
        let outcome =
            user.commit(&[share], CommitProtocol::TwoPhase, None, &Author::default()).await;
        match outcome.map_err(|(_, failure)| interruption(failure))? {
            Outcome::Committed { .. } => Ok(()),
            Outcome::Unknown => Err(Interruption::retry("a commit had no response in time")),
            _ => Err(Interruption::retry("a commit to the topic was aborted")),
        }
    }
}
