//! How far a transaction has come.

/// The state of a transaction, with dtm's names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Status {
    /// It waits for its client's decision.
    Prepared,
    /// Its steps are being completed.
    Submitted,
    /// Its steps are being undone.
    Aborting,
    /// All steps were completed.
    Succeed,
    /// It was undone, dropped, or stopped by an operator.
    Failed,
}

impl Status {
    /// All of them, in the order of their stored numbers.
    pub const ALL: [Self; 5] =
        [Self::Prepared, Self::Submitted, Self::Aborting, Self::Succeed, Self::Failed];

    /// Its name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Prepared => "prepared",
            Self::Submitted => "submitted",
            Self::Aborting => "aborting",
            Self::Succeed => "succeed",
            Self::Failed => "failed",
        }
    }

    /// Whether it will never change again.
    #[must_use]
    pub const fn is_finished(self) -> bool {
        matches!(self, Self::Succeed | Self::Failed)
    }
}

/// The state of one direction of a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum StepState {
    /// No call is planned.
    #[default]
    Unneeded,
    /// A call is planned, or has had no result.
    Pending,
    /// The service has done it.
    Succeed,
    /// The service has refused it.
    Failed,
}

impl StepState {
    pub(crate) const ALL: [Self; 4] = [Self::Unneeded, Self::Pending, Self::Succeed, Self::Failed];

    /// Its name. dtm calls everything without a result `prepared`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unneeded | Self::Pending => "prepared",
            Self::Succeed => "succeed",
            Self::Failed => "failed",
        }
    }
}

/// The calls of one URL that have had no result.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Attempts {
    /// How many there were.
    pub count: u32,
    /// When the first one became due.
    pub since_ms: u64,
    /// When the next one is due.
    pub next_ms: u64,
    /// Whether the last response was "not yet".
    pub is_ongoing: bool,
    /// What became of the last one.
    pub error: String,
}

/// How far a step has come.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StepProgress {
    /// Its action, confirmation or commit.
    pub forward: StepState,
    /// Its compensation, cancellation or rollback.
    pub backward: StepState,
    /// Of the direction in which the transaction goes.
    pub attempts: Option<Attempts>,
}

/// How far a transaction has come.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Progress {
    /// Its state.
    pub status: Status,
    /// When it last got another status or a result.
    pub changed_ms: u64,
    /// Why it aborts or has failed.
    pub reason: String,
    /// Of asking the sender of a prepared message.
    pub query: Option<Attempts>,
    /// One for each step.
    pub steps: Vec<StepProgress>,
}
