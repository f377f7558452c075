//! Sends the statements of a script or a shell as requests, each of which continues the session of the last.

use super::print::Format;
use super::query;
use crate::job;
use synod_api::synod::transactions::v1::AuthenticateRequest;
use synod_api::synod::transactions::v1::transactions_client::TransactionsClient;
use synod_cli::connection::Cluster;
use synod_cli::key_space_users::KeySpaceUser;
use synod_cli::output::{Format as Output, Report};
use synod_cli::problem::Problem;
use synod_client::Kind;
use synod_compute::sql::{NOT_COMMITTED, requests, split_last, writes};
use synod_compute::wire::{KeySpaceToken, SqlRequest, SqlSession};

pub(super) struct Session<'a> {
    cluster: &'a Cluster,
    pub(super) output: Output,
    format: Format,
    users: Vec<KeySpaceUser>,
    /// The settings, temporary definitions and uncommitted changes so far.
    state: SqlSession,
}

impl<'a> Session<'a> {
    pub(super) fn new(
        cluster: &'a Cluster,
        output: Output,
        is_for_spreadsheet: bool,
        users: Vec<KeySpaceUser>,
    ) -> Result<Self, Problem> {
        let format = Format::of(output, is_for_spreadsheet)?;
        Ok(Self { cluster, output, format, users, state: SqlSession::default() })
    }

    /// Runs statements and prints their rows, until one fails.
    pub(super) async fn run_script(&mut self, script: &str) -> Result<(), Problem> {
        let (texts, mut has_written) = (requests(script), false);
        for (at, text) in texts.iter().enumerate() {
            match self.run(text, at + 1 < texts.len()).await {
                Err(
                    problem @ (Problem::Refused(_) | Problem::Query(_) | Problem::Unavailable(_)),
                ) if has_written => {
                    return Err(Problem::Incomplete(problem.reason().to_owned()));
                }
                outcome => outcome?,
            }
            has_written |= writes(text);
        }
        if self.state.transaction.is_some() {
            return Err(Problem::Refused(NOT_COMMITTED.to_owned()));
        }
        Ok(())
    }

    /// Starts a job for a script that has no query but its final `COPY`.
    pub(super) async fn detach(&self, script: &str) -> Result<Report, Problem> {
        if requests(script).len() > 1 || !writes(script) {
            return Err(Problem::Usage(
                "--detach needs one COPY, as the last statement, and no query before it".into(),
            ));
        }
        job::detach(self.cluster, self.request(script, false).await?).await
    }

    /// Runs definitions and at most one query or `COPY` after them. `continues` says whether more will follow.
    pub(super) async fn run(&mut self, text: &str, continues: bool) -> Result<(), Problem> {
        if !writes(text) {
            return self.query(text, continues, Some(self.format)).await;
        }
        let mut text = text;
        let needs_state = continues || self.state != SqlSession::default();
        if let Some((definitions, copy)) = split_last(text).filter(|_| needs_state) {
            // A job returns no session. The query makes the definitions count as they would before the COPY.
            self.query(&format!("{definitions} SELECT 1"), true, None).await?;
            text = copy;
        }
        let copied = job::run(self.cluster, self.request(text, false).await?).await?;
        query::print(copied.arrow, self.format)
    }

    async fn query(
        &mut self,
        text: &str,
        continues: bool,
        format: Option<Format>,
    ) -> Result<(), Problem> {
        match query::run(self.request(text, continues).await?, self.cluster, format).await? {
            Some(state) => self.state = state,
            None if continues => {
                return Err(Problem::Usage(
                    "the cluster's release has no sessions: upgrade it, or send one query at a time".into(),
                ));
            }
            None => {}
        }
        Ok(())
    }

    async fn request(&self, text: &str, continues: bool) -> Result<SqlRequest, Problem> {
        let has_session = continues || self.state != SqlSession::default();
        Ok(SqlRequest {
            text: text.to_owned(),
            key_space_tokens: self.log_in().await?,
            session: has_session.then(|| self.state.clone()),
            ..SqlRequest::default()
        })
    }

    /// Logs in to all key spaces, because a view may read any of them. Tokens would expire in a shell, so none is kept.
    async fn log_in(&self) -> Result<Vec<KeySpaceToken>, Problem> {
        let mut tokens = Vec::new();
        for KeySpaceUser { key_space, name, password } in &self.users {
            let login = &AuthenticateRequest {
                key_space: key_space.clone(),
                name: name.clone(),
                password: password.clone(),
            };
            let call = |channel| async move {
                TransactionsClient::new(channel).authenticate(login.clone()).await
            };
            match self.cluster.call(Kind::Read, call).await {
                Ok(response) => tokens
                    .push(KeySpaceToken { key_space: key_space.clone(), token: response.token }),
                Err(problem) if problem.reason().contains("authentication is not enabled") => {}
                Err(problem) => return Err(problem),
            }
        }
        Ok(tokens)
    }
}
