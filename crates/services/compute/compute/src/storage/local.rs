//! Finds and reads files on the nodes' own disks.
//!
//! Each node may have its own copy of a file, with its own modification time. So the version of such a file is the time at which
//! it was resolved, and a file counts as replaced if it has another size, or has changed since.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures::{StreamExt, TryFutureExt, stream};

use super::input::{self, InputFile};
use super::logs::{self, Listing, Log};
use super::{ByteStream, pattern};
use crate::error::Error;
use crate::limits::READ_BYTES_MAX;

/// How far the times of files may lag behind the clock, in milliseconds: one tick of the kernel.
const FILE_TIME_LAG_MS: u64 = 10;

/// Returns the path in a name.
pub(super) fn path_of(name: &str) -> Result<&str, Error> {
    let path = name.strip_prefix("file://").unwrap_or(name);
    match path.split_once("://") {
        Some((scheme, _)) if !scheme.contains('/') => Err(Error::invalid(format!(
            "{scheme}:// is not supported: name stored files as s3://BUCKET/KEY, however they were written"
        ))),
        _ => Ok(path),
    }
}

pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|_| Error::unavailable("this node is stopping"))?
}

pub(super) fn resolve(name: &str) -> Result<Listing, Error> {
    let path = std::path::absolute(name).map_err(unreadable)?;
    let mut found =
        Found { files: Vec::new(), version: synod_clock::machine_time_ms().to_string() };
    let name = path.to_string_lossy();
    if path.exists() {
        found.add(&path)?;
    } else if pattern::fixed_prefix(&name).is_some() {
        for glob in pattern::alternatives(&name)? {
            for path in glob::glob(&glob).map_err(|it| pattern::invalid(&it))? {
                let path = path.map_err(|it| unreadable(it.into()))?;
                if !pattern::is_hidden(&last_component(&path)) {
                    found.add(&path)?;
                }
            }
        }
    }
    let directory = path.is_dir().then(|| format!("{}/", name.trim_end_matches('/')));
    let names = found.files.iter().map(|it| &it.url).chain(&directory).filter(|_| !path.is_file());
    let logs = BTreeSet::from_iter(names.flat_map(|it| logs::directories(it)))
        .into_iter()
        .flat_map(logs_in)
        .collect();
    Ok(Listing { files: found.files, directory, logs, revision: None })
}

fn logs_in(directory: &str) -> impl Iterator<Item = Log> {
    logs::MARKERS.iter().filter_map(|marker| {
        let found =
            glob::glob(&format!("{}{}*", glob::Pattern::escape(directory), marker.prefix)).ok()?;
        found.flatten().find_map(|it| Log::with_file(it.to_str()?))
    })
}

struct Found {
    files: Vec<InputFile>,
    version: String,
}

impl Found {
    fn add(&mut self, path: &Path) -> Result<(), Error> {
        let metadata = fs::metadata(path).map_err(unreadable)?;
        if metadata.is_dir() {
            return self.add_directory(path);
        }
        // Opening a named pipe would wait for a writer.
        let url = path.to_str().filter(|_| metadata.is_file());
        let url = url.ok_or_else(|| {
            Error::invalid(format!("{} is not a regular file with a name in UTF-8", path.display()))
        })?;
        let (size, modified_ms) = (metadata.len(), modified_ms(&metadata));
        input::push(
            &mut self.files,
            InputFile { url: url.to_owned(), size, version: self.version.clone(), modified_ms },
        )
    }

    fn add_directory(&mut self, directory: &Path) -> Result<(), Error> {
        for entry in fs::read_dir(directory).map_err(unreadable)? {
            let path = entry.map_err(unreadable)?.path();
            let name = last_component(&path);
            if !pattern::is_hidden(&name) && (name.contains('=') || !path.is_dir()) {
                self.add(&path)?;
            }
        }
        Ok(())
    }
}

fn last_component(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

pub(super) fn read(file: InputFile, range: Range<u64>) -> ByteStream {
    let opened = blocking(move || {
        let open = File::open(&file.url).map_err(unreadable)?;
        Ok(stream::try_unfold((Arc::new((open, file)), range), |(source, range)| async move {
            if range.is_empty() {
                return Ok(None);
            }
            let end = range.end.min(range.start + READ_BYTES_MAX as u64);
            let shared = source.clone();
            let bytes = blocking(move || read_at(&shared.0, &shared.1, range.start..end)).await?;
            Ok(Some((bytes, (source, end..range.end))))
        }))
    });
    opened.try_flatten_stream().boxed()
}

fn read_at(open: &File, file: &InputFile, range: Range<u64>) -> Result<Bytes, Error> {
    let mut bytes = vec![0; (range.end - range.start) as usize];
    let read = open.read_exact_at(&mut bytes, range.start);
    if has_changed(file, &open.metadata().map_err(unreadable)?) {
        return Err(input::changed());
    }
    read.map(|()| bytes.into()).map_err(unreadable)
}

fn has_changed(file: &InputFile, now: &Metadata) -> bool {
    let changed_ms = u64::try_from(now.ctime() * 1000 + now.ctime_nsec() / 1_000_000).unwrap_or(0);
    let is_newer = changed_ms + FILE_TIME_LAG_MS >= file.version.parse().unwrap_or(0);
    now.len() != file.size || is_newer && modified_ms(now) != file.modified_ms
}

fn modified_ms(metadata: &Metadata) -> u64 {
    metadata.modified().map_or(0, milliseconds)
}

fn milliseconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |it| it.as_millis() as u64)
}

fn unreadable(error: io::Error) -> Error {
    Error::invalid(format!(
        "{error}; a file on the nodes' disks must be readable at this path on every node"
    ))
}
