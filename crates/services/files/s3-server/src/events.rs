//! The names and the JSON of events, as MinIO has them.

use crate::REGION;
use crate::encoding::encode_component;
use crate::error::{Error, Result, quoted};
use crate::head::Head;
use crate::time::xml_time;
use serde_json::{Map, Value, json};
use synod_files_server::{Notice, Object, ObjectEvent};

/// The events that Synod sends.
const SENT: [&str; 11] = [
    "s3:ObjectCreated:Put",
    "s3:ObjectCreated:Copy",
    "s3:ObjectCreated:CompleteMultipartUpload",
    "s3:ObjectCreated:PutTagging",
    "s3:ObjectCreated:DeleteTagging",
    "s3:ObjectCreated:PutRetention",
    "s3:ObjectCreated:PutLegalHold",
    "s3:ObjectRemoved:Delete",
    "s3:ObjectRemoved:DeleteMarkerCreated",
    BUCKET_CREATED,
    BUCKET_REMOVED,
];
const BUCKET_CREATED: &str = "s3:BucketCreated:*";
const BUCKET_REMOVED: &str = "s3:BucketRemoved:*";

/// How the names of MinIO's other events begin. `mc watch` asks for some of them by default.
const NEVER_SENT: [&str; 9] = [
    "s3:LifecycleDelMarkerExpiration:",
    "s3:ObjectAccessed:",
    "s3:ObjectCreated:Post",
    "s3:ObjectRemoved:DeleteAllVersions",
    "s3:ObjectRemoved:NoOP",
    "s3:ObjectRestore:",
    "s3:ObjectTransition:",
    "s3:Replication:",
    "s3:Scanner:",
];

/// What `mc mirror --watch` asks for. Nothing else tells it from `mc watch`.
const OF_MIRROR: [&str; 4] =
    ["s3:ObjectCreated:*", "s3:ObjectRemoved:*", BUCKET_CREATED, BUCKET_REMOVED];

/// Which events a client wants, beside their bucket and prefix.
#[derive(Debug)]
pub(crate) struct Filter {
    names: Vec<&'static str>,
    suffix: String,
    pub(crate) is_mirror: bool,
}

impl Filter {
    pub(crate) fn of(head: &Head) -> Result<Self> {
        let is_known = |pattern: &&String| {
            SENT.iter().any(|name| selects(pattern, name))
                || NEVER_SENT.iter().any(|start| pattern.starts_with(start))
        };
        if let Some(unknown) = head.events.iter().find(|pattern| !is_known(pattern)) {
            return Err(Error::invalid("events", unknown, "a name such as s3:ObjectCreated:*"));
        }
        let is_wanted = |name: &&str| head.events.iter().any(|pattern| selects(pattern, name));
        let names: Vec<_> = SENT.into_iter().filter(is_wanted).collect();
        if names.is_empty() {
            let wanted = quoted(&head.events.join(", "));
            return Err(Error::unsupported(format_args!("the events {wanted}")));
        }
        let is_go = head.header("user-agent")?.is_some_and(|agent| agent.contains("minio-go/"));
        let suffix = head.parameter("suffix").unwrap_or_default().to_owned();
        Ok(Self { names, suffix, is_mirror: is_go && head.events == OF_MIRROR })
    }

    /// The record for a notice, if the client wants it. `now_ms` is the time of an event that has none of its own.
    pub(crate) fn record(&self, notice: &Notice, revision: i64, now_ms: u64) -> Option<Value> {
        let sequencer = format!("{revision:016X}");
        let (name, mut object, time_ms) = match notice {
            Notice::BucketCreated(_) => (BUCKET_CREATED, json!({ "key": "" }), now_ms),
            Notice::BucketRemoved(_) => (BUCKET_REMOVED, json!({ "key": "" }), now_ms),
            Notice::Object(event) => {
                let written = event.object.as_ref().filter(|_| event.as_creation().is_none());
                (name_of(event)?, self.object(event)?, written.map_or(now_ms, Object::arrival_ms))
            }
        };
        if !self.names.contains(&name) {
            return None;
        }
        object["sequencer"] = sequencer.as_str().into();
        let bucket = notice.bucket();
        // Records do not say who has written them, but parsers require those fields.
        let identity = json!({ "principalId": "synod" });
        Some(json!({
            "eventVersion": "2.0",
            "eventSource": "minio:s3",
            "awsRegion": REGION,
            "eventTime": xml_time(time_ms),
            "eventName": name,
            "userIdentity": identity,
            "requestParameters": { "principalId": "synod", "region": REGION, "sourceIPAddress": "" },
            "responseElements": { "x-amz-request-id": sequencer },
            "s3": {
                "s3SchemaVersion": "1.0",
                "configurationId": "Config",
                "bucket": { "name": bucket, "ownerIdentity": identity, "arn": format!("arn:aws:s3:::{bucket}") },
                "object": object,
            },
            "source": { "host": "", "port": "", "userAgent": "" },
        }))
    }

    fn object(&self, event: &ObjectEvent) -> Option<Value> {
        let key = Some(event.name.key()).filter(|key| key.ends_with(&self.suffix))?;
        let key = if self.is_mirror { key_for_mirror(key)? } else { key.to_owned() };
        let mut described = json!({ "key": key });
        if event.version.has_id {
            described["versionId"] = event.version.id().to_string().into();
        }
        let Some(object) = &event.object else { return Some(described) };
        described["size"] = object.size.into();
        described["eTag"] = object.etag.to_string().into();
        let metadata = metadata(object);
        if let Some(content_type) = metadata.get("content-type") {
            described["contentType"] = content_type.clone();
        }
        described["userMetadata"] = metadata.into();
        Some(described)
    }
}

fn selects(pattern: &str, name: &str) -> bool {
    pattern == name || (pattern.ends_with(":*") && name.starts_with(&pattern[..pattern.len() - 1]))
}

/// `None` for a change that MinIO has no event for.
fn name_of(event: &ObjectEvent) -> Option<&'static str> {
    let has_arrived = event.object.as_ref().is_some_and(|object| object.arrived_ms.is_some());
    let name = match event.kind {
        // A mirror ignores the put of an object with another mirror's metadata, which a copy or a rename keeps.
        "ObjectCreated:Put" | "ObjectCreated:CompleteMultipartUpload" if has_arrived => {
            "ObjectCreated:Copy"
        }
        "ObjectTagging:Put" => "ObjectCreated:PutTagging",
        "ObjectTagging:Delete" => "ObjectCreated:DeleteTagging",
        "ObjectRetention:Put" => "ObjectCreated:PutRetention",
        "ObjectLegalHold:Put" => "ObjectCreated:PutLegalHold",
        kind => kind,
    };
    SENT.into_iter().find(|sent| sent.strip_prefix("s3:") == Some(name))
}

/// `mc` decodes a key if it contains `%2F`, and then normalizes it as a path. `None` if it would so act on another key.
fn key_for_mirror(key: &str) -> Option<String> {
    if key.split('/').any(|component| ["", ".", ".."].contains(&component)) {
        return None;
    }
    Some(if key.contains("%2F") { format!("%2F{}", encode_component(key)) } else { key.to_owned() })
}

/// MinIO capitalizes the names of user metadata as Go does.
fn metadata(object: &Object) -> Map<String, Value> {
    let capitalized = |word: &str| {
        let mut word = word.to_owned();
        word.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
        word
    };
    let headers = object.headers.iter().filter(|(name, _)| !name.starts_with("synod-"));
    let entries = headers.map(|(name, value)| {
        let name = match name.starts_with("x-amz-meta-") {
            true => name.split('-').map(capitalized).collect::<Vec<_>>().join("-"),
            false => name.clone(),
        };
        (name, String::from_utf8_lossy(value).into())
    });
    entries.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Code;
    use crate::head::tests::head;

    fn filter(query: &str) -> Result<Filter> {
        Filter::of(&head(&format!("GET /b?{query}"), &[("user-agent", "MinIO minio-go/v7 mc/1")]))
    }

    #[test]
    fn a_client_is_refused_if_it_would_wait_in_vain() {
        let of_watch = filter("events=s3:ObjectRemoved:*&events=s3:ObjectAccessed:*").unwrap();
        assert_eq!((&of_watch.names[..], of_watch.is_mirror), (&SENT[7..9], false));
        assert!(filter(&format!("events={}", OF_MIRROR.join("&events="))).unwrap().is_mirror);
        assert_eq!(filter("events=s3:ObjectAccessed:*").unwrap_err().code, Code::NotImplemented);
        for query in ["events", "events=s3:ObjectCreated:*&events=s3:ObjectRemove:*"] {
            assert_eq!(filter(query).unwrap_err().code, Code::InvalidArgument, "{query}");
        }
    }

    #[test]
    fn a_mirror_gets_no_key_that_it_takes_for_another() {
        assert_eq!(key_for_mirror("a/b c+%41").as_deref(), Some("a/b c+%41"));
        assert_eq!(key_for_mirror("a%2Fb+").as_deref(), Some("%2Fa%252Fb%2B"));
        assert_eq!(["a/", "a//b", "../a"].map(key_for_mirror), [None, None, None]);
    }
}
