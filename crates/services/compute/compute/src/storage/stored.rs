//! Finds and reads the cluster's files.

use std::ops::Range;

use futures::{StreamExt, TryFutureExt, TryStreamExt, stream};
use synod_auth::{FileNeed, Need};
use synod_files_rules::{Action, Right};
use synod_files_server::limits::PAGE_RESULTS_MAX;
use synod_files_server::{Blob, Download, ListRequest, Listed, Name, Object, Path, Refusal};

use super::input::{self, InputFile};
use super::logs::{self, Listing, Log};
use super::pattern::{Selection, fixed_prefix};
use super::{ByteStream, Storage};
use crate::error::Error;
use crate::limits::LOG_PROBE_FILES_MAX;

/// Hadoop and Spark write `s3a`.
const SCHEMES: [&str; 2] = ["s3://", "s3a://"];

/// Whether a name is that of the cluster's files, and not a path on the nodes' disks.
#[must_use]
pub fn is_stored(name: &str) -> bool {
    SCHEMES.iter().any(|scheme| name.starts_with(scheme))
}

/// Splits a URL into bucket and key. As in `aws s3`, the key is not percent-encoded.
pub(super) fn path_of(url: &str) -> Result<Path, Error> {
    let rest = SCHEMES.iter().find_map(|scheme| url.strip_prefix(scheme));
    let rest = rest.ok_or_else(|| Error::invalid("this is not of the form s3://BUCKET/KEY"))?;
    let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
    Path::new(bucket, key).map_err(refused)
}

pub(super) fn url_of(bucket: &str, key: &str) -> String {
    format!("s3://{bucket}/{key}")
}

pub(super) fn refused(refusal: Refusal) -> Error {
    Error::invalid(refusal.to_string())
}

fn reading(bucket: &str, key: &str) -> Need {
    Need::Files(FileNeed::Read { bucket: bucket.to_owned(), key: key.to_owned() })
}

fn input_file(bucket: &str, key: &str, object: &Object) -> InputFile {
    let Object { size, blob, modified_ms, .. } = *object;
    InputFile { url: url_of(bucket, key), size, version: blob.to_string(), modified_ms }
}

pub(super) async fn resolve(storage: &Storage, url: &str) -> Result<Listing, Error> {
    let path = path_of(url)?;
    if let Some(file) = find_file(storage, &path).await? {
        return Ok(Listing { files: vec![file], ..Listing::default() });
    }
    let directory = Selection::directory(path.key());
    let listing = select(storage, url, path.bucket(), &directory).await?;
    if listing.files.is_empty()
        && let Some(glob) = Selection::glob(path.key())?
    {
        return select(storage, url, path.bucket(), &glob).await;
    }
    Ok(Listing { directory: Some(url_of(path.bucket(), &directory.prefix)), ..listing })
}

/// The logs in the directories that lead to a listing. The node looks for them, because the user may lack the right to.
pub(super) async fn logs_above(
    storage: &Storage,
    url: &str,
    listing: &Listing,
) -> Result<Vec<Log>, Error> {
    let (path, node) = (path_of(url)?, &storage.access.as_node());
    let (bucket, key) = (path.bucket(), path.key());
    if listing.files.iter().all(|it| it.url == url_of(bucket, key)) {
        return Ok(Vec::new());
    }
    let listed = fixed_prefix(key)
        .filter(|_| listing.directory.is_none())
        .unwrap_or(key)
        .trim_end_matches('/');
    let mut probes = Vec::new();
    for directory in logs::directories(listed).chain([""]) {
        for marker in &logs::MARKERS {
            let prefix = format!("{directory}{}", marker.prefix);
            let request = ListRequest {
                bucket: bucket.to_owned(),
                prefix,
                results_max: LOG_PROBE_FILES_MAX,
                ..ListRequest::default()
            };
            probes.push(storage.files()?.list(node, request));
        }
    }
    let pages: Vec<_> =
        stream::iter(probes).buffered(2 * logs::MARKERS.len()).try_collect().await?;
    Ok(pages
        .iter()
        .flat_map(|it| &it.results)
        .filter_map(|it| Log::with_file(&url_of(bucket, it.name())))
        .collect())
}

/// The file with exactly this name, if the caller may read it. A right to `a/` does not cover a file `a`.
async fn find_file(storage: &Storage, path: &Path) -> Result<Option<InputFile>, Error> {
    let need = reading(path.bucket(), path.key());
    if path.key().is_empty() || path.key().ends_with('/') {
        return Ok(None);
    }
    if !storage.access.allows(&need) {
        storage.access.confirm_rights().await?;
        if !storage.access.allows(&need) {
            return Ok(None);
        }
    }
    match storage.files()?.open(&storage.access, path.name().map_err(refused)?).await {
        Ok(open) => {
            storage.access.depend_on(need);
            Ok(Some(input_file(path.bucket(), path.key(), open.object())))
        }
        Err(synod_files_server::Error::Refused(Refusal::NoSuchKey)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

async fn select(
    storage: &Storage,
    url: &str,
    bucket: &str,
    selection: &Selection,
) -> Result<Listing, Error> {
    storage.files()?.ready()?;
    let advice =
        "the user has no right to read this; `synod role get ROLE` shows the rights of a role";
    storage.require(reading(bucket, &selection.prefix), url, advice).await?;
    let mut listing = Listing::default();
    let take = |key: &str, object: &Object| {
        listing.logs.extend(Log::with_file(&url_of(bucket, key)));
        if selection.contains(key) {
            input::push(&mut listing.files, input_file(bucket, key, object))
        } else {
            Ok(())
        }
    };
    let request = ListRequest {
        bucket: bucket.to_owned(),
        prefix: selection.prefix.clone(),
        delimiter: String::new(),
        after: String::new(),
        results_max: PAGE_RESULTS_MAX,
    };
    list(storage, request, take).await?;
    require_readable(storage, &listing.files).await?;
    Ok(listing)
}

/// Refuses a caller who may not download one of the files. A policy can deny a file whose directory the caller may list, and tasks
/// read as their node.
async fn require_readable(storage: &Storage, files: &[InputFile]) -> Result<(), Error> {
    let right_to_read = |file: &InputFile| -> Result<Right, Error> {
        let name = path_of(&file.url)?.name().map_err(refused)?;
        Ok(Action::GET_OBJECT.on(&name))
    };
    let service = storage.files()?;
    for page in files.chunks(PAGE_RESULTS_MAX) {
        let rights = page.iter().map(right_to_read).collect::<Result<Vec<_>, _>>()?;
        let denied = match service.require(&storage.access, &rights).await {
            Ok(()) => continue,
            Err(error) => Error::from(error),
        };
        let position = rights.iter().position(|right| !service.allows(&storage.access, right));
        return Err(match position {
            Some(position) => denied.about(&page[position].url),
            None => denied,
        });
    }
    Ok(())
}

async fn list(
    storage: &Storage,
    mut request: ListRequest,
    mut take: impl FnMut(&str, &Object) -> Result<(), Error>,
) -> Result<(), Error> {
    loop {
        let page = storage.files()?.list(&storage.access, request.clone()).await?;
        for listed in &page.results {
            if let Listed::Key(key, object) = listed {
                take(key, object)?;
            }
        }
        match page.results.last() {
            Some(last) if page.is_truncated => last.name().clone_into(&mut request.after),
            _ => return Ok(()),
        }
    }
}

pub(super) fn read(storage: Storage, file: InputFile, range: Range<u64>) -> ByteStream {
    let begun = async move {
        let name: Name = path_of(&file.url)?.name().map_err(refused)?;
        let blob = Blob::parse(&file.version).ok_or_else(input::changed)?;
        let open = storage.files()?.open_blob(&storage.access, name, blob).await?;
        let download = open.ok_or_else(input::changed)?.read(range).await.map_err(of_read)?;
        Ok::<_, Error>(stream::try_unfold(download, |mut download: Download| async move {
            Ok(download.next().await.map_err(of_read)?.map(|bytes| (bytes, download)))
        }))
    };
    begun.try_flatten_stream().boxed()
}

fn of_read(error: synod_files_server::Error) -> Error {
    match error {
        synod_files_server::Error::Refused(Refusal::NoSuchKey) => input::changed(),
        other => other.into(),
    }
}
