//! Answers `SHOW TABLES`, `SHOW VIEWS` and `SHOW CREATE`.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, RecordBatch, StringArray};
use datafusion::error::DataFusionError;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{ObjectName, ShowCreateObject, Statement as Standard};
use synod_files_server::{Definition, DefinitionDialect, DefinitionKind};

use super::define::absent;
use super::definition::{Create, noun};
use super::postgres::columns::has_unnamed_columns;
use super::session::Session;
use crate::error::Error;

impl Session {
    /// `None` for other statements.
    pub(super) async fn show(
        &mut self,
        statement: &Statement,
    ) -> Result<Option<RecordBatch>, Error> {
        let Statement::Statement(standard) = statement else { return Ok(None) };
        let columns = match &**standard {
            Standard::ShowTables { show_options, .. }
            | Standard::ShowViews { show_options, .. }
                if !show_options.to_string().is_empty() =>
            {
                return Err(Error::invalid("SHOW TABLES and SHOW VIEWS take no filter"));
            }
            Standard::ShowTables { .. } => self.list(None).await?,
            Standard::ShowViews { .. } => self.list(Some(DefinitionKind::View)).await?,
            Standard::ShowCreate {
                obj_type: ShowCreateObject::Table | ShowCreateObject::View,
                obj_name,
            } => self.text_of(obj_name).await?,
            _ => return Ok(None),
        };
        Ok(Some(RecordBatch::try_from_iter(columns).map_err(DataFusionError::from)?))
    }

    async fn list(
        &self,
        only: Option<DefinitionKind>,
    ) -> Result<Vec<(&'static str, ArrayRef)>, Error> {
        // By name, and whether it is temporary.
        let mut rows = BTreeMap::new();
        for Definition { name, kind, owner, .. } in self.definitions().await? {
            rows.insert((name, false), (kind, Some(owner).filter(|owner| !owner.is_empty())));
        }
        rows.extend(
            self.temporary.iter().map(|(name, it)| ((name.clone(), true), (it.kind, None))),
        );
        rows.retain(|_, (kind, _)| only.is_none_or(|only| only == *kind));
        Ok(vec![
            ("name", texts(rows.keys().map(|(name, _)| Some(name.as_str())))),
            ("kind", texts(rows.values().map(|(kind, _)| Some(noun(*kind))))),
            ("owner", texts(rows.values().map(|(_, owner)| owner.as_deref()))),
            ("temporary", Arc::new(BooleanArray::from_iter(rows.keys().map(|(_, it)| Some(*it))))),
        ])
    }

    async fn text_of(&mut self, name: &ObjectName) -> Result<Vec<(&'static str, ArrayRef)>, Error> {
        let name = self.name(name)?;
        let text = match self.temporary.get(&name) {
            Some(create) => create.text.clone(),
            None => {
                let stored = self.stored(&name).await?.ok_or_else(|| absent(&name))?;
                self.current_text(&stored).await?
            }
        };
        Ok(vec![
            ("name", texts([Some(name.as_str())])),
            ("definition", texts([Some(text.as_str())])),
        ])
    }

    /// The statement that would create the same definition today.
    pub(super) async fn current_text(&mut self, stored: &Definition) -> Result<String, Error> {
        if stored.dialect == DefinitionDialect::Postgres {
            return Ok(stored.text.clone());
        }
        let create = Create::of_stored(stored)?;
        let mut columns = Vec::new();
        // Only the plan has the names of such columns.
        if create.query().is_some_and(has_unnamed_columns) && !create.lists_columns() {
            let fields = self.fields_of(&stored.name).await?;
            if fields.iter().any(|field| field.name().contains(['(', '[', ' ', '.'])) {
                columns.extend(fields.iter().map(|field| field.name().clone()));
            }
        }
        create.current_text(columns)
    }
}

fn texts<'a>(values: impl IntoIterator<Item = Option<&'a str>>) -> ArrayRef {
    Arc::new(StringArray::from_iter(values))
}
