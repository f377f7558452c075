//! Describes and executes statements.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use pgwire::api::Type;
use pgwire::messages::PgWireBackendMessage as Response;
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse};
use synod_compute::sql::postgres::{READ_ONLY, postgres_type};
use synod_compute::wire::compute_server::Compute;
use synod_compute::wire::{PostgresStatement, SqlRequest};

use super::rows::{Formats, description};
use super::{Portal, Prepared, Session, make_place};
use crate::answer::Answer;
use crate::error::{Error, Result, TOO_MANY_QUERIES};
use crate::limits::{MESSAGE_BYTES_MAX, NESTED_MAX, OPEN_ANSWERS_MAX};
use crate::parameters;
use crate::socket::reserve;
use crate::statement::{Query, Statement};

fn is_unknown(oid: u32) -> bool {
    oid == 0 || oid == Type::UNKNOWN.oid()
}

impl Prepared {
    /// Files and definitions can change, and a client would read the new values as those of the old types.
    fn check_columns(&self, schema: &Schema) -> Result<()> {
        let types: Vec<_> =
            schema.fields().iter().map(|it| postgres_type(it.data_type())).collect();
        if *self.columns.get_or_init(|| types.clone()) == types {
            Ok(())
        } else {
            Err(Error::unsupported("cached plan must not change result type"))
        }
    }
}

impl Session<'_> {
    /// Sends a query to the engine, and waits for its columns.
    async fn ask(
        &mut self,
        query: &Query,
        parameters: Vec<String>,
        describes: bool,
    ) -> Result<Answer> {
        let statement = PostgresStatement { parameters, describes, ..PostgresStatement::default() };
        self.send_statement(query, statement).await
    }

    pub(super) async fn send_statement(
        &mut self,
        query: &Query,
        statement: PostgresStatement,
    ) -> Result<Answer> {
        if statement.parameters.iter().map(String::len).sum::<usize>() > MESSAGE_BYTES_MAX {
            return Err(Error::new(
                "54000",
                format!(
                    "the parameters have more than {MESSAGE_BYTES_MAX} bytes as SQL, which is the limit"
                ),
            ));
        }
        let permit = self.port.answers.clone().try_acquire_owned();
        let permit = permit.map_err(|_| {
            Error::new(
                TOO_MANY_QUERIES,
                format!(
                    "this node has {OPEN_ANSWERS_MAX} open queries, which is the limit: try again"
                ),
            )
        })?;
        let (mut session, settings) = self.transaction.settings().for_leader();
        if statement.defines || self.transaction.has_changes() {
            session.transaction = Some(self.transaction.changes());
        }
        let postgres = Some(PostgresStatement { settings, ..statement });
        let mut request = tonic::Request::new(SqlRequest {
            text: query.text.clone(),
            session: Some(session),
            postgres,
            ..SqlRequest::default()
        });
        request.extensions_mut().insert(self.access.clone());
        let mut answer =
            Answer::of_engine(self.port.gateway.sql(request).await?.into_inner(), permit);
        answer.schema(self.client).await.map_err(|it| it.within(&query.text, query.position))?;
        Ok(answer)
    }

    /// Plans a query with NULLs for the parameters whose types are known.
    async fn plan(&mut self, query: &Query, types: &[u32]) -> Result<SchemaRef> {
        let nulls = types.iter().map(|oid| {
            if is_unknown(*oid) {
                Ok(String::new())
            } else {
                parameters::expression(*oid, None, false)
            }
        });
        let mut answer = self.ask(query, nulls.collect::<Result<_>>()?, true).await?;
        while answer.rows(self.client, usize::MAX).await?.is_some() {}
        answer.schema(self.client).await
    }

    /// Fills in the types that the client has left open. What does not follow from the query is text.
    pub(super) async fn infer_types(&mut self, query: &Query, types: &mut [u32]) -> Result<()> {
        if !types.iter().copied().any(is_unknown) {
            return Ok(());
        }
        let inferred = match self.plan(query, types).await {
            // A call such as topic($1) can be planned only with its value.
            Err(error) if ["42000", "42883", "0A000"].contains(&error.state) => {
                Schema::empty().into()
            }
            planned => planned?,
        };
        for (at, oid) in types.iter_mut().enumerate().filter(|it| is_unknown(*it.1)) {
            *oid = inferred
                .metadata()
                .get(&format!("${}", at + 1))
                .and_then(|it| it.parse().ok())
                .unwrap_or(Type::TEXT.oid());
        }
        Ok(())
    }

    /// `None` for a statement without rows.
    pub(super) async fn describe_statement(
        &mut self,
        prepared: &Prepared,
    ) -> Result<Option<Response>> {
        let Statement::Select(query) = &prepared.statement else {
            return self.describe(&mut Portal::of(prepared.statement.clone())).await;
        };
        let schema = self.plan(query, &prepared.parameters).await?;
        prepared.check_columns(&schema)?;
        description(&schema, &Formats::default(), !prepared.parameters.is_empty()).map(Some)
    }

    /// Like [`Session::describe_statement`], but starts the query.
    pub(super) async fn describe(&mut self, portal: &mut Portal) -> Result<Option<Response>> {
        self.transaction.admit(&portal.prepared.statement)?;
        let schema = match &portal.prepared.statement {
            Statement::Select(_) | Statement::Show(_) => {
                self.start(portal).await?.schema(self.client).await?
            }
            Statement::Fetch { cursor, .. } => {
                let (name, mut cursor) = self.take_portal(cursor)?;
                let schema = self.start(&mut cursor).await?.schema(self.client).await?;
                self.portals.insert(name, cursor);
                schema
            }
            _ => return Ok(None),
        };
        description(&schema, &portal.formats, !portal.prepared.parameters.is_empty()).map(Some)
    }

    async fn start<'p>(&mut self, portal: &'p mut Portal) -> Result<&'p mut Answer> {
        let mut answer = match (portal.answer.take(), &portal.prepared.statement) {
            (Some(started), _) => started,
            (None, Statement::Select(query)) => {
                self.ask(query, std::mem::take(&mut portal.parameters), false).await?
            }
            (None, Statement::Show(name)) => Answer::of_rows(self.show(name.as_deref())?),
            _ => return Err(Error::new("34000", "the portal has no rows")),
        };
        portal.prepared.check_columns(&*answer.schema(self.client).await?)?;
        Ok(portal.answer.insert(answer))
    }

    fn show(&self, name: Option<&str>) -> Result<RecordBatch> {
        let (settings, texts) = (self.transaction.settings(), |values: Vec<&str>| {
            Arc::new(StringArray::from(values)) as ArrayRef
        });
        let (names, values) = settings.all().unzip();
        Ok(RecordBatch::try_from_iter(match name.map(|it| settings.get(it)).transpose()? {
            Some((name, value)) => vec![(name, texts(vec![value]))],
            None => vec![("name", texts(names)), ("setting", texts(values))],
        })?)
    }

    /// Sends the rows of a statement, and returns the message that completes it.
    pub(super) async fn execute(
        &mut self,
        portal: &mut Portal,
        rows_max: usize,
    ) -> Result<Response> {
        let (prepared, formats) = (portal.prepared.clone(), Formats(portal.formats.0.clone()));
        self.transaction.admit(&prepared.statement)?;
        let complete = |tag: &str| Response::CommandComplete(CommandComplete::new(tag.to_owned()));
        let response = match &prepared.statement {
            Statement::Empty => Response::EmptyQueryResponse(EmptyQueryResponse::new()),
            Statement::Select(_) | Statement::Show(_) => {
                let answer = self.start(portal).await?;
                match self.send_rows(answer, &formats, rows_max).await? {
                    sent if sent == rows_max => Response::PortalSuspended(PortalSuspended::new()),
                    _ if matches!(prepared.statement, Statement::Show(_)) => complete("SHOW"),
                    sent => complete(&format!("SELECT {sent}")),
                }
            }
            Statement::Copy(query, format) => {
                let mut answer = self.ask(query, portal.parameters.clone(), false).await?;
                complete(&format!("COPY {}", self.copy_rows(&mut answer, format).await?))
            }
            Statement::Configure(query) => {
                let mut answer = self.ask(query, Vec::new(), false).await?;
                answer.rows(self.client, 1).await?;
                // The connection keeps its zone itself.
                answer.session.settings.retain(|it| !it.starts_with("SET timezone"));
                self.transaction.configure_engine(answer.session.settings);
                complete("SET")
            }
            Statement::Declare { cursor, query, is_held } => {
                self.transaction
                    .require_block("DECLARE CURSOR")
                    .or_else(|error| if *is_held { Ok(()) } else { Err(error) })?;
                make_place(&mut self.portals, cursor, ("cursor", "42P03", NESTED_MAX))?;
                let _memory = Some(
                    reserve(&self.client.socket.memory, cursor.len() + query.text.len()).await?,
                );
                let answer = Some(self.ask(query, portal.parameters.clone(), false).await?);
                self.portals.insert(
                    cursor.clone(),
                    Portal {
                        answer,
                        is_held: *is_held,
                        _memory,
                        ..Portal::of(Statement::Select(query.clone()))
                    },
                );
                complete("DECLARE CURSOR")
            }
            Statement::Fetch { cursor, rows } => {
                let (name, mut cursor) = self.take_portal(cursor)?;
                let answer = self.start(&mut cursor).await?;
                let sent = self.send_rows(answer, &formats, *rows).await?;
                self.portals.insert(name, cursor);
                complete(&format!("FETCH {sent}"))
            }
            Statement::Define(query, tag) => {
                self.define(query, tag).await?;
                complete(tag)
            }
            Statement::Commit => complete(self.commit().await?),
            other => complete(self.change_state(other)?),
        };
        self.client.deadline = None;
        Ok(response)
    }

    /// Executes a statement that concerns only the connection, and returns its tag.
    fn change_state(&mut self, statement: &Statement) -> Result<&'static str> {
        let (tag, ()) = match statement {
            Statement::Begin { is_read_only } => {
                self.transaction.begin();
                ("BEGIN", self.transaction.set_read_only(*is_read_only, false)?)
            }
            Statement::Rollback => (self.end_transaction(false), ()),
            Statement::Savepoint(name) => ("SAVEPOINT", self.transaction.save(name)?),
            Statement::Release(name) => ("RELEASE", self.transaction.unwind(name, false)?),
            Statement::RollbackTo(name) => ("ROLLBACK", self.transaction.unwind(name, true)?),
            Statement::SetTransaction { is_read_only, is_default } => {
                ("SET", self.transaction.set_read_only(*is_read_only, *is_default)?)
            }
            Statement::Set { name, value, is_local } => (
                if value.is_some() { "SET" } else { "RESET" },
                self.transaction.set(name, value.as_deref(), *is_local)?,
            ),
            Statement::ResetAll => ("RESET", self.transaction.reset()),
            Statement::Close(Some(name)) => ("CLOSE CURSOR", drop(self.take_portal(name)?)),
            Statement::Close(None) => ("CLOSE CURSOR ALL", self.portals.clear()),
            Statement::Deallocate(Some(name)) => ("DEALLOCATE", drop(self.statements.remove(name))),
            Statement::Deallocate(None) => ("DEALLOCATE ALL", self.statements.clear()),
            Statement::Discard => {
                self.portals.clear();
                self.statements.clear();
                ("DISCARD ALL", self.transaction.reset())
            }
            _ => return Err(Error::new("25006", READ_ONLY)),
        };
        Ok(tag)
    }
}
