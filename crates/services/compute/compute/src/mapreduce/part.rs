//! Writes one part of the output to the staging directory.
//!
//! Every attempt has its own name there, so an attempt that fails, or that still runs after another
//! has replaced it, cannot change the files of others.

use std::io;
use std::pin::Pin;

use async_compression::tokio::bufread::{BzEncoder, GzipEncoder, XzEncoder, ZstdEncoder};
use bytes::Bytes;
use datafusion::error::{DataFusionError, Result};
use futures::{StreamExt, TryStreamExt};
use memchr::memchr_iter;
use tokio::fs::File;
use tokio::io::{AsyncRead, AsyncWriteExt};
use tokio_util::io::{ReaderStream, StreamReader};

use super::failure::transient;
use super::limits::CHUNK_BYTES;
use super::lines::Text;
use super::records::Record;
use super::report::{Part, Report};
use super::task::Task;
use crate::storage::{Compression, Storage, is_stored};

type Chunks<'a> = futures::stream::BoxStream<'a, Result<Bytes>>;

/// Writes whole lines, makes them durable, and records the part. `part` says which one it is, and gets the rest.
pub(super) async fn write_part(task: &Task, part: Part, lines: Text) -> Result<Report> {
    let (places, name) = (&task.shared.places, task.job().part_name(part.number));
    let url = format!("{}{}-{name}", places.staging, task.attempt);
    let (records, bytes) = write_lines(task, &url, lines).await?;
    let part = Part { url, records, bytes, counters: task.tally.list(), ..part };
    if places.has_records {
        Record { part: Some(part.clone()), cuts: None }.write(&task.storage, &part.url).await?;
    }
    Ok(Report { part: Some(part), ..Report::default() })
}

/// Returns the number of lines, and the size of the file in bytes.
async fn write_lines(task: &Task, url: &str, lines: Text) -> Result<(u64, u64)> {
    let (mut records, mut bytes) = (0, 0);
    let lines = lines.inspect_ok(|chunk| records += memchr_iter(b'\n', chunk).count() as u64);
    let content = match task.job().compression {
        Some(compression) => compress(compression, lines.boxed()),
        None => lines.boxed(),
    };
    let content = content.inspect_ok(|chunk| bytes += chunk.len() as u64).boxed();
    if is_stored(url) {
        write_stored(&task.storage, url, content).await?;
    } else {
        write_local(&task.engine.name, url, content).await?;
    }
    Ok((records, bytes))
}

fn compress(compression: Compression, text: Chunks<'_>) -> Chunks<'_> {
    let text = StreamReader::new(text.map_err(io::Error::other));
    let encoder: Pin<Box<dyn AsyncRead + Send>> = match compression {
        Compression::Gzip => Box::pin(GzipEncoder::new(text)),
        Compression::Bzip2 => Box::pin(BzEncoder::new(text)),
        Compression::Zstd => Box::pin(ZstdEncoder::new(text)),
        Compression::Xz => Box::pin(XzEncoder::new(text)),
    };
    let original = |error: io::Error| error.downcast().unwrap_or_else(DataFusionError::from);
    ReaderStream::with_capacity(encoder, CHUNK_BYTES).map_err(original).boxed()
}

async fn write_stored(storage: &Storage, url: &str, mut content: Chunks<'_>) -> Result<()> {
    let mut writer = storage.create(url).await?;
    while let Some(chunk) = content.try_next().await? {
        writer.write(chunk).await?;
    }
    Ok(writer.commit().await?)
}

/// Creates no directory, so an attempt that outlives its job cannot write.
async fn write_local(node: &str, path: &str, mut content: Chunks<'_>) -> Result<()> {
    let failed =
        |cause| transient(format!("the output {path} cannot be written on node {node}: {cause}"));
    let mut file = File::create_new(path).await.map_err(failed)?;
    while let Some(chunk) = content.try_next().await? {
        file.write_all(&chunk).await.map_err(failed)?;
    }
    file.flush().await.map_err(failed)?;
    file.sync_all().await.map_err(failed)
}
