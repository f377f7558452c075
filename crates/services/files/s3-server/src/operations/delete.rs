//! Deletes one object, or many.

use super::Call;
use crate::conditions;
use crate::error::{Error, Result};
use crate::limits::DELETIONS_MAX;
use crate::payload::Payload;
use crate::response::Response;
use crate::route::check_version;
use crate::xml::{Document, Element, Writer, malformed};
use http::StatusCode;
use synod_files_server::{Conditions, Name};

/// The body of `DeleteObjects`.
pub(crate) struct Deletions {
    /// Each key, and what to delete or why not.
    objects: Vec<(String, Result<(Name, Conditions)>)>,
    /// Whether the response lists only errors.
    is_quiet: bool,
}

pub(super) async fn object(call: &Call) -> Result<Response> {
    call.files.delete(&call.access, &call.name()?, &conditions::of_target(&call.head)?).await?;
    Ok(Response::empty(StatusCode::NO_CONTENT))
}

pub(super) async fn objects(call: &Call, payload: Payload<'_>) -> Result<Response> {
    call.files.bucket(&call.access, &call.head.bucket).await?;
    let bucket = call.head.bucket.clone();
    let Deletions { objects, is_quiet } =
        payload.document(move |bytes| parse_deletions(bytes, &bucket)).await?;
    let valid: Vec<_> = objects.iter().filter_map(|(_, deletion)| deletion.clone().ok()).collect();
    let mut results = call.files.delete_many(&call.access, &valid).await.into_iter();
    let document = Document::new("DeleteResult", |xml| {
        let mut errors = Vec::new();
        for (key, deletion) in objects {
            match deletion.and_then(|_| Ok(results.next().expect("every deletion has a result")?)) {
                Ok(()) if is_quiet => {}
                Ok(()) => write_deleted(xml, &key),
                Err(error) => errors.push((key, error)),
            }
        }
        errors.iter().for_each(|(key, error)| write_error(xml, key, error));
    });
    Ok(document.into())
}

fn write_deleted(xml: &mut Writer, key: &str) {
    xml.element("Deleted", |xml| {
        xml.text("Key", key);
    });
}

fn write_error(xml: &mut Writer, key: &str, error: &Error) {
    xml.element("Error", |xml| {
        xml.text("Key", key).text("Code", error.code.name()).text("Message", &error.message);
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
        Ok((element.required("Key")?.to_owned(), parse_deletion(element, bucket)))
    };
    Ok(Deletions { objects: root.all("Object").map(object).collect::<Result<_>>()?, is_quiet })
}

fn parse_deletion(element: &Element, bucket: &str) -> Result<(Name, Conditions)> {
    element.allow_only(&["Key", "VersionId", "ETag"])?;
    element.text_of("VersionId")?.filter(|id| !id.is_empty()).map(check_version).transpose()?;
    let conditions = Conditions {
        if_match: element.text_of("ETag")?.map(conditions::etags),
        ..Conditions::default()
    };
    Ok((Name::new(bucket, element.required("Key")?)?, conditions))
}
