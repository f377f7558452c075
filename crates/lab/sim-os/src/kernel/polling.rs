//! `epoll` and `eventfd`, as mio uses them: events are edge-triggered.

use super::network::Network;
use super::{Object, Result};
use std::collections::BTreeMap;

/// An epoll, and the descriptor by which it knows an object.
pub(crate) type Watcher = (Object, i32);

#[derive(Default)]
pub(crate) struct Polling {
    objects_created: u64,
    /// For each object, who watches it.
    interests: BTreeMap<Object, BTreeMap<Watcher, libc::epoll_event>>,
    /// For each epoll, the objects that have changed since it last reported them.
    marked: BTreeMap<Object, Vec<Object>>,
}

impl Polling {
    pub(crate) fn new_epoll(&mut self) -> Object {
        self.objects_created += 1;
        let epoll = Object::Epoll(self.objects_created);
        self.marked.insert(epoll, Vec::new());
        epoll
    }

    /// Only its writes count: mio reads it only when it overflows.
    pub(crate) fn new_counter(&mut self) -> Object {
        self.objects_created += 1;
        Object::Counter(self.objects_created)
    }

    pub(crate) fn watch(&mut self, watcher: Watcher, object: Object, interest: libc::epoll_event) {
        assert!(interest.events & libc::EPOLLET as u32 != 0, "only edges are simulated");
        if object != Object::Inert {
            self.interests.entry(object).or_default().insert(watcher, interest);
        }
    }

    pub(crate) fn unwatch(&mut self, watcher: Watcher, object: Object) {
        if let Some(interests) = self.interests.get_mut(&object) {
            interests.remove(&watcher);
        }
    }

    pub(crate) fn forget(&mut self, object: Object) {
        self.interests.remove(&object);
        self.marked.remove(&object);
    }

    /// Notes that an object may have become ready. Returns the epolls that watch it.
    pub(crate) fn mark(&mut self, object: Object) -> Vec<Object> {
        let epolls = self.interests.get(&object).into_iter().flat_map(BTreeMap::keys);
        let epolls: Vec<Object> = epolls.map(|(epoll, _)| *epoll).collect();
        for epoll in &epolls {
            if let Some(marked) = self.marked.get_mut(epoll)
                && !marked.contains(&object)
            {
                marked.push(object);
            }
        }
        epolls
    }

    pub(crate) fn take_events(
        &mut self,
        epoll: Object,
        network: &Network,
        events_max: usize,
    ) -> Result<Vec<libc::epoll_event>> {
        let marked = self.marked.get_mut(&epoll).ok_or(libc::EINVAL)?;
        let mut found = Vec::new();
        while found.len() < events_max && !marked.is_empty() {
            let object = marked.remove(0);
            let readiness = match object {
                Object::Socket(socket) => network.readiness(socket),
                _ => libc::EPOLLIN,
            };
            let interests = self.interests.get(&object).into_iter().flatten();
            for (_, interest) in interests.filter(|((watching, _), _)| *watching == epoll) {
                let always = (libc::EPOLLERR | libc::EPOLLHUP) as u32;
                let events = readiness as u32 & (interest.events | always);
                found.extend((events != 0).then_some(libc::epoll_event { events, ..*interest }));
            }
        }
        assert!(found.len() <= events_max, "no object is watched twice at the end of a full batch");
        Ok(found)
    }
}
