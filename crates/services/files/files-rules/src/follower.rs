//! Reads the events of objects and buckets from the history, for a client that listens.
//!
//! # Mirrors
//! A mirror, such as `mc mirror --watch`, lists its source while it connects, and then copies or deletes for each event. It cannot
//! name a position, and handles events in parallel. Three rules keep its target equal anyway:
//!
//! 1. Its events begin [`REPLAYED`] in the past, because its listing may be older than its connection.
//! 2. It gets no event that is outdated. It would copy the new bytes with the old size, or delete the new object.
//! 3. It gets an event again after each of [`ECHOES`] if the name had changed shortly before. Otherwise a slow copy of the earlier
//!    object could end last, and stay for good.

use crate::{Error, Name, ObjectEvent, State, keys};
use std::collections::VecDeque;
use std::time::Duration;
use synod_mvcc::{
    Event, EventAndPrevious, KeyRange, ReadError, Revision, WatchLimits, WatchMessage, WatchPoll,
    WatchRequest, WatchStream,
};

/// MinIO's SDK for Go tries to connect for about 10 s, and one attempt may hang for as long again.
const REPLAYED: Duration = Duration::from_secs(30);

/// The first is for the usual small object. The second is for large ones, and for a mirror that is behind.
const ECHOES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(30)];

/// How far an echo looks back for an earlier change, in multiples of its delay. It also covers a race with an earlier echo.
const LOOKBACK_DELAYS: u32 = 3;

/// The greatest age for which a [`Follower`] asks for the revision.
pub const FOLLOWED_AGE_MAX: Duration = ECHOES[1].saturating_mul(LOOKBACK_DELAYS);

/// About the size of the records that a cursor holds, in bytes: a few hundred events.
const CURSOR_BYTES_MAX: usize = 32 << 10;

/// What a client listens to.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Subscription {
    /// `None` for all buckets, with their creation and removal.
    pub bucket: Option<String>,
    /// What the keys of the objects begin with.
    pub prefix: String,
    /// Whether the client keeps a copy equal: see the module's documentation.
    pub is_mirror: bool,
}

/// What a listener is told.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Notice {
    /// The current object of a name has changed.
    Object(Box<ObjectEvent>),
    /// A bucket with this name was created.
    BucketCreated(String),
    /// A bucket with this name was deleted.
    BucketRemoved(String),
}

impl Notice {
    /// The bucket that it is about.
    #[must_use]
    pub fn bucket(&self) -> &str {
        match self {
            Self::Object(event) => event.name.bucket(),
            Self::BucketCreated(name) | Self::BucketRemoved(name) => name,
        }
    }
}

/// The result of one [`Follower::step`].
#[derive(Debug, Default)]
pub struct Notices {
    /// Each with the revision of its change.
    pub notices: Vec<(Revision, Notice)>,
    /// Whether the same state has more.
    pub has_more: bool,
    /// Whether changes were compacted before they were read. The follower is of no further use.
    pub has_gap: bool,
}

/// The position of one listener in the history.
#[derive(Debug)]
pub struct Follower {
    subscription: Subscription,
    /// The revision at which it began to listen.
    start: Revision,
    /// Up to this revision, a mirror may still be copying what it has listed.
    listed_through: Revision,
    live: Cursor,
    echoes: Vec<Echo>,
}

/// A second reading of the changes.
#[derive(Debug)]
struct Echo {
    delay: Duration,
    cursor: Cursor,
    /// An earlier change of a name counts if it follows this revision. It stays while the cursor is behind.
    since: Revision,
}

impl Follower {
    /// Begins behind a state. `revision_ago` returns the newest revision that is at least so old, or else the oldest that it knows.
    pub fn new(
        subscription: Subscription,
        state: &State,
        revision_ago: impl Fn(Duration) -> Revision,
    ) -> Self {
        let start = state.revision();
        let cursor = |after| Cursor::new(&subscription, state, after);
        let (live, echoes) = if subscription.is_mirror {
            let replayed = revision_ago(REPLAYED).max(state.0.compact_revision()).min(start);
            let echo = |delay| Echo { delay, cursor: cursor(start), since: replayed };
            (cursor(replayed), ECHOES.map(echo).into())
        } else {
            (cursor(start), Vec::new())
        };
        Self { subscription, start, listed_through: start, live, echoes }
    }

    /// Reads the next few changes. The states of successive steps must not go back.
    ///
    /// # Errors
    /// The state cannot be read. The follower is then of no further use.
    pub fn step(
        &mut self,
        state: &State,
        revision_ago: impl Fn(Duration) -> Revision,
    ) -> Result<Notices, Error> {
        let mut result = Notices::default();
        if revision_ago(REPLAYED) <= self.start {
            self.listed_through = state.revision();
        }
        for change in self.live.take(state, state.revision())? {
            let revision = change.0.revision();
            let Some(notice) = self.subscription.notice(state, &change)? else { continue };
            if !self.subscription.is_mirror || is_due(state, &notice, revision <= self.start)? {
                result.notices.push((revision, notice));
            }
        }
        for Echo { delay, cursor, since } in &mut self.echoes {
            if !cursor.has_more {
                *since = revision_ago(*delay * LOOKBACK_DELAYS);
            }
            let since = state.0.compact_revision().max(*since);
            for change in cursor.take(state, revision_ago(*delay))? {
                let (event, previous) = &change;
                let revision = event.revision();
                let first = state.0.first_change_after(event.key(), since)?;
                let follows_change = first.is_some_and(|first| first.revision() < revision);
                let follows_listing = previous.is_some() && revision <= self.listed_through;
                if (follows_change || follows_listing)
                    && let Some(notice @ Notice::Object(_)) =
                        self.subscription.notice(state, &change)?
                    && is_due(state, &notice, true)?
                {
                    result.notices.push((revision, notice));
                }
            }
        }
        for cursor in self.echoes.iter().map(|echo| &echo.cursor).chain([&self.live]) {
            result.has_more |= cursor.has_more;
            result.has_gap |= cursor.has_gap;
        }
        Ok(result)
    }
}

impl Subscription {
    /// For all buckets, one range has the keys of buckets and objects, so that their changes keep their order.
    fn keys(&self) -> KeyRange {
        match &self.bucket {
            Some(bucket) => ObjectEvent::keys(bucket, &self.prefix),
            None => (keys::bucket("")..keys::behind(keys::OBJECTS)).into(),
        }
    }

    fn notice(
        &self,
        state: &State,
        (event, previous): &EventAndPrevious,
    ) -> Result<Option<Notice>, Error> {
        if let Some(bucket) = event.key().strip_prefix(keys::BUCKETS) {
            let bucket = String::from_utf8_lossy(bucket).into_owned();
            return Ok(match event {
                Event::Put(found) => (found.version == 1).then_some(Notice::BucketCreated(bucket)),
                Event::Delete { .. } => Some(Notice::BucketRemoved(bucket)),
            });
        }
        let found = state.object_event(event, previous.as_ref())?;
        let found = found.filter(|event| event.name.key().starts_with(&self.prefix));
        Ok(found.map(|event| Notice::Object(Box::new(event))))
    }
}

/// Whether a mirror should act on a notice in this state. If it `is_repeated`, the mirror may have acted on later ones. A step
/// that fails then, such as a deletion in a bucket that is gone, would make it start over again and again.
fn is_due(state: &State, notice: &Notice, is_repeated: bool) -> Result<bool, Error> {
    let has_bucket = state.find_bucket(notice.bucket())?.is_some();
    let current = |name: &Name| state.object_at(keys::object(name));
    Ok(match notice {
        Notice::BucketCreated(_) => has_bucket || !is_repeated,
        Notice::BucketRemoved(_) => !has_bucket && !is_repeated,
        Notice::Object(event) => match &event.object {
            None => (has_bucket || !is_repeated) && current(&event.name)?.is_none(),
            Some(_) if is_repeated && event.as_creation().is_some() => false,
            Some(object) => current(&event.name)?
                .is_some_and(|now| (now.blob, now.size) == (object.blob, object.size)),
        },
    })
}

#[derive(Debug)]
struct Cursor {
    stream: WatchStream,
    /// The changes of buckets and objects that were read and not yet taken.
    pending: VecDeque<EventAndPrevious>,
    /// Whether the last [`Cursor::take`] may have left changes that it was asked for.
    has_more: bool,
    has_gap: bool,
}

impl Cursor {
    fn new(subscription: &Subscription, state: &State, after: Revision) -> Self {
        let request = WatchRequest {
            start: Some(after.next()),
            want_previous: true,
            fragment: true,
            ..WatchRequest::new(subscription.keys())
        };
        let limits = WatchLimits {
            message_bytes_max: CURSOR_BYTES_MAX,
            matches_max: CURSOR_BYTES_MAX / 16,
            ..WatchLimits::default()
        };
        let mut stream = WatchStream::new(limits);
        stream.create(request, &state.0);
        Self { stream, pending: VecDeque::new(), has_more: false, has_gap: false }
    }

    /// The next changes up to a revision.
    fn take(&mut self, state: &State, through: Revision) -> Result<Vec<EventAndPrevious>, Error> {
        self.has_more = false;
        if self.pending.is_empty() {
            match self.stream.poll(&state.0).map_err(ReadError::Fatal)? {
                WatchPoll::Idle => return Ok(Vec::new()),
                WatchPoll::Message(WatchMessage::Events { events, .. }) => {
                    let is_wanted = |(event, _): &EventAndPrevious| {
                        [keys::BUCKETS, keys::OBJECTS]
                            .iter()
                            .any(|kind| event.key().starts_with(kind))
                    };
                    self.pending.extend(events.into_iter().filter(is_wanted));
                }
                WatchPoll::Message(
                    WatchMessage::Canceled { .. } | WatchMessage::Rejected { .. },
                ) => {
                    self.has_gap = true;
                }
                WatchPoll::Message(_) | WatchPoll::Busy => {}
            }
        }
        let count = self.pending.partition_point(|(event, _)| event.revision() <= through);
        self.has_more = count == self.pending.len();
        Ok(self.pending.drain(..count).collect())
    }
}
