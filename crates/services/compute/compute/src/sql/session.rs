//! The session of one request: its settings, and the definitions that its statements have needed.
//!
//! # Invariants
//! - A stored definition is planned anew for each request that names it, with the rights of that request's user.
//! - A query sees the stored definitions of one moment.
//! - Every plan comes from [`Session::plan`], which refuses what would write or define on its own.

mod legacy_names;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datafusion::arrow::datatypes::FieldRef;
use datafusion::common::TableReference;
use datafusion::common::tree_node::TreeNode;
use datafusion::execution::context::SQLOptions;
use datafusion::logical_expr::{DdlStatement, LogicalPlan, Statement as Planned};
use datafusion::prelude::SessionContext;
use datafusion::sql::parser::Statement;
use datafusion::sql::planner::object_name_to_table_reference;
use datafusion::sql::sqlparser::ast::ObjectName;
use futures::FutureExt;
use futures::future::BoxFuture;
use synod_files_server::{Definition, DefinitionDialect, DefinitionDraft, Files};
use tokio::sync::OnceCell;

use super::definition::{Create, noun};
use super::frames;
use super::limits::VIEW_DEPTH_MAX;
use super::planning;
use super::postgres::columns::{
    Reader, has_unnamed_columns, is_collision, lacks_value, name_columns, name_series_values,
};
use super::postgres::recursion::may_recurse;
use super::postgres::{catalog, dialect};
use super::script::parse;
use super::settings::is_harmless;
use super::syntax;
use super::table_functions::TableFunctions;
use super::view::PlannedView;
use crate::error::Error;
use crate::scope::Scope;
use crate::session::with_final_types;
use crate::tables;
use crate::time::Zone;
use crate::wire::{
    KeySpaceToken, PostgresSetting, SqlSession, SqlTransaction, TemporaryDefinition,
};

/// The names of tables and views.
pub(super) type Names = BTreeSet<String>;

pub(super) struct Session {
    pub(super) scope: Scope,
    pub(super) context: SessionContext,
    /// The definitions that only this session has. They hide stored ones.
    pub(super) temporary: BTreeMap<String, Create>,
    /// The definitions that this request has stored, or found stored as it gave them.
    pub(super) created: BTreeMap<String, Create>,
    /// Whether this request has changed stored definitions.
    pub(super) has_stored: bool,
    /// Whether the client keeps the session for further requests.
    pub(super) continues: bool,
    /// The changes since `BEGIN`.
    pub(super) transaction: Option<SqlTransaction>,
    /// See [`Session::draft`]. It is held only while a statement is planned.
    pub(super) draft: OnceCell<DefinitionDraft>,
    /// Whether the request asks for the types of parameters. Those beside a view's column get the type that `DESCRIBE` shows.
    pub(super) infers_parameters: bool,
    /// The settings of a client of PostgreSQL's protocol. `None` for other clients.
    pub(super) connection: Option<Vec<PostgresSetting>>,
    /// Whether definitions are being planned only for their columns.
    only_describes: bool,
    /// Whether the last definition that was loaded could not be planned.
    has_failed_view: bool,
    /// The `SET` statement of each setting.
    settings: BTreeMap<String, String>,
    /// What `context` has, each with all definitions that it uses.
    loaded: BTreeMap<String, Names>,
    /// The stored or temporary views that are being planned, the outermost first.
    loading: Vec<String>,
    functions: TableFunctions,
}

impl Session {
    pub(super) async fn new(scope: &Scope, tokens: Vec<KeySpaceToken>) -> Result<Self, Error> {
        let context = scope.session(&[]).await?;
        tables::register(scope, &context)?;
        Ok(Self {
            scope: scope.clone(),
            context,
            temporary: BTreeMap::new(),
            created: BTreeMap::new(),
            has_stored: false,
            continues: false,
            transaction: None,
            draft: OnceCell::new(),
            infers_parameters: false,
            connection: None,
            only_describes: false,
            has_failed_view: false,
            settings: BTreeMap::new(),
            loaded: BTreeMap::new(),
            loading: Vec::new(),
            functions: TableFunctions::new(tokens),
        })
    }

    /// Whether the user has chosen the number of partitions.
    pub(super) fn has_set_partitions(&self) -> bool {
        self.settings.contains_key("datafusion.execution.target_partitions")
    }

    /// Continues what [`Session::state`] has returned in an earlier request.
    pub(super) async fn resume(&mut self, state: &SqlSession) -> Result<(), Error> {
        for parsed in parse(&state.settings.join("\n;"))? {
            self.set(parsed.text, parsed.statement).await?;
        }
        for TemporaryDefinition { name, text } in &state.definitions {
            self.temporary.insert(name.clone(), Create::parse(text)?);
        }
        self.transaction.clone_from(&state.transaction);
        Ok(())
    }

    pub(super) fn state(&self) -> SqlSession {
        let definition = |(name, create): (&String, &Create)| TemporaryDefinition {
            name: name.clone(),
            text: create.text.clone(),
        };
        SqlSession {
            settings: self.settings.values().cloned().collect(),
            definitions: self.temporary.iter().map(definition).collect(),
            transaction: self.transaction.clone(),
        }
    }

    /// Runs `SET` or `RESET`.
    pub(super) async fn set(&mut self, text: &str, mut statement: Statement) -> Result<(), Error> {
        syntax::correct(&mut statement)?;
        let mut plan =
            self.context.state().statement_to_plan(statement).await.map_err(Error::of_planning)?;
        if let LogicalPlan::Statement(Planned::SetVariable(set)) = &mut plan
            && set.variable == "datafusion.execution.time_zone"
        {
            set.value = Zone::named(&set.value)?.name();
        }
        // Definitions are planned with the settings.
        self.unload_all()?;
        let (name, value) = match &plan {
            LogicalPlan::Statement(Planned::SetVariable(set)) => {
                (&set.variable, Some(set.value.as_str()))
            }
            LogicalPlan::Statement(Planned::ResetVariable(reset)) => (&reset.variable, None),
            _ => return Err(unsupported()),
        };
        if !self.scope.is_administrator() && !is_harmless(name, value) {
            self.scope.access.about(format!("setting {name}")).refuse();
            return Err(Error::denied(format!(
                "permission denied: only administrators may change {name}, or give it this value"
            )));
        }
        match value {
            Some(_) => self.settings.insert(name.clone(), text.to_owned()),
            None => self.settings.remove(name),
        };
        self.context.execute_logical_plan(plan).await.map(drop).map_err(Error::of_planning)
    }

    pub(super) fn zone(&self) -> Result<Zone, Error> {
        Zone::of_session(self.context.state_ref().read().config_options())
    }

    pub(super) fn with_final_types(&self, plan: LogicalPlan) -> Result<LogicalPlan, Error> {
        with_final_types(plan, self.context.state_ref().read().config_options())
            .map_err(Error::of_planning)
    }

    /// Plans a statement that only reads.
    pub(super) async fn plan(&mut self, statement: Statement) -> Result<LogicalPlan, Error> {
        let reader = if self.connection.is_some() { Reader::Connection } else { Reader::Header };
        let (plan, _) = self.plan_with_names(statement, reader).await?;
        self.draft.take();
        self.scope.storage.release_snapshot();
        only_reads(&plan)?;
        let is_recursive =
            plan.exists(|node| Ok(matches!(node, LogicalPlan::RecursiveQuery(_))))?;
        if is_recursive && !matches!(plan, LogicalPlan::Explain(_)) && !may_recurse(&plan)? {
            return Err(Error::invalid(
                "WITH RECURSIVE is not supported: the engine cannot distribute it",
            ));
        }
        Ok(plan)
    }

    /// Only planning shows whether a `*` repeats a name, or whether `value` means the column of a series. So there may be a second
    /// attempt with other names.
    async fn plan_with_names(
        &mut self,
        mut statement: Statement,
        reader: Reader,
    ) -> Result<(LogicalPlan, Names), Error> {
        let mut first = statement.clone();
        if let Some(standard) = syntax::standard(&mut first) {
            name_columns(standard, reader, false);
        }
        let first_error = match self.plan_any(first).await {
            Ok(planned) => return Ok(planned),
            Err(error) => error,
        };
        let text = first_error.to_string();
        match syntax::standard(&mut statement) {
            // The fault is in a view, which has had its own second attempt.
            _ if self.has_failed_view => return Err(first_error),
            Some(standard) if is_collision(&text) => name_columns(standard, reader, true),
            Some(standard) if lacks_value(&text) => {
                name_series_values(standard);
                name_columns(standard, reader, false);
            }
            _ => return Err(first_error),
        }
        match self.plan_any(statement).await {
            Err(error) if error.is_invalid() => Err(first_error),
            planned => planned,
        }
    }

    /// Also returns the definitions that the statement uses, directly or not.
    async fn plan_any(&mut self, mut statement: Statement) -> Result<(LogicalPlan, Names), Error> {
        let needs = match syntax::standard(&mut statement) {
            Some(standard) => dialect::rewrite(standard, &self.context)?,
            None => catalog::Needs::default(),
        };
        syntax::correct(&mut statement)?;
        frames::compute_offsets(&mut statement, &self.context)?;
        self.functions.replace_calls(&self.scope, &self.context, &mut statement).await?;
        let mut used = Names::new();
        if !matches!(statement, Statement::CreateExternalTable(_)) {
            let references = self.context.state_ref().read().resolve_table_references(&statement);
            for reference in references.map_err(Error::of_planning)? {
                if let Some(name) = self.name_in(&reference) {
                    used.extend(self.load(name).await?);
                }
            }
        }
        // A view has other needs, so the catalog comes after all of them.
        Box::pin(catalog::provide(self, needs)).await?;
        let plan = planning::plan(&self.context.state(), statement).await?;
        Ok((plan, used))
    }

    /// Puts the definition with this name into the context, if there is one. Returns it, and those that it uses.
    pub(super) fn load(&mut self, name: String) -> BoxFuture<'_, Result<Names, Error>> {
        let loading = async move {
            if !self.loaded.contains_key(&name) {
                let Some(create) = self.find(&name).await? else { return Ok(Names::new()) };
                if self.loading.contains(&name) {
                    return Err(Error::invalid(format!(
                        "the view {name} uses itself: replace or drop it"
                    )));
                }
                if self.loading.len() >= VIEW_DEPTH_MAX {
                    return Err(Error::invalid(format!(
                        "views are nested more than {VIEW_DEPTH_MAX} deep"
                    )));
                }
                self.loading.push(name.clone());
                let built = self.build(&name, &create).await;
                self.loading.pop();
                self.has_failed_view = built.is_err();
                let is_named_by_user = self.loading.is_empty();
                built.map_err(|it| {
                    if is_named_by_user {
                        it.about(format!("in the {} {name}", noun(create.kind)))
                    } else {
                        it
                    }
                })?;
            }
            Ok(self.loaded[&name].iter().cloned().chain([name.clone()]).collect())
        };
        loading.boxed()
    }

    /// The columns of a definition. One that the user cannot open has none, so that it does not hide the other tables.
    ///
    /// A view that lists columns is among those that it lists. There it is planned without any, and forgotten afterwards.
    pub(super) async fn fields_of(&mut self, name: &str) -> Result<Vec<FieldRef>, Error> {
        if self.only_describes {
            return Ok(Vec::new());
        }
        let known = Names::from_iter(self.loaded.keys().cloned());
        let loading = std::mem::take(&mut self.loading);
        self.only_describes = true;
        let loaded = self.load(name.to_owned()).await;
        self.only_describes = false;
        self.has_failed_view = false;
        self.loading = loading;
        match loaded {
            Err(error) if error.is_unavailable() => return Err(error),
            Err(error) => self.scope.notice(error.to_string()),
            Ok(_) => {}
        }
        let table = self.context.table_provider(TableReference::bare(name)).await;
        if !self.loading.is_empty() {
            for added in &Names::from_iter(self.loaded.keys().cloned()) - &known {
                self.unload(&added)?;
            }
        }
        Ok(table.map(|table| table.schema().fields().to_vec()).unwrap_or_default())
    }

    pub(super) async fn find(&self, name: &str) -> Result<Option<Create>, Error> {
        match self.temporary.get(name) {
            Some(create) => Ok(Some(create.clone())),
            None => self.stored(name).await?.as_ref().map(Create::of_stored).transpose(),
        }
    }

    /// Plans a definition and puts it into the context, in place of another. Returns the definitions that it uses.
    pub(super) async fn build(&mut self, name: &str, create: &Create) -> Result<Names, Error> {
        let statement = create.statement(name);
        let is_legacy = create.dialect == DefinitionDialect::DataFusion;
        let (plan, used) = if is_legacy {
            self.plan_any(statement).await?
        } else {
            self.plan_with_names(statement, Reader::View).await?
        };
        if let LogicalPlan::Ddl(DdlStatement::CreateView(view)) = plan {
            let mut query = Arc::unwrap_or_clone(view.input);
            if is_legacy && create.query().is_some_and(has_unnamed_columns) {
                query = Box::pin(self.with_legacy_names(query, create.statement(name))).await?;
            }
            self.register_view(name, query)?;
        } else {
            self.unload(name)?;
            self.context.execute_logical_plan(plan).await.map_err(Error::of_planning)?;
        }
        self.loaded.insert(name.to_owned(), used.clone());
        Ok(used)
    }

    /// DataFusion's own `CREATE VIEW` would refuse the subqueries that only our corrections can run.
    fn register_view(&mut self, name: &str, query: LogicalPlan) -> Result<(), Error> {
        only_reads(&query)?;
        let typed = self.with_final_types(query.clone())?;
        let written = if self.infers_parameters { typed.clone() } else { query };
        let view = Arc::new(PlannedView::new(written, typed)?);
        self.unload(name)?;
        self.context
            .register_table(TableReference::bare(name), view)
            .map(drop)
            .map_err(Error::of_planning)
    }

    /// Takes a definition out of the context, with the views that were planned with it.
    pub(super) fn unload(&mut self, name: &str) -> Result<(), Error> {
        let users = self.loaded.iter().filter(|(_, used)| used.contains(name));
        let users = Vec::from_iter(users.map(|(user, _)| user.clone()));
        for name in users.iter().map(String::as_str).chain([name]) {
            self.loaded.remove(name);
            self.context
                .deregister_table(TableReference::bare(name))
                .map_err(Error::of_planning)?;
        }
        Ok(())
    }

    fn unload_all(&mut self) -> Result<(), Error> {
        Vec::from_iter(self.loaded.keys().cloned()).iter().try_for_each(|name| self.unload(name))
    }

    /// Has later statements read the definitions anew.
    pub(super) fn forget_definitions(&mut self) -> Result<(), Error> {
        self.created.clear();
        self.draft.take();
        self.unload_all()
    }

    /// The owner of new definitions.
    pub(super) fn user(&self) -> &str {
        self.scope.access.user().unwrap_or_default()
    }

    /// The name of a definition, as a statement gives it.
    pub(super) fn name(&self, name: &ObjectName) -> Result<String, Error> {
        let mut name = name.clone();
        dialect::drop_database(&mut name);
        let folds = self.context.copied_config().options().sql_parser.enable_ident_normalization;
        let reference =
            object_name_to_table_reference(name.clone(), folds).map_err(Error::of_planning)?;
        self.name_in(&reference).ok_or_else(|| {
            Error::invalid(format!(
                "{name}: other schemas than public are not supported: use a plain name"
            ))
        })
    }

    fn name_in(&self, reference: &TableReference) -> Option<String> {
        let is_default = reference.catalog().is_none_or(|it| it == "datafusion")
            && reference.schema().is_none_or(|it| it == "public");
        is_default.then(|| reference.table().to_owned())
    }

    /// Whether a stored definition may have this name. It must not take the place of a file or a function in others' queries.
    pub(super) fn is_storable(&self, name: &str) -> bool {
        !name.contains(|it: char| it == '/' || it == '.' || it.is_control())
            && self.context.table_function(name).is_err()
    }

    /// Where definitions are stored, if this node serves stored files.
    pub(super) fn files(&self) -> Option<&Files> {
        self.scope.files.as_ref()
    }

    pub(super) async fn stored(&self, name: &str) -> Result<Option<Definition>, Error> {
        if !self.is_storable(name) {
            return Ok(None);
        }
        let found = async {
            let Some(draft) = self.draft().await? else { return Ok(None) };
            Ok(draft.get(name).map_err(synod_files_server::Error::from)?)
        };
        found.await.map_err(|error: Error| error.about(format!("cannot look up the table {name}")))
    }
}

/// Refuses `INSERT`, `SELECT INTO`, `PREPARE` and the like, also within `EXPLAIN`.
fn only_reads(plan: &LogicalPlan) -> Result<(), Error> {
    let options =
        SQLOptions::new().with_allow_ddl(false).with_allow_dml(false).with_allow_statements(false);
    options.verify_plan(plan).map_err(|_| unsupported())
}

pub(super) fn unsupported() -> Error {
    Error::invalid(
        "this statement is not supported: there are queries and their EXPLAIN, COPY (query) TO 's3://...', CREATE EXTERNAL TABLE, \
         CREATE VIEW, ALTER ... RENAME TO, DROP, BEGIN, COMMIT, ROLLBACK, SET, SHOW and DESCRIBE",
    )
}
