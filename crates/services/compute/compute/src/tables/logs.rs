//! Applies the logs of directories: a Delta table is read by its log, so is the output of a Spark stream, and others are refused.

use std::collections::BTreeSet;

use futures::TryStreamExt;
use serde::Deserialize;
use tokio::io::AsyncBufReadExt;
use tokio_util::io::StreamReader;

use super::limits::STREAM_LOG_BYTES_MAX;
use crate::error::Error;
use crate::storage::{InputFile, Listing, Log, LogKind, Storage};

/// The directory of the Delta table that a name stands for.
pub(super) fn delta_root(listing: &Listing) -> Option<&str> {
    let root = listing.directory.as_deref()?;
    listing.logs.iter().any(|it| it.kind == LogKind::Delta && it.root == root).then_some(root)
}

/// The files of a name that count.
pub(super) async fn committed(
    storage: &Storage,
    name: &str,
    mut listing: Listing,
) -> Result<Vec<InputFile>, Error> {
    for Log { root, kind } in &listing.logs {
        // A query may read a log itself.
        let is_data = |file: &InputFile| {
            file.url.strip_prefix(root).is_some_and(|it| {
                !it.starts_with(['_', '.']) || Log::with_file(&file.url).is_none()
            })
        };
        match kind {
            _ if !listing.files.iter().any(is_data) => {}
            LogKind::Delta => {
                return Err(Error::invalid(format!(
                    "{name} has files of the Delta table {root}, whose log says which of them count: name that directory alone, and select rows with WHERE"
                )));
            }
            LogKind::Unsupported(what) => {
                return Err(Error::invalid(format!(
                    "{root} is {what}, which is not supported. Its files may have replaced or unfinished rows: export the table as Delta or plain Parquet"
                )));
            }
            LogKind::SparkStream => {
                let mut names = of_spark_stream(storage, root).await?;
                // A batch may have been committed since the first listing.
                let known: BTreeSet<_> = listing.files.iter().map(|it| it.url.clone()).collect();
                listing.files.extend(
                    storage
                        .resolve(name)
                        .await?
                        .into_iter()
                        .filter(|it| is_data(it) && !known.contains(&it.url)),
                );
                listing.files.retain(|file| !is_data(file) || names.remove(file_name(&file.url)));
                if let Some(missing) =
                    names.first().filter(|_| listing.directory.as_ref() == Some(root))
                {
                    return Err(Error::invalid(format!(
                        "{root}: the log of this Spark stream names the file {missing}, which is gone: restore it"
                    )));
                }
            }
        }
    }
    Ok(listing.files)
}

fn file_name(url: &str) -> &str {
    url.rsplit('/').next().unwrap_or_default()
}

/// The names of the files that a stream has committed. Each has a UUID.
async fn of_spark_stream(storage: &Storage, root: &str) -> Result<BTreeSet<String>, Error> {
    #[derive(Deserialize)]
    struct Entry {
        path: String,
        action: String,
    }
    let files = storage.list(&format!("{root}_spark_metadata/")).await?.files.into_iter();
    let mut batches: Vec<(u64, _)> = files
        .filter_map(|it| Some((file_name(&it.url).trim_end_matches(".compact").parse().ok()?, it)))
        .collect();
    batches.sort_by_key(|(number, _)| *number);
    // A compacted batch has the entries of all earlier ones.
    let first = batches.iter().rposition(|(_, file)| file.url.ends_with(".compact"));
    let mut names = BTreeSet::new();
    for (expected, (number, file)) in
        (first.map_or(0, |it| batches[it].0)..).zip(&batches[first.unwrap_or(0)..])
    {
        let unreadable = |why: &dyn std::fmt::Display| {
            Error::invalid(format!("{}: cannot read this log of a Spark stream: {why}", file.url))
        };
        if *number != expected || file.size > STREAM_LOG_BYTES_MAX {
            return Err(unreadable(&format!(
                "the batch before it is missing, or it has more than {STREAM_LOG_BYTES_MAX} bytes"
            )));
        }
        let mut lines =
            StreamReader::new(storage.read(file, 0..file.size).map_err(std::io::Error::other))
                .lines();
        while let Some(line) = lines
            .next_line()
            .await
            .map_err(|it| it.downcast::<Error>().unwrap_or_else(|it| unreadable(&it)))?
        {
            if line != "v1" {
                let Entry { path, action } =
                    serde_json::from_str(&line).map_err(|it| unreadable(&it))?;
                _ = if action == "add" {
                    names.insert(file_name(&path).to_owned())
                } else {
                    names.remove(file_name(&path))
                };
            }
        }
    }
    Ok(names)
}
