//! Stale files of shuffle data that are read in place of others with the same name.
//!
//! A file is named by job, stage and task (`create_shuffle_path`). When a stage is restarted, its
//! tasks are numbered from 0 again, and their earlier files are not removed. A reader assumes that
//! any file with the right name on its own disk is the one that it should fetch
//! (`local_remote_read_split`), whichever executor wrote it. So if a task ran on one executor first
//! and on another later, the first one reads rows of other partitions, in part or completely.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use ballista_core::JobId;
use ballista_core::config::{
    BALLISTA_CLIENT_IO_RETRIES_TIMES, BALLISTA_CLIENT_IO_RETRY_WAIT_TIME_MS,
};
use ballista_core::execution_plans::ShuffleReaderExec;
use ballista_core::extension::SessionConfigExt;
use ballista_core::serde::scheduler::{
    ExecutorMetadata, ExecutorOperatingSystemSpecification, ExecutorSpecification, PartitionId,
    PartitionLocation, PartitionStats,
};
use datafusion::arrow::ipc::writer::StreamWriter;
use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::{ExecutionPlan, Partitioning};
use datafusion::prelude::SessionConfig;
use futures::TryStreamExt;

use crate::operators::{one_row, schema};

/// What a task of another executor wrote, where nobody answers.
fn elsewhere() -> PartitionLocation {
    PartitionLocation {
        map_partition_id: 0,
        partition_id: PartitionId::new(&JobId::from("job".to_owned()), 1, 0),
        executor_meta: ExecutorMetadata {
            id: "another".to_owned(),
            host: "127.0.0.1".to_owned(),
            port: 1,
            grpc_port: 1,
            specification: ExecutorSpecification::default(),
            os_info: ExecutorOperatingSystemSpecification::default(),
        },
        partition_stats: PartitionStats::new(Some(1), Some(1), Some(1)),
        file_id: Some(0),
        is_sort_shuffle: false,
    }
}

/// How many rows the reader gets of it that keeps its own files in `work`.
async fn read(work: &Path, config: SessionConfig) -> Result<usize> {
    let partitions = vec![vec![elsewhere()]];
    let partitioning = Partitioning::UnknownPartitioning(1);
    let reader = ShuffleReaderExec::try_new(1, partitions, schema(), partitioning)?;
    let reader = reader.with_work_dir(work.to_str().unwrap().to_owned());
    let context = TaskContext::default().with_session_config(config);
    let rows: Vec<_> = reader.execute(0, Arc::new(context))?.try_collect().await?;
    Ok(rows.iter().map(|batch| batch.num_rows()).sum())
}

/// A file of the same name in `work`, with two rows.
fn write_another(work: &Path) {
    let path = elsewhere().path(work.to_str().unwrap()).unwrap();
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    let mut file = StreamWriter::try_new(File::create(path).unwrap(), &schema()).unwrap();
    file.write(&one_row(1)).unwrap();
    file.write(&one_row(2)).unwrap();
    file.finish().unwrap();
}

/// Trap: the way to the other executor is not even tried.
#[tokio::test]
async fn trap_a_readers_own_file_is_taken_for_another_executors_of_the_same_name() {
    let work = tempfile::tempdir().unwrap();
    write_another(work.path());
    assert_eq!(read(work.path(), SessionConfig::new_with_ballista()).await.unwrap(), 2);
}

/// The way around, which takes local data over the network, too.
#[tokio::test]
async fn a_reader_that_always_fetches_is_not_misled_by_its_own_files() {
    let work = tempfile::tempdir().unwrap();
    write_another(work.path());
    let config = SessionConfig::new_with_ballista()
        .with_ballista_shuffle_reader_force_remote_read(true)
        .set_str(BALLISTA_CLIENT_IO_RETRIES_TIMES, "1")
        .set_str(BALLISTA_CLIENT_IO_RETRY_WAIT_TIME_MS, "1");
    assert!(read(work.path(), config).await.is_err(), "nobody answers there");
}
