//! Object lock: a bucket's configuration, and the retention and legal hold of a version.

use super::Call;
use crate::error::{Code, Error, Result};
use crate::payload::Payload;
use crate::properties::{self, BYPASS, ON_OFF, legal_hold_name, mode_name, parse_mode};
use crate::response::Response;
use crate::time::xml_time;
use crate::xml::{Document, Element, malformed};
use synod_files_server::{
    Action, BucketChange, DefaultRetention, ObjectChange, Properties, Refusal,
};

const CONFIGURATION: &str = "ObjectLockConfiguration";

pub(super) async fn configuration(call: &Call) -> Result<Response> {
    let settings = call.settings(Action::GET_LOCK_CONFIGURATION).await?;
    if !settings.has_lock {
        return Err(
            Code::ObjectLockConfigurationNotFoundError.because("The bucket has no object lock.")
        );
    }
    let document = Document::new(CONFIGURATION, |xml| {
        xml.text("ObjectLockEnabled", "Enabled");
        let Some(DefaultRetention { mode, count, is_in_years }) = settings.default_retention else {
            return;
        };
        xml.element("Rule", |xml| {
            let unit = if is_in_years { "Years" } else { "Days" };
            xml.element("DefaultRetention", |xml| {
                _ = xml.text("Mode", mode_name(mode)).text(unit, count)
            });
        });
    });
    Ok(document.into())
}

pub(crate) fn parse_configuration(bytes: &[u8]) -> Result<BucketChange> {
    let root = Element::parse_with(bytes, CONFIGURATION, &["ObjectLockEnabled", "Rule"])?;
    if root.required("ObjectLockEnabled")?.trim() != "Enabled" {
        return Err(malformed("ObjectLockEnabled must be Enabled"));
    }
    let Some(rule) = root.child("Rule", &["DefaultRetention"])? else {
        return Ok(BucketChange::Lock(None));
    };
    let default = rule
        .child("DefaultRetention", &["Mode", "Days", "Years"])?
        .ok_or_else(|| rule.lacks("DefaultRetention"))?;
    let (count, is_in_years) = match (default.number("Days")?, default.number("Years")?) {
        (Some(days), None) => (days, false),
        (None, Some(years)) => (years, true),
        _ => return Err(malformed("DefaultRetention must have either Days or Years")),
    };
    Ok(BucketChange::Lock(Some(DefaultRetention {
        mode: parse_mode(default.required("Mode")?)?,
        count,
        is_in_years,
    })))
}

/// A lock of the version that the request names.
async fn lock<T>(call: &Call, action: Action, select: fn(&Properties) -> Option<T>) -> Result<T> {
    let found = call.open(&[action]).await?;
    select(&found.object().properties).ok_or_else(|| match found.settings.has_lock {
        true => Code::NoSuchObjectLockConfiguration.because("The version does not have this lock."),
        false => Error::from(Refusal::NoObjectLock),
    })
}

pub(super) async fn retention(call: &Call) -> Result<Response> {
    let it = lock(call, Action::GET_RETENTION, |it| it.retention).await?;
    Ok(Document::new("Retention", |xml| {
        _ = xml.text("Mode", mode_name(it.mode)).text("RetainUntilDate", xml_time(it.until_ms))
    })
    .into())
}

pub(super) async fn put_retention(call: &Call, payload: Payload<'_>) -> Result<Response> {
    let parse = |bytes: &[u8]| {
        let root = Element::parse_with(bytes, "Retention", &["Mode", "RetainUntilDate"])?;
        properties::retention(root.text_of("Mode")?, root.text_of("RetainUntilDate")?)
    };
    let (retention, bypasses) = (payload.document(parse).await?, call.head.flag(BYPASS)?);
    call.change_object(ObjectChange::Retention { retention, bypasses }).await
}

pub(super) async fn legal_hold(call: &Call) -> Result<Response> {
    let is_on = lock(call, Action::GET_LEGAL_HOLD, |it| it.legal_hold).await?;
    Ok(Document::with_text("LegalHold", "Status", Some(legal_hold_name(is_on))).into())
}

pub(super) fn parse_legal_hold(bytes: &[u8]) -> Result<ObjectChange> {
    let root = Element::parse_with(bytes, "LegalHold", &["Status"])?;
    root.choice("Status", ON_OFF)?.map(ObjectChange::LegalHold).ok_or_else(|| root.lacks("Status"))
}
