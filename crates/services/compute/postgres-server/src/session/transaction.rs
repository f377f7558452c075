//! Transaction blocks. Nothing is written, so they only scope settings and portals, and refuse statements after an error.

use pgwire::messages::response::TransactionStatus;

use crate::error::{Error, Result};
use crate::limits::{NESTED_MAX, SETTING_BYTES_MAX};
use crate::settings::Settings;
use crate::statement::Statement;

#[derive(Clone)]
struct State {
    current: Settings,
    /// Without the effects of `SET LOCAL`.
    lasting: Settings,
}

pub(super) struct Transaction {
    at_login: Settings,
    state: State,
    /// The first one is the start of the block.
    savepoints: Vec<(String, State)>,
    has_failed: bool,
}

impl Transaction {
    pub(super) fn new(at_login: Settings) -> Self {
        Self {
            state: State { current: at_login.clone(), lasting: at_login.clone() },
            at_login,
            savepoints: Vec::new(),
            has_failed: false,
        }
    }

    pub(super) fn settings(&self) -> &Settings {
        &self.state.current
    }

    pub(super) fn is_open(&self) -> bool {
        !self.savepoints.is_empty()
    }

    pub(super) fn status(&self) -> TransactionStatus {
        match (self.is_open(), self.has_failed) {
            (false, _) => TransactionStatus::Idle,
            (true, false) => TransactionStatus::Transaction,
            (true, true) => TransactionStatus::Error,
        }
    }

    pub(super) fn fail(&mut self) {
        self.has_failed = self.is_open();
    }

    pub(super) fn admit(&self, statement: &Statement) -> Result<()> {
        if self.has_failed
            && !matches!(
                statement,
                Statement::Commit
                    | Statement::Rollback
                    | Statement::RollbackTo(_)
                    | Statement::Empty
            )
        {
            return Err(Error::new(
                "25P02",
                "current transaction is aborted, commands ignored until end of transaction block",
            ));
        }
        Ok(())
    }

    pub(super) fn begin(&mut self) {
        if !self.is_open() {
            self.savepoints.push((String::new(), self.state.clone()));
        }
    }

    /// Returns the tag of what has happened.
    pub(super) fn end(&mut self, wants_commit: bool) -> &'static str {
        let commits = !std::mem::take(&mut self.has_failed) && wants_commit;
        if let Some((_, before)) = self.savepoints.drain(..).next().filter(|_| !commits) {
            self.state = before;
        }
        self.state.current = self.state.lasting.clone();
        if commits { "COMMIT" } else { "ROLLBACK" }
    }

    pub(super) fn require_block(&self, what: &str) -> Result<()> {
        if self.is_open() {
            Ok(())
        } else {
            Err(Error::new("25P01", format!("{what} can only be used in transaction blocks")))
        }
    }

    pub(super) fn save(&mut self, name: &str) -> Result<()> {
        self.require_block("SAVEPOINT")?;
        if self.savepoints.len() > NESTED_MAX || name.len() > SETTING_BYTES_MAX {
            return Err(Error::new(
                "54000",
                format!(
                    "a transaction has at most {NESTED_MAX} savepoints, with names of {SETTING_BYTES_MAX} bytes"
                ),
            ));
        }
        self.savepoints.push((name.to_owned(), self.state.clone()));
        Ok(())
    }

    /// Releases a savepoint, or returns to it.
    pub(super) fn unwind(&mut self, name: &str, returns: bool) -> Result<()> {
        let at = self.savepoints.iter().rposition(|it| it.0 == name).filter(|it| *it > 0);
        let at = at.ok_or_else(|| {
            Error::new("3B001", format!("savepoint \"{name:.60}\" does not exist"))
        })?;
        if returns {
            (self.state, self.has_failed) = (self.savepoints[at].1.clone(), false);
        }
        self.savepoints.truncate(at + usize::from(returns));
        Ok(())
    }

    pub(super) fn set(&mut self, name: &str, value: Option<&str>, is_local: bool) -> Result<()> {
        let value = value.unwrap_or(self.at_login.get(name)?.1);
        if !is_local {
            self.state.lasting.set(name, value)?;
        }
        if is_local && !self.is_open() { Ok(()) } else { self.state.current.set(name, value) }
    }

    pub(super) fn configure_engine(&mut self, statements: Vec<String>) {
        (self.state.current.of_engine, self.state.lasting.of_engine) =
            (statements.clone(), statements);
    }

    pub(super) fn reset(&mut self) {
        self.state = State { current: self.at_login.clone(), lasting: self.at_login.clone() };
    }
}
