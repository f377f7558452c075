//! A snapshot that is being sent. It reads each chunk while the receiver writes the one before.

use crate::limits::SNAPSHOT_CHUNK_BYTES;
use bytes::Bytes;
use std::sync::Arc;
use synod_storage::{StateError, StatePart, StateView};

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct SnapshotSource {
    state: Arc<dyn StateView>,
    /// The request for the chunk that follows the last one, if any.
    expected: Option<Bytes>,
    /// Whether the last request was the expected one. A receiver that has some of the batches asks for other chunks.
    was_expected: bool,
    /// The response to the expected request.
    ahead: Option<StatePart>,
    /// The last request and its response. A receiver repeats a request whose chunk takes long to read.
    last: Option<(Bytes, StatePart)>,
}

impl SnapshotSource {
    pub(crate) fn new(state: Arc<dyn StateView>) -> Self {
        Self { state, expected: Some(Bytes::new()), was_expected: false, ahead: None, last: None }
    }

    /// The chunk that a request asks for. The first request is empty.
    pub(crate) fn chunk(&mut self, request: &Bytes) -> Result<StatePart, StateError> {
        if let Some((_, part)) = self.last.as_ref().filter(|(last, _)| last == request) {
            return Ok(part.clone());
        }
        self.was_expected = self.expected.as_ref() == Some(request);
        let ahead = self.ahead.take().filter(|_| self.was_expected);
        let part = ahead.map_or_else(|| self.read(request), Ok)?;
        self.expected.clone_from(&part.resume_after);
        self.last = Some((request.clone(), part.clone()));
        Ok(part)
    }

    /// Reads the chunk that the receiver is likely to ask for next. An error is left to that request.
    pub(crate) fn read_ahead(&mut self) {
        if self.ahead.is_some() {
            return;
        }
        let next = self.expected.as_ref().filter(|_| self.was_expected);
        self.ahead = next.and_then(|request| self.read(request).ok());
    }

    fn read(&self, request: &Bytes) -> Result<StatePart, StateError> {
        self.state.part(Some(request).filter(|it| !it.is_empty()), SNAPSHOT_CHUNK_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use parking_lot::Mutex;
    use synod_consensus::LogIndex;

    /// The chunk after `n` bytes has `n + 1`. Remembers the lengths of the chunks that were read.
    #[derive(Debug, Default)]
    struct Growing(Mutex<Vec<usize>>);

    impl StateView for Growing {
        fn applied(&self) -> LogIndex {
            LogIndex::ZERO
        }

        fn part(&self, after: Option<&Bytes>, _: usize) -> Result<StatePart, StateError> {
            let bytes = Bytes::from(vec![0; after.map_or(0, Bytes::len) + 1]);
            self.0.lock().push(bytes.len());
            Ok(StatePart { resume_after: Some(bytes.clone()), bytes })
        }
    }

    #[test]
    fn it_reads_ahead_only_for_a_receiver_that_asks_in_order_and_reads_no_chunk_twice() {
        let state = Arc::new(Growing::default());
        let mut source = SnapshotSource::new(state.clone());
        for after in [0, 1, 1, 5, 9, 10] {
            assert_eq!(source.chunk(&vec![0; after].into()).unwrap().bytes.len(), after + 1);
            source.read_ahead();
        }
        assert_eq!(*state.0.lock(), [1, 2, 3, 6, 10, 11, 12]);
    }
}
