//! Parquet and Arrow files, which DataFusion reads itself.

mod calendar;
mod footer;
mod masked;
mod named;
mod spelling;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Fields, Schema, SchemaRef};
use datafusion::catalog::Session;
use datafusion::common::stats::Precision;
use datafusion::common::{ColumnStatistics, ScalarValue, Statistics};
use datafusion::datasource::file_format::FileFormat;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfigBuilder};
use datafusion::error::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::binary::type_union_coercion;
use datafusion::physical_plan::ExecutionPlan;
use datafusion_datasource::{TableSchemaBuilder, compute_all_files_statistics};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
pub(crate) use named::adapt_readers;

use self::spelling::spelled_as;
use super::format::Format;
use super::limits::OPEN_FILES_MAX;
use super::notices::{Notices, missing_columns, unsampled_columns};
use super::request::Request;
use super::table::Scan;
use crate::error::Error;
use crate::nested::lost_field;
use crate::session::common_type;
use crate::storage::{InputFile, store_url};

pub(super) struct ColumnarFiles {
    kind: Format,
    format: Arc<dyn FileFormat>,
    request: Request,
    schema: SchemaRef,
}

impl ColumnarFiles {
    pub(super) async fn open(
        state: &SessionState,
        kind: Format,
        request: &Request,
        files: &[InputFile],
    ) -> Result<Self, Error> {
        let factory = state.get_file_format_factory(&kind.to_string());
        let factory = factory.ok_or_else(|| Error::failed(format!("{kind} is not built in")))?;
        let format = factory.create(state, &request.options.parquet).map_err(Error::of_planning)?;
        let mut reader =
            Self { kind, format, request: request.clone(), schema: Schema::empty().into() };
        let columns = match request.file_columns() {
            Some(declared) => declared,
            None => reader.sample(state, files).await?,
        };
        reader.schema = Arc::new(Schema::new(columns));
        Ok(reader)
    }

    pub(super) fn columns(&self) -> Fields {
        self.schema.fields().clone()
    }

    /// Returns the columns of the sampled files, matched by name.
    async fn sample(&self, session: &dyn Session, files: &[InputFile]) -> Result<Fields, Error> {
        let sampled = self.request.sampled(files.len());
        let reads = sampled.iter().map(|&index| self.schema_of(session, &files[index]));
        let reads = stream::iter(reads.collect::<Vec<_>>()).buffered(OPEN_FILES_MAX);
        let mut schemas: Vec<_> = reads.try_collect().await?;
        // Of several spellings, the one that needs no quotes wins.
        let unquoted = schemas
            .iter()
            .flat_map(|it| it.fields())
            .filter(|it| !it.name().contains(char::is_uppercase));
        let unquoted: Fields =
            BTreeMap::from_iter(unquoted.map(|it| (it.name(), it.clone()))).into_values().collect();
        let mut columns: Vec<(Field, &str)> = Vec::new();
        for (&index, schema) in sampled.iter().zip(&mut schemas) {
            let known = columns.iter().map(|(field, _)| field.clone()).collect();
            *schema =
                Arc::new(Schema::new(spelled_as(&spelled_as(schema.fields(), &unquoted), &known)));
            for field in schema.fields() {
                let declared = self.request.declared_type(field.name());
                let data_type = declared.unwrap_or(field.data_type()).clone();
                let field = field.as_ref().clone().with_data_type(data_type);
                match columns.iter_mut().find(|(known, _)| known.name() == field.name()) {
                    None => columns.push((field, &files[index].url)),
                    Some((known, url)) => {
                        *known = widened(known, &field)
                            .ok_or_else(|| conflict(&files[index], &field, known, url))?;
                    }
                }
            }
        }
        let is_everywhere = |field: &Field| {
            let has = |schema: &SchemaRef| schema.fields().find(field.name()).is_some();
            sampled.len() == files.len() && schemas.iter().all(has)
        };
        let columns = columns.into_iter().map(|(field, _)| {
            let is_nullable = field.is_nullable() || !is_everywhere(&field);
            field.with_nullable(is_nullable)
        });
        Ok(columns.collect())
    }

    async fn schema_of(&self, session: &dyn Session, file: &InputFile) -> Result<SchemaRef, Error> {
        let store = session.runtime_env().object_store(store_url())?;
        naming(file, self.format.infer_schema(session, &store, &[file.object_meta()])).await
    }

    pub(super) async fn plan(
        &self,
        scan: &Scan<'_>,
        notices: &mut Notices,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let config = scan.session.config();
        let reads: Vec<_> = scan.selected.iter().map(|&index| self.describe(scan, index)).collect();
        let mut reads = stream::iter(reads).buffered(OPEN_FILES_MAX);
        let (mut files, mut masked) = (Vec::new(), BTreeSet::new());
        while let Some((input, schema, file)) = reads.try_next().await? {
            self.compare(input, &schema, notices)?;
            masked.extend(masked::columns(self.kind, &schema));
            files.push(file);
        }
        let groups = FileGroup::new(files).split_files(config.target_partitions());
        let (groups, statistics) = compute_all_files_statistics(
            groups,
            scan.schema.clone(),
            config.collect_statistics(),
            false,
        )?;
        let schema = TableSchemaBuilder::from(&self.schema)
            .with_table_partition_cols(scan.constants.schema().fields().to_vec())
            .build();
        let plan = FileScanConfigBuilder::new(store_url(), self.format.file_source(schema))
            .with_file_groups(groups)
            .with_statistics(statistics)
            .with_projection_indices(Some(scan.projection.clone()))?
            .with_limit(scan.limit)
            .build();
        let plan = self.format.create_physical_plan(scan.session, plan).await?;
        masked::cleared(plan, &masked, scan.session)
    }

    async fn describe<'a>(
        &self,
        scan: &Scan<'a>,
        index: usize,
    ) -> Result<(&'a InputFile, SchemaRef, PartitionedFile)> {
        let (input, session) = (&scan.files[index], scan.session);
        let (store, meta) = (session.runtime_env().object_store(store_url())?, input.object_meta());
        let stored = self.schema_of(session, input).await?;
        let schema = Arc::new(Schema::new(spelled_as(stored.fields(), self.schema.fields())));
        let statistics = self.format.infer_stats(session, &store, self.schema.clone(), &meta);
        let mut statistics = naming(input, statistics).await?;
        self.distrust(&mut statistics, &stored);
        let values = scan.constants.columns().iter();
        let values: Vec<_> =
            values.map(|it| ScalarValue::try_from_array(it, index)).collect::<Result<_>>()?;
        // DataFusion would add these itself, but claim that a NULL is none.
        let rows = statistics.num_rows;
        statistics.column_statistics.extend(values.iter().map(|it| constant_statistics(it, rows)));
        let file = PartitionedFile::new_from_meta(meta).with_statistics(Arc::new(statistics));
        Ok((input, schema, file.with_partition_values(values)))
    }

    /// Leaves estimates only. From exact statistics, DataFusion would take the values of columns and aggregates without reading them.
    fn distrust(&self, statistics: &mut Statistics, of_file: &Schema) {
        for (field, column) in self.schema.fields().iter().zip(&mut statistics.column_statistics) {
            let is_as_stored = of_file
                .fields()
                .find(field.name())
                .is_some_and(|(_, it)| it.data_type() == field.data_type());
            *column = if is_as_stored {
                column.clone().to_inexact()
            } else {
                ColumnStatistics::new_unknown()
            };
        }
    }

    /// Reports how a file differs from the table. DataFusion would convert its values without a word, even 1.5 to 1.
    fn compare(&self, file: &InputFile, schema: &Schema, notices: &mut Notices) -> Result<()> {
        let only_in = |one: &Schema, other: &Schema| -> Vec<String> {
            let names = one.fields().iter().map(|field| field.name());
            names.filter(|name| other.fields().find(name).is_none()).cloned().collect()
        };
        let (missing, more) = (only_in(&self.schema, schema), only_in(schema, &self.schema));
        if !missing.is_empty() && !self.request.is_delta {
            notices.add(&file.url, missing_columns(&missing));
        }
        if !more.is_empty() && self.request.columns.is_none() {
            notices.add(&file.url, unsampled_columns(&more));
        }
        for field in schema.fields() {
            let known = self.schema.fields().find(field.name()).map(|(_, known)| known);
            if let Some(known) =
                known.filter(|_| self.request.declared_type(field.name()).is_none())
                && widened(known, field).is_none_or(|wide| wide.data_type() != known.data_type())
            {
                return Err(conflict(file, field, known, "the sampled files").into());
            }
        }
        Ok(())
    }
}

/// Returns a column that holds the values of both, if their types are of one family.
fn widened(one: &Field, other: &Field) -> Option<Field> {
    let mut merged = one.clone();
    if merged.try_merge(other).is_ok() {
        return (respelled_fields(&merged) <= respelled_fields(one).max(respelled_fields(other)))
            .then_some(merged);
    }
    let families: [fn(&DataType) -> bool; 4] =
        [DataType::is_numeric, DataType::is_string, DataType::is_temporal, DataType::is_nested];
    let is_of = |family: fn(&DataType) -> bool, field: &Field| match field.data_type() {
        DataType::Dictionary(_, values) => family(values),
        plain => family(plain),
    };
    families.into_iter().find(|&family| is_of(family, one) && is_of(family, other))?;
    let types = [one.data_type().clone(), other.data_type().clone()];
    let data_type = common_type(&types).or_else(|| type_union_coercion(&types[0], &types[1]))?;
    let keeps_fields = types.iter().all(|narrow| lost_field(narrow, &data_type).is_none());
    keeps_fields
        .then(|| Field::new(one.name(), data_type, one.is_nullable() || other.is_nullable()))
}

/// The number of nested fields whose names differ from another one's only in letter case.
fn respelled_fields(column: &Field) -> usize {
    let schema = Schema::new(vec![column.clone()]);
    let names: BTreeSet<_> = schema.flattened_fields().into_iter().map(Field::name).collect();
    names.len() - BTreeSet::from_iter(names.iter().map(|it| it.to_ascii_lowercase())).len()
}

fn conflict(file: &InputFile, field: &Field, known: &Field, known_from: &str) -> Error {
    let (name, here, there) = (field.name(), field.data_type(), known.data_type());
    Error::invalid(format!(
        "{}, column \"{name}\": its type is {here}, but {there} in {known_from}: choose one with \
         types => '\"{name}\" TYPE' in read_parquet",
        file.url
    ))
}

fn constant_statistics(value: &ScalarValue, rows: Precision<usize>) -> ColumnStatistics {
    let unknown = ColumnStatistics::new_unknown();
    if value.is_null() {
        return unknown.with_null_count(rows);
    }
    // The value of a file without rows is not one of the table.
    let bound = match rows {
        Precision::Exact(1..) => Precision::Exact(value.clone()),
        _ => Precision::Inexact(value.clone()),
    };
    unknown.with_null_count(Precision::Exact(0)).with_min_value(bound.clone()).with_max_value(bound)
}

async fn naming<T>(file: &InputFile, read: impl Future<Output = Result<T>>) -> Result<T, Error> {
    named::outcome(&file.url, AssertUnwindSafe(read).catch_unwind().await)
}
