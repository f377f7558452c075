//! Makes an object of the parts of an upload.

use super::Call;
use super::copy::respond;
use super::uploads::{part_number, upload_id};
use crate::checksum::{self, Shown};
use crate::conditions::{self, unquoted};
use crate::error::{Code, Error, Result};
use crate::payload::Payload;
use crate::response::{Response, quoted_etag};
use crate::xml::{Document, Element};
use synod_files_server::{Blob, ChecksumType, CompletedPart, Completion, Name, Object, Refusal};

pub(super) async fn upload(call: &Call, mut payload: Payload<'_>) -> Result<Response> {
    let (head, name, id) = (&call.head, call.name()?, upload_id(&call.head)?);
    check_type(call, &name, id).await?;
    let completion = Completion {
        conditions: conditions::of_target(head)?,
        // In this one operation, it is not that of the body.
        checksum: payload.declared.checksum.take(),
        size: head.number_header("x-amz-mp-object-size")?,
        needs_part_checksums: true,
        parts: payload.document(parse_completion).await?,
    };
    let url = head.object_url();
    match call.files.complete_upload_at_once(&call.access, &name, id, &completion).await {
        Err(synod_files_server::Error::Refused(Refusal::EncryptionBegan)) => {}
        completed => {
            let completed = Completed { url, name, object: completed? };
            return Ok(call.about(completed.document().into(), &completed.object));
        }
    }
    // Encrypting the parts takes as long as copying them.
    let (files, access) = (call.files.clone(), call.access.clone());
    let work = async move {
        let object = files.complete_upload(&access, &name, id, &completion).await?;
        Ok(Completed { url, name, object })
    };
    let with_headers = |response, completed: &Completed| call.about(response, &completed.object);
    respond(Response::ok(), work, Completed::document, with_headers).await
}

struct Completed {
    url: String,
    name: Name,
    object: Object,
}

impl Completed {
    fn document(&self) -> Document {
        let Self { url, name, object } = self;
        let Shown { names, value, kind } = Shown::of(object);
        Document::new("CompleteMultipartUploadResult", |xml| {
            xml.text("Location", url).text("Bucket", name.bucket()).requested_key(name.key());
            xml.text("ETag", quoted_etag(object.etag))
                .text(names.element, value)
                .text("ChecksumType", kind);
        })
    }
}

/// Refuses a type of checksum that is not the upload's.
async fn check_type(call: &Call, name: &Name, id: Blob) -> Result<()> {
    let Some(declared) = checksum::chosen_type(&call.head)? else { return Ok(()) };
    // The caller may lack the right to list parts. The completion checks its own.
    let actual =
        match call.files.parts(&call.access.as_node(), name, id, 0, 0).await.map_err(Error::from) {
            // The completion decides whether this is a retry.
            Err(error) if error.code == Code::NoSuchUpload => return Ok(()),
            parts => parts?.upload.checksum.map_or(ChecksumType::FullObject, |(_, kind)| kind),
        };
    if declared != actual {
        let message = format!("The upload has the checksum type {}.", checksum::type_name(actual));
        return Err(Code::BadDigest.because(message));
    }
    Ok(())
}

pub(crate) fn parse_completion(bytes: &[u8]) -> Result<Vec<CompletedPart>> {
    let root = Element::parse(bytes, "CompleteMultipartUpload")?;
    root.allow_only(&["Part"])?;
    root.children.iter().map(parse_part).collect()
}

fn parse_part(part: &Element) -> Result<CompletedPart> {
    let mut checksums = Vec::new();
    // Some clients repeat the size and time that `ListParts` showed, and list every algorithm, with or without a value.
    for child in part.children.iter().filter(|child| child.name.starts_with("Checksum")) {
        let text = child.text()?.trim();
        if !text.is_empty() {
            checksums.push(checksum::decode(
                checksum::algorithm_named(&child.name, |names| names.element)?,
                text,
            )?);
        }
    }
    let number = part_number(part.required("PartNumber")?.trim())?;
    Ok(CompletedPart { number, etag: unquoted(part.required("ETag")?).into(), checksums })
}
