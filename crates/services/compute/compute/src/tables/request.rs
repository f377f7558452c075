//! What a statement says about a table of files.

use datafusion::arrow::datatypes::{DataType, Fields};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{DdlStatement, LogicalPlan};

use super::format::Format;
use super::limits::SAMPLE_FILES_MAX;
use super::options::{Options, Sample};
use crate::error::Error;
use crate::time::Zone;

#[derive(Clone, Debug, Default)]
pub(super) struct Request {
    /// Files, directories and patterns.
    pub(super) locations: Vec<String>,
    pub(super) format: Option<Format>,
    /// Whether the files are, or must be, those of a Delta table.
    pub(super) is_delta: bool,
    pub(super) options: Options,
    /// All columns, if they are declared.
    pub(super) columns: Option<Fields>,
    /// The columns whose types are declared.
    pub(super) types: Fields,
    pub(super) partitioned_by: Vec<String>,
    /// CREATE EXTERNAL TABLE gives undeclared partition columns the type VARCHAR, as in DataFusion.
    pub(super) has_text_partitions: bool,
}

impl Request {
    /// Parses the options `columns` and `types`.
    pub(super) async fn with_declarations(mut self, state: &SessionState) -> Result<Self, Error> {
        if let Some(list) = &self.options.columns {
            self.columns = Some(parse_columns(state, list).await?);
        }
        if let Some(list) = &self.options.types {
            self.types = parse_columns(state, list).await?;
        }
        // A text without an offset is in the session's zone.
        let zone = Zone::of_session(state.config_options())?;
        self.columns = self.columns.map(|it| zone.label(&it));
        self.types = zone.label(&self.types);
        Ok(self)
    }

    /// The declared columns that are in the files, and not in their paths.
    pub(super) fn file_columns(&self) -> Option<Fields> {
        let columns = self.columns.as_ref()?.iter();
        Some(columns.filter(|it| !self.partitioned_by.contains(it.name())).cloned().collect())
    }

    pub(super) fn declared_type(&self, column: &str) -> Option<&DataType> {
        let declared = || self.types.iter().chain(self.columns.iter().flatten());
        let position = find_name(declared().map(|field| field.name()), column)?;
        declared().nth(position).map(|field| field.data_type())
    }

    /// The indexes of the files that decide the columns. They include the first and the last.
    pub(super) fn sampled(&self, files: usize) -> Vec<usize> {
        if files <= SAMPLE_FILES_MAX || self.options.sample == Sample::Everything {
            return (0..files).collect();
        }
        (0..SAMPLE_FILES_MAX).map(|step| step * (files - 1) / (SAMPLE_FILES_MAX - 1)).collect()
    }
}

/// Finds a name, in another case only if it does not occur exactly: SQL turns unquoted names into lower case.
pub(super) fn find_name<'a>(
    mut names: impl Iterator<Item = &'a String> + Clone,
    wanted: &str,
) -> Option<usize> {
    let exact = names.clone().position(|name| name == wanted);
    exact.or_else(|| names.position(|name| name.eq_ignore_ascii_case(wanted)))
}

/// Parses a list such as `zip VARCHAR, amount DECIMAL(9, 2)` by planning a statement that has it.
async fn parse_columns(state: &SessionState, list: &str) -> Result<Fields, Error> {
    let statement = format!("CREATE EXTERNAL TABLE t ({list}) STORED AS CSV LOCATION 't'");
    let cause = match state.create_logical_plan(&statement).await {
        Ok(LogicalPlan::Ddl(DdlStatement::CreateExternalTable(table))) => {
            return Ok(table.schema.fields().clone());
        }
        Ok(_) => String::new(),
        Err(error) => format!(" ({})", Error::of_planning(error)),
    };
    Err(Error::invalid(format!(
        "'{list}' is not a list of columns such as 'zip VARCHAR, amount DOUBLE'{cause}"
    )))
}
