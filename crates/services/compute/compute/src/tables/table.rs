//! A table of resolved files.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::{Field, Fields, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::Constraints;
use datafusion::datasource::listing::helpers::expr_applicable_for_cols;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{CreateExternalTable, Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;

use super::columnar::ColumnarFiles;
use super::format::{self, Format};
use super::notices::{Notices, listed};
use super::partitions;
use super::request::{Request, find_name};
use super::text::{self, TextFiles};
use crate::error::Error;
use crate::scope::Scope;
use crate::storage::{InputFile, Storage, no_files};

pub(super) struct FileTable {
    scope: Scope,
    /// The columns of the files, then those of `constants`.
    schema: SchemaRef,
    files: Vec<InputFile>,
    /// The [`partitions`] columns, with a row for each file.
    constants: RecordBatch,
    reader: Reader,
    definition: Option<String>,
    constraints: Constraints,
}

enum Reader {
    Columnar(ColumnarFiles),
    Text(TextFiles),
}

/// The size of a table's files in bytes, by their kind.
pub(crate) enum InputSize {
    Columnar(u64),
    Text(u64),
}

/// `None` for a table that does not consist of files.
pub(crate) fn input_size(table: &dyn TableProvider) -> Option<InputSize> {
    let FileTable { files, reader, .. } = table.downcast_ref()?;
    let bytes = files.iter().map(|file| file.size).sum();
    Some(match reader {
        Reader::Columnar(_) => InputSize::Columnar(bytes),
        Reader::Text(_) => InputSize::Text(bytes),
    })
}

/// What a query needs of a table.
pub(super) struct Scan<'a> {
    pub(super) session: &'a dyn Session,
    pub(super) schema: &'a SchemaRef,
    pub(super) files: &'a [InputFile],
    pub(super) constants: &'a RecordBatch,
    /// Indexes into `files`; at least one.
    pub(super) selected: Vec<usize>,
    /// Indexes into `schema`.
    pub(super) projection: Vec<usize>,
    pub(super) limit: Option<usize>,
}

impl FileTable {
    /// `found` has the files of each location.
    pub(super) async fn open(
        scope: &Scope,
        state: &SessionState,
        request: Request,
        found: Vec<Vec<InputFile>>,
    ) -> Result<Self, Error> {
        let mut notices = Notices::default();
        let (format, files) = resolve(&scope.storage, &request, found, &mut notices).await?;
        let (reader, columns) = match format {
            Format::Parquet | Format::Arrow => {
                let reader = ColumnarFiles::open(state, format, &request, &files).await?;
                let columns = reader.columns();
                (Reader::Columnar(reader), columns)
            }
            Format::Csv | Format::Json => {
                let reader =
                    TextFiles::open(&scope.storage, format, &request, &files, &mut notices).await?;
                let columns = reader.columns();
                (Reader::Text(reader), columns)
            }
        };
        if columns.is_empty() && request.columns.is_none() {
            let text = "there is no data and no header: declare the columns to read an empty table";
            return Err(Error::invalid(text).about(request.locations.join(", ")));
        }
        let constants = partitions::columns(&request, &files, &columns)?;
        let table = Self::new(scope, (reader, columns), files, constants)?;
        check_types(&request, table.schema.fields())?;
        notices.send(scope);
        Ok(table)
    }

    /// A table of exactly these files. `constants` are further columns, with a value for each file.
    pub(super) async fn of_parquet(
        scope: &Scope,
        state: &SessionState,
        request: &Request,
        files: Vec<InputFile>,
        constants: Vec<(String, ArrayRef)>,
    ) -> Result<Self, Error> {
        let reader = ColumnarFiles::open(state, Format::Parquet, request, &files).await?;
        let columns = reader.columns();
        Self::new(scope, (Reader::Columnar(reader), columns), files, constants)
    }

    fn new(
        scope: &Scope,
        (reader, columns): (Reader, Fields),
        files: Vec<InputFile>,
        constants: Vec<(String, ArrayRef)>,
    ) -> Result<Self, Error> {
        let constants = batch_of(constants, &files)?;
        let fields: Fields = columns.iter().chain(constants.schema().fields()).cloned().collect();
        Ok(Self {
            scope: scope.clone(),
            schema: Arc::new(Schema::new(fields)),
            files,
            constants,
            reader,
            definition: None,
            constraints: Constraints::default(),
        })
    }

    pub(super) fn defined_by(mut self, statement: &CreateExternalTable) -> Self {
        self.definition.clone_from(&statement.definition);
        // Constraints name columns by position, and partition columns move to the end.
        if statement.table_partition_cols.is_empty() {
            self.constraints = statement.constraints.clone();
        }
        self
    }

    fn prunes(&self, filter: &Expr) -> bool {
        let fields = self.constants.schema_ref().fields();
        let names: Vec<_> = fields.iter().map(|field| field.name().as_str()).collect();
        !names.is_empty() && expr_applicable_for_cols(&names, filter)
    }
}

async fn resolve(
    storage: &Storage,
    request: &Request,
    found: Vec<Vec<InputFile>>,
    notices: &mut Notices,
) -> Result<(Format, Vec<InputFile>), Error> {
    let mut files = Vec::new();
    let mut known = request.format;
    for (location, mut of_location) in request.locations.iter().zip(found) {
        // A table may be defined before its first file is written.
        let may_be_empty = request.columns.is_some() && location.ends_with('/');
        match of_location[..] {
            [] if may_be_empty => notices.add(location, "there are no files yet"),
            [] => return Err(no_files(location)),
            _ => {}
        }
        known = known.map_or_else(|| format::of_names(&of_location), |it| Ok(Some(it)))?;
        let is_chosen = request.format.is_some() && location.contains(['*', '?', '[', '{']);
        if let Some(format) = known.filter(|_| !is_chosen) {
            format::drop_others(&mut of_location, format, notices);
        }
        files.append(&mut of_location);
    }
    files.sort_by(|one, other| one.url.cmp(&other.url));
    files.dedup_by(|one, other| one.url == other.url);
    if matches!(known, Some(Format::Parquet | Format::Arrow)) {
        for empty in files.iter().filter(|file| file.size == 0) {
            notices.add(&empty.url, "skipped, the file is empty");
        }
    }
    files.retain(|file| file.size > 0);
    let format = match (known, files.iter().max_by_key(|file| file.size)) {
        (Some(format), _) => format,
        (None, Some(largest)) => text::format_by_content(storage, largest).await?,
        (None, None) => Format::Csv,
    };
    Ok((format, files))
}

fn batch_of(constants: Vec<(String, ArrayRef)>, files: &[InputFile]) -> Result<RecordBatch, Error> {
    let (fields, columns): (Vec<_>, Vec<_>) = constants
        .into_iter()
        .map(|(name, values)| (Field::new(name, values.data_type().clone(), true), values))
        .unzip();
    let rows = RecordBatchOptions::new().with_row_count(Some(files.len()));
    let batch = RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), columns, &rows);
    Ok(batch.map_err(DataFusionError::from)?)
}

fn check_types(request: &Request, fields: &Fields) -> Result<(), Error> {
    let names = fields.iter().map(|field| field.name());
    match request.types.iter().find(|it| find_name(names.clone(), it.name()).is_none()) {
        None => Ok(()),
        Some(unknown) => Err(Error::invalid(format!(
            "{}: the option types names \"{}\", but the columns are {}",
            request.locations.join(", "),
            unknown.name(),
            listed(names)
        ))),
    }
}

impl fmt::Debug for FileTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FileTable({} files)", self.files.len())
    }
}

#[async_trait]
impl TableProvider for FileTable {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }

    fn constraints(&self) -> Option<&Constraints> {
        Some(&self.constraints)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn get_table_definition(&self) -> Option<&str> {
        self.definition.as_deref()
    }

    /// Parquet gets the other filters later, from the physical optimizer.
    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        use TableProviderFilterPushDown::{Exact, Inexact};
        Ok(filters.iter().map(|it| if self.prunes(it) { Exact } else { Inexact }).collect())
    }

    async fn scan(
        &self,
        session: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Self { schema, files, constants, .. } = self;
        let projection = projection.cloned().unwrap_or_else(|| (0..schema.fields.len()).collect());
        let pruning = filters.iter().filter(|filter| self.prunes(filter)).cloned();
        let selected = partitions::select(session, constants, pruning)?;
        if selected.is_empty() {
            return Ok(Arc::new(EmptyExec::new(Arc::new(schema.project(&projection)?))));
        }
        let scan = Scan { session, schema, files, constants, selected, projection, limit };
        let mut notices = Notices::default();
        let plan = match &self.reader {
            Reader::Columnar(reader) => reader.plan(&scan, &mut notices).await?,
            Reader::Text(reader) => reader.plan(&self.scope.storage, &scan, &mut notices).await?,
        };
        notices.send(&self.scope);
        Ok(plan)
    }
}
