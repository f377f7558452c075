//! What the log thread sends and reports, and when, on a simulated disk that counts operations.

use super::*;
use parking_lot::Mutex;
use synod_consensus::{
    Ballot, Entry, EntryKind, HardState, LogIndex, LogReadId, Membership, Origin, SnapshotMeta,
    StoreId,
};
use synod_group::GroupMessage;
use synod_storage::{CrashPolicy, Disk, GroupLog, LogIdentity, LogOptions, SimDisk};

const GROUP: GroupId = GroupId::DEFAULT;

fn open(disk: &SimDisk) -> (Log, BTreeMap<GroupId, GroupLog>) {
    let identity = LogIdentity { store: StoreId(1), seed: 1 };
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    Log::open(disk, "log", LogOptions { preallocated_bytes: 0, ..LogOptions::default() }, identity)
        .unwrap()
}

fn install(group: GroupId) -> Record {
    let membership = Membership::of_voters([StoreId(1)]);
    let meta = SnapshotMeta { index: LogIndex::ZERO, ballot: Ballot::ZERO, membership };
    Record::Install(group, meta, 1)
}

/// A log that knows the group, so that any record may follow.
fn prepared() -> SimDisk {
    let disk = SimDisk::new(7);
    let (mut log, _) = open(&disk);
    log.append(&[install(GROUP)]).unwrap();
    log.sync().unwrap();
    disk
}

fn hard_state(round: u64) -> HardState {
    HardState { promised: Ballot::new(round, StoreId(1)), committed: LogIndex::ZERO }
}

fn write(id: u64, must_sync: bool, respond: bool) -> LogTask {
    let response = Outgoing { to: StoreId(2), message: GroupMessage::SnapshotGone { session: id } };
    let write = LogWrite {
        id: WriteId(id),
        records: vec![Record::HardState(GROUP, hard_state(id))],
        must_sync,
        responses: if respond { vec![response] } else { Vec::new() },
    };
    LogTask::Write { group: GROUP, write, bytes: RECORD_BYTES, queued: Instant::now() }
}

struct World {
    thread: LogThread,
    disk: SimDisk,
    unsynced: Unsynced,
    /// The promise that a crash would leave on the disk when a response left.
    durable_when_sent: Arc<Mutex<Vec<u64>>>,
}

impl World {
    fn new() -> Self {
        let disk = prepared();
        let (log, _) = open(&disk);
        let durable_when_sent = Arc::new(Mutex::new(Vec::new()));
        let (sent, crashing) = (Arc::clone(&durable_when_sent), disk.clone());
        let sender = PeerSender::to_test(move |_, _| sent.lock().push(durable(&crashing)));
        let queue = Arc::new(Queue::default());
        let (inbox, stop_signal) = (Arc::new(Inbox::default()), StopSignal::new());
        let (timings, pacer) = (Arc::default(), Pacer::default());
        let thread = LogThread { log, queue, inbox, sender, stop_signal, timings, pacer };
        Self { thread, disk, unsynced: Unsynced::default(), durable_when_sent }
    }

    fn work(&mut self, tasks: Vec<LogTask>) -> Result<(), LogError> {
        let bytes = tasks.iter().map(LogTask::bytes).sum::<usize>();
        // The weight that the core gave to the queue, which the thread gives back.
        self.thread.queue.push(write(u64::MAX, false, false), bytes);
        self.thread.work(tasks, &mut self.unsynced)
    }

    fn persisted(&self) -> Option<WriteId> {
        self.thread.inbox.take_now().persisted.get(&GROUP).copied()
    }

    fn sent(&self) -> Vec<u64> {
        self.durable_when_sent.lock().clone()
    }
}

/// What a restart would find after the worst power loss, right now.
fn durable(disk: &SimDisk) -> u64 {
    let after = disk.fork();
    after.crash(CrashPolicy::LoseAll);
    open(&after).1[&GROUP].hard_state.promised.round
}

#[test]
fn a_response_leaves_only_once_a_crash_could_not_take_its_write_back() {
    let mut world = World::new();
    world.work(vec![write(1, true, true)]).unwrap();
    world.work(vec![write(2, true, false), write(3, true, true)]).unwrap();
    assert_eq!(world.sent(), [1, 3]);
    assert_eq!(world.persisted(), Some(WriteId(3)));
}

#[test]
fn a_response_forces_a_sync_whatever_its_write_says() {
    let mut world = World::new();
    world.work(vec![write(1, false, true)]).unwrap();
    assert_eq!(world.sent(), [1]);
}

#[test]
fn a_write_that_needs_no_sync_goes_along_with_the_next() {
    let mut world = World::new();
    world.work(vec![write(1, false, false)]).unwrap();
    assert_eq!(world.persisted(), None, "it is not durable");
    assert_eq!(durable(&world.disk), 0);
    world.work(vec![write(2, true, false)]).unwrap();
    assert_eq!(world.persisted(), Some(WriteId(2)));
    assert_eq!(durable(&world.disk), 2);
}

#[test]
fn many_writes_share_one_sync() {
    let mut world = World::new();
    let before = world.disk.operations();
    world.work((1..=50).map(|id| write(id, true, true)).collect()).unwrap();
    assert_eq!(world.disk.operations() - before, 2, "one write, one sync");
    assert_eq!(world.sent(), [50; 50]);
}

#[test]
fn after_a_failed_sync_nothing_is_said_and_the_node_stops_with_the_reason() {
    let world = World::new();
    world.disk.fail_next_sync();
    let (queue, inbox) = (Arc::clone(&world.thread.queue), Arc::clone(&world.thread.inbox));
    let (stop_signal, sent) =
        (world.thread.stop_signal.clone(), Arc::clone(&world.durable_when_sent));
    let task = write(1, true, true);
    let bytes = task.bytes();
    queue.push(task, bytes);
    // It returns by itself: the failure ends the thread, the queue stays open.
    world.thread.run();
    let batch = inbox.take_now();
    assert!(batch.log_failed && batch.persisted.is_empty());
    assert_eq!(*sent.lock(), [0u64; 0]);
    assert!(matches!(stop_signal.reason(), Some(StopReason::Disk(_))));
}

fn entries(indexes: std::ops::RangeInclusive<u64>) -> Vec<Entry> {
    let entry = |index| Entry {
        index: LogIndex(index),
        ballot: Ballot::new(1, StoreId(1)),
        origin: Origin::default(),
        kind: EntryKind::Command,
        payload: vec![index as u8; 100].into(),
    };
    indexes.map(entry).collect()
}

fn write_entries(id: u64, entries: Vec<Entry>) -> LogTask {
    let records = vec![Record::Entries(GROUP, entries)];
    let write = LogWrite { id: WriteId(id), records, must_sync: true, responses: Vec::new() };
    LogTask::Write { group: GROUP, write, bytes: RECORD_BYTES, queued: Instant::now() }
}

fn read(id: u64, from: u64) -> LogTask {
    let (from, upto, bytes_max) = (LogIndex(from), LogIndex(9), usize::MAX);
    LogTask::Read { group: GROUP, read: LogRead { id: LogReadId(id), from, upto, bytes_max } }
}

#[test]
fn a_read_finds_what_was_handed_in_with_it_and_is_answered_once() {
    let mut world = World::new();
    world.work(vec![read(1, 2), write_entries(1, entries(1..=4)), read(2, 7)]).unwrap();
    let answered = world.thread.inbox.take_now().completions;
    let found = Input::LogRead { id: LogReadId(1), entries: Some(entries(2..=4)) };
    let missing = Input::LogRead { id: LogReadId(2), entries: None };
    assert_eq!(answered, [(GROUP, found), (GROUP, missing)]);
}

#[test]
fn a_log_that_cannot_be_read_stops_the_node() {
    let mut world = World::new();
    world.work(vec![write_entries(1, entries(1..=4))]).unwrap();
    let name = format!("log/{}", world.disk.list("log").unwrap().pop().unwrap());
    let last = world.disk.contents(&name).unwrap().len() as u64 - 1;
    world.disk.flip_bit(&name, last, 0).unwrap();
    let error = world.work(vec![read(1, 2)]).unwrap_err();
    assert!(matches!(error, LogError::Corrupt { .. }), "{error}");
}

#[test]
fn a_full_disk_is_told_as_such() {
    let mut world = World::new();
    world.disk.set_capacity_bytes(Some(0));
    let error = world.work(vec![write(1, true, true)]).unwrap_err();
    assert!(matches!(error, LogError::Full { .. }), "{error}");
    assert!(world.sent().is_empty());
}

/// A write of another group with one large entry. Its response has the number of the group and the index.
fn large(group: u64, index: u64) -> LogTask {
    let payload = vec![7; 4 * BULK_BYTES].into();
    let entry = Entry { payload, ..entries(index..=index).remove(0) };
    let (group, session) = (GroupId(group), 10 * group + index);
    let write = LogWrite {
        id: WriteId(index),
        records: vec![Record::Entries(group, vec![entry])],
        must_sync: true,
        responses: vec![Outgoing {
            to: StoreId(2),
            message: GroupMessage::SnapshotGone { session },
        }],
    };
    LogTask::Write { group, bytes: weight_bytes(&write), write, queued: Instant::now() }
}

#[test]
fn small_writes_are_synced_first_and_wait_for_one_turn_of_large_ones_at_most() {
    let mut world = World::new();
    for group in [2, 3] {
        world.thread.log.append(&[install(GroupId(group))]).unwrap();
    }
    let sent = Arc::new(Mutex::new(Vec::new()));
    let (recorded, disk) = (Arc::clone(&sent), world.disk.clone());
    world.thread.sender = PeerSender::to_test(move |_, outgoing| {
        let GroupMessage::SnapshotGone { session } = outgoing.message else { unreachable!() };
        recorded.lock().push((session, disk.operations()));
    });
    let (mut turns, mut last_bulk) = (Turns::default(), GroupId::META);
    for tasks in [vec![large(2, 1), large(3, 1), write(1, true, true)], vec![write(2, true, true)]]
    {
        for task in tasks {
            let (group, bytes) = (task.group(), task.bytes());
            world.thread.queue.push(write(u64::MAX, false, false), bytes);
            turns.add(group, task, bytes);
        }
        world.thread.round(&mut turns, &mut last_bulk, &mut world.unsynced).unwrap();
    }
    let (order, operations): (Vec<_>, Vec<_>) = sent.lock().iter().copied().unzip();
    assert_eq!(order, [1, 21, 2, 31]);
    assert!(operations.is_sorted_by(|one, next| one < next), "each has a sync of its own");
}
