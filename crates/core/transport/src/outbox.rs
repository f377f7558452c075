//! The bounded send queue of one peer. Frames that do not fit are dropped.
//!
//! Groups take turns, so that the heartbeats of one do not wait behind the large entries of another. The frames of
//! a group keep their order.

use crate::Frame;
use crate::limits::{
    OUTBOX_BYTES_MAX, OUTBOX_FRAMES_MAX, OUTBOX_KEPT_FRAMES_MAX, OUTBOX_KEPT_GROUPS_MAX,
    OUTBOX_SHARE_BYTES, OUTBOX_TURN_BYTES, WRITE_BYTES_TARGET,
};
use crate::writer::SharedWriter;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, VecDeque};
use synod_consensus::GroupId;
use tokio::sync::Notify;

/// The result of queueing a frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PushResult {
    /// The frame is queued.
    Queued,
    /// The frame was dropped because the queue is full.
    Full,
    /// The frame was dropped because there is no connection.
    Closed,
}

/// The send queue of one peer. It accepts frames only while a connection exists: frames for a
/// broken connection would be stale by the time of the next one.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    waiting: Mutex<Waiting>,
    ready: Notify,
}

#[derive(Debug, Default)]
struct Waiting {
    /// `None` without a connection.
    writer: Option<SharedWriter>,
    /// The frames of each group. An empty queue may stay, so that the next heartbeat allocates nothing.
    groups: BTreeMap<GroupId, GroupFrames>,
    /// The groups that have frames, in the order of their turns.
    turns: VecDeque<GroupId>,
    frames: usize,
    bytes: usize,
}

#[derive(Debug, Default)]
struct GroupFrames {
    frames: VecDeque<Frame>,
    bytes: usize,
}

impl Outbox {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock()
    }

    /// Clears the queue and starts to accept frames.
    pub(crate) fn open(&self, writer: SharedWriter) {
        *self.lock() = Waiting { writer: Some(writer), ..Waiting::default() };
    }

    /// Clears the queue and rejects further frames.
    pub(crate) fn close(&self) {
        *self.lock() = Waiting::default();
    }

    /// Queues a frame if there is room. It leaves after [`Outbox::wake_writer`] or [`Outbox::write_now`].
    pub(crate) fn push(&self, frame: Frame) -> PushResult {
        let mut waiting = self.lock();
        if waiting.writer.is_none() {
            return PushResult::Closed;
        }
        if !waiting.has_space(&frame) {
            return PushResult::Full;
        }
        waiting.add(frame);
        PushResult::Queued
    }

    /// Has the connection's task write the queued frames.
    pub(crate) fn wake_writer(&self) {
        self.ready.notify_one();
    }

    /// Writes queued frames on this thread, without waiting. The connection's task gets what is left.
    pub(crate) fn write_now(&self) {
        let Some(writer) = self.lock().writer.clone() else { return };
        let is_written = writer.try_lock().is_ok_and(|mut writer| {
            self.drain_into(&mut writer.unwritten);
            writer.try_write()
        });
        if !is_written || self.lock().frames > 0 {
            self.wake_writer();
        }
    }

    /// Waits until a frame may have been queued. Supports one waiting task.
    pub(crate) async fn ready(&self) {
        self.ready.notified().await;
    }

    /// Encodes queued frames and appends them to `out`, about [`WRITE_BYTES_TARGET`] bytes per
    /// call. Returns whether any frame was appended.
    pub(crate) fn drain_into(&self, out: &mut Vec<u8>) -> bool {
        let batch = self.take_batch();
        batch.iter().for_each(|frame| frame.encode_into(out));
        !batch.is_empty()
    }

    /// Removes a batch of frames. They are encoded outside the lock, so that senders do not wait.
    fn take_batch(&self) -> Vec<Frame> {
        let mut waiting = self.lock();
        let mut batch = Vec::new();
        let mut bytes = 0;
        while bytes < WRITE_BYTES_TARGET {
            let Some(group) = waiting.turns.pop_front() else { break };
            bytes += waiting.take_turn(group, &mut batch);
        }
        if waiting.turns.is_empty() {
            assert_eq!((waiting.frames, waiting.bytes), (0, 0), "every queued frame gets a turn");
        }
        batch
    }
}

impl Waiting {
    /// Whether a frame fits. A group that has little in the queue may always add a little.
    fn has_space(&self, frame: &Frame) -> bool {
        let (frames, bytes) = (self.frames + 1, self.bytes + frame.wire_bytes());
        if frames <= OUTBOX_FRAMES_MAX && bytes <= OUTBOX_BYTES_MAX {
            return true;
        }
        let own = self.groups.get(&frame.group).map_or(0, |group| group.bytes);
        own + frame.wire_bytes() <= OUTBOX_SHARE_BYTES
    }

    fn add(&mut self, frame: Frame) {
        let bytes = frame.wire_bytes();
        self.frames += 1;
        self.bytes += bytes;
        let group = self.groups.entry(frame.group).or_default();
        if group.frames.is_empty() {
            self.turns.push_back(frame.group);
        }
        group.bytes += bytes;
        group.frames.push_back(frame);
    }

    /// Moves the next frames of a group to `batch`, and returns their size.
    fn take_turn(&mut self, id: GroupId, batch: &mut Vec<Frame>) -> usize {
        let group = self.groups.get_mut(&id).expect("a group that has a turn is kept");
        assert!(!group.frames.is_empty(), "only a group with frames has a turn");
        let mut taken = 0;
        while taken < OUTBOX_TURN_BYTES
            && let Some(frame) = group.frames.pop_front()
        {
            taken += frame.wire_bytes();
            self.frames -= 1;
            batch.push(frame);
        }
        group.bytes -= taken;
        self.bytes -= taken;
        assert_eq!(
            group.frames.is_empty(),
            group.bytes == 0,
            "a group counts the bytes of its frames"
        );
        if !group.frames.is_empty() {
            self.turns.push_back(id);
        } else if group.frames.capacity() > OUTBOX_KEPT_FRAMES_MAX
            || self.groups.len() > OUTBOX_KEPT_GROUPS_MAX
        {
            self.groups.remove(&id);
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FrameKind;
    use crate::writer::FrameWriter;
    use bytes::Bytes;
    use std::sync::Arc;
    use synod_tls::Stream;

    fn writer() -> SharedWriter {
        let (_, socket) = Stream::pair_in_memory().0.into_split();
        FrameWriter::shared(socket, Arc::default())
    }

    fn frame(bytes: usize) -> Frame {
        Frame::without_group(FrameKind::Group, Bytes::from(vec![7; bytes]))
    }

    #[test]
    fn nothing_is_queued_without_a_connection() {
        let outbox = Outbox::default();
        assert_eq!(outbox.push(frame(1)), PushResult::Closed);
    }

    #[test]
    fn frames_over_either_bound_are_dropped() {
        let outbox = Outbox::default();
        outbox.open(writer());
        for _ in 0..OUTBOX_FRAMES_MAX {
            assert_eq!(outbox.push(frame(0)), PushResult::Queued);
        }
        assert_eq!(outbox.push(frame(0)), PushResult::Full);
        outbox.open(writer());
        let quarter = frame(OUTBOX_BYTES_MAX / 4);
        for _ in 0..3 {
            assert_eq!(outbox.push(quarter.clone()), PushResult::Queued);
        }
        assert_eq!(outbox.push(quarter), PushResult::Full);
        assert_eq!(outbox.push(frame(9)), PushResult::Queued);
    }

    #[test]
    fn many_frames_leave_in_one_write_in_order() {
        let outbox = Outbox::default();
        outbox.open(writer());
        (0..100).for_each(|size| assert_eq!(outbox.push(frame(size)), PushResult::Queued));
        let mut raw = Vec::new();
        assert!(outbox.drain_into(&mut raw));
        assert!(!outbox.drain_into(&mut raw));
        let mut reader = crate::FrameReader::new(1024);
        reader.buffer().extend_from_slice(&raw);
        for size in 0..100 {
            assert_eq!(reader.next_frame(), Ok(Some(frame(size))));
        }
    }

    fn frame_of(group: u64, bytes: usize) -> Frame {
        Frame { group: GroupId(group), ..frame(bytes) }
    }

    #[test]
    fn a_heartbeat_waits_for_no_more_than_a_turn_of_each_other_group() {
        let outbox = Outbox::default();
        outbox.open(writer());
        (0..20).for_each(|_| assert_eq!(outbox.push(frame_of(1, 1 << 20)), PushResult::Queued));
        assert_eq!(outbox.push(frame_of(2, 9)), PushResult::Queued);
        let batches = [outbox.take_batch(), outbox.take_batch()].concat();
        let of_light = batches.iter().position(|frame| frame.group == GroupId(2));
        assert_eq!(of_light, Some(1), "{} frames", batches.len());
    }

    #[test]
    fn a_group_that_fills_the_queue_leaves_a_little_space_for_the_others() {
        let outbox = Outbox::default();
        outbox.open(writer());
        while outbox.push(frame_of(1, OUTBOX_SHARE_BYTES)) == PushResult::Queued {}
        let half = frame_of(2, OUTBOX_SHARE_BYTES / 2);
        assert_eq!(outbox.push(half.clone()), PushResult::Queued);
        assert_eq!(outbox.push(half), PushResult::Full);
    }

    #[test]
    fn frames_that_leave_make_space_for_others() {
        let outbox = Outbox::default();
        outbox.open(writer());
        let quarter = frame(OUTBOX_BYTES_MAX / 4);
        for _ in 0..5 {
            assert_eq!(outbox.push(quarter.clone()), PushResult::Queued);
            assert_eq!(outbox.take_batch().len(), 1);
        }
    }
}
