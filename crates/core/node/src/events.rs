//! What a node has noticed and done of late, for people who want to know what has happened to the cluster.

use crate::handle::NodeHandle;
use crate::limits::{EVENTS_MAX, EVENTS_TIMEOUT};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::future::ready;
use std::io;
use std::time::Duration;
use synod_access::{ClusterEvent, GroupContent, Service, serve_calls};
use synod_codec::{DecodeError, Reader, Writer};
use synod_consensus::{GroupId, StoreId};
use tokio::task::JoinSet;
use tracing::debug;

/// An event that comes again is noted again after this time.
const REPEATED_AFTER: Duration = Duration::from_secs(60);

fn is_of_group(event: &ClusterEvent) -> bool {
    event.subject.starts_with("group ")
}

/// The newest events of this node.
#[derive(Debug, Default)]
pub(crate) struct EventLog(Mutex<VecDeque<ClusterEvent>>);

impl EventLog {
    fn lock(&self) -> MutexGuard<'_, VecDeque<ClusterEvent>> {
        self.0.lock()
    }

    fn add(&self, event: ClusterEvent) {
        let mut events = self.lock();
        // Who is silent is probed again and again.
        let is_same = |last: &ClusterEvent| {
            let is_recent = event.time.saturating_sub(last.time) < REPEATED_AFTER;
            is_recent && (&last.kind, &last.text) == (&event.kind, &event.text)
        };
        if events.iter().rev().find(|it| it.subject == event.subject).is_some_and(is_same) {
            return;
        }
        if events.len() == EVENTS_MAX {
            // When a member fails, many groups change their leader. That must not hide why.
            let of_groups = events.iter().filter(|it| is_of_group(it)).count();
            let is_oldest = |it: &ClusterEvent| of_groups <= EVENTS_MAX / 2 || is_of_group(it);
            let oldest = events.iter().position(is_oldest).unwrap_or_default();
            events.remove(oldest);
        }
        events.push_back(event);
    }
}

fn encode(events: &[ClusterEvent]) -> Bytes {
    let mut out = Writer::new();
    out.varint(events.len() as u64);
    for ClusterEvent { time, node, kind, subject, text } in events {
        out.u64(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        out.string(node).string(kind).string(subject).string(text);
    }
    out.into_bytes()
}

pub(crate) fn decode(bytes: Bytes) -> Result<Vec<ClusterEvent>, DecodeError> {
    let mut fields = Reader::new(bytes);
    let count = fields.count_up_to("events", EVENTS_MAX)?;
    let mut events = Vec::new();
    for _ in 0..count {
        let time = Duration::from_millis(fields.u64()?);
        let (node, kind) = (fields.string()?, fields.string()?);
        let (subject, text) = (fields.string()?, fields.string()?);
        events.push(ClusterEvent { time, node, kind, subject, text });
    }
    fields.finish()?;
    Ok(events)
}

impl NodeHandle {
    /// Takes note of an event. `subject` is the name of the member that it is about, if there is one.
    pub(crate) fn note(&self, kind: &str, subject: &str, text: String) {
        let time = synod_clock::machine_time();
        let (node, kind, subject) = (self.shared.name.clone(), kind.to_owned(), subject.to_owned());
        self.shared.events.add(ClusterEvent { time, node, kind, subject, text });
    }

    /// What a group is, for people.
    pub(crate) fn describe_group(&self, group: GroupId) -> String {
        match self.group_contents().ok().and_then(|mut contents| contents.remove(&group)) {
            Some(GroupContent::Members) => "group 0 (members)".to_owned(),
            Some(GroupContent::KeySpace(name)) => format!("group {group} (key space {name})"),
            Some(content) => format!("group {group} ({content})"),
            None => format!("group {group}"),
        }
    }

    fn own_events(&self) -> Vec<ClusterEvent> {
        self.shared.events.lock().iter().cloned().collect()
    }

    /// See [`synod_access::Administration::events`].
    pub(crate) async fn collect_events(self) -> Vec<ClusterEvent> {
        let mut asked = JoinSet::new();
        for (store, _) in self.roster().unwrap_or_default().members {
            if store != self.store() && self.reaches(store) {
                asked.spawn(self.clone().ask_for_events(store));
            }
        }
        let mut events = self.own_events();
        while let Some(answer) = asked.join_next().await {
            match answer {
                Ok(Ok(others)) => events.extend(others),
                failed => debug!("a member did not tell what it has noticed: {failed:?}"),
            }
        }
        events.sort();
        events
    }

    async fn ask_for_events(self, store: StoreId) -> io::Result<Vec<ClusterEvent>> {
        let asked = self.shared.calls.events.call(&self, store, Bytes::new(), EVENTS_TIMEOUT);
        decode(asked.await?).map_err(io::Error::other)
    }

    /// Tells other nodes what this one has noticed. Runs as long as the node.
    pub(crate) async fn tell_events(self) {
        let node = self.clone();
        let respond = move |_, _| ready(Ok(encode(&node.own_events())));
        serve_calls(&self, Service::EVENTS, respond).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn event(subject: &str, kind: &str) -> ClusterEvent {
        let (time, node) = (Duration::from_millis(7), "n1".to_owned());
        ClusterEvent { time, node, kind: kind.into(), subject: subject.into(), text: String::new() }
    }

    #[test]
    fn only_what_is_new_is_kept_and_not_for_ever() {
        let log = EventLog::default();
        let words = [("a", "silent"), ("b", "silent"), ("a", "silent"), ("a", "down")];
        words.iter().for_each(|(subject, kind)| log.add(event(subject, kind)));
        let kept: Vec<_> =
            log.lock().iter().map(|it| (it.subject.clone(), it.kind.clone())).collect();
        assert_eq!(
            kept,
            [("a", "silent"), ("b", "silent"), ("a", "down")].map(|(a, b)| (a.into(), b.into()))
        );
        (0..2 * EVENTS_MAX).for_each(|number| log.add(event(&number.to_string(), "up")));
        assert_eq!(log.lock().len(), EVENTS_MAX);
        log.add(event("n1", "down"));
        (0..2 * EVENTS_MAX).for_each(|number| log.add(event(&format!("group {number}"), "leader")));
        assert!(log.lock().iter().any(|it| it.subject == "n1"), "groups do not hide it");
        let mut later = event("n1", "down");
        later.time += REPEATED_AFTER;
        log.add(later.clone());
        assert_eq!(log.lock().back(), Some(&later));
    }

    #[test]
    fn events_survive_a_round_trip() {
        let events = vec![event("a", "up"), event("", "down")];
        assert_eq!(decode(encode(&events)), Ok(events));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = decode(Bytes::from(raw));
        }
    }
}
