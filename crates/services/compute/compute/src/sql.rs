//! Runs one SQL text on the leader: first its definitions, then the statement whose rows are the answer.
//!
//! `session.rs` plans statements, `define.rs` stores definitions, `copy.rs` writes results, `keys.rs` reads key spaces,
//! `items.rs` tables with items, and `topic.rs` topics. `postgres.rs` adapts the statements of PostgreSQL's clients.
//! Clients use `script.rs` to split their texts.
//!
//! # Invariants
//! A request that runs again with the same id has no further effect.

mod answer_writer;
mod chains;
mod copy;
mod define;
mod definition;
mod describe;
mod frames;
mod items;
mod key_scan;
mod keys;
mod limits;
pub(crate) mod operator;
mod planning;
mod planning_threads;
pub mod postgres;
mod query;
mod script;
mod series;
mod session;
mod settings;
mod show;
mod single_task;
mod strategy;
mod syntax;
mod table_functions;
mod topic;
mod topic_scan;
mod view;

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use datafusion::sql::parser::Statement;
use prost::Message;
use tonic::Status;

use self::answer_writer::{AnswerWriter, Replies};
pub use self::copy::{copied_rows, copy_answer, settle};
use self::planning_threads::off_engine_threads;
pub use self::script::{
    Effect, Offsets, complete_statements, copy_target, requests, split_last, tokenize, writes,
};
use self::script::{Parsed, parse};
use self::session::Session;
pub(crate) use self::single_task::SingleTaskExec;
use crate::error::Error;
use crate::limits::SQL_BYTES_MAX;
use crate::scope::Scope;
use crate::wire::{PostgresStatement, SqlReply, SqlRequest, SqlSession, sql_reply};

/// The error for a script that ends within a transaction.
pub const NOT_COMMITTED: &str =
    "the changes since BEGIN are not stored: end the script with COMMIT";

/// Runs the statements of a request, which must have an id, and sends the rows of the last one.
///
/// # Errors
///
/// `InvalidArgument` if the text is invalid SQL, refers to something that does not exist, or does something unsupported; the
/// errors of jobs.
pub(crate) async fn run(
    scope: &Scope,
    request: SqlRequest,
    replies: Replies,
) -> Result<(), Status> {
    let scope = scope.clone();
    planning_threads::cancellable(async move { run_request(&scope, request, replies).await }).await
}

async fn run_request(scope: &Scope, request: SqlRequest, replies: Replies) -> Result<(), Status> {
    check_size(&request)?;
    let SqlRequest { text, id, key_space_tokens, session: state, postgres, .. } = request;
    let mut session = Session::new(scope, key_space_tokens).await?;
    session.continues = state.is_some();
    session.connection = postgres.as_ref().map(|client| client.settings.clone());
    if let Some(state) = state.as_ref().filter(|it| **it != SqlSession::default()) {
        off_engine_threads(session.resume(state)).await?;
    }
    if let Err(status) =
        Box::pin(run_in(&mut session, &text, &id, postgres.as_ref(), &replies)).await
    {
        let kept = if session.has_stored {
            " (but the earlier CREATE and DROP statements have taken effect)"
        } else {
            ""
        };
        return Err(Status::new(status.code(), format!("{}{kept}", status.message())));
    }
    if state.is_some() {
        let reply = SqlReply { reply: Some(sql_reply::Reply::Session(session.state())) };
        replies
            .send(Ok(reply))
            .await
            .map_err(|_| Status::cancelled("the client no longer reads the answer"))?;
    }
    Ok(())
}

async fn run_in(
    session: &mut Session,
    text: &str,
    id: &str,
    client: Option<&PostgresStatement>,
    replies: &Replies,
) -> Result<(), Status> {
    let last = match client {
        Some(client) if postgres::parameters::are_open(client) => {
            let described = postgres::parameters::describe(session, text, client);
            let schema = off_engine_threads(Box::pin(described)).await?;
            return answer(session, &RecordBatch::new_empty(schema.into()), replies).await;
        }
        Some(client) => {
            off_engine_threads(Box::pin(postgres::prepare(session, text, id, client))).await?
        }
        None => off_engine_threads(Box::pin(define_all(session, text, id))).await?,
    };
    if session.transaction.is_some() && !session.continues {
        return Err(Error::invalid(NOT_COMMITTED).into());
    }
    let rows = match last {
        None => RecordBatch::new_empty(Arc::new(Schema::empty())),
        Some(Statement::CopyTo(copy)) => {
            off_engine_threads(copy::run(session, copy, id, replies)).await?
        }
        Some(last) => match off_engine_threads(Box::pin(session.show(&last))).await? {
            Some(rows) => rows,
            None if client.is_some_and(|it| it.describes) => {
                let described = off_engine_threads(async {
                    session.plan(last).await.and_then(|plan| session.with_final_types(plan))
                });
                RecordBatch::new_empty(described.await?.schema().inner().clone())
            }
            None => {
                let plan = off_engine_threads(session.plan(last)).await?;
                let plan = describe::with_names_of_json(plan).map_err(Error::of_planning)?;
                return query::run(session, plan, replies).await;
            }
        },
    };
    answer(session, &rows, replies).await
}

async fn answer(session: &Session, rows: &RecordBatch, replies: &Replies) -> Result<(), Status> {
    let mut writer = AnswerWriter::begin(&rows.schema(), &session.zone()?, replies.clone()).await?;
    if rows.num_rows() > 0 {
        writer.send(rows).await?;
    }
    writer.end().await
}

/// Runs the definitions of a text, and returns its query or `COPY`.
async fn define_all(
    session: &mut Session,
    text: &str,
    id: &str,
) -> Result<Option<Statement>, Error> {
    let mut statements = parse(text)?;
    if statements.is_empty() {
        return Err(Error::invalid("the text contains no statement"));
    }
    let is_query = |it: &Parsed<'_>| Effect::of(&it.statement) != Effect::Definition;
    let last = statements.pop_if(|it| is_query(it)).map(|it| it.statement);
    if statements.iter().any(is_query) {
        return Err(Error::invalid(
            "before the last statement, only CREATE EXTERNAL TABLE, CREATE VIEW, DROP or SET is allowed, or ALTER, BEGIN, COMMIT and ROLLBACK",
        ));
    }
    session.define_all(statements, id, last.is_some()).await?;
    Ok(last)
}

fn check_size(request: &SqlRequest) -> Result<(), Error> {
    let session = request.session.as_ref().map_or(0, Message::encoded_len);
    for (what, bytes) in [
        ("the text has", request.text.len()),
        ("the session's temporary definitions and uncommitted changes have", session),
    ] {
        if bytes > SQL_BYTES_MAX {
            return Err(Error::invalid(format!(
                "{what} {bytes} bytes; the maximum is {SQL_BYTES_MAX}"
            )));
        }
    }
    Ok(())
}
