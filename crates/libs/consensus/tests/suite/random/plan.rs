//! The parameters of one run. Each seed draws a few kinds of faults and a bias: if everything fails
//! at once, the group makes little progress, and one kind of fault hides what another would show.

use super::network::Kind;
use super::rng::Rng;
use synod_consensus::Protocol;

/// Some hundred entries that wait to be committed: a tail longer than that takes long to send, one
/// entry a message.
const LONG_TAIL_BYTES: usize = 10_000;

/// The bias of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Theme {
    /// No bias.
    Any,
    /// Leaders are cut off or asked to transfer leadership, and messages arrive late that elect or
    /// confirm one.
    Leases,
    /// Many membership changes, and leaders that are cut off in the middle of one.
    Changes,
    /// Leaders fail one after another, each with many entries that no other store has.
    Tails,
    /// Followers lack compacted entries, and snapshots arrive late.
    Snapshots,
}

impl Theme {
    /// All of them.
    pub(crate) const ALL: [Self; 5] =
        [Self::Any, Self::Leases, Self::Changes, Self::Tails, Self::Snapshots];
}

/// See the module documentation. `x_one_in` is how rare x is; zero for never.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// Number of stores in the initial membership, and in total.
    pub(crate) initial_voters: u64,
    pub(crate) stores: u64,
    pub(crate) leases: bool,
    /// Drift of clocks: large enough that a lease that ignores it is noticed.
    pub(crate) drift_ppm: u32,
    pub(crate) priorities: bool,
    pub(crate) append_bytes_max: usize,
    pub(crate) inflight_appends_max: usize,
    pub(crate) uncommitted_bytes_max: usize,
    pub(crate) log_memory_bytes_max: usize,
    /// At most so many messages arrive with a step in which some do.
    pub(crate) deliveries: u64,
    /// Messages: one in so many is lost, comes twice, comes before others.
    pub(crate) loses_one_in: u64,
    pub(crate) doubles_one_in: u64,
    pub(crate) reorders_one_in: u64,
    /// This kind of message comes late.
    pub(crate) late: Option<Kind>,
    /// Of a hundred steps in which somebody acts, so many change who reaches whom.
    pub(crate) cuts: u64,
    /// They are about leaders alone.
    pub(crate) cuts_leaders: bool,
    /// So many end the process of a store.
    pub(crate) crashes: u64,
    /// So many stop a store for a while.
    pub(crate) pauses: u64,
    /// So many stop a disk for a while.
    pub(crate) stalls: u64,
    /// A disk finishes a write with one in so many steps; one in so many writes fails, and one in so
    /// many reads is refused.
    pub(crate) disk_one_in: u64,
    pub(crate) fails_one_in: u64,
    pub(crate) unreadable_one_in: u64,
    /// What operators and clients do, in parts of each other.
    pub(crate) proposals: u64,
    pub(crate) changes: u64,
    pub(crate) transfers: u64,
    pub(crate) compactions: u64,
    pub(crate) reads: u64,
    /// One in so many proposals is many.
    pub(crate) bursts_one_in: u64,
    /// Sizes of quorums are among the changes.
    pub(crate) sizes: bool,
    /// One in so many changes, elections and transfers is the time for something to go wrong.
    pub(crate) scheduled_faults_one_in: u64,
}

impl Plan {
    /// The plan of one seed.
    pub(crate) fn draw(rng: &mut Rng, protocol: Protocol, theme: Theme) -> Self {
        let initial_voters = rng.pick(&[2, 3, 3, 3, 3, 3, 3, 4, 5, 5]);
        let mut plan = Self {
            initial_voters,
            stores: initial_voters + rng.pick(&[0, 1, 2, 3]),
            leases: rng.one_in(2),
            drift_ppm: rng.pick(&[50_000, 200_000]),
            priorities: rng.one_in(4),
            append_bytes_max: rng.pick(&[1, 150, 150, 300, 2000]),
            inflight_appends_max: rng.pick(&[1, 2, 3, 8]) as usize,
            uncommitted_bytes_max: rng.pick(&[400, 2000, LONG_TAIL_BYTES]),
            log_memory_bytes_max: rng.pick(&[300, usize::MAX, usize::MAX]),
            deliveries: rng.pick(&[12, 12, 50]),
            loses_one_in: 0,
            doubles_one_in: 0,
            reorders_one_in: 0,
            late: None,
            cuts: 0,
            cuts_leaders: false,
            crashes: 0,
            pauses: 0,
            stalls: 0,
            disk_one_in: rng.pick(&[1, 1, 2, 2, 6]),
            fails_one_in: 0,
            unreadable_one_in: 4,
            proposals: rng.pick(&[10, 20, 60]),
            changes: rng.pick(&[0, 0, 10, 40]),
            transfers: rng.pick(&[0, 0, 2, 10]),
            compactions: rng.pick(&[0, 1, 4]),
            reads: rng.pick(&[2, 10, 30]),
            bursts_one_in: rng.pick(&[0, 0, 20]),
            sizes: protocol == Protocol::Paxos && rng.one_in(2),
            scheduled_faults_one_in: rng.pick(&[0, 0, 1, 3]),
        };
        for _ in 0..1 + rng.below(4) {
            plan.add_faults(rng);
        }
        match theme {
            Theme::Any => {}
            Theme::Leases => plan.for_leases(rng),
            Theme::Changes => plan.for_changes(rng),
            Theme::Tails => plan.for_tails(rng),
            Theme::Snapshots => plan.for_snapshots(rng),
        }
        plan
    }

    fn add_faults(&mut self, rng: &mut Rng) {
        match rng.below(10) {
            0 => self.loses_one_in = rng.pick(&[4, 10, 30]),
            1 => self.doubles_one_in = rng.pick(&[5, 20]),
            2 => self.reorders_one_in = rng.pick(&[1, 2, 5, 20]),
            3 | 4 => self.late = Some(rng.pick(&Kind::ALL)),
            5 | 6 => self.cuts = rng.pick(&[1, 2, 6]),
            7 => self.crashes = rng.pick(&[1, 3, 8]),
            8 => self.pauses = rng.pick(&[1, 4]),
            _ => {
                self.stalls = rng.pick(&[0, 3]);
                self.fails_one_in = rng.pick(&[0, 100]);
            }
        }
    }

    fn for_leases(&mut self, rng: &mut Rng) {
        let late = [Kind::Request, Kind::Campaign, Kind::Heartbeat, Kind::HeartbeatReply];
        (self.leases, self.late) = (true, Some(rng.pick(&late)));
        self.changes = 0;
        self.transfers = rng.pick(&[0, 1, 3]);
        (self.proposals, self.reads) = (rng.pick(&[1, 10]), 30);
        // An election must take less time than the error of a lease.
        (self.initial_voters, self.stores, self.deliveries, self.disk_one_in) = (3, 3, 60, 1);
        (self.priorities, self.drift_ppm) = (false, rng.pick(&[0, 200_000]));
        (self.cuts, self.crashes) = (rng.pick(&[4, 8]), rng.pick(&[0, 0, 2]));
        self.cuts_leaders = true;
        self.scheduled_faults_one_in = rng.pick(&[0, 1, 4]);
    }

    fn for_changes(&mut self, rng: &mut Rng) {
        (self.initial_voters, self.stores) = (3, 6);
        (self.changes, self.proposals) = (40, rng.pick(&[10, 40]));
        self.scheduled_faults_one_in = rng.pick(&[1, 2]);
        self.cuts = rng.pick(&[2, 6]);
        (self.disk_one_in, self.transfers) = (rng.pick(&[1, 2]), 0);
    }

    fn for_tails(&mut self, rng: &mut Rng) {
        (self.initial_voters, self.stores) = rng.pick(&[(3, 3), (5, 5)]);
        (self.changes, self.transfers) = (0, 0);
        (self.proposals, self.bursts_one_in) = (40, 8);
        self.uncommitted_bytes_max = LONG_TAIL_BYTES;
        self.append_bytes_max = rng.pick(&[1, 300]);
        self.inflight_appends_max = rng.pick(&[1, 3]);
        self.scheduled_faults_one_in = 1;
        self.late = rng.pick(&[None, Some(Kind::Append), Some(Kind::Appended)]);
        (self.cuts, self.crashes) = (rng.pick(&[1, 3]), rng.pick(&[0, 4]));
    }

    fn for_snapshots(&mut self, rng: &mut Rng) {
        (self.compactions, self.proposals, self.bursts_one_in) = (8, 30, 10);
        self.late = rng.pick(&[None, Some(Kind::Snapshot), Some(Kind::Commit)]);
        self.uncommitted_bytes_max = LONG_TAIL_BYTES;
        (self.cuts, self.crashes) = (rng.pick(&[1, 3]), rng.pick(&[0, 2, 6]));
        self.scheduled_faults_one_in = rng.pick(&[0, 1]);
    }

    /// Everything works, and everything that operators do goes on.
    pub(crate) fn heal(&mut self) {
        (self.loses_one_in, self.doubles_one_in, self.reorders_one_in) = (0, 0, 0);
        (self.late, self.cuts, self.crashes, self.pauses) = (None, 0, 0, 0);
        (self.disk_one_in, self.fails_one_in, self.stalls) = (1, 0, 0);
        (self.unreadable_one_in, self.scheduled_faults_one_in, self.bursts_one_in) = (0, 0, 0);
    }

    /// Nobody asks for anything.
    pub(crate) fn stop_requests(&mut self) {
        (self.proposals, self.changes, self.transfers) = (0, 0, 0);
        (self.compactions, self.reads) = (0, 0);
    }
}
