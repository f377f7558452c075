//! Transaction blocks. They scope settings, portals and changes of views, and refuse statements after an error.
//!
//! Outside of a block, the changes of one simple query, or those up to a Sync, are a transaction.

use pgwire::messages::response::TransactionStatus;
use synod_compute::wire::SqlTransaction;
use synod_memory::Reservation;

use crate::error::{Error, Result};
use crate::limits::{NESTED_MAX, SETTING_BYTES_MAX};
use crate::settings::{READ_ONLY_BY_DEFAULT, READ_ONLY_NOW, Settings};
use crate::statement::Statement;

#[derive(Clone)]
struct State {
    current: Settings,
    /// Without the effects of `SET LOCAL`.
    lasting: Settings,
}

struct Savepoint {
    name: String,
    state: State,
    /// The number of changes before it.
    changes: usize,
}

struct Change {
    text: String,
    _memory: Reservation,
}

pub(super) struct Transaction {
    at_login: Settings,
    state: State,
    /// The statements that have changed views. The leader stores them at the commit.
    changes: Vec<Change>,
    /// The first one is the start of the block.
    savepoints: Vec<Savepoint>,
    has_failed: bool,
}

impl Transaction {
    pub(super) fn new(at_login: Settings) -> Self {
        Self {
            state: State { current: at_login.clone(), lasting: at_login.clone() },
            at_login,
            changes: Vec::new(),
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
        if !self.is_open() {
            self.changes.clear();
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    pub(super) fn changes(&self) -> SqlTransaction {
        SqlTransaction {
            statements: self.changes.iter().map(|change| change.text.clone()).collect(),
        }
    }

    pub(super) fn add_change(&mut self, text: String, memory: Reservation) {
        self.changes.push(Change { text, _memory: memory });
    }

    pub(super) fn clear_changes(&mut self) {
        self.changes.clear();
    }

    fn push_savepoint(&mut self, name: &str) {
        let savepoint = Savepoint {
            name: name.to_owned(),
            state: self.state.clone(),
            changes: self.changes.len(),
        };
        self.savepoints.push(savepoint);
    }

    pub(super) fn set_read_only(
        &mut self,
        is_read_only: Option<bool>,
        is_default: bool,
    ) -> Result<()> {
        let Some(is_read_only) = is_read_only else { return Ok(()) };
        let name = if is_default { READ_ONLY_BY_DEFAULT } else { READ_ONLY_NOW };
        self.set(name, Some(if is_read_only { "on" } else { "off" }), !is_default)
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
            self.push_savepoint("");
        }
    }

    /// Returns the tag of what has happened.
    pub(super) fn end(&mut self, wants_commit: bool) -> &'static str {
        let commits = !std::mem::take(&mut self.has_failed) && wants_commit;
        if let Some(start) = self.savepoints.drain(..).next().filter(|_| !commits) {
            self.state = start.state;
        }
        self.changes.clear();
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
        self.push_savepoint(name);
        Ok(())
    }

    /// Releases a savepoint, or returns to it.
    pub(super) fn unwind(&mut self, name: &str, returns: bool) -> Result<()> {
        let at = self
            .savepoints
            .iter()
            .rposition(|savepoint| savepoint.name == name)
            .filter(|it| *it > 0);
        let at = at.ok_or_else(|| {
            Error::new("3B001", format!("savepoint \"{name:.60}\" does not exist"))
        })?;
        if returns {
            self.state = self.savepoints[at].state.clone();
            self.changes.truncate(self.savepoints[at].changes);
            self.has_failed = false;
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
