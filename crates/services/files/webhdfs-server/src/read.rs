//! The operations that read.

use crate::error::{Error, Exception, Result};
use crate::head::invalid;
use crate::json;
use crate::reply::Content;
use crate::service::Call;
use bytes::Bytes;
use futures::stream::{self, StreamExt};
use serde_json::{Value, json};
use std::ops::Range;
use synod_files_server::{Attributes, Children, Directory, Item, Path, Refusal, Summary};

pub(crate) async fn item(call: &Call<'_>) -> Result<Item> {
    let Some(path) = call.head.existing()? else {
        call.access.require_login().await?;
        return Ok(Item::Directory(Directory { attributes: Attributes::default() }));
    };
    Ok(call.files.item(&call.access, &path).await?.ok_or(Refusal::NoSuchKey)?)
}

pub(crate) async fn file_size(call: &Call<'_>) -> Result<u64> {
    match item(call).await? {
        Item::File(object) => Ok(object.size),
        Item::Directory(_) => Err(not_a_file()),
    }
}

fn not_a_file() -> Error {
    Exception::FileNotFound.because(Refusal::IsDirectory.to_string())
}

/// The bytes that `offset` and `length` select.
pub(crate) fn range(call: &Call<'_>) -> Result<Range<u64>> {
    let start = call.head.number("offset")?.unwrap_or(0);
    Ok(start..call.head.number("length")?.map_or(u64::MAX, |length| start + length))
}

pub(crate) async fn open(call: &Call<'_>) -> Result<Content> {
    call.head.check_hints()?;
    let (range, redirect) = (range(call)?, call.redirect()?);
    let name = call.head.existing()?.and_then(|path| path.name().ok());
    let opened = match name {
        Some(name) => call.files.open(&call.access, name).await,
        None => Err(Refusal::NoSuchKey.into()),
    };
    if let Err(synod_files_server::Error::Refused(refusal)) = opened
        && !refusal.is_denial()
    {
        file_size(call).await?;
    }
    let opened = opened?.unlock(None)?;
    let size = opened.object().size;
    if range.start >= size.max(1) {
        return Err(Exception::Io
            .because(format!("the offset {} is not within the file's {size} bytes", range.start)));
    }
    if let Some(redirect) = redirect {
        return Ok(redirect);
    }
    let length = range.end.min(size) - range.start;
    let data = stream::try_unfold(opened.read(range).await?, async |mut download| {
        Ok(download.next().await?.map(|bytes| (bytes, download)))
    });
    Ok(Content::Data(length, data.boxed()))
}

async fn children(call: &Call<'_>, after: &str) -> Result<Children> {
    if let Some(path) = call.head.existing()? {
        return Ok(call.files.children(&call.access, &path, after.to_owned()).await?);
    }
    let buckets = call.files.buckets(&call.access).await?;
    let items = buckets
        .iter()
        .filter(|it| *it.name > *after)
        .map(|it| (it.name.clone(), Item::Directory(it.into())));
    Ok(Children { items: items.collect(), is_truncated: false })
}

pub(crate) async fn list_batch(call: &Call<'_>) -> Result<Value> {
    let page = children(call, call.head.text("startafter").unwrap_or_default()).await?;
    // Clients only compare the number with 0.
    Ok(json!({ "DirectoryListing": {
        "partialListing": { "FileStatuses": { "FileStatus": json::statuses(&page.items, call.copies()).collect::<Vec<_>>() } },
        "remainingEntries": u8::from(page.is_truncated),
    } }))
}

/// A whole directory. Each page is read when the client has taken the one before it.
pub(crate) async fn list(call: &Call<'_>) -> Result<Content> {
    let (first, copies) = (children(call, "").await?, call.copies());
    let Some(path) = call.head.existing()?.filter(|_| first.is_truncated) else {
        return Ok(Content::Json(
            json!({ "FileStatuses": { "FileStatus": json::statuses(&first.items, copies).collect::<Vec<_>>() } }),
        ));
    };
    let text = move |page: &Children| {
        json::statuses(&page.items, copies).map(|it| format!(",{it}")).collect::<String>()
    };
    let last = |page: Children| page.items.into_keys().next_back().filter(|_| page.is_truncated);
    let start = format!(r#"{{"FileStatuses":{{"FileStatus":[{}"#, &text(&first)[1..]);
    let source = (call.files.clone(), call.access.clone(), path);
    let rest = stream::try_unfold((source, last(first)), move |(source, after)| async move {
        let ((files, access, path), Some(after)) = (&source, after) else { return Ok(None) };
        let page = files.children(access, path, after).await?;
        if page.items.contains_key("") {
            return Err(Error::from(Refusal::IsFile));
        }
        Ok(Some((Bytes::from(text(&page)), (source, last(page)))))
    });
    let [start, end] = [start.into(), Bytes::from_static(b"]}}")].map(|it| stream::iter([Ok(it)]));
    Ok(Content::LongJson(start.chain(rest).chain(end).boxed()))
}

pub(crate) async fn summary(call: &Call<'_>) -> Result<Summary> {
    if let Some(path) = call.head.existing()? {
        return Ok(call.files.summary(&call.access, &path).await?);
    }
    let mut all = Summary { directories: 1, ..Summary::default() };
    for bucket in call.files.buckets(&call.access).await? {
        let one = match call.files.summary(&call.access, &Path::new(bucket.name, "")?).await {
            Err(synod_files_server::Error::Refused(Refusal::NoSuchKey)) => continue,
            one => one?,
        };
        all = Summary {
            files: all.files + one.files,
            directories: all.directories + one.directories,
            bytes: all.bytes + one.bytes,
        };
    }
    Ok(all)
}

/// Answers by the caller's rights, not by the mode.
pub(crate) async fn check_access(call: &Call<'_>) -> Result<Content> {
    let Some([read @ (b'r' | b'-'), write @ (b'w' | b'-'), b'x' | b'-']) =
        call.head.text("fsaction").map(str::as_bytes)
    else {
        return Err(invalid("fsaction", "three characters such as rw-"));
    };
    match call.head.existing()? {
        Some(path) => {
            call.files.check_access(&call.access, &path, *read == b'r', *write == b'w').await?
        }
        None => call.access.require_login().await?,
    }
    Ok(Content::Empty)
}

/// The disks of the members that respond. For administrators.
pub(crate) async fn capacity(call: &Call<'_>) -> Result<Value> {
    let stores = call.files.status(&call.access).await?.stores;
    let stores = || stores.iter().filter_map(|it| it.status.as_ref());
    Ok(json!({ "FsStatus": {
        "capacity": stores().map(|it| it.total_bytes).sum::<u64>(),
        "used": stores().map(|it| it.bytes).sum::<u64>(),
        "remaining": stores().map(|it| it.free_bytes.saturating_sub(it.reserve_bytes)).sum::<u64>(),
    } }))
}
