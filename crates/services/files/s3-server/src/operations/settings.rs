//! Fixed responses about settings that Synod lacks. Clients query them before they work.

use super::{Call, owner};
use crate::error::{Code, Result};
use crate::response::Response;
use crate::xml::Document;

const CANONICAL_USER: &str =
    r#" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser""#;

pub(super) async fn acl(call: &Call) -> Result<Response> {
    let document = Document::new("AccessControlPolicy", |xml| {
        xml.element("Owner", owner).element("AccessControlList", |xml| {
            xml.element("Grant", |xml| {
                xml.element_with("Grantee", CANONICAL_USER, owner)
                    .text("Permission", "FULL_CONTROL");
            });
        });
    });
    require_subject(call).await.map(|()| document.into())
}

pub(super) async fn tags(call: &Call) -> Result<Response> {
    let document = Document::new("Tagging", |xml| {
        xml.text("TagSet", "");
    });
    require_subject(call).await.map(|()| document.into())
}

pub(super) async fn empty(call: &Call, root: &'static str) -> Result<Response> {
    require_subject(call).await.map(|()| Document::new(root, |_| {}).into())
}

pub(super) async fn absent(call: &Call, code: Code) -> Result<Response> {
    require_subject(call).await?;
    Err(code.because("The bucket does not have this setting, which Synod does not support."))
}

/// Requires that the bucket or object exists, and that the caller may see it.
async fn require_subject(call: &Call) -> Result<()> {
    if call.head.key.is_empty() {
        call.files.bucket(&call.access, &call.head.bucket).await?;
    } else {
        call.files.open(&call.access, call.name()?).await?;
    }
    Ok(())
}
