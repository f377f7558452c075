//! The position of a watch. Does no IO.

use super::Changes;
use synod_api::etcdserverpb::WatchResponse;

/// The position of a watch in the history of revisions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Cursor {
    /// The next revision to report. 0 means "from now on", until a server reports its revision.
    next: i64,
    /// The first revision of the current stream. Older events were already reported.
    opened_at: i64,
    /// The cluster whose revisions these are, once a server has named it.
    cluster_id: Option<u64>,
    /// Whether a server has named another one since.
    pub(super) has_met_other_cluster: bool,
}

/// The meaning of a response.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Update {
    /// No events.
    Nothing,
    /// New events.
    Changes(Changes),
    /// The endpoint belongs to another cluster now, which is at this revision.
    OtherCluster(i64),
    /// The watch has ended.
    Ended {
        /// The oldest available revision, if the watch ended because of a compaction.
        compacted_at: Option<i64>,
        /// The server's reason.
        reason: String,
    },
}

impl Cursor {
    pub(super) fn new(start: i64) -> Self {
        Self { next: start, opened_at: start, cluster_id: None, has_met_other_cluster: false }
    }

    pub(super) fn next_revision(&self) -> i64 {
        self.next
    }

    /// Records that a new stream starts at the current position.
    pub(super) fn opened(&mut self) {
        self.opened_at = self.next;
    }

    pub(super) fn process(&mut self, response: WatchResponse) -> Update {
        if response.canceled {
            let compacted = response.compact_revision;
            let compacted_at = (compacted != 0).then_some(compacted);
            return Update::Ended { compacted_at, reason: response.cancel_reason };
        }
        let now = response.header.as_ref().map_or(0, |header| header.revision);
        let named = response.header.as_ref().map(|header| header.cluster_id).filter(|id| *id != 0);
        self.cluster_id = self.cluster_id.or(named);
        if named.is_some() && named != self.cluster_id {
            self.has_met_other_cluster = true;
            return Update::OtherCluster(now);
        }
        if response.events.is_empty() {
            // A "created" response carries the server's revision, which matters only if the watch
            // starts now. A progress notification says that all events up to its revision were
            // sent.
            let progress = !response.created && response.watch_id >= 0;
            if progress || (response.created && self.next == 0) {
                self.next = self.next.max(now + 1);
            }
            return Update::Nothing;
        }
        let mut events = response.events;
        let revision_of =
            |event: &synod_api::mvccpb::Event| event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
        events.retain(|event| revision_of(event) >= self.opened_at);
        let Some(revision) = events.last().map(revision_of) else { return Update::Nothing };
        self.next = self.next.max(revision + 1);
        Update::Changes(Changes { revision, events })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_api::etcdserverpb::ResponseHeader;
    use synod_api::mvccpb::{Event, KeyValue};

    fn response(created: bool, revision: i64, events: &[i64]) -> WatchResponse {
        let event = |&mod_revision: &i64| Event {
            kv: Some(KeyValue { key: "k".into(), mod_revision, ..KeyValue::default() }),
            ..Event::default()
        };
        WatchResponse {
            header: Some(ResponseHeader { revision, ..ResponseHeader::default() }),
            created,
            events: events.iter().map(event).collect(),
            ..WatchResponse::default()
        }
    }

    /// Where a watch from `start` would go on after these.
    fn goes_on(start: i64, responses: &[WatchResponse]) -> i64 {
        let mut cursor = Cursor::new(start);
        for response in responses {
            cursor.process(response.clone());
        }
        cursor.next_revision()
    }

    #[test]
    fn a_lost_watch_goes_on_behind_the_last_event_and_misses_none() {
        assert_eq!(goes_on(0, &[response(true, 9, &[])]), 10);
        assert_eq!(goes_on(3, &[response(true, 9, &[])]), 3, "history was not told yet");
        assert_eq!(goes_on(3, &[response(false, 9, &[3, 5])]), 6);
        assert_eq!(goes_on(3, &[response(false, 9, &[])]), 10, "told up to there");
        let foreign = WatchResponse { watch_id: -1, ..response(false, 9, &[]) };
        assert_eq!(goes_on(3, &[foreign]), 3);
    }

    #[test]
    fn what_was_told_before_is_not_told_again() {
        let mut cursor = Cursor::new(1);
        cursor.process(response(false, 9, &[3, 5]));
        cursor.opened();
        let Update::Changes(changes) = cursor.process(response(false, 9, &[5, 6])) else {
            panic!("6 is new");
        };
        assert_eq!((changes.events.len(), changes.revision), (1, 6));
        assert_eq!(cursor.process(response(false, 9, &[5])), Update::Nothing);
    }

    #[test]
    fn a_revision_of_one_cluster_is_no_position_in_another() {
        let created = |cluster_id, revision| WatchResponse {
            header: Some(ResponseHeader { cluster_id, revision, ..ResponseHeader::default() }),
            ..response(true, 0, &[])
        };
        let mut cursor = Cursor::new(0);
        assert_eq!(cursor.process(created(7, 900)), Update::Nothing);
        assert_eq!(cursor.process(created(7, 890)), Update::Nothing, "a member that lags");
        assert_eq!(cursor.process(created(8, 3)), Update::OtherCluster(3));
    }

    #[test]
    fn two_responses_of_one_revision_are_both_told() {
        let mut cursor = Cursor::new(1);
        for _ in 0..2 {
            assert!(matches!(cursor.process(response(false, 9, &[5])), Update::Changes(_)));
        }
    }
}
