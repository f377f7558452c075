//! A replicated counter: three replicas on threads, connected by channels. Halfway the leader is
//! killed. Run it with `cargo run --release -p synod-consensus --example counter`.
#![allow(clippy::disallowed_methods, clippy::disallowed_types, clippy::disallowed_macros)]

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant as Clock};
use synod_consensus::*;

enum Event {
    Message(StoreId, Message),
    Count(u64),
    Die,
}

type Peers = BTreeMap<StoreId, Sender<Event>>;
/// A store's role, and how far it has counted.
type News = (StoreId, Role, u64);

/// Runs one replica. Its disk is memory, so every write is durable at once.
fn host(config: Config, inbox: Receiver<Event>, peers: Peers, news: Sender<News>) {
    let (store, clock) = (config.store, Clock::now());
    let now = || Instant(clock.elapsed().as_micros() as u64);
    let restored = Restored::bootstrap(Membership::of_voters(peers.keys().copied()));
    let mut replica = Replica::new(config, restored, now());
    let (mut effects, mut applied) = (Effects::default(), LogIndex::ZERO);
    let (mut counter, mut sequence, mut told) = (0, 0, (Role::Follower, 0));
    // Messages to a stopped store are lost, as on any network.
    let send = |it: Envelope| _ = peers[&it.to].send(Event::Message(store, it.message));
    loop {
        match inbox.recv_timeout(replica.next_timeout().since(now())) {
            Ok(Event::Message(from, message)) => replica.step(now(), from, message),
            Ok(Event::Count(number)) => {
                sequence += 1;
                let origin = Origin { store, incarnation: 1, sequence };
                // Only the leader accepts proposals.
                _ = replica.propose(now(), [(origin, number.to_le_bytes().to_vec().into())]);
            }
            Ok(Event::Die) | Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {}
        }
        replica.tick(now());
        loop {
            replica.take_effects(&mut effects);
            if effects.is_empty() {
                break;
            }
            effects.messages.drain(..).for_each(send);
            for write in effects.writes.drain(..) {
                replica.on_persisted(now(), write.id);
                write.responses.into_iter().for_each(send);
            }
            effects.clear();
        }
        for entry in replica.committed_entries(applied.next(), usize::MAX) {
            applied = entry.index;
            // A command is the next number, so a duplicate does not count.
            counter += u64::from(entry.payload == u64::to_le_bytes(counter + 1).as_slice());
        }
        replica.on_applied(applied);
        if told != (replica.soft_state().role, counter) {
            told = (replica.soft_state().role, counter);
            _ = news.send((store, told.0, told.1));
        }
    }
}

/// Counts to `end`, and kills the leader halfway.
fn count(protocol: Protocol, end: u64) {
    let stores = [1, 2, 3].map(|store| (StoreId(store), channel()));
    let mut peers: Peers = stores.iter().map(|(store, (to, _))| (*store, to.clone())).collect();
    let (news, reports) = channel();
    for (store, (_, inbox)) in stores {
        let config = Config::local_network(store, protocol, store.0);
        let (peers, news) = (peers.clone(), news.clone());
        std::thread::spawn(move || host(config, inbox, peers, news));
    }
    let (mut known, timeout) = (BTreeMap::new(), Duration::from_millis(20));
    while peers.keys().any(|store| known.get(store).is_none_or(|(_, count)| *count < end)) {
        // Commands may be lost, so the next number is proposed until it has been counted.
        let counted = known.values().map(|(_, count)| *count).max().unwrap_or(0);
        peers.values().for_each(|to| _ = to.send(Event::Count(end.min(counted + 1))));
        let Ok((store, role, count)) = reports.recv_timeout(timeout) else { continue };
        known.insert(store, (role, count));
        println!("{protocol}: {known:?}");
        if role == Role::Leader && count >= end / 2 && peers.len() == 3 {
            println!("{protocol}: store {store} is killed");
            _ = peers.remove(&store).map(|to| to.send(Event::Die));
        }
    }
    peers.values().for_each(|to| _ = to.send(Event::Die));
    println!("{protocol}: stores {:?} have counted to {end}", peers.keys());
    assert!(peers.len() == 2, "one was killed");
}

pub(crate) fn main() {
    count(Protocol::Raft, 20);
    count(Protocol::Paxos, 20);
}
