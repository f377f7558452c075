//! The host of one store: starts the replica, passes inputs to it, and carries out its effects.

use super::disk::{Chosen, Disk, Queued};
use super::network::{Packet, Payload};
use super::{Checked, World};
use std::collections::VecDeque;
use synod_consensus::{
    Body, Config, Effects, Envelope, Instant, LeaseOptions, LogIndex, LogRead, Message, Replica,
    SnapshotMeta, StoreId, Write,
};

/// One store: its process, its disk, its clock.
pub(crate) struct Store {
    pub(crate) replica: Option<Replica>,
    pub(crate) disk: Disk,
    /// Its clock's rate in parts per million of the true one.
    rate_ppm: u64,
    /// Counts the starts of its process.
    pub(crate) incarnation: u64,
    /// The state that a snapshot will switch to, until its write is queued.
    incoming: Option<Vec<Chosen>>,
    log_reads: VecDeque<LogRead>,
    /// Until when the process, and the disk, stand still: by the true clock.
    pub(crate) paused_until_micros: u64,
    pub(crate) stalled_until_micros: u64,
}

impl Store {
    /// A store that never ran.
    pub(crate) fn new(disk: Disk, rate_ppm: u64) -> Self {
        Self {
            replica: None,
            disk,
            rate_ppm,
            incarnation: 0,
            incoming: None,
            log_reads: VecDeque::new(),
            paused_until_micros: 0,
            stalled_until_micros: 0,
        }
    }

    /// What its clock shows.
    pub(crate) fn clock(&self, now_micros: u64) -> Instant {
        Instant((u128::from(now_micros) * u128::from(self.rate_ppm) / 1_000_000) as u64)
    }

    /// Whether a snapshot is being installed, so that the state does not match the log.
    fn is_switching(&self) -> bool {
        self.incoming.is_some() || self.disk.is_switching()
    }
}

impl World {
    pub(crate) fn store(&mut self, store: u64) -> &mut Store {
        &mut self.stores[store as usize - 1]
    }

    /// Whether it runs and does not stand still.
    pub(crate) fn is_awake(&self, store: u64) -> bool {
        let place = &self.stores[store as usize - 1];
        place.replica.is_some() && place.paused_until_micros <= self.now_micros
    }

    pub(crate) fn start(&mut self, store: u64) -> Checked {
        let seed = self.rng.below(u64::MAX);
        let plan = &self.plan;
        let config = Config {
            append_bytes_max: plan.append_bytes_max,
            inflight_appends_max: plan.inflight_appends_max,
            uncommitted_bytes_max: plan.uncommitted_bytes_max,
            log_memory_bytes_max: plan.log_memory_bytes_max,
            lease: plan.leases.then_some(LeaseOptions { drift_ppm: plan.drift_ppm }),
            priority: if plan.priorities { (store % 3 + 6) as u8 } else { 8 },
            planted_bug: self.planted_bug,
            ..Config::local_network(StoreId(store), self.protocol, seed)
        };
        let now_micros = self.now_micros;
        let place = self.store(store);
        let now = place.clock(now_micros);
        place.incarnation += 1;
        place.replica = Some(Replica::new(config, place.disk.restored(), now));
        self.checker.started(store, &self.stores[store as usize - 1], now);
        self.act(store, |_, _| ()).map(|_| ())
    }

    pub(crate) fn crash(&mut self, store: u64) {
        let place = self.store(store);
        (place.replica, place.incoming) = (None, None);
        place.log_reads.clear();
        place.disk.crash();
        (place.paused_until_micros, place.stalled_until_micros) = (0, 0);
        self.checker.crashed(store);
    }

    /// Calls a store's replica if it is awake, checks its new state, and carries out its effects.
    pub(crate) fn act<T>(
        &mut self,
        store: u64,
        act: impl FnOnce(&mut Replica, Instant) -> T,
    ) -> Result<Option<T>, String> {
        if !self.is_awake(store) {
            return Ok(None);
        }
        let now_micros = self.now_micros;
        let place = self.store(store);
        let now = place.clock(now_micros);
        let replica = place.replica.as_mut().expect("it is awake");
        let result = act(replica, now);
        self.checker.observe(store, &self.stores, now_micros)?;
        self.carry_out(store, now)?;
        Ok(Some(result))
    }

    fn carry_out(&mut self, store: u64, now: Instant) -> Checked {
        let mut effects = Effects::default();
        let place = self.store(store);
        let Some(replica) = &mut place.replica else { return Ok(()) };
        replica.take_effects(&mut effects);
        for write in effects.writes {
            let state = write.install.as_ref().and_then(|_| place.incoming.take());
            place.disk.queue.push_back(Queued { write, state, since: now });
        }
        place.log_reads.extend(effects.log_reads);
        for outcome in effects.reads {
            self.checker.read_ended(store, outcome)?;
        }
        for needed in effects.snapshots {
            self.send_snapshot(store, needed.to.0);
        }
        self.send(store, effects.messages)?;
        self.checker.owes_no_read(store, &self.stores)
    }

    fn send(&mut self, from: u64, envelopes: Vec<Envelope>) -> Checked {
        for Envelope { to, message } in envelopes {
            self.checker.sent(from, to, &message)?;
            if matches!(
                message.body,
                Body::Campaign { .. } | Body::Vote { .. } | Body::Prepare { .. }
            ) {
                self.schedule_fault(from);
            }
            let packet = Packet::new(from, to.0, Payload::Message(message));
            self.network.send(packet, &mut self.rng, &self.plan);
        }
        Ok(())
    }

    /// Whatever a store does without being asked.
    pub(crate) fn run(&mut self, store: u64) -> Checked {
        let now_micros = self.now_micros;
        let place = self.store(store);
        let now = place.clock(now_micros);
        let Some(replica) = &place.replica else { return Ok(()) };
        let due = replica.next_timeout() <= now && !self.rng.one_in(4);
        if due && self.act(store, Replica::tick)?.is_some() {
            self.checker.ticked(store, &self.stores, now)?;
        }
        if self.rng.one_in(self.plan.disk_one_in) {
            self.use_disk(store)?;
        }
        self.apply(store)
    }

    fn use_disk(&mut self, store: u64) -> Checked {
        let now_micros = self.now_micros;
        let place = self.store(store);
        if place.stalled_until_micros > now_micros || place.paused_until_micros > now_micros {
            return Ok(());
        }
        if let Some(read) = place.log_reads.pop_front() {
            let entries =
                place.disk.read(read).filter(|_| !self.rng.one_in(self.plan.unreadable_one_in));
            self.count("read its log");
            self.act(store, |replica, now| match entries {
                Some(entries) => replica.on_log_read(now, read.id, entries),
                None => replica.on_log_read_failed(now, read.id),
            })?;
        }
        if self.stores[store as usize - 1].disk.queue.is_empty() {
            return Ok(());
        }
        if self.rng.one_in(self.plan.fails_one_in) {
            return self.fail_write(store);
        }
        let held = self.checker.holds(&self.stores[store as usize - 1].disk);
        let Some(write) = self.store(store).disk.persist() else { return Ok(()) };
        self.checker.still_holds(store, &self.stores[store as usize - 1].disk, held)?;
        self.act(store, |replica, now| replica.on_persisted(now, write.id))?;
        let Write { responses, .. } = write;
        self.send(store, responses)
    }

    /// A write fails, and with it whatever was to follow.
    fn fail_write(&mut self, store: u64) -> Checked {
        self.count("failed a write");
        self.store(store).disk.queue.clear();
        self.act(store, Replica::on_persist_failed)?;
        let stopped = |it: &Replica| it.is_stopped();
        if !self.stores[store as usize - 1].replica.as_ref().is_none_or(stopped) {
            return Err(format!("{store} goes on after a failed write"));
        }
        self.crash(store);
        Ok(())
    }

    fn apply(&mut self, store: u64) -> Checked {
        let place = self.store(store);
        if place.is_switching() {
            return Ok(());
        }
        let Some(replica) = &mut place.replica else { return Ok(()) };
        let next = LogIndex(place.disk.state.len() as u64 + 1);
        if replica.applicable() >= next {
            let entries = replica.committed_entries(next, usize::MAX);
            place.disk.state.extend(entries.iter().map(super::disk::chosen));
        }
        replica.on_applied(LogIndex(place.disk.state.len() as u64));
        Ok(())
    }

    fn send_snapshot(&mut self, from: u64, to: u64) {
        let place = &self.stores[from as usize - 1];
        let (state, incarnation) = (place.disk.state.clone(), place.incarnation);
        let index = LogIndex(state.len() as u64);
        let meta = place.replica.as_ref().and_then(|replica| replica.snapshot_meta(index));
        if let Some(meta) = meta.filter(|_| !place.is_switching()) {
            let packet = Packet::new(from, to, Payload::Snapshot(meta, state, incarnation));
            self.network.send(packet, &mut self.rng, &self.plan);
        }
    }

    pub(crate) fn receive(&mut self, packet: Packet) -> Checked {
        let Packet { from, to, payload, .. } = packet;
        match payload {
            Payload::Message(message) => self.receive_message(from, to, message),
            Payload::Snapshot(meta, state, incarnation) => {
                self.receive_snapshot(from, to, meta, state, incarnation)
            }
        }
    }

    fn receive_message(&mut self, from: u64, to: u64, message: Message) -> Checked {
        if !self.is_awake(to) {
            // What comes to a store that stands still waits there.
            if self.stores[to as usize - 1].replica.is_some() {
                self.network.keep(Packet::new(from, to, Payload::Message(message)));
            }
            return Ok(());
        }
        let now = self.stores[to as usize - 1].clock(self.now_micros);
        self.checker.receives(to, from, &message, &self.stores, now);
        let was_leader = self.leads(to);
        let told = message.clone();
        self.act(to, |replica, now| replica.step(now, StoreId(from), message))?;
        if !was_leader && self.leads(to) {
            self.count("elected");
            self.schedule_fault(to);
        }
        self.checker.received(to, from, &told, &self.stores, now)
    }

    fn receive_snapshot(
        &mut self,
        from: u64,
        to: u64,
        meta: SnapshotMeta,
        state: Vec<Chosen>,
        incarnation: u64,
    ) -> Checked {
        if !self.is_awake(to) || self.stores[to as usize - 1].is_switching() {
            return Ok(());
        }
        let index = meta.index;
        // The host holds the state before it asks, and may need it at once.
        self.store(to).incoming = Some(state);
        let installs = self.act(to, |replica, now| replica.install_snapshot(now, meta))?;
        self.store(to).incoming = None;
        match installs {
            Some(true) => self.count("installed"),
            Some(false) if !self.leads(to) => self.checker.refused(to, index, &self.stores)?,
            _ => {}
        }
        let heard =
            self.stores[from as usize - 1].incarnation == incarnation && !self.rng.one_in(4);
        if let Some(delivered) = installs.map(|_| Some(index)).filter(|_| heard) {
            let to = StoreId(to);
            self.act(from, |replica, now| replica.on_snapshot_ended(now, to, delivered))?;
        }
        Ok(())
    }
}
