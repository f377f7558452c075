//! A bucket's location, versioning, default encryption and lifecycle rules.

use super::Call;
use crate::encryption::{ALGORITHM, check_algorithm};
use crate::error::{Code, Error, Result};
use crate::lifecycle::{self, TRANSITION_DEFAULT};
use crate::payload::Payload;
use crate::response::Response;
use crate::xml::{Document, Element};
use synod_files_server::{Action, BucketChange, Document as Setting, Lifecycle, Versioning};

const VERSIONING: &str = "VersioningConfiguration";
const ENCRYPTION: &str = "ServerSideEncryptionConfiguration";
const BY_DEFAULT: &str = "ApplyServerSideEncryptionByDefault";

pub(super) async fn location(call: &Call) -> Result<Response> {
    let stored = call.files.document(&call.access, &call.head.bucket, Setting::Location).await?;
    let location = String::from_utf8_lossy(stored.as_deref().unwrap_or_default());
    Ok(Document::new("LocationConstraint", |xml| xml.escaped(&location)).into())
}

pub(super) async fn versioning(call: &Call) -> Result<Response> {
    let settings = call.settings(Action::GET_VERSIONING).await?;
    let status = match settings.versioning {
        Versioning::Never => None,
        Versioning::Enabled => Some("Enabled"),
        Versioning::Suspended => Some("Suspended"),
    };
    let document = Document::new(VERSIONING, |xml| {
        xml.optional("Status", status)
            .optional("MfaDelete", settings.names_mfa_delete.then_some("Disabled"));
    });
    Ok(document.into())
}

pub(crate) fn parse_versioning(bytes: &[u8]) -> Result<BucketChange> {
    let root = Element::parse_with(bytes, VERSIONING, &["Status", "MfaDelete"])?;
    let change = match root.choice("MfaDelete", ["Enabled", "Disabled"])? {
        Some(true) => return Err(Error::unsupported("MfaDelete")),
        Some(false) => BucketChange::VersioningWithMfaDelete,
        None => BucketChange::Versioning,
    };
    root.choice("Status", ["Enabled", "Suspended"])?.map(change).ok_or_else(|| root.lacks("Status"))
}

pub(super) async fn encryption(call: &Call) -> Result<Response> {
    let settings = call.settings(Action::GET_ENCRYPTION).await?;
    if !settings.encrypts {
        return Err(Code::ServerSideEncryptionConfigurationNotFoundError
            .because("The bucket does not encrypt by default."));
    }
    let document = Document::new(ENCRYPTION, |xml| {
        xml.element("Rule", |xml| {
            xml.element(BY_DEFAULT, |xml| _ = xml.text("SSEAlgorithm", ALGORITHM))
                .text("BucketKeyEnabled", settings.has_bucket_key);
        });
    });
    Ok(document.into())
}

/// `BucketKeyEnabled` is about KMS, and has no effect with this algorithm in AWS either.
pub(crate) fn parse_encryption(bytes: &[u8]) -> Result<BucketChange> {
    let root = Element::parse_with(bytes, ENCRYPTION, &["Rule"])?;
    let rule =
        root.child("Rule", &[BY_DEFAULT, "BucketKeyEnabled"])?.ok_or_else(|| root.lacks("Rule"))?;
    let default = rule
        .child(BY_DEFAULT, &["SSEAlgorithm", "KMSMasterKeyID"])?
        .ok_or_else(|| rule.lacks(BY_DEFAULT))?;
    check_algorithm(default.required("SSEAlgorithm")?.trim())?;
    if default.text_of("KMSMasterKeyID")?.is_some_and(|id| !id.is_empty()) {
        return Err(Error::unsupported("KMSMasterKeyID"));
    }
    Ok(match rule.flag("BucketKeyEnabled")? {
        Some(true) => BucketChange::EncryptionWithBucketKey,
        Some(false) | None => BucketChange::Encryption(true),
    })
}

pub(super) async fn lifecycle(call: &Call) -> Result<Response> {
    let absent =
        || Code::NoSuchLifecycleConfiguration.because("The bucket has no lifecycle rules.");
    let stored = call
        .files
        .document(&call.access, &call.head.bucket, Setting::Lifecycle)
        .await?
        .ok_or_else(absent)?;
    let rules = Lifecycle::decode(&stored).map_err(synod_files_server::Error::from)?;
    Ok(Response::from(lifecycle::document(&rules))
        .with_header(TRANSITION_DEFAULT.0, TRANSITION_DEFAULT.1[0]))
}

pub(super) async fn put_lifecycle(call: &Call, payload: Payload<'_>) -> Result<Response> {
    let response = call
        .change_bucket(BucketChange::Lifecycle(Some(payload.document(lifecycle::parse).await?)))
        .await?;
    Ok(response.with_header(TRANSITION_DEFAULT.0, TRANSITION_DEFAULT.1[0]))
}
