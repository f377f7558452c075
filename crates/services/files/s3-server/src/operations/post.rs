//! Stores the file of a browser's form.

use super::Call;
use crate::checksum;
use crate::declared::Declared;
use crate::encoding::encode_component;
use crate::error::{Code, Error, Result};
use crate::form::{Fields, Form, check_policy};
use crate::head::Head;
use crate::limits::OBJECT_TAGS_MAX;
use crate::properties::{parse_tagging, put_options};
use crate::response::{Response, quoted_etag};
use crate::xml::Document;
use bytes::Bytes;
use http::StatusCode;
use synod_files_server::limits::{INLINE_BYTES_MAX, PIECE_BYTES_MAX};
use synod_files_server::{Body, Object};

pub(crate) async fn object(call: &Call, mut form: Form<'_>) -> Result<Response> {
    let head = &call.head;
    let now = call.access.environment().clock.clients_time();
    let now_ms = now.as_millis().try_into().unwrap_or(u64::MAX);
    let audited = |error: Error| {
        call.access.log_refusal(&error.message);
        error
    };
    let sizes = check_policy(&form.fields, &head.bucket, now_ms).map_err(audited)?;
    let (declared, mut options) = (Declared::of(head)?, put_options(head)?);
    options.checksum = declared.algorithm().or(checksum::chosen(head)?);
    if let Some(tagging) = form.fields.get("tagging") {
        options.properties.tags = parse_tagging(tagging.as_bytes(), OBJECT_TAGS_MAX)?;
    }
    // The size is not declared, so a small file is known as one only by its end.
    let (mut start, mut has_ended) = (Vec::new(), false);
    while start.len() <= INLINE_BYTES_MAX && !has_ended {
        let data = form.next().await?;
        has_ended = data.is_none();
        start.extend(data.unwrap_or_default());
    }
    let length = head
        .number_header("content-length")?
        .ok_or_else(|| Code::MissingContentLength.because("A form needs Content-Length."))?;
    let size_max =
        PIECE_BYTES_MAX.min(*sizes.end()).min(if has_ended { start.len() as u64 } else { length });
    let body = Body { size: size_max, algorithms: declared.algorithms() };
    let mut put = call.files.begin_put(&call.access, call.name()?, options, body).await?;
    let (mut size, mut data) = (0, Some(Bytes::from(start)));
    while let Some(bytes) = data {
        size += bytes.len() as u64;
        if size > size_max {
            return Err(audited(
                Code::EntityTooLarge
                    .because(format!("The file has more than the allowed {size_max} bytes.")),
            ));
        }
        put.write(&bytes).await?;
        data = if has_ended { None } else { form.next().await? };
    }
    if size < *sizes.start() {
        return Err(audited(
            Code::EntityTooSmall
                .because(format!("The file has fewer than the required {} bytes.", sizes.start())),
        ));
    }
    let written = put.finish_early().await?;
    declared.verify(written.digests())?;
    let object = written.commit().await?;
    let response = call.about(respond(head, &form.fields, &object), &object);
    form.finish().await;
    Ok(response)
}

fn respond(head: &Head, fields: &Fields, object: &Object) -> Response {
    let (field, etag) =
        (|name: &str| fields.get(name).map(String::as_str), quoted_etag(object.etag));
    let is_url = |it: &&str| ["http://", "https://"].iter().any(|scheme| it.starts_with(scheme));
    let redirect =
        field("success_action_redirect").or(field("redirect")).filter(is_url).map(|url| {
            let (url, fragment) = url.split_at(url.find('#').unwrap_or(url.len()));
            let [bucket, key, etag] =
                [&head.bucket, &head.key, &etag].map(|it| encode_component(it));
            format!(
                "{url}{}bucket={bucket}&key={key}&etag={etag}{fragment}",
                if url.contains('?') { '&' } else { '?' }
            )
        });
    let response = match field("success_action_status") {
        _ if redirect.is_some() => Response::empty(StatusCode::SEE_OTHER),
        Some("200") => Response::ok(),
        Some("201") => {
            let document = Document::without_namespace("PostResponse", |xml| {
                xml.text("Location", head.object_url())
                    .text("Bucket", &head.bucket)
                    .requested_key(&head.key)
                    .text("ETag", &etag);
            });
            Response { status: StatusCode::CREATED, ..document.into() }
        }
        _ => Response::no_content(),
    };
    response
        .with_header("location", redirect.unwrap_or_else(|| head.object_url()))
        .with_etag(object.etag)
}
