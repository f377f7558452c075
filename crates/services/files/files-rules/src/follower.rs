//! Reads the events of objects and buckets from the history, for a client that listens.
//!
//! # Mirrors
//! A mirror, such as `mc mirror --watch`, lists its source while it connects, and then copies or deletes for each event. It cannot
//! name a position, handles events in parallel, and can hang if a copy fails while events arrive. Five rules keep its target equal:
//!
//! 1. Its events begin [`REPLAYED`] in the past, because its listing or its last connection may be older than this connection.
//!    Of the time before it may have got its rights, it learns only what a listing shows now.
//! 2. It gets an event after [`SETTLED`], and only if that is still true. It would otherwise copy the new bytes with the old size, or
//!    delete the new object.
//! 3. A name that never settles is reported as it is, once in [`ECHO`].
//! 4. It gets an event again after [`ECHO`] if the name had changed shortly before. Otherwise a slow copy of the earlier object
//!    could end last, and stay for good.
//! 5. If an object shrinks just after the mirror has listed it, that copy fails. So its events then pause for [`PAUSE`].

use crate::state::decoded;
use crate::{Error, Name, Object, ObjectEvent, State, keys};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use synod_mvcc::{
    Event, EventAndPrevious, KeyRange, ReadError, Revision, WatchLimits, WatchMessage, WatchPoll,
    WatchRequest, WatchStream,
};

/// MinIO's SDK for Go waits for up to 30 s before it reconnects, tries for about 10 s, and one attempt may hang for as long again.
const REPLAYED: Duration = Duration::from_secs(60);

/// Programs rename or replace a new object at once. It also keeps two events of a name this far apart.
const SETTLED: Duration = Duration::from_secs(1);

/// MinIO's SDK for Go retries a failing copy for less than this.
const PAUSE: Duration = Duration::from_secs(10);

/// Long enough for the copy of a large object, or for a mirror that is behind.
const ECHO: Duration = Duration::from_secs(30);

/// The greatest age for which a [`Follower`] asks for the revision. An echo looks back so far for an earlier change, which also
/// covers a race with an earlier echo.
pub const FOLLOWED_AGE_MAX: Duration = ECHO.saturating_mul(3);

/// The number of names that a follower tracks until they settle. With more, it starts over.
const UNSETTLED_NAMES_MAX: usize = 256;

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

/// What a listener receives.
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
    live: Cursor,
    mirror: Option<Mirror>,
}

/// What the rules for mirrors need.
#[derive(Debug)]
struct Mirror {
    /// The revision at which it began to listen.
    start: Revision,
    /// Its roles have not changed between this revision and the start.
    roles_since: Revision,
    /// Up to this revision, it may still be copying what it has listed.
    listed_through: Revision,
    /// The last change that has begun a pause.
    paused_by: Option<Revision>,
    /// The names whose last events were outdated, each with the revision at which the first of those was left out.
    unsettled: BTreeMap<Name, Revision>,
    /// Reads the changes a second time.
    echo: Cursor,
    /// For an echo, an earlier change counts if it follows this revision. It stays while that cursor is behind.
    echo_since: Revision,
}

impl Follower {
    /// Begins behind a state. `revision_ago` returns the newest revision that is at least so old, or else the oldest that it knows.
    /// The roles of the client have not changed since the revision `roles_since`.
    pub fn new(
        subscription: Subscription,
        state: &State,
        roles_since: Revision,
        revision_ago: impl Fn(Duration) -> Revision,
    ) -> Self {
        let start = state.revision();
        if !subscription.is_mirror {
            let live = Cursor::new(&subscription, state, start);
            return Self { subscription, live, mirror: None };
        }
        let replayed = revision_ago(REPLAYED).max(state.0.compact_revision()).min(start);
        let mirror = Mirror {
            start,
            roles_since,
            listed_through: start,
            paused_by: None,
            unsettled: BTreeMap::new(),
            echo: Cursor::new(&subscription, state, start),
            echo_since: replayed,
        };
        let live = Cursor::new(&subscription, state, replayed);
        Self { subscription, live, mirror: Some(mirror) }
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
        let mut through = state.revision();
        if let Some(mirror) = &mut self.mirror {
            if revision_ago(ECHO) <= mirror.start {
                mirror.listed_through = state.revision();
            }
            if mirror.paused_by > Some(revision_ago(PAUSE)) {
                return Ok(Notices::default());
            }
            through = revision_ago(SETTLED);
        }
        let mut notices = Vec::new();
        for change in self.live.take(state, through)? {
            let revision = change.0.revision();
            let mut notice = self.subscription.notice(state, &change)?;
            if let Some(mirror) = &mut self.mirror
                && let Some(read) = notice.take()
            {
                mirror.pause_if_shrunk(&change)?;
                notice = match mirror.settled(state, revision, read, revision_ago(ECHO))? {
                    Some(Notice::Object(event)) => mirror.visible(state, revision, event)?,
                    other => other,
                };
            }
            notices.extend(notice.map(|notice| (revision, notice)));
        }
        let Cursor { mut has_more, mut has_gap, .. } = self.live;
        if let Some(mirror) = &mut self.mirror {
            notices.extend(mirror.echoes(state, &self.subscription, revision_ago)?);
            has_more |= mirror.echo.has_more;
            has_gap |= mirror.echo.has_gap;
        }
        Ok(Notices { notices, has_more, has_gap })
    }
}

impl Mirror {
    fn pause_if_shrunk(&mut self, change: &EventAndPrevious) -> Result<(), Error> {
        let (Event::Put(after), Some(before)) = change else { return Ok(()) };
        let revision = after.mod_revision;
        let follows_listing = self.start < revision && revision <= self.listed_through;
        if follows_listing
            && after.key.starts_with(keys::OBJECTS)
            && decoded(after, Object::decode)?.size < decoded(before, Object::decode)?.size
        {
            self.paused_by = Some(revision);
        }
        Ok(())
    }

    /// What the listener receives for a change that is old enough. A name that has been unsettled since `overdue` is reported as it is.
    fn settled(
        &mut self,
        state: &State,
        revision: Revision,
        notice: Notice,
        overdue: Revision,
    ) -> Result<Option<Notice>, Error> {
        let is_due = is_due(state, &notice, revision <= self.start)?;
        let Notice::Object(event) = &notice else { return Ok(is_due.then_some(notice)) };
        let current = state.object_at(keys::object(&event.name))?;
        let Some(object) = current.filter(|_| !is_due) else {
            self.unsettled.remove(&event.name);
            return Ok(is_due.then_some(notice));
        };
        if self.unsettled.len() >= UNSETTLED_NAMES_MAX {
            self.unsettled.clear();
        }
        let since = *self.unsettled.entry(event.name.clone()).or_insert(state.revision());
        if since >= overdue {
            return Ok(None);
        }
        self.unsettled.remove(&event.name);
        let (name, version) = (event.name.clone(), object.version);
        let restated =
            ObjectEvent { kind: "ObjectCreated:Put", name, object: Some(object), version };
        Ok(Some(Notice::Object(Box::new(restated))))
    }

    /// Reduces an event to the current object if the mirror's rights may be newer. The bucket's settings include its policy.
    fn visible(
        &self,
        state: &State,
        revision: Revision,
        mut event: Box<ObjectEvent>,
    ) -> Result<Option<Notice>, Error> {
        let settings_since = || state.settings_revision(event.name.bucket());
        if revision > self.start || Some(revision) > settings_since()?.max(Some(self.roles_since)) {
            return Ok(Some(Notice::Object(event)));
        }
        event.object = state.object_at(keys::object(&event.name))?;
        Ok(event.object.is_some().then_some(Notice::Object(event)))
    }

    /// The next events that it gets again.
    fn echoes(
        &mut self,
        state: &State,
        subscription: &Subscription,
        revision_ago: impl Fn(Duration) -> Revision,
    ) -> Result<Vec<(Revision, Notice)>, Error> {
        if !self.echo.has_more {
            self.echo_since = revision_ago(FOLLOWED_AGE_MAX);
        }
        let since = self.echo_since.max(state.0.compact_revision());
        let mut echoes = Vec::new();
        for change in self.echo.take(state, revision_ago(ECHO))? {
            let (event, previous) = &change;
            let revision = event.revision();
            let first = state.0.first_change_after(event.key(), since)?;
            let follows_change = first.is_some_and(|first| first.revision() < revision);
            let follows_listing = previous.is_some() && revision <= self.listed_through;
            if (follows_change || follows_listing)
                && let Some(notice @ Notice::Object(_)) = subscription.notice(state, &change)?
                && is_due(state, &notice, true)?
            {
                echoes.push((revision, notice));
            }
        }
        Ok(echoes)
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
