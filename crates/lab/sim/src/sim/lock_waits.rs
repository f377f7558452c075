//! The stores' part in waiting for a lock: they look at the queue, process deletions, and look
//! again.
//!
//! The code that runs is [`Waiter`], as in a server. It belongs to the store's process, and ends
//! with it.

use super::{Checked, Sim};
use crate::grants::Wake;
use crate::history::Response;
use crate::lock_client::{Step, Trust};
use crate::network::StoreIndex;
use crate::scenario::SetupFault;
use crate::time::MILLISECOND;
use bytes::Bytes;
use synod_consensus::GroupId;
use synod_mvcc::Waiter;
use synod_mvcc::{Event, ReadError, Reader, Revision};

const GROUP: GroupId = GroupId::DEFAULT;
/// A waiting client switches to another store with a probability of 1 in this number while there
/// are faults, because its own may be cut off.
const SWITCH_STORE_ODDS: u64 = 30;
const POLL_INTERVAL: u64 = 50 * MILLISECOND;

impl Sim {
    /// Lets a store follow a claim that now exists.
    pub(super) fn claimed(&mut self, lock_client: usize, generation: Revision) {
        let members: Vec<StoreIndex> = self.members(GROUP).into_iter().collect();
        let fault = self.scenario.injected_fault.queue();
        let it = &mut self.lock_clients[lock_client];
        let place = *it.random.pick(&members);
        let think = it.think();
        let wanted = it.wanted.as_mut().expect("it has a claim");
        let waiter = Waiter::new(wanted.lock.clone(), wanted.key.clone(), generation)
            .expect("the key is a claim's")
            .with_fault(fault);
        wanted.generation = generation;
        wanted.heard = Revision(0);
        wanted.waiting = Some((place, waiter));
        self.lock_client_later(lock_client, Step::Look, think);
    }

    /// Looks at the queue on behalf of a client.
    pub(super) fn look(
        &mut self,
        lock_client: usize,
        reader: &Reader,
    ) -> Result<Response, ReadError> {
        let (index, revision) = (reader.applied(), reader.revision());
        let waiting =
            self.lock_clients[lock_client].wanted.as_mut().and_then(|it| it.waiting.as_mut());
        let Some((_, waiter)) = waiting else { return Ok(Response::ConnectionLost) };
        let look = waiter.check(reader)?;
        Ok(Response::Looked { index, revision, look })
    }

    /// Checks a waiting client. It processes new deletions, or switches to another store if its own
    /// is no member or may be cut off.
    pub(super) fn lock_client_waits(&mut self, lock_client: usize) -> Checked {
        let waiting =
            self.lock_clients[lock_client].wanted.as_ref().and_then(|it| it.waiting.as_ref());
        let Some(place) = waiting.map(|(place, _)| *place) else { return Ok(()) };
        let session = self.lock_clients[lock_client].session;
        if session.is_none_or(|it| it.trust(self.now) == Trust::Expired) {
            self.lock_client_gives_up(lock_client);
            return Ok(());
        }
        let belongs = self.members(GROUP).contains(&place);
        let faults = self.faults_active;
        let tired = faults && self.lock_clients[lock_client].random.one_in(SWITCH_STORE_ODDS);
        if !belongs || tired {
            self.lock_client_later(lock_client, Step::Claim, 0);
            return Ok(());
        }
        self.lock_client_later(lock_client, Step::Wait, POLL_INTERVAL);
        self.notify_lock_clients(place)
    }

    /// Notifies all clients that wait at a store of the deletions there.
    pub(super) fn notify_lock_clients(&mut self, place: StoreIndex) -> Checked {
        for lock_client in 0..self.lock_clients.len() {
            let it = &self.lock_clients[lock_client];
            let at = it.wanted.as_ref().and_then(|it| it.waiting.as_ref()).map(|(at, _)| *at);
            if it.step == Step::Wait && at == Some(place) {
                self.notify_lock_client(lock_client, place)?;
            }
        }
        Ok(())
    }

    fn notify_lock_client(&mut self, lock_client: usize, place: StoreIndex) -> Checked {
        if self.scenario.setup_fault == SetupFault::ForgetWaiters && !self.faults_active {
            return Ok(());
        }
        let Some(member) = self.member(place, GROUP) else { return Ok(()) };
        let reader = member.published.clone();
        let now = self.now;
        let wanted = self.lock_clients[lock_client].wanted.as_mut().expect("it waits");
        let looked = wanted.looked;
        let (_, waiter) = wanted.waiting.as_mut().expect("it waits at a store");
        let after = wanted.heard.max(waiter.checked_at());
        wanted.heard = reader.revision().max(after);
        let woken = match deletions(&reader, after) {
            Ok(deleted) => deleted.into_iter().find(|(key, at)| waiter.observe_deletion(key, *at)),
            // The events are compacted: look at the current state instead.
            Err(ReadError::Refused(_)) => {
                self.lock_client_later(lock_client, Step::Look, 0);
                return Ok(());
            }
            Err(ReadError::Fatal(fatal)) => return Err(self.broken(fatal.to_string())),
        };
        let Some((deleted, _)) = woken else { return Ok(()) };
        let (key, generation) = (wanted.key.clone(), wanted.generation);
        self.lock_history.wakes.push(Wake { key, generation, looked, deleted, at: now });
        self.lock_client_later(lock_client, Step::Look, 0);
        Ok(())
    }

    /// Lets the clients that waited at a stopped store switch to another one.
    pub(super) fn disconnect_lock_clients(&mut self, place: StoreIndex) {
        for lock_client in 0..self.lock_clients.len() {
            let it = &mut self.lock_clients[lock_client];
            let Some(wanted) = &mut it.wanted else { continue };
            let there = wanted.waiting.as_ref().is_some_and(|(at, _)| *at == place);
            if there && matches!(it.step, Step::Wait | Step::Look) {
                wanted.waiting = None;
                let think = it.think();
                self.lock_client_later(lock_client, Step::Claim, think);
            }
        }
    }
}

/// Returns the keys that were deleted after a revision, in order.
fn deletions(reader: &Reader, after: Revision) -> Result<Vec<(Bytes, Revision)>, ReadError> {
    let newest = reader.revision();
    if newest <= after {
        return Ok(Vec::new());
    }
    let events = reader.events(after.next(), newest)?;
    let deleted = events.into_iter().filter_map(|(event, _)| match event {
        Event::Delete { key, revision } => Some((key, revision)),
        Event::Put(_) => None,
    });
    Ok(deleted.collect())
}
