//! The operations that write.

use crate::error::{Exception, Result};
use crate::head::{absent_source, invalid};
use crate::json::{DIRECTORY_PERMISSION, FILE_PERMISSION};
use crate::limits::STREAM_IDLE_TIMEOUT;
use crate::operation::Operation;
use crate::read;
use crate::reply::Content;
use crate::service::Call;
use bytes::Bytes;
use http_body_util::BodyExt;
use serde_json::json;
use synod_files_server::{
    Attributes, Error as FilesError, FileStream, IfExists, Item, NewFile, Path, Refusal,
};
use tokio::time::timeout;
use tonic::body::Body;

/// The flags of `FileContext.create` that need no append. Every file is synced when it is closed.
const CREATE_FLAGS: [&str; 7] = [
    "CREATE",
    "OVERWRITE",
    "SYNC_BLOCK",
    "LAZY_PERSIST",
    "NO_LOCAL_WRITE",
    "SHOULD_REPLICATE",
    "IGNORE_CLIENT_LOCALITY",
];

fn attributes(call: &Call<'_>, permission: u16) -> Result<Attributes> {
    let permission = call.head.permission()?.or(Some(permission));
    Ok(Attributes { owner: Some(call.user().to_owned()), permission, ..Attributes::default() })
}

/// The first step refuses what the second one would, so that a client learns of it before it sends a byte.
pub(crate) async fn create(call: &Call<'_>, body: &mut Body) -> Result<Content> {
    call.head.check_hints()?;
    let (path, redirect) = (call.head.new_path()?.ok_or(Refusal::IsDirectory)?, call.redirect()?);
    let flags = call.head.options("createflag", &CREATE_FLAGS)?.unwrap_or_default();
    let overwrites =
        call.head.flag("overwrite")? == Some(true) || flags.iter().any(|it| it == "OVERWRITE");
    let within = if call.head.flag("createparent")? == Some(false) { path.parent() } else { None };
    let file = NewFile { path, overwrites, attributes: attributes(call, FILE_PERMISSION)?, within };
    let stream = call.files.create_file(&call.access, file).await?;
    match redirect {
        Some(redirect) => Ok(redirect),
        None => receive(stream, body).await.map(|()| Content::Created(call.file_url())),
    }
}

/// The same two steps for an append. fsspec takes the URL of a `CREATE` for the second one, so other parameters are ignored.
pub(crate) async fn append(call: &Call<'_>, body: &mut Body) -> Result<Content> {
    call.head.check_hints()?;
    let (name, redirect) =
        (call.head.existing()?.and_then(|path| path.name().ok()), call.redirect()?);
    let stream = match name {
        Some(name) => call.files.append(&call.access, name).await,
        None => Err(Refusal::NoSuchKey.into()),
    };
    if let Err(FilesError::Refused(Refusal::NoSuchKey)) = stream {
        read::file_size(call).await?;
    }
    match (stream?, redirect) {
        (_, Some(redirect)) => Ok(redirect),
        (stream, None) => receive(stream, body).await.map(|()| Content::Appended),
    }
}

/// Responds once the bytes of the sources are copied.
pub(crate) async fn concat(call: &Call<'_>) -> Result<Content> {
    let sources = call.head.sources()?;
    let names = sources.iter().map(|path| path.name().map_err(|_| absent_source(path)));
    let names = names.collect::<Result<_>>()?;
    let concatenated = match call.head.existing()?.and_then(|path| path.name().ok()) {
        Some(target) => call.files.concat(&call.access, target, names).await,
        None => Err(Refusal::NoSuchKey.into()),
    };
    if let Err(FilesError::Refused(Refusal::NoSuchKey | Refusal::NoSuchBucket)) = concatenated {
        read::file_size(call).await?;
        for source in &sources {
            if !matches!(call.files.item(&call.access, source).await?, Some(Item::File(_))) {
                return Err(absent_source(source));
            }
        }
    }
    Ok(concatenated.map(|()| Content::Empty)?)
}

async fn receive(mut stream: FileStream, body: &mut Body) -> Result<()> {
    while let Some(bytes) = next(body).await? {
        stream.write(&bytes).await?;
    }
    Ok(stream.commit().await.map(drop)?)
}

async fn next(body: &mut Body) -> Result<Option<Bytes>> {
    let broken =
        |why: &str| Exception::Io.because(format!("{why}, so none of its bytes were stored"));
    let frame = timeout(STREAM_IDLE_TIMEOUT, body.frame())
        .await
        .map_err(|_| broken("the stream was silent for a day"))?;
    let frame = frame.transpose().map_err(|_| broken("the stream broke off"))?;
    Ok(frame.map(|it| it.into_data().unwrap_or_default()))
}

pub(crate) async fn make_directories(call: &Call<'_>) -> Result<bool> {
    let attributes = attributes(call, DIRECTORY_PERMISSION)?;
    match call.head.new_path()? {
        Some(path) => call.files.make_directory(&call.access, &path, attributes).await?,
        None => call.access.require_login().await?,
    }
    Ok(true)
}

/// As in HDFS, the root is never deleted.
pub(crate) async fn delete(call: &Call<'_>) -> Result<bool> {
    let is_recursive = call.head.flag("recursive")?.unwrap_or(false);
    if let Ok(Some(path)) = call.head.existing() {
        return Ok(call.files.remove(&call.access, &path, is_recursive).await?);
    }
    let has_buckets = !call.files.buckets(&call.access).await?.is_empty();
    if has_buckets && !is_recursive && call.head.path == "/" {
        Err(Refusal::DirectoryNotEmpty.into())
    } else {
        Ok(false)
    }
}

/// Without options, most refusals are `false`. With them, all are exceptions.
pub(crate) async fn rename(call: &Call<'_>) -> Result<Content> {
    use Refusal::{
        AlreadyExists, DirectoryNotEmpty, IntoItself, IsDirectory, IsFile, NoSuchKey, NoSuchParent,
    };
    let if_exists = match call.head.options("renameoptions", &["NONE", "OVERWRITE", "TO_TRASH"])? {
        None => IfExists::MoveInto,
        Some(options) if options.iter().any(|it| it == "OVERWRITE") => IfExists::Replace,
        Some(_) => IfExists::Refuse,
    };
    match (renamed(call, call.head.destination()?, if_exists).await, if_exists) {
        (Ok(()), IfExists::MoveInto) => Ok(Content::Json(json!({ "boolean": true }))),
        (Ok(()), _) => Ok(Content::Empty),
        (
            Err(FilesError::Refused(
                NoSuchKey | NoSuchParent | AlreadyExists | IsDirectory | IsFile | IntoItself,
            )),
            IfExists::MoveInto,
        ) => Ok(Content::Json(json!({ "boolean": false }))),
        (
            Err(FilesError::Refused(
                refusal @ (AlreadyExists | IsDirectory | IsFile | DirectoryNotEmpty),
            )),
            _,
        ) => {
            let exception =
                if refusal == AlreadyExists { Exception::FileAlreadyExists } else { Exception::Io };
            Err(exception.because(refusal.to_string()))
        }
        (Err(error), _) => Err(error.into()),
    }
}

/// `synod-files-server` has no path for the root, so this decides the renames that involve it.
async fn renamed(
    call: &Call<'_>,
    to: Option<Path>,
    if_exists: IfExists,
) -> std::result::Result<(), FilesError> {
    let Call { files, access, head, .. } = call;
    match (head.existing(), to) {
        (Ok(Some(from)), Some(to)) => files.rename_path(access, &from, &to, if_exists).await,
        (Ok(Some(from)), None) if if_exists == IfExists::MoveInto && from.parent().is_some() => {
            files.rename_path(access, &from, &Path::new(from.last(), "")?, IfExists::Refuse).await
        }
        (Ok(Some(from)), None) => {
            files.item(access, &from).await?.ok_or(Refusal::NoSuchKey)?;
            if if_exists == IfExists::MoveInto { Ok(()) } else { Err(Refusal::IsDirectory.into()) }
        }
        (from, _) => {
            access.require_login().await?;
            Err(if from.is_ok() { Refusal::IntoItself } else { Refusal::NoSuchKey }.into())
        }
    }
}

/// The time of the last access is not stored.
pub(crate) async fn set_attributes(call: &Call<'_>) -> Result<Content> {
    let (head, mut attributes) = (call.head, Attributes::default());
    match head.operation {
        Operation::SetOwner => {
            [attributes.owner, attributes.group] =
                ["owner", "group"].map(|name| head.text(name).map(Into::into));
            if attributes == Attributes::default() {
                return Err(invalid("owner or group", "a name"));
            }
        }
        Operation::SetTimes => {
            attributes.modified_ms = head.time("accesstime").and(head.time("modificationtime"))?
        }
        _ => attributes.permission = head.permission()?.or(Some(DIRECTORY_PERMISSION)),
    }
    match head.existing()? {
        Some(path) => call.files.set_attributes(&call.access, &path, attributes).await?,
        None => call.access.require_login().await?,
    }
    Ok(Content::Empty)
}

/// Changes nothing. The result says whether the path is a file.
pub(crate) async fn set_replication(call: &Call<'_>) -> Result<bool> {
    call.head.check_hints()?;
    match read::item(call).await {
        Err(error) if error.exception == Exception::FileNotFound => Ok(false),
        item => Ok(matches!(item?, Item::File(_))),
    }
}
