//! Replays the log of a Delta table, with the rights of the user.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use delta_kernel::engine::arrow_conversion::TryFromKernel;
use delta_kernel::scan::state::ScanFile;
use delta_kernel::schema::{SchemaRef, StructField};
use delta_kernel::table_features::ColumnMappingMode;
use delta_kernel::{
    Engine, EngineData, EvaluationHandler, FileDataReadResultIterator, FileMeta, FileSize,
    JsonHandler, KernelError, KernelResult, KernelResultIteratorStatic, ParquetFooter,
    ParquetHandler, PredicateRef, Snapshot, StorageHandler,
};
use delta_kernel_default_engine::DefaultEngineBuilder;
use object_store::path::Path;
use url::Url;

use crate::error::Error;
use crate::limits::INPUT_FILES_MAX;
use crate::storage::{Storage, VersionStore};
use crate::tables::limits::OPEN_FILES_MAX;

/// Where the kernel sees the table.
const ROOT: &str = "memory:///";

pub(super) struct Version {
    pub(super) columns: Vec<Column>,
    pub(super) files: Vec<ScanFile>,
}

pub(super) struct Column {
    pub(super) name: String,
    /// With its name in the files, which a rename does not change.
    pub(super) stored: Field,
    pub(super) is_partition: bool,
}

pub(super) async fn replay(storage: &Storage, root: &str) -> Result<Version, Error> {
    let mut files = storage.list(&format!("{root}_delta_log/")).await?.files;
    files.extend(storage.list(&format!("{root}_delta_log/_sidecars/")).await?.files);
    let named = files
        .into_iter()
        .filter_map(|it| Some((Path::parse(it.url.strip_prefix(root)?).ok()?, it)));
    let store = VersionStore { storage: storage.clone(), named: Some(named.collect()) };
    // Planning has a thread of its own.
    let engine = DefaultEngineBuilder::new(Arc::new(store))
        .with_task_executor(Arc::new(
            delta_kernel_default_engine::executor::tokio::TokioMultiThreadExecutor::new(
                tokio::runtime::Handle::current(),
            ),
        ))
        .with_buffer_size(OPEN_FILES_MAX.try_into().expect("it is not zero"));
    newest(&Confined(Arc::new(engine.build())))
}

fn newest(engine: &dyn Engine) -> Result<Version, Error> {
    let snapshot = Snapshot::builder_for(ROOT).build(engine)?;
    let table = snapshot.table_configuration();
    let column = |field: &StructField| {
        let is_partition = table.logical_partition_columns().contains(field.name());
        Ok(Column {
            name: field.name().clone(),
            stored: stored(field, table.column_mapping_mode())?,
            is_partition,
        })
    };
    let (columns, mut files) =
        (snapshot.schema().fields().map(column).collect::<Result<_, Error>>()?, Vec::new());
    for found in snapshot.scan_builder().build()?.scan_metadata(engine)? {
        files = found?.visit_scan_files(files, Vec::push)?;
        if files.len() > INPUT_FILES_MAX {
            return Err(Error::invalid(format!(
                "it has more than {INPUT_FILES_MAX} files, which is the limit: run OPTIMIZE"
            )));
        }
    }
    if files.iter().any(|it| it.dv_info.has_vector()) {
        return Err(Error::invalid(
            "deletion vectors are not supported: set delta.enableDeletionVectors to false, and run REORG TABLE ... APPLY (PURGE)",
        ));
    }
    Ok(Version { columns, files })
}

fn stored(field: &StructField, mode: ColumnMappingMode) -> Result<Field, Error> {
    let data_type = DataType::try_from_kernel(field.data_type()).map_err(KernelError::from)?;
    let stored = Field::new(field.physical_name(mode), data_type, true);
    let has_struct = Schema::new(vec![stored.clone()])
        .flattened_fields()
        .iter()
        .any(|it| matches!(it.data_type(), DataType::Struct(_)));
    let feature = match mode {
        _ if matches!(field.data_type(), delta_kernel::schema::DataType::Variant(_)) => {
            "the type VARIANT"
        }
        ColumnMappingMode::Id => "column mapping by id",
        ColumnMappingMode::Name if has_struct => "column mapping of structs and maps",
        _ => return Ok(stored),
    };
    Err(Error::invalid(format!(
        "{feature} is not supported, which the column \"{}\" needs",
        field.name()
    )))
}

impl From<KernelError> for Error {
    fn from(error: KernelError) -> Self {
        let text = error.to_string().replace(ROOT, "");
        Self::within(&text).unwrap_or_else(|| {
            Self::invalid(format!(
                "its log is damaged, or needs a feature that is not supported ({})",
                text.lines().next().unwrap_or_default()
            ))
        })
    }
}

/// A checkpoint can name its further Parquet files by any URL, and the default engine would fetch them by HTTP. This one refuses.
#[derive(Clone)]
struct Confined(Arc<dyn Engine>);

fn confine(file: &FileMeta) -> KernelResult<()> {
    let is_within = file.location.as_str().starts_with(ROOT);
    if is_within {
        Ok(())
    } else {
        Err(KernelError::unsupported("a sidecar file outside of the log"))
    }
}

impl Engine for Confined {
    fn evaluation_handler(&self) -> Arc<dyn EvaluationHandler> {
        self.0.evaluation_handler()
    }

    fn storage_handler(&self) -> Arc<dyn StorageHandler> {
        self.0.storage_handler()
    }

    fn json_handler(&self) -> Arc<dyn JsonHandler> {
        self.0.json_handler()
    }

    fn parquet_handler(&self) -> Arc<dyn ParquetHandler> {
        Arc::new(self.clone())
    }
}

impl ParquetHandler for Confined {
    fn read_parquet_files(
        &self,
        files: &[FileMeta],
        schema: SchemaRef,
        predicate: Option<PredicateRef>,
    ) -> KernelResult<FileDataReadResultIterator> {
        files.iter().try_for_each(confine)?;
        self.0.parquet_handler().read_parquet_files(files, schema, predicate)
    }

    fn read_parquet_footer(&self, file: &FileMeta) -> KernelResult<ParquetFooter> {
        confine(file)?;
        self.0.parquet_handler().read_parquet_footer(file)
    }

    fn write_parquet_file(
        &self,
        _: Url,
        _: KernelResultIteratorStatic<Box<dyn EngineData>>,
    ) -> KernelResult<FileSize> {
        Err(KernelError::unsupported("writing"))
    }
}
