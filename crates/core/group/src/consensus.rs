//! The interface between a group and the consensus implementation that decides its log.
//!
//! Production uses [`Replica`], the default type parameter throughout this crate. The simulator can
//! run another implementation behind the same host, to tell faults of the host from faults of the
//! protocol (`docs/adr/0011-consensus-core-is-a-type-parameter.md`).
//!
//! # Invariants
//!
//! Each method keeps the contract of the [`Replica`] method with the same name.

use bytes::Bytes;
use std::borrow::{Borrow, BorrowMut};
use std::fmt;
use std::time::Duration;
use synod_consensus::{
    Ballot, Change, Config, Effects, Entry, Instant, LogIndex, LogReadId, Membership, Message,
    NotTaken, Origin, ReadId, Replica, Role, SnapshotMeta, SoftState, StoreId, WriteId,
};

/// A consensus implementation that decides a group's log.
pub trait Consensus: fmt::Debug {
    /// [`Replica::tick`].
    fn tick(&mut self, now: Instant);
    /// [`Replica::next_timeout`].
    fn next_timeout(&self) -> Instant;
    /// [`Replica::step`].
    fn step(&mut self, now: Instant, from: StoreId, message: Message);
    /// [`Replica::on_persisted`].
    fn on_persisted(&mut self, now: Instant, write: WriteId);
    /// [`Replica::on_persist_failed`].
    fn on_persist_failed(&mut self, now: Instant);
    /// [`Replica::on_applied`].
    fn on_applied(&mut self, index: LogIndex);
    /// [`Replica::on_log_read`].
    fn on_log_read(&mut self, now: Instant, id: LogReadId, entries: Vec<Entry>);
    /// [`Replica::on_log_read_failed`].
    fn on_log_read_failed(&mut self, now: Instant, id: LogReadId);
    /// [`Replica::take_effects`].
    fn take_effects(&mut self, out: &mut Effects);
    /// [`Replica::committed_entries`].
    fn committed_entries(&self, from: LogIndex, bytes_max: usize) -> Vec<Entry>;
    /// [`Replica::applicable`].
    fn applicable(&self) -> LogIndex;

    /// [`Replica::propose`], for proposals in a vector.
    fn propose_all(
        &mut self,
        now: Instant,
        proposals: Vec<(Origin, Bytes)>,
    ) -> Result<LogIndex, NotTaken>;

    /// [`Replica::propose`].
    fn propose(
        &mut self,
        now: Instant,
        proposals: impl IntoIterator<Item = (Origin, Bytes)>,
    ) -> Result<LogIndex, NotTaken>
    where
        Self: Sized,
    {
        self.propose_all(now, proposals.into_iter().collect())
    }

    /// [`Replica::propose_membership`].
    fn propose_membership(
        &mut self,
        now: Instant,
        origin: Origin,
        change: Change,
    ) -> Result<LogIndex, NotTaken>;
    /// [`Replica::transfer`].
    fn transfer(&mut self, now: Instant, to: StoreId) -> Result<(), NotTaken>;
    /// [`Replica::transfer_target`].
    fn transfer_target(&self) -> Option<StoreId>;
    /// [`Replica::read`].
    fn read(&mut self, now: Instant, id: ReadId) -> Result<(), NotTaken>;
    /// [`Replica::read_for`]. An implementation without it asks a quorum, as for any read.
    fn read_for(
        &mut self,
        now: Instant,
        id: ReadId,
        _asker: StoreId,
        _ballot: Ballot,
    ) -> Result<(), NotTaken> {
        self.read(now, id)
    }
    /// [`Replica::has_lease`].
    fn has_lease(&self, now: Instant) -> bool;

    /// [`Replica::compaction_point`].
    fn compaction_point(&self, upto: LogIndex, trailing_bytes: usize) -> Option<LogIndex>;
    /// [`Replica::compact`].
    fn compact(&mut self, now: Instant, index: LogIndex);
    /// [`Replica::install_snapshot`].
    fn install_snapshot(&mut self, now: Instant, meta: SnapshotMeta) -> bool;
    /// [`Replica::snapshot_meta`].
    fn snapshot_meta(&self, index: LogIndex) -> Option<SnapshotMeta>;
    /// [`Replica::on_snapshot_moving`].
    fn on_snapshot_moving(&mut self, now: Instant, to: StoreId);
    /// [`Replica::on_snapshot_ended`].
    fn on_snapshot_ended(&mut self, now: Instant, to: StoreId, delivered: Option<LogIndex>);

    /// [`Replica::config`].
    fn config(&self) -> &Config;
    /// [`Replica::soft_state`].
    fn soft_state(&self) -> SoftState;
    /// [`Replica::membership`].
    fn membership(&self) -> &Membership;
    /// [`Replica::promised`].
    fn promised(&self) -> Ballot;
    /// [`Replica::promised_on_disk`].
    fn promised_on_disk(&self) -> Ballot;
    /// [`Replica::committed`].
    fn committed(&self) -> LogIndex;
    /// [`Replica::durable`].
    fn durable(&self) -> LogIndex;
    /// [`Replica::first_index`].
    fn first_index(&self) -> LogIndex;
    /// [`Replica::first_in_memory`].
    fn first_in_memory(&self) -> LogIndex;
    /// [`Replica::last_index`].
    fn last_index(&self) -> LogIndex;
    /// [`Replica::entry`].
    fn entry(&self, index: LogIndex) -> Option<&Entry>;

    /// [`Replica::needs_own_write`]. An implementation without it wakes its host more often.
    fn needs_own_write(&self) -> bool {
        self.soft_state().role != Role::Follower
    }

    /// [`Replica::align_heartbeats`]. Others need not do it: it only saves processor time.
    fn align_heartbeats(&mut self) {}

    /// [`Replica::decline_leadership`]. An implementation without it leads until it stops.
    fn decline_leadership(&mut self, _now: Instant) {}

    /// [`Replica::needed_by_followers`]. An implementation without it sends more snapshots.
    fn needed_by_followers(&self, _within: Duration) -> Vec<(StoreId, LogIndex)> {
        Vec::new()
    }

    /// [`Replica::is_handing_over`].
    fn is_handing_over(&self) -> bool {
        false
    }

    /// [`Replica::has_what_it_accepted`].
    fn has_what_it_accepted(&self) -> bool {
        true
    }

    /// [`Replica::settled_at`]. An implementation without it never gives up its log.
    fn settled_at(&self) -> Option<LogIndex> {
        None
    }

    /// [`Replica::is_member_after`]. An implementation without it never gives up its log.
    fn is_member_after(&self, _index: LogIndex) -> bool {
        true
    }

    /// [`Replica::returned_after`].
    ///
    /// # Panics
    /// If the implementation cannot do it.
    fn returned_after(&mut self, _index: LogIndex) {
        panic!("this implementation cannot return to a group that it has left");
    }

    /// Returns the [`Replica`], if this is Synod's own implementation.
    fn as_replica(&self) -> Option<&Replica> {
        None
    }
}

/// Delegates every method to `$target`. A method that is missing here does not compile.
macro_rules! delegate {
    ($target:ty: mut { $($m:ident($($a:ident: $t:ty),*) $(-> $r:ty)?;)* }
     ref { $($n:ident($($b:ident: $u:ty),*) $(-> $s:ty)?;)* }) => {
        $(fn $m(&mut self, $($a: $t),*) $(-> $r)? {
            <$target>::$m(BorrowMut::<$target>::borrow_mut(self), $($a),*)
        })*
        $(fn $n(&self, $($b: $u),*) $(-> $s)? {
            <$target>::$n(Borrow::<$target>::borrow(self), $($b),*)
        })*
    };
    ($target:ty) => {
        delegate! { $target: mut {
            tick(now: Instant);
            step(now: Instant, from: StoreId, message: Message);
            on_persisted(now: Instant, write: WriteId);
            on_persist_failed(now: Instant);
            on_applied(index: LogIndex);
            on_log_read(now: Instant, id: LogReadId, entries: Vec<Entry>);
            on_log_read_failed(now: Instant, id: LogReadId);
            take_effects(out: &mut Effects);
            propose_membership(now: Instant, origin: Origin, change: Change)
                -> Result<LogIndex, NotTaken>;
            transfer(now: Instant, to: StoreId) -> Result<(), NotTaken>;
            read(now: Instant, id: ReadId) -> Result<(), NotTaken>;
            read_for(now: Instant, id: ReadId, asker: StoreId, ballot: Ballot)
                -> Result<(), NotTaken>;
            compact(now: Instant, index: LogIndex);
            install_snapshot(now: Instant, meta: SnapshotMeta) -> bool;
            on_snapshot_moving(now: Instant, to: StoreId);
            on_snapshot_ended(now: Instant, to: StoreId, delivered: Option<LogIndex>);
        } ref {
            next_timeout() -> Instant;
            committed_entries(from: LogIndex, bytes_max: usize) -> Vec<Entry>;
            applicable() -> LogIndex;
            transfer_target() -> Option<StoreId>;
            has_lease(now: Instant) -> bool;
            compaction_point(upto: LogIndex, trailing_bytes: usize) -> Option<LogIndex>;
            snapshot_meta(index: LogIndex) -> Option<SnapshotMeta>;
            config() -> &Config;
            soft_state() -> SoftState;
            membership() -> &Membership;
            promised() -> Ballot;
            promised_on_disk() -> Ballot;
            committed() -> LogIndex;
            durable() -> LogIndex;
            first_index() -> LogIndex;
            first_in_memory() -> LogIndex;
            last_index() -> LogIndex;
            entry(index: LogIndex) -> Option<&Entry>;
        } }
    };
}

impl Consensus for Replica {
    delegate!(Replica);

    fn propose_all(
        &mut self,
        now: Instant,
        proposals: Vec<(Origin, Bytes)>,
    ) -> Result<LogIndex, NotTaken> {
        Replica::propose(self, now, proposals)
    }

    fn propose(
        &mut self,
        now: Instant,
        proposals: impl IntoIterator<Item = (Origin, Bytes)>,
    ) -> Result<LogIndex, NotTaken> {
        Replica::propose(self, now, proposals)
    }

    fn needs_own_write(&self) -> bool {
        Replica::needs_own_write(self)
    }

    fn align_heartbeats(&mut self) {
        Replica::align_heartbeats(self);
    }

    fn decline_leadership(&mut self, now: Instant) {
        Replica::decline_leadership(self, now);
    }

    fn needed_by_followers(&self, within: Duration) -> Vec<(StoreId, LogIndex)> {
        Replica::needed_by_followers(self, within)
    }

    fn is_handing_over(&self) -> bool {
        Replica::is_handing_over(self)
    }

    fn has_what_it_accepted(&self) -> bool {
        Replica::has_what_it_accepted(self)
    }

    fn settled_at(&self) -> Option<LogIndex> {
        Replica::settled_at(self)
    }

    fn is_member_after(&self, index: LogIndex) -> bool {
        Replica::is_member_after(self, index)
    }

    fn returned_after(&mut self, index: LogIndex) {
        Replica::returned_after(self, index);
    }

    fn as_replica(&self) -> Option<&Replica> {
        Some(self)
    }
}

impl Consensus for Box<dyn Consensus> {
    delegate!(dyn Consensus);

    fn propose_all(
        &mut self,
        now: Instant,
        proposals: Vec<(Origin, Bytes)>,
    ) -> Result<LogIndex, NotTaken> {
        (**self).propose_all(now, proposals)
    }

    fn needs_own_write(&self) -> bool {
        (**self).needs_own_write()
    }

    fn align_heartbeats(&mut self) {
        (**self).align_heartbeats();
    }

    fn decline_leadership(&mut self, now: Instant) {
        (**self).decline_leadership(now);
    }

    fn needed_by_followers(&self, within: Duration) -> Vec<(StoreId, LogIndex)> {
        (**self).needed_by_followers(within)
    }

    fn is_handing_over(&self) -> bool {
        (**self).is_handing_over()
    }

    fn has_what_it_accepted(&self) -> bool {
        (**self).has_what_it_accepted()
    }

    fn settled_at(&self) -> Option<LogIndex> {
        (**self).settled_at()
    }

    fn is_member_after(&self, index: LogIndex) -> bool {
        (**self).is_member_after(index)
    }

    fn returned_after(&mut self, index: LogIndex) {
        (**self).returned_after(index);
    }

    fn as_replica(&self) -> Option<&Replica> {
        (**self).as_replica()
    }
}
