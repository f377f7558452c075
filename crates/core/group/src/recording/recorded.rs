//! A group that optionally records all calls on it.

use super::{Fingerprint, InitialState, Step};
use crate::{Committed, Consensus, Group, GroupEffects, Input};
use synod_consensus::{Config, Instant, Replica, Restored};

/// Number of results between two fingerprints: small enough to locate where a replay diverges,
/// large enough to cost nothing.
const STEPS_PER_EXPECT: u32 = 256;

/// A [`Group`] with an optional recorder. All calls on the group go through it.
#[derive(Debug)]
pub struct RecordedGroup<C = Replica> {
    group: Group<C>,
    recorder: Option<Recorder>,
}

#[derive(Debug)]
struct Recorder {
    written: Vec<u8>,
    fingerprint: Fingerprint,
    since_expect: u32,
}

impl RecordedGroup {
    /// Starts a group, and records it if `record` is true.
    #[must_use]
    pub fn begin(initial: &InitialState, record: bool) -> Self {
        Self::begin_with(initial, record, Replica::new)
    }
}

impl<C: Consensus> RecordedGroup<C> {
    /// Like [`RecordedGroup::begin`], with a consensus implementation that `start` creates.
    pub fn begin_with(
        initial: &InitialState,
        record: bool,
        start: impl FnOnce(Config, Restored, Instant) -> C,
    ) -> Self {
        let recorder = record.then(|| Recorder {
            written: initial.encode().to_vec(),
            fingerprint: Fingerprint::default(),
            since_expect: 0,
        });
        Self { group: initial.begin_with(start), recorder }
    }

    /// Returns the group, for inspection.
    #[must_use]
    pub fn group(&self) -> &Group<C> {
        &self.group
    }

    /// [`Group::handle`].
    pub fn handle(&mut self, now: Instant, input: Input) {
        if let Some(recorder) = &mut self.recorder {
            recorder.write(&Step::Handle(now, input.clone()));
        }
        self.group.handle(now, input);
    }

    /// [`Group::take_effects`].
    ///
    /// # Panics
    /// If `out` is not empty: a recording holds the result of one call.
    pub fn take_effects(&mut self, out: &mut GroupEffects) {
        assert!(out.is_empty(), "`out` must be empty");
        self.group.take_effects(out);
        if let Some(recorder) = &mut self.recorder {
            recorder.record_result(&Step::TakeEffects, out);
        }
    }

    /// [`Group::take_committed`].
    pub fn take_committed(&mut self, bytes_max: usize) -> Vec<Committed> {
        let committed = self.group.take_committed(bytes_max);
        if let Some(recorder) = &mut self.recorder {
            recorder.record_result(&Step::TakeCommitted(bytes_max as u64), &committed);
        }
        committed
    }

    /// Takes what was recorded since the last call; empty if the group is not recorded.
    pub fn take_recording(&mut self) -> Vec<u8> {
        self.recorder.as_mut().map(|it| std::mem::take(&mut it.written)).unwrap_or_default()
    }

    /// Ends the recording with a last fingerprint, and returns the rest of it.
    pub fn end_recording(&mut self) -> Vec<u8> {
        let Some(mut recorder) = self.recorder.take() else { return Vec::new() };
        recorder.expect();
        recorder.written
    }
}

impl Recorder {
    fn write(&mut self, step: &Step) {
        self.written.extend_from_slice(&step.encode());
    }

    fn record_result(&mut self, step: &Step, given: &impl std::fmt::Debug) {
        self.write(step);
        self.fingerprint = self.fingerprint.with(given);
        self.since_expect += 1;
        if self.since_expect >= STEPS_PER_EXPECT {
            self.expect();
        }
    }

    fn expect(&mut self) {
        self.since_expect = 0;
        let fingerprint = self.fingerprint;
        self.write(&Step::Expect(fingerprint));
    }
}
