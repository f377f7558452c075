//! What a server sends to a client that watches a znode.

use super::field::{Field, Malformed, Text};
use super::response::ResponseHead;
use bytes::{Bytes, BytesMut};

/// The connection is open, which is the only state that events report.
const CONNECTED: i32 = 3;

/// What happened to a znode.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum EventKind {
    /// It was created.
    Created,
    /// It was deleted.
    Deleted,
    /// Its data was written.
    DataChanged,
    /// It got a child, or lost one.
    ChildrenChanged,
}

/// A frame that answers no request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Event {
    /// What happened.
    pub kind: EventKind,
    /// To which znode.
    pub path: Text,
}

impl Event {
    /// The head of the frame, for a change at `zxid`.
    #[must_use]
    pub fn head(zxid: i64) -> ResponseHead {
        ResponseHead { xid: -1, zxid, error: 0 }
    }
}

impl Field for Event {
    fn read(input: &mut Bytes) -> Result<Self, Malformed> {
        let kind = match i32::read(input)? {
            1 => EventKind::Created,
            2 => EventKind::Deleted,
            3 => EventKind::DataChanged,
            4 => EventKind::ChildrenChanged,
            _ => return Err(Malformed),
        };
        i32::read(input)?;
        Ok(Self { kind, path: Text::read(input)? })
    }

    fn write(&self, out: &mut BytesMut) {
        let kind = match self.kind {
            EventKind::Created => 1,
            EventKind::Deleted => 2,
            EventKind::DataChanged => 3,
            EventKind::ChildrenChanged => 4,
        };
        kind.write(out);
        CONNECTED.write(out);
        self.path.write(out);
    }
}
