//! The newest version of a Delta table. `delta_kernel` replays its log, and its files are read like other Parquet files.

mod log;

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, StringArray};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::Field;
use datafusion::catalog::TableProvider;
use datafusion::datasource::{ViewTable, provider_as_source};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{LogicalPlanBuilder, cast, ident};
use percent_encoding::percent_decode_str;

use self::log::{Column, Version};
use super::request::{Request, find_name};
use super::table::FileTable;
use crate::error::Error;
use crate::scope::Scope;
use crate::storage::{InputFile, Storage, is_stored};

pub(super) async fn open(
    scope: &Scope,
    state: &SessionState,
    request: &Request,
    root: &str,
) -> Result<Arc<dyn TableProvider>, Error> {
    if !request.types.is_empty() || request.options.filename {
        return Err(Error::invalid("the options types and filename are not supported"));
    }
    let version = log::replay(&scope.storage, root).await?;
    let (in_paths, in_files): (Vec<_>, Vec<_>) =
        version.columns.iter().partition(|it| it.is_partition);
    let constants = in_paths
        .into_iter()
        .map(|it| partition_column(&version, &it.stored))
        .collect::<Result<_, _>>()?;
    let stored = Request {
        columns: Some(in_files.iter().map(|it| it.stored.clone()).collect()),
        is_delta: true,
        ..Request::default()
    };
    let files = data_files(&scope.storage, root, &version).await?;
    let table = FileTable::of_parquet(scope, state, &stored, files, constants).await?;
    let whole = |Column { name, stored, .. }: &Column| Ok(ident(stored.name()).alias(name));
    let declared = |field: &Arc<Field>| {
        let at = find_name(version.columns.iter().map(|it| &it.name), field.name());
        let at =
            at.ok_or_else(|| Error::invalid(format!("it has no column \"{}\"", field.name())))?;
        Ok(cast(ident(version.columns[at].stored.name()), field.data_type().clone())
            .alias(field.name()))
    };
    let columns: Result<Vec<_>, Error> = match &request.columns {
        Some(fields) => fields.iter().map(declared).collect(),
        None => version.columns.iter().map(whole).collect(),
    };
    let plan = LogicalPlanBuilder::scan("delta", provider_as_source(Arc::new(table)), None)?
        .project(columns?)?
        .build()?;
    Ok(Arc::new(ViewTable::new(plan, None)))
}

/// Lists the directory after the log was read, so it has every file that the log names.
async fn data_files(
    storage: &Storage,
    root: &str,
    version: &Version,
) -> Result<Vec<InputFile>, Error> {
    let mut listed: HashMap<_, _> =
        storage.list(root).await?.files.into_iter().map(|it| (it.url.clone(), it)).collect();
    let mut files = Vec::new();
    for file in &version.files {
        let url = match percent_decode_str(&file.path).decode_utf8_lossy() {
            url if is_stored(&url) => url.replacen("s3a://", "s3://", 1),
            url if url.starts_with('/') || file.path.contains(":/") => {
                return Err(Error::invalid(format!(
                    "its log names {url}, and files outside of the cluster are not supported"
                )));
            }
            relative => format!("{root}{relative}"),
        };
        let found = match listed.remove(&url) {
            None => storage.list(&url).await?.files.pop().filter(|it| it.url == url),
            found => found,
        };
        files.push(found.ok_or_else(|| {
            Error::invalid(format!(
                "its log names {url}, which is gone: restore the file, or run FSCK REPAIR TABLE"
            ))
        })?);
    }
    Ok(files)
}

fn partition_column(version: &Version, field: &Field) -> Result<(String, ArrayRef), Error> {
    // The protocol defines the empty text as NULL.
    let texts: StringArray = version
        .files
        .iter()
        .map(|it| it.partition_values.get(field.name()).filter(|it| !it.is_empty()))
        .collect();
    let values = cast_with_options(
        &texts,
        field.data_type(),
        &CastOptions { safe: false, ..CastOptions::default() },
    );
    Ok((
        field.name().clone(),
        values.map_err(|error| {
            Error::invalid(format!("a partition has an invalid value: {error}"))
        })?,
    ))
}
