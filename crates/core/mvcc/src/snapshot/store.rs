//! A key space as its host transfers and removes it.

use super::{Dropped, Exported, ImportError, Importer, Removal};
use crate::partitions::PartRequest;
use crate::{Fatal, KeySpaceFault, Reader};
use bytes::Bytes;
use std::sync::Arc;
use synod_consensus::{GroupId, LogIndex};
use synod_storage::{
    Engine, EngineError, Generation, StateError, StatePart, StateStore, StateView, StateWriter,
};

/// Where a group's key space is.
#[derive(Clone, Debug)]
pub struct KeySpaceStore {
    engine: Arc<dyn Engine>,
    group: GroupId,
    injected_fault: Option<KeySpaceFault>,
}

impl KeySpaceStore {
    /// The key spaces of a group in `engine`.
    #[must_use]
    pub fn new(engine: Arc<dyn Engine>, group: GroupId) -> Self {
        Self { engine, group, injected_fault: None }
    }

    /// Sets the injected fault; for the simulator.
    #[must_use]
    pub fn with_fault(self, fault: Option<KeySpaceFault>) -> Self {
        Self { injected_fault: fault, ..self }
    }
}

impl StateStore for KeySpaceStore {
    fn write(&self, generation: Generation) -> Result<Box<dyn StateWriter>, StateError> {
        let importer = Importer::new(Arc::clone(&self.engine), self.group, generation)?;
        Ok(Box::new(importer.with_fault(self.injected_fault)))
    }

    fn remove(
        &self,
        generation: Generation,
        records_max: usize,
        between: &mut dyn FnMut() -> Result<(), EngineError>,
    ) -> Result<(), StateError> {
        let mut removal = Removal::new(self.group, generation);
        while removal.step(&*self.engine, records_max)? == Dropped::More {
            between()?;
        }
        Ok(())
    }
}

impl StateWriter for Importer {
    fn add(&mut self, part: Bytes) -> Result<(), StateError> {
        Ok(self.add_chunk(part)?)
    }

    fn next_request(&self) -> Option<Bytes> {
        self.request()
    }

    fn finish(self: Box<Self>) -> Result<LogIndex, StateError> {
        Ok(Self::finish(*self)?)
    }
}

impl StateView for Reader {
    fn applied(&self) -> LogIndex {
        Self::applied(self)
    }

    fn part(&self, after: Option<&Bytes>, bytes_max: usize) -> Result<StatePart, StateError> {
        // A damaged request is answered with the first chunk, which the receiver refuses.
        let request = PartRequest::decode(after.cloned().unwrap_or_default()).unwrap_or_default();
        let Exported { bytes, resume_after } = self.export(&request, bytes_max)?;
        Ok(StatePart { bytes, resume_after })
    }
}

impl From<Fatal> for StateError {
    fn from(fatal: Fatal) -> Self {
        Self::Fatal(fatal.to_string())
    }
}

impl From<ImportError> for StateError {
    fn from(error: ImportError) -> Self {
        match error {
            ImportError::Fatal(fatal) => fatal.into(),
            other => Self::Invalid(other.to_string()),
        }
    }
}
