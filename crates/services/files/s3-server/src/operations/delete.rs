//! Deletes one object, or many.

use super::Call;
use crate::conditions;
use crate::error::{Error, Result};
use crate::head::version_id;
use crate::limits::DELETIONS_MAX;
use crate::payload::Payload;
use crate::properties::BYPASS;
use crate::response::{DELETE_MARKER, Response, VERSION_ID};
use crate::xml::{Document, Element, Writer, malformed};
use synod_files_server::{Conditions, Deletion, Name, Version};

/// The body of `DeleteObjects`.
pub(crate) struct Deletions {
    /// Each key and version as the client has named them, and what to delete or why not.
    objects: Vec<(Named, Result<Deletion>)>,
    /// Whether the response lists only errors.
    is_quiet: bool,
}

type Named = (String, Option<String>);

pub(super) async fn object(call: &Call) -> Result<Response> {
    let (head, name) = (&call.head, call.name()?);
    let deletion = Deletion {
        name,
        conditions: conditions::of_target(head)?,
        version: head.version()?,
        bypasses: head.flag(BYPASS)?,
    };
    let deleted = call.files.delete(&call.access, &deletion).await?;
    let version =
        deleted.map(Version::id).or(deletion.version).map(|id| (VERSION_ID, id.to_string()));
    let marker = deleted.filter(|it| it.is_marker).map(|_| (DELETE_MARKER, "true"));
    Ok(Response::no_content().with_headers(version).with_headers(marker))
}

pub(super) async fn objects(call: &Call, payload: Payload<'_>) -> Result<Response> {
    call.files.bucket(&call.access, &call.head.bucket).await?;
    let (bucket, bypasses) = (call.head.bucket.clone(), call.head.flag(BYPASS)?);
    let Deletions { objects, is_quiet } =
        payload.document(move |bytes| parse_deletions(bytes, &bucket)).await?;
    let valid = objects.iter().filter_map(|(_, deletion)| deletion.clone().ok());
    let valid: Vec<_> = valid.map(|it| Deletion { bypasses, ..it }).collect();
    let mut results = call.files.delete_many(&call.access, &valid).await.into_iter();
    let document = Document::new("DeleteResult", |xml| {
        let mut errors = Vec::new();
        for (named, deletion) in objects {
            match deletion.and_then(|_| Ok(results.next().expect("every deletion has a result")?)) {
                Ok(_) if is_quiet => {}
                Ok(deleted) => write_deleted(xml, &named, deleted),
                Err(error) => errors.push((named, error)),
            }
        }
        errors.iter().for_each(|(named, error)| write_error(xml, named, error));
    });
    Ok(document.into())
}

fn write_deleted(xml: &mut Writer, (key, version): &Named, deleted: Option<Version>) {
    xml.element("Deleted", |xml| {
        xml.text("Key", key).optional("VersionId", version.as_ref());
        if let Some(marker) = deleted.filter(|it| it.is_marker) {
            xml.text("DeleteMarker", true).text("DeleteMarkerVersionId", marker.id());
        }
    });
}

fn write_error(xml: &mut Writer, (key, version): &Named, error: &Error) {
    xml.element("Error", |xml| {
        xml.text("Key", key).optional("VersionId", version.as_ref());
        xml.text("Code", error.code.name()).text("Message", &error.message);
    });
}

pub(crate) fn parse_deletions(bytes: &[u8], bucket: &str) -> Result<Deletions> {
    let root = Element::parse(bytes, "Delete")?;
    root.allow_only(&["Object", "Quiet"])?;
    if !(1..=DELETIONS_MAX).contains(&root.all("Object").count()) {
        return Err(malformed(format_args!("it must have 1 to {DELETIONS_MAX} of Object")));
    }
    let is_quiet =
        match root.text_of("Quiet")?.unwrap_or("false").trim().to_ascii_lowercase().as_str() {
            "true" | "1" => true,
            "false" | "0" => false,
            _ => return Err(malformed("Quiet must be true or false")),
        };
    let object = |element: &Element| {
        let version = element.text_of("VersionId")?.filter(|id| !id.is_empty());
        Ok((
            (element.required("Key")?.to_owned(), version.map(Into::into)),
            parse_deletion(element, bucket, version),
        ))
    };
    Ok(Deletions { objects: root.all("Object").map(object).collect::<Result<_>>()?, is_quiet })
}

fn parse_deletion(element: &Element, bucket: &str, version: Option<&str>) -> Result<Deletion> {
    element.allow_only(&["Key", "VersionId", "ETag"])?;
    let version = version.map(version_id).transpose()?;
    let conditions = Conditions {
        if_match: element.text_of("ETag")?.map(conditions::etags),
        ..Conditions::default()
    };
    Ok(Deletion {
        conditions,
        version,
        ..Deletion::of(Name::new(bucket, element.required("Key")?)?)
    })
}
