//! Finds and reads the cluster's files.

use std::ops::Range;

use futures::{StreamExt, TryFutureExt, TryStreamExt, stream};
use synod_files_rules::Action;
use synod_files_server::limits::PAGE_RESULTS_MAX;
use synod_files_server::{
    Download, ListRequest, Listed, Name, Object, Path, ReadGrant, Refusal, Snapshot,
};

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

/// Refuses a caller who may not download one of the objects. A policy can deny one whose directory the caller may list.
async fn input_files(
    storage: &Storage,
    objects: &[(Name, Object)],
) -> Result<Vec<InputFile>, Error> {
    let files = storage.files()?;
    let grants = storage.grants()?.to_read(objects).await.map_err(|error| {
        let mut names = objects.iter().map(|(name, _)| name);
        match names.find(|name| !files.allows(&storage.access, &Action::GET_OBJECT.on(name))) {
            Some(name) => Error::from(error).about(url_of(name.bucket(), name.key())),
            None => Error::from(error),
        }
    })?;
    let input_file = |((name, object), grant): (&(Name, Object), ReadGrant)| InputFile {
        url: url_of(name.bucket(), name.key()),
        size: object.size,
        version: grant.token(),
        modified_ms: object.modified_ms,
    };
    Ok(objects.iter().zip(grants).map(input_file).collect())
}

pub(super) async fn resolve(
    storage: &Storage,
    url: &str,
    snapshot: &Snapshot,
) -> Result<Listing, Error> {
    let listing = find(storage, url, snapshot).await?;
    Ok(Listing { revision: snapshot.revision(), ..listing })
}

async fn find(storage: &Storage, url: &str, snapshot: &Snapshot) -> Result<Listing, Error> {
    let path = path_of(url)?;
    if let Some(file) = find_file(storage, &path, snapshot).await? {
        return Ok(Listing { files: vec![file], ..Listing::default() });
    }
    let directory = Selection::directory(path.key());
    let listing = select(storage, url, path.bucket(), &directory, snapshot).await?;
    if listing.files.is_empty()
        && let Some(glob) = Selection::glob(path.key())?
    {
        return select(storage, url, path.bucket(), &glob, snapshot).await;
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
async fn find_file(
    storage: &Storage,
    path: &Path,
    snapshot: &Snapshot,
) -> Result<Option<InputFile>, Error> {
    if path.key().is_empty() || path.key().ends_with('/') {
        return Ok(None);
    }
    let files = storage.files()?;
    let name = path.name().map_err(refused)?;
    let right = Action::GET_OBJECT.on(&name);
    if !files.allows_now(&storage.access, &right).await? {
        // A caller who may list the name gets the reason for a refusal, unless the name is that of a directory.
        let request = ListRequest {
            bucket: path.bucket().to_owned(),
            prefix: path.key().to_owned(),
            results_max: 1,
            ..ListRequest::default()
        };
        if !files.allows(&storage.access, &Action::LIST_BUCKET.below(path.bucket(), path.key())) {
            return Ok(None);
        }
        let page = files.list(&storage.access, request).await?;
        if page.results.iter().all(|listed| listed.name() != path.key()) {
            return Ok(None);
        }
    }
    let Some(object) = files.list_one(&storage.access, &name, snapshot).await? else {
        return Ok(None);
    };
    storage.require_right(right, &url_of(path.bucket(), path.key()), "read").await?;
    Ok(input_files(storage, &[(name, object)]).await?.pop())
}

async fn select(
    storage: &Storage,
    url: &str,
    bucket: &str,
    selection: &Selection,
    snapshot: &Snapshot,
) -> Result<Listing, Error> {
    storage
        .require_right(Action::LIST_BUCKET.below(bucket, &selection.prefix), url, "read")
        .await?;
    let mut listing = Listing::default();
    let request = ListRequest {
        bucket: bucket.to_owned(),
        prefix: selection.prefix.clone(),
        results_max: PAGE_RESULTS_MAX,
        ..ListRequest::default()
    };
    let mut pages = storage.files()?.list_pages(&storage.access, request, snapshot).await?;
    while let Some(page) = pages.next().await? {
        let mut selected = Vec::new();
        for listed in page {
            let Listed::Key(key, object) = listed else { continue };
            listing.logs.extend(Log::with_file(&url_of(bucket, &key)));
            if selection.contains(&key) {
                selected.push((Name::new(bucket, key).map_err(refused)?, object));
            }
        }
        for file in input_files(storage, &selected).await? {
            input::push(&mut listing.files, file)?;
        }
    }
    Ok(listing)
}

pub(super) fn read(storage: Storage, file: InputFile, range: Range<u64>) -> ByteStream {
    let begun = async move {
        let name: Name = path_of(&file.url)?.name().map_err(refused)?;
        let grant =
            ReadGrant::received(name, file.size, &file.version).ok_or_else(input::changed)?;
        let open = storage.files()?.open_granted(grant).await?;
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
