//! Changes views. The leader checks each statement, the connection keeps it, and the commit has the leader store them all.

use synod_compute::wire::PostgresStatement;

use super::Session;
use crate::answer::Answer;
use crate::error::{Error, Result};
use crate::socket::reserve;
use crate::statement::Query;

impl Session<'_> {
    /// Adds a statement to the transaction.
    pub(super) async fn define(&mut self, query: &Query, tag: &str) -> Result<()> {
        if self.transaction.settings().is_read_only() {
            let text = format!("cannot execute {tag} in a read-only transaction");
            return Err(Error::new("25006", text));
        }
        let known = self.transaction.changes().statements.len();
        let answer = self.send_definition(query).await?;
        for text in
            answer.session.transaction.unwrap_or_default().statements.into_iter().skip(known)
        {
            let memory = reserve(&self.client.socket.memory, text.len()).await?;
            self.transaction.add_change(text, memory);
        }
        Ok(())
    }

    /// Ends the block, also if its changes cannot be stored. Returns the tag of what has happened.
    pub(super) async fn commit(&mut self) -> Result<&'static str> {
        let stored =
            if self.transaction.has_failed() { Ok(()) } else { self.store_changes().await };
        let tag = self.end_transaction(stored.is_ok());
        stored.map(|()| tag)
    }

    /// Commits the changes that were made outside of a block.
    pub(super) async fn commit_implicitly(&mut self) -> Result<()> {
        if self.transaction.is_open() { Ok(()) } else { self.store_changes().await }
    }

    pub(super) fn end_transaction(&mut self, wants_commit: bool) -> &'static str {
        self.portals.retain(|_, portal| portal.is_held);
        self.transaction.end(wants_commit)
    }

    async fn store_changes(&mut self) -> Result<()> {
        if !self.transaction.has_changes() {
            return Ok(());
        }
        // As in PostgreSQL, the timeout of statements does not end a commit.
        self.client.deadline = None;
        let commit = Query { text: "COMMIT".to_owned(), position: 0, parameters: 0 };
        let stored = self.send_definition(&commit).await;
        self.transaction.clear_changes();
        stored.map(drop).map_err(Error::of_commit)
    }

    async fn send_definition(&mut self, query: &Query) -> Result<Answer> {
        let statement = PostgresStatement { defines: true, ..PostgresStatement::default() };
        let mut answer = self.send_statement(query, statement).await?;
        answer.rows(self.client, 1).await?;
        Ok(answer)
    }
}
