//! Finds out who sends a request. Every refusal here reaches the audit log.

use crate::PROTOCOL;
use crate::error::{Code, Error, Result, quoted};
use crate::form::Fields;
use crate::head::Head;
use crate::route::Operation;
use crate::signature::{PlainSignature, Signature, SignatureChain};
use http::request::Parts;
use jiff::Timestamp;
use std::sync::OnceLock;
use synod_access::{
    Access, AuditEvent, AuditResult, Audited, AuditedRequest, Credentials, Failure, Refused,
};
use synod_auth::Denied;
use synod_frontend::{Frontend, Peer};

/// The sender of a request.
pub(crate) struct Sender {
    pub(crate) access: Access,
    /// Whether the request has a signature, verified or not.
    pub(crate) has_signed: bool,
    /// Verifies the chunks of the body, if the signature of the head was verified.
    pub(crate) chain: Option<SignatureChain>,
}

enum Proof {
    OfHead(Signature),
    Plain(PlainSignature),
}

impl Proof {
    fn of(
        parts: &Parts,
        head: &Head,
        form: Option<&Fields>,
        now: Timestamp,
    ) -> Result<Option<Self>> {
        let plain = match form.map(PlainSignature::of_form).transpose()?.flatten() {
            None => PlainSignature::of_url(parts, head, now)?,
            of_form => of_form,
        };
        match (Signature::of(parts, head, now)?, plain) {
            (Some(_), Some(_)) => {
                Err(Code::InvalidArgument.because("The request has two signatures. Send one."))
            }
            (of_head, plain) => Ok(of_head.map(Self::OfHead).or(plain.map(Self::Plain))),
        }
    }
}

/// `form` has the fields of a browser's upload.
pub(crate) async fn authenticate(
    frontend: &Frontend,
    parts: &Parts,
    head: &Head,
    operation: Operation,
    form: Option<&Fields>,
) -> Result<Sender> {
    let peer = parts.extensions.get::<Peer>();
    let name = format!("{PROTOCOL}/{}", operation.name());
    let audited = AuditedRequest::new(peer.and_then(|peer| peer.address), name, head.resource());
    let (control, context) = (&frontend.access_control, frontend.context.clone());
    let now = Timestamp::UNIX_EPOCH.checked_add(control.clients_time()).unwrap_or(Timestamp::MAX);
    let signature = Proof::of(parts, head, form, now);
    let Some(signature) =
        signature.inspect_err(|error| control.audit().refusal(refusal(&audited, error)))?
    else {
        let certificate = peer.and_then(|peer| peer.certified_name.as_ref());
        let access =
            control.admit(context, Credentials { token: None, certificate }).for_request(audited);
        return Ok(Sender { access, has_signed: false, chain: None });
    };
    let chain = OnceLock::new();
    let verify = |secret: &str| match &signature {
        Proof::OfHead(it) => it.verify(secret).map(|valid| chain.get_or_init(|| valid)).is_some(),
        Proof::Plain(it) => it.verify(secret),
    };
    let key_id = match &signature {
        Proof::OfHead(it) => it.key_id(),
        Proof::Plain(it) => &it.key_id,
    };
    match control.admit_key(context, key_id, verify, audited).await {
        Ok(access) => Ok(Sender { access, has_signed: true, chain: chain.into_inner() }),
        Err(Failure::Refused(Refused::Denied(Denied::WrongSignature))) => Err(mismatch(&signature)),
        Err(failure) => Err(failure.into()),
    }
}

fn refusal(audited: &impl Audited, error: &Error) -> AuditEvent {
    AuditEvent {
        user: None,
        address: audited.address(),
        request: audited.name(),
        resource: audited.resource(),
        result: AuditResult::Refused(error.message.clone()),
    }
}

fn mismatch(proof: &Proof) -> Error {
    let Proof::OfHead(signature) = proof else {
        return Code::SignatureDoesNotMatch.because(
            "The signature does not match. Check the secret key. A presigned URL of version 2 also covers Content-Type, which must \
             be absent unless it was signed.",
        );
    };
    Code::SignatureDoesNotMatch.because(format!(
        "The signature does not match. Check the secret key, and that no proxy changes the path or the signed headers {}.",
        quoted(signature.signed_headers())
    ))
}
