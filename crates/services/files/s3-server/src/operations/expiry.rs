//! The headers that say when a lifecycle rule expires an object or an upload.
//!
//! They only inform. If the rules cannot be read, a request that has taken effect still succeeds, without them.

use super::Call;
use crate::encoding::encode_component;
use crate::time::http_time;
use synod_files_server::{Expiry, Object, Upload};

pub(super) fn of_object(call: &Call, object: &Object) -> Option<(&'static str, String)> {
    let rules = call.files.lifecycle_in_force(&call.head.bucket).ok()?;
    let Expiry { time_ms, rule_id } = rules.expiry_of_object(&call.head.key, object)?;
    let (date, id) = (http_time(time_ms), encode_component(&rule_id));
    Some(("x-amz-expiration", format!("expiry-date=\"{date}\", rule-id=\"{id}\"")))
}

pub(super) fn of_upload(call: &Call, upload: &Upload) -> Vec<(&'static str, String)> {
    let rules = call.files.lifecycle_in_force(&call.head.bucket).ok();
    let expiry = rules.and_then(|rules| rules.expiry_of_upload(&call.head.key, upload));
    let Some(Expiry { time_ms, rule_id }) = expiry else { return Vec::new() };
    vec![
        ("x-amz-abort-date", http_time(time_ms)),
        ("x-amz-abort-rule-id", encode_component(&rule_id)),
    ]
}
