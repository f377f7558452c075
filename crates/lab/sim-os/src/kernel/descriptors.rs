//! File descriptors. All processes share one table, so a test may use an object of a node from its own thread.

use super::files::OpenFileId;
use super::network::SocketId;
use super::{MachineId, ProcessId, Result};

/// No real descriptor is that high, so a call that is not simulated fails with `EBADF`.
pub(crate) const FIRST_DESCRIPTOR: i32 = 1000;

/// What a descriptor refers to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Object {
    Socket(SocketId),
    File(MachineId, OpenFileId),
    Epoll(u64),
    /// An `eventfd`.
    Counter(u64),
    /// Takes all writes, and is never readable.
    Inert,
}

pub(crate) struct Descriptor {
    pub(crate) object: Object,
    pub(crate) is_nonblocking: bool,
    /// `None` if it outlives every process.
    owner: Option<ProcessId>,
}

#[derive(Default)]
pub(crate) struct Descriptors {
    table: Vec<Option<Descriptor>>,
}

impl Descriptors {
    /// Returns the lowest free number.
    pub(crate) fn add(
        &mut self,
        owner: Option<ProcessId>,
        object: Object,
        is_nonblocking: bool,
    ) -> i32 {
        let free = self.table.iter().position(Option::is_none).unwrap_or_else(|| {
            self.table.push(None);
            self.table.len() - 1
        });
        self.table[free] = Some(Descriptor { object, is_nonblocking, owner });
        FIRST_DESCRIPTOR + free as i32
    }

    fn slot(&mut self, descriptor: i32) -> Option<&mut Option<Descriptor>> {
        self.table.get_mut(usize::try_from(descriptor - FIRST_DESCRIPTOR).ok()?)
    }

    pub(crate) fn get(&mut self, descriptor: i32) -> Result<&mut Descriptor> {
        self.slot(descriptor).and_then(Option::as_mut).ok_or(libc::EBADF)
    }

    /// Returns its object if no other descriptor refers to that.
    pub(crate) fn remove(&mut self, descriptor: i32) -> Result<Option<Object>> {
        let removed = self.slot(descriptor).and_then(Option::take).ok_or(libc::EBADF)?;
        Ok(Some(removed.object).filter(|object| self.is_unused(*object)))
    }

    /// Returns the objects that are unused now. The numbers stay taken, since a test may still hold them.
    pub(crate) fn remove_all_of(&mut self, process: ProcessId) -> Vec<Object> {
        let mut objects = Vec::new();
        for descriptor in self.table.iter_mut().flatten() {
            if descriptor.owner == Some(process) {
                descriptor.owner = None;
                objects.push(std::mem::replace(&mut descriptor.object, Object::Inert));
            }
        }
        objects.sort_unstable();
        objects.dedup();
        objects.retain(|object| self.is_unused(*object));
        objects
    }

    fn is_unused(&self, object: Object) -> bool {
        self.table.iter().flatten().all(|descriptor| descriptor.object != object)
    }
}
