//! Compares declared buckets with those that exist.

use crate::task::Task;
use crate::{Attempt, Error};
use bytes::Bytes;
use serde_json::json;
use std::num::NonZeroU32;
use synod_declaration as declared;
use synod_files_server::{
    Bucket, BucketChange, Document, Lifecycle, Policy, PublicAccessBlock, Rule, Settings,
    Versioning, check_s3_bucket_name,
};

/// As for a rule that S3's clients set, who must be able to store it again.
const RULE_NAME_CHARS_MAX: usize = 255;

pub(crate) async fn plan(attempt: Attempt<'_>) -> Result<Vec<Task<'_>>, Error> {
    let buckets = &attempt.declaration.resources.buckets;
    if buckets.is_empty() {
        return Ok(Vec::new());
    }
    let existing = attempt.services.files.buckets(attempt.caller).await?;
    let mut tasks = Vec::new();
    for bucket in buckets {
        let found = existing.iter().find(|found| found.name == *bucket.name.get_ref());
        tasks.push(plan_bucket(attempt, bucket, found).await?);
    }
    Ok(tasks)
}

async fn plan_bucket<'a>(
    attempt: Attempt<'a>,
    bucket: &'a declared::Bucket,
    found: Option<&Bucket>,
) -> Result<Task<'a>, Error> {
    let Attempt { services, caller, declaration } = attempt;
    let (files, name) = (&services.files, bucket.name.get_ref());
    let located = |error: Error| error.at(declaration, &bucket.name);
    let mut task = Task::of("bucket", &bucket.name);
    let mut stored_rules = None;
    let mut stored_cors = None;
    if found.is_some() {
        stored_rules = files.document(caller, name, Document::Lifecycle).await?;
        stored_cors = files.document(caller, name, Document::Cors).await?;
    } else {
        check_s3_bucket_name(name).map_err(Error::refused).map_err(located)?;
        task.create(async move { Ok(files.create_bucket(caller, name).await?) });
    }
    let settings = found.map(|found| found.settings).unwrap_or_default();
    let mut changes = Vec::new();
    changes.extend(versioning(bucket, settings).map_err(located)?);
    changes.extend(public_access(bucket, settings).map_err(located)?);
    changes.extend(cors(bucket, stored_cors).map_err(located)?);
    changes.extend(lifecycle(attempt, bucket, stored_rules)?);
    for (text, change) in changes {
        let caller = caller.about(format!("bucket={name}"));
        let step = async move { Ok(files.change_bucket(&caller, name, &change).await?) };
        task.change([text.to_owned()], step);
    }
    Ok(task)
}

/// A change, with its description.
type Change = (&'static str, BucketChange);

fn versioning(bucket: &declared::Bucket, settings: Settings) -> Result<Option<Change>, Error> {
    let is_enabled = settings.versioning == Versioning::Enabled;
    match bucket.versioned {
        Some(true) if !is_enabled => Ok(Some(("versioning", BucketChange::Versioning(true)))),
        Some(false) if settings.has_lock => {
            Err(Error::refused("the bucket has object lock, which needs `versioned = true`"))
        }
        Some(false) if is_enabled => {
            Ok(Some(("versioning suspended", BucketChange::Versioning(false))))
        }
        _ => Ok(None),
    }
}

fn public_access(bucket: &declared::Bucket, settings: Settings) -> Result<Vec<Change>, Error> {
    let blocked = settings.blocked();
    let mut changes = Vec::new();
    match bucket.public {
        Some(false) if blocked != PublicAccessBlock::ALL => {
            let block = BucketChange::Block(Some(PublicAccessBlock::ALL));
            changes.push(("public access blocked", block));
        }
        Some(true) if settings.has_policy && !settings.has_public_policy => {
            return Err(Error::refused(
                "the bucket has a policy, which `public = true` would replace: add public access \
                 to that policy, or delete it",
            ));
        }
        Some(true) => {
            let allowed =
                PublicAccessBlock { refuses_policy: false, ignores_policy: false, ..blocked };
            if blocked != allowed {
                changes.push(("public access allowed", BucketChange::Block(Some(allowed))));
            }
            if !settings.has_policy {
                let policy = public_policy(bucket.name.get_ref())?;
                changes.push(("public policy", BucketChange::Policy(Some(policy))));
            }
        }
        Some(false) | None => {}
    }
    Ok(changes)
}

/// Everybody may read the objects, but not list them.
fn public_policy(bucket: &str) -> Result<Policy, Error> {
    let statement = json!({
        "Effect": "Allow",
        "Principal": "*",
        "Action": "s3:GetObject",
        "Resource": format!("arn:aws:s3:::{bucket}/*"),
    });
    let text = json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string();
    Policy::parse(text.into(), bucket).map_err(Error::refused)
}

/// One rule in S3's XML, which allows the origins every request. Uploads in parts need to see the `ETag`.
fn cors(bucket: &declared::Bucket, stored: Option<Bytes>) -> Result<Option<Change>, Error> {
    if bucket.cors_origins.is_empty() {
        return Ok(None);
    }
    let mut rule = String::new();
    for origin in &bucket.cors_origins {
        check_origin(origin)?;
        rule += &format!("<AllowedOrigin>{origin}</AllowedOrigin>");
    }
    for method in ["GET", "HEAD", "PUT", "POST", "DELETE"] {
        rule += &format!("<AllowedMethod>{method}</AllowedMethod>");
    }
    rule += "<AllowedHeader>*</AllowedHeader><ExposeHeader>ETag</ExposeHeader>";
    let rules = format!("<CORSConfiguration><CORSRule>{rule}</CORSRule></CORSConfiguration>");
    let wanted = Some(Bytes::from(rules));
    Ok((wanted != stored).then_some(("CORS origins", BucketChange::Cors(wanted))))
}

fn check_origin(origin: &str) -> Result<(), Error> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:[]*".contains(&byte);
    let is_host = |host: &str| !host.is_empty() && host.bytes().all(is_allowed);
    let is_url =
        origin.split_once("://").is_some_and(|(scheme, host)| is_host(scheme) && is_host(host));
    if origin == "*" || (is_url && origin.matches('*').count() <= 1) {
        return Ok(());
    }
    Err(Error::refused(format!(
        "{origin:?} is no origin: write it like \"http://localhost:3000\", without a path and with at most one *"
    )))
}

/// A declared rule replaces the one with its name. The others stay.
fn lifecycle(
    attempt: Attempt<'_>,
    bucket: &declared::Bucket,
    stored: Option<Bytes>,
) -> Result<Option<Change>, Error> {
    let stored = stored.map(|bytes| Lifecycle::decode(&bytes)).transpose();
    let stored = stored.map_err(synod_files_server::Error::from)?.unwrap_or_default();
    let mut rules = stored.0.clone();
    for declared in &bucket.rules {
        let rule =
            rule_of(declared).map_err(|error| error.at(attempt.declaration, &declared.name))?;
        match rules.iter_mut().find(|old| old.id == rule.id) {
            Some(old) => *old = rule,
            None => rules.push(rule),
        }
    }
    let has_changed = rules != stored.0;
    Ok(has_changed.then_some(("lifecycle rules", BucketChange::Lifecycle(Some(Lifecycle(rules))))))
}

fn rule_of(rule: &declared::Rule) -> Result<Rule, Error> {
    if !(1..=RULE_NAME_CHARS_MAX).contains(&rule.name.get_ref().chars().count()) {
        let text = format!("the name of a rule has 1 to {RULE_NAME_CHARS_MAX} characters");
        return Err(Error::refused(text));
    }
    if [rule.expire_days, rule.old_version_days, rule.upload_days] == [None; 3] {
        let text = "a rule needs `expire-days`, `old-version-days` or `upload-days`";
        return Err(Error::refused(text));
    }
    Ok(Rule {
        id: rule.name.get_ref().clone(),
        is_enabled: true,
        prefix: Some(rule.prefix.clone()),
        days: rule.expire_days.map(NonZeroU32::get),
        old_version_days: rule.old_version_days.map(NonZeroU32::get),
        upload_days: rule.upload_days.map(NonZeroU32::get),
        ..Rule::default()
    })
}
