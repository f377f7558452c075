//! Who may use a bucket beyond the rights of roles: ACLs, its policy, and the block of public access.

use super::{Call, OWNER, owner};
use crate::error::{Code, Error, Result, quoted};
use crate::payload::Payload;
use crate::properties::{ACL, has_public_acl};
use crate::response::{Content, Response};
use crate::xml::{Document, Element};
use bytes::Bytes;
use futures::{StreamExt, stream};
use synod_files_server::{
    Action, BucketChange, Document as Setting, ObjectChange, Policy, PublicAccessBlock,
};

const ALL_USERS: &str = "http://acs.amazonaws.com/groups/global/AllUsers";
const CANONICAL_USER: &str =
    r#" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser""#;
const GROUP: &str = r#" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="Group""#;
const BLOCK: &str = "PublicAccessBlockConfiguration";
const BLOCK_FLAGS: [&str; 4] =
    ["BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"];

pub(super) async fn get(call: &Call) -> Result<Response> {
    let is_public = match call.head.key.is_empty() {
        true => call.settings(Action::GET_BUCKET_ACL).await?.has_public_acl,
        false => call.open(&[Action::GET_OBJECT_ACL]).await?.object().properties.is_public,
    };
    let document = Document::new("AccessControlPolicy", |xml| {
        xml.element("Owner", owner).element("AccessControlList", |xml| {
            xml.element("Grant", |xml| {
                _ = xml
                    .element_with("Grantee", CANONICAL_USER, owner)
                    .text("Permission", "FULL_CONTROL")
            });
            if is_public {
                xml.element("Grant", |xml| {
                    xml.element_with("Grantee", GROUP, |xml| _ = xml.text("URI", ALL_USERS))
                        .text("Permission", "READ");
                });
            }
        });
    });
    Ok(document.into())
}

pub(super) async fn put(call: &Call, payload: Payload<'_>) -> Result<Response> {
    let in_body =
        payload.document(|bytes| (!bytes.is_empty()).then(|| parse_acl(bytes)).transpose()).await?;
    let is_public = match (in_body, call.head.headers.contains_key(ACL)) {
        (Some(is_public), false) => is_public,
        (None, true) => has_public_acl(&call.head)?,
        _ => {
            return Err(Code::InvalidRequest
                .because(format!("The request needs either {ACL} or an AccessControlPolicy.")));
        }
    };
    match call.head.key.is_empty() {
        true => call.change_bucket(BucketChange::PublicAcl(is_public)).await,
        false => call.change_object(ObjectChange::PublicAcl(is_public)).await,
    }
}

/// Whether an ACL is that of `public-read`, and not of `private`.
pub(crate) fn parse_acl(bytes: &[u8]) -> Result<bool> {
    let (root, mut is_public) = (
        Element::parse_with(bytes, "AccessControlPolicy", &["Owner", "AccessControlList"])?,
        false,
    );
    for grant in root.child("AccessControlList", &["Grant"])?.iter().flat_map(|it| &it.children) {
        grant.allow_only(&["Grantee", "Permission"])?;
        let grantee =
            grant.child("Grantee", &["ID", "DisplayName", "URI", "EmailAddress", "Type"])?;
        let grantee = grantee.ok_or_else(|| grant.lacks("Grantee"))?;
        let name =
            grantee.text_of("URI")?.or(grantee.text_of("EmailAddress")?).or(grantee.text_of("ID")?);
        match (name.unwrap_or_default().trim(), grant.required("Permission")?.trim()) {
            (OWNER, "FULL_CONTROL") => {}
            (ALL_USERS, "READ") => is_public = true,
            (name, permission) => {
                let (name, permission) = (quoted(name), quoted(permission));
                return Err(Error::unsupported(format_args!(
                    "the grant of {permission} to {name}. Use a bucket policy"
                )));
            }
        }
    }
    Ok(is_public)
}

pub(super) async fn policy(call: &Call) -> Result<Response> {
    let text = call
        .files
        .document(&call.access, &call.head.bucket, Setting::Policy)
        .await?
        .ok_or_else(no_policy)?;
    let response = Response::ok()
        .with_header("content-type", "application/json")
        .with_header("content-length", text.len().to_string());
    Ok(response.with_content(Content::Data(text.len() as u64, stream::iter([Ok(text)]).boxed())))
}

fn no_policy() -> Error {
    Code::NoSuchBucketPolicy.because("The bucket has no policy.")
}

pub(super) async fn put_policy(call: &Call, payload: Payload<'_>) -> Result<Response> {
    let bucket = call.head.bucket.clone();
    let refusal = |why| Code::MalformedPolicy.because(format!("The policy is not valid: {why}."));
    let policy = payload
        .document(move |bytes| {
            Policy::parse(Bytes::copy_from_slice(bytes), &bucket).map_err(refusal)
        })
        .await?;
    call.change_bucket(BucketChange::Policy(Some(policy))).await.map(|_| Response::no_content())
}

pub(super) async fn policy_status(call: &Call) -> Result<Response> {
    let settings = Some(call.settings(Action::GET_POLICY_STATUS).await?)
        .filter(|it| it.has_policy)
        .ok_or_else(no_policy)?;
    Ok(Document::with_text("PolicyStatus", "IsPublic", Some(settings.has_public_policy)).into())
}

pub(super) async fn block(call: &Call) -> Result<Response> {
    let absent = || {
        Code::NoSuchPublicAccessBlockConfiguration
            .because("The bucket does not block public access.")
    };
    let block = call.settings(Action::GET_PUBLIC_ACCESS_BLOCK).await?.block.ok_or_else(absent)?;
    let values =
        [block.refuses_acls, block.ignores_acls, block.refuses_policy, block.ignores_policy];
    Ok(Document::new(BLOCK, |xml| {
        BLOCK_FLAGS.into_iter().zip(values).for_each(|(name, it)| _ = xml.text(name, it))
    })
    .into())
}

pub(super) async fn put_block(call: &Call, payload: Payload<'_>) -> Result<Response> {
    call.change_bucket(BucketChange::Block(Some(payload.document(parse_block).await?))).await
}

pub(crate) fn parse_block(bytes: &[u8]) -> Result<PublicAccessBlock> {
    let root = Element::parse_with(bytes, BLOCK, &BLOCK_FLAGS)?;
    let [refuses_acls, ignores_acls, refuses_policy, ignores_policy] =
        BLOCK_FLAGS.map(|it| root.flag(it).map(Option::unwrap_or_default));
    Ok(PublicAccessBlock {
        refuses_acls: refuses_acls?,
        ignores_acls: ignores_acls?,
        refuses_policy: refuses_policy?,
        ignores_policy: ignores_policy?,
    })
}
