//! Does the I/O of a follower, on a node that has a replica of the source.

use crate::Feeds;
use crate::limits::{
    CHECK_INTERVAL, LINGER_MAX, PAUSE_PER_RUNNER, RECENT_REVISIONS_MAX, RETRY_DELAY,
    RETRY_DELAY_MAX, SAVE_INTERVAL,
};
use crate::rights::{Users, interruption};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Access, Share};
use synod_feed_rules::{Follower, Interruption, Lane, Position, STEP_BYTES, Step, TopicKeys};
use synod_kafka_rules::feed::{Feed, State, Stop};
use synod_kafka_rules::topics::Topic;
use synod_mvcc::{Author, CommitProtocol, Reader};
use synod_transaction::Outcome;
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

/// Writes one feed to one data group.
pub(crate) struct Runner<'a> {
    feeds: &'a Feeds,
    topic: Arc<Topic>,
    lane: Lane,
    /// The node's own access to the source.
    source: Access,
    users: Users,
    pub(crate) follower: Follower,
}

impl Feeds {
    /// A follower at the stored position. It works on any node.
    pub(crate) async fn follower(
        &self,
        topic: &Arc<Topic>,
        lane: Lane,
    ) -> Result<Follower, Interruption> {
        let read = self
            .node
            .read_groups(&[(
                self.node.in_group(lane.target),
                vec![Position::key(topic, lane.source)],
            )])
            .await;
        let read = read
            .ok()
            .and_then(Result::ok)
            .ok_or_else(|| Interruption::retry("a data group of the topic does not respond"))?;
        Follower::new(
            Arc::clone(topic),
            lane,
            read[&lane.target].keys[0].as_ref().map(|it| it.value.clone()),
        )
    }

    pub(crate) async fn runner(
        &self,
        topic: &Arc<Topic>,
        feed: &Feed,
        lane: Lane,
    ) -> Result<Runner<'_>, Interruption> {
        if feed.start.cluster != self.node.identity().cluster_id {
            return Err(Interruption::Stop(Stop::Replaced));
        }
        let (source, users) =
            (self.node.in_group(lane.source), self.users(&topic.name, feed, lane.source).await?);
        let runner = Runner {
            feeds: self,
            topic: Arc::clone(topic),
            lane,
            source,
            users,
            follower: self.follower(topic, lane).await?,
        };
        runner.source.linearize().await.map_err(interruption)?;
        runner.follower.verify(&runner.state()?)?;
        Ok(runner)
    }

    /// Runs until it is dropped.
    pub(crate) async fn follow(self: Arc<Self>, topic: Arc<Topic>, feed: Feed, lane: Lane) {
        let mut delay = RETRY_DELAY;
        loop {
            let began = Instant::now();
            let Err(why) = async { self.runner(&topic, &feed, lane).await?.follow().await }.await;
            if let Some(stop) = self.confirmed_stop(&topic, lane, why).await {
                self.set_state(&topic, &feed, State::Stopped(stop)).await;
            }
            delay = if began.elapsed() > CHECK_INTERVAL {
                RETRY_DELAY
            } else {
                (2 * delay).min(RETRY_DELAY_MAX)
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
                let compacted =
                    self.node.in_group(lane.source).reader_now().ok()?.compact_revision();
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

    /// A caller that fails finds the same cause again.
    pub(crate) async fn set_state(&self, topic: &Topic, feed: &Feed, state: State) {
        if let Err(failure) =
            self.streams.replace_feed(&self.node, topic, Feed { state, ..feed.clone() }).await
        {
            debug!(topic = topic.name, "cannot store the state of a feed now: {failure}");
        }
    }
}

impl Runner<'_> {
    fn state(&self) -> Result<Reader, Interruption> {
        self.source.reader_now().map_err(interruption)
    }

    async fn follow(mut self) -> Result<Infallible, Interruption> {
        let mut changed = self.source.revision_changed().map_err(interruption)?;
        let (mut saved, mut checked) = (Instant::now(), Instant::now());
        loop {
            changed.mark_unchanged();
            let began = Instant::now();
            let (has_written, is_caught_up) = self.step(began - saved >= SAVE_INTERVAL).await?;
            if has_written {
                (saved, checked) = (began, began);
            } else if began - checked >= CHECK_INTERVAL {
                self.users.require(self.follower.source()).await?;
                checked = began;
            }
            if !is_caught_up {
                continue;
            }
            self.feeds.caught_up().entry((self.topic.id, self.lane)).and_modify(|it| *it = began);
            let pause = self.pause(has_written.then(|| began.elapsed()))?;
            // Timers cannot wait for less.
            if pause >= Duration::from_millis(1) {
                sleep(pause).await;
            }
            timeout(CHECK_INTERVAL, changed.changed())
                .await
                .unwrap_or(Ok(()))
                .map_err(Interruption::retry)?;
        }
    }

    fn pause(&self, entry: Option<Duration>) -> Result<Duration, Interruption> {
        let count = |number: u64| u32::try_from(number).unwrap_or(u32::MAX);
        Ok(match entry {
            Some(took) => (took / 3)
                .saturating_mul(count(self.follower.lag(&self.state()?).saturating_sub(2)))
                .min(LINGER_MAX),
            None => PAUSE_PER_RUNNER * count(self.feeds.caught_up().len() as u64),
        })
    }

    /// Returns whether it has written an entry, and whether it has read all changes that the source had at its beginning.
    pub(crate) async fn step(&mut self, saves: bool) -> Result<(bool, bool), Interruption> {
        let environment = self.feeds.node.environment();
        // The changes and their batches exist at the same time.
        let mut memory = environment.memory.kafka_responses.reserve(2 * STEP_BYTES).await;
        let now_ms = environment.clock.stamp_ms().await.cast_signed();
        let unswept = self.unswept_keys().await?;
        let (state, mut follower) = (self.state()?, self.follower.clone());
        let is_recent = follower.lag(&state) <= RECENT_REVISIONS_MAX;
        let read = move || {
            let step = match unswept {
                Some(keys) => follower.sweep(&state, keys, now_ms).map(Some),
                None => follower.step(&state, now_ms, saves),
            };
            step.map(|step| (step, follower.lag(&state) == 0, follower))
        };
        let (step, is_caught_up, follower) =
            if is_recent { read() } else { self.feeds.streams.on_disk(read).await }?;
        let has_entry = step.is_some();
        if let Some(step) = step {
            memory.resize(step.bytes);
            self.write(step).await?;
        }
        self.follower = follower;
        Ok((has_entry, is_caught_up))
    }

    async fn unswept_keys(&self) -> Result<Option<TopicKeys>, Interruption> {
        let unswept = self.follower.unswept().filter(|_| self.feeds.streams.has_version_5());
        let Some((partition, offset)) = unswept else { return Ok(None) };
        let keys = self.feeds.topic_reader.keys(self.lane.target, partition, offset).await;
        keys.map(Some)
            .ok_or_else(|| Interruption::retry("a data group of the topic does not respond"))
    }

    async fn write(&self, Step { part, messages, awaits, .. }: Step) -> Result<(), Interruption> {
        while let Some((source, revision)) = awaits {
            let former = self.feeds.follower(&self.topic, Lane { source, ..self.lane }).await?;
            if !former.position().is_in_snapshot() && former.position().revision() >= revision {
                break;
            }
            sleep(RETRY_DELAY).await;
        }
        self.users.require(self.follower.source()).await?;
        let topics = self.feeds.streams.topics().map_err(interruption)?;
        if topics
            .by_id(self.topic.id)
            .and_then(|it| it.feed.as_ref())
            .is_none_or(|it| it.stop().is_some())
        {
            return Err(Interruption::retry("the feed has ended"));
        }
        if messages > 0 && !self.source.has_space_for_appends(self.lane.target) {
            return Err(Interruption::retry("the topic has no space"));
        }
        let Users { of_topic: user, topic_need, .. } = &self.users;
        let share = Share {
            part,
            needs: Some(vec![topic_need.clone()]),
            ..Share::of(user.in_group(self.lane.target))
        };
        match user
            .commit(&[share], CommitProtocol::TwoPhase, None, &Author::default())
            .await
            .map_err(|it| interruption(it.1))?
        {
            Outcome::Committed { .. } => Ok(()),
            Outcome::Unknown => Err(Interruption::Retry("a commit had no response in time".into())),
            _ => Err(Interruption::Retry("a commit to the topic was aborted".into())),
        }
    }
}
