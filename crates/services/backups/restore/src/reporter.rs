//! What a restore tells the operator while it runs.

/// One message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Notice {
    /// Progress, or a choice that the restore has made.
    Note(String),
    /// Something is not restored as it was saved.
    Warning(String),
}

/// Gets the messages, from any thread.
#[derive(Clone, Copy, Debug)]
pub struct Reporter(pub fn(Notice));

impl Reporter {
    pub(crate) fn note(self, text: impl Into<String>) {
        self.0(Notice::Note(text.into()));
    }

    pub(crate) fn warn(self, text: impl Into<String>) {
        self.0(Notice::Warning(text.into()));
    }
}
