//! What the models of two-phase and three-phase commit share.

/// The decision on an attempt.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
#[repr(u8)]
pub enum Fate {
    /// There is none.
    #[default]
    Undecided,
    /// No write takes effect.
    Aborted,
    /// All writes take effect.
    Committed,
}

/// The state of an attempt in a participant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
#[repr(u8)]
pub enum Part {
    /// The prepare has not arrived. It arrives at most once, at any time.
    #[default]
    Waiting,
    /// The group has intents.
    Prepared,
    /// The prepare was refused, or the intents were dropped.
    Aborted,
    /// The intents have become a revision.
    Committed,
}

impl Part {
    /// The state after the intents, if there are any, have followed a decision.
    #[must_use]
    pub fn resolved(self, fate: Fate) -> Self {
        match (self, fate) {
            (Self::Prepared, Fate::Committed) => Self::Committed,
            (Self::Prepared, Fate::Aborted) => Self::Aborted,
            _ => self,
        }
    }

    /// Whether this state rules out that the attempt has that fate.
    #[must_use]
    pub fn contradicts(self, fate: Fate) -> bool {
        match fate {
            Fate::Undecided => false,
            Fate::Aborted => self == Self::Committed,
            Fate::Committed => matches!(self, Self::Waiting | Self::Aborted),
        }
    }
}
