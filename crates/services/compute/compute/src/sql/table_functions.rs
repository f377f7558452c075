//! Replaces calls such as `keys(...)` and `read_csv(...)` by tables, before a statement is planned. DataFusion's own table
//! functions can neither wait for the cluster nor take named arguments.

use std::ops::ControlFlow;

use datafusion::common::TableReference;
use datafusion::prelude::SessionContext;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    FunctionArg, Ident, TableAlias, TableFactor, VisitMut, VisitorMut,
};

use super::definition::quoted;
use super::keys::KeySpaces;
use crate::error::Error;
use crate::scope::Scope;
use crate::tables;
use crate::wire::KeySpaceToken;

/// The calls of one request.
pub(super) struct TableFunctions {
    key_spaces: KeySpaces,
    count: usize,
}

/// A call, and the name of the table that has taken its place.
struct Call {
    function: String,
    arguments: Vec<FunctionArg>,
    table: String,
}

struct Replacer<'a> {
    context: &'a SessionContext,
    count: &'a mut usize,
    calls: Vec<Call>,
}

impl TableFunctions {
    pub(super) fn new(tokens: Vec<KeySpaceToken>) -> Self {
        Self { key_spaces: KeySpaces::new(tokens), count: 0 }
    }

    pub(super) async fn replace_calls(
        &mut self,
        scope: &Scope,
        context: &SessionContext,
        statement: &mut Statement,
    ) -> Result<(), Error> {
        let mut replacer = Replacer { context, count: &mut self.count, calls: Vec::new() };
        replacer.replace_in(statement);
        for Call { function, arguments, table } in replacer.calls {
            let provider = match function.as_str() {
                "keys" => Some(
                    self.key_spaces
                        .table(scope, &arguments)
                        .await
                        .map_err(|it| it.about("keys()"))?,
                ),
                _ => tables::call(scope, context, &function, &arguments).await?,
            };
            let provider = provider
                .ok_or_else(|| Error::invalid(format!("there is no table function {function}")))?;
            context.register_table(TableReference::bare(table), provider)?;
        }
        Ok(())
    }
}

impl Replacer<'_> {
    fn replace_in(&mut self, statement: &mut Statement) {
        match statement {
            Statement::Statement(standard) => _ = standard.visit(self),
            Statement::Explain(explain) => self.replace_in(&mut explain.statement),
            // The query of a COPY is planned by itself.
            Statement::CopyTo(_) | Statement::CreateExternalTable(_) | Statement::Reset(_) => {}
        }
    }
}

impl VisitorMut for Replacer<'_> {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { name, alias, args, .. } = factor
            && let function = name.to_string().to_lowercase()
            && let Some(arguments) =
                args.take_if(|_| self.context.table_function(&function).is_err())
        {
            *self.count += 1;
            // The dot keeps stored definitions from having this name.
            let table = format!("{function}.{}", self.count);
            *name = quoted(&table);
            alias.get_or_insert_with(|| TableAlias {
                explicit: true,
                name: Ident::new(&function),
                columns: Vec::new(),
                at: None,
            });
            self.calls.push(Call { function, arguments: arguments.args, table });
        }
        ControlFlow::Continue(())
    }
}
