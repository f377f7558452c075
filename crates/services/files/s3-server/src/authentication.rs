//! Finds out who sends a request. Every refusal here reaches the audit log.

use crate::PROTOCOL;
use crate::error::{Code, Error, Result, quoted};
use crate::head::Head;
use crate::route::Operation;
use crate::signature::{Signature, SignatureChain};
use http::request::Parts;
use jiff::Timestamp;
use std::sync::OnceLock;
use synod_access::{
    Access, AuditEvent, AuditResult, Audited, AuditedRequest, Credentials, Failure, Refused,
};
use synod_auth::Denied;
use synod_clock::machine_time;
use synod_frontend::{Frontend, Peer};

/// The sender of a request.
pub(crate) struct Sender {
    pub(crate) access: Access,
    /// Whether the request has a signature, verified or not.
    pub(crate) has_signed: bool,
    /// Verifies the chunks of the body, if the signature of the head was verified.
    pub(crate) chain: Option<SignatureChain>,
}

pub(crate) async fn authenticate(
    frontend: &Frontend,
    parts: &Parts,
    head: &Head,
    operation: Operation,
) -> Result<Sender> {
    let peer = parts.extensions.get::<Peer>();
    let name = format!("{PROTOCOL}/{}", operation.name());
    let audited = AuditedRequest::new(peer.and_then(|peer| peer.address), name, head.resource());
    let (control, context) = (&frontend.access_control, frontend.context.clone());
    // Clients sign by the clocks of their machines, which the cluster time need not follow.
    let now = Timestamp::UNIX_EPOCH.checked_add(machine_time()).unwrap_or(Timestamp::MAX);
    let signature = Signature::of(parts, head, now);
    let Some(signature) =
        signature.inspect_err(|error| control.audit().refusal(refusal(&audited, error)))?
    else {
        let certificate = peer.and_then(|peer| peer.certified_name.as_ref());
        let access =
            control.admit(context, Credentials { token: None, certificate }).for_request(audited);
        return Ok(Sender { access, has_signed: false, chain: None });
    };
    let chain = OnceLock::new();
    let verify =
        |secret: &str| signature.verify(secret).map(|valid| chain.get_or_init(|| valid)).is_some();
    match control.admit_key(context, signature.key_id(), verify, audited).await {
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

fn mismatch(signature: &Signature) -> Error {
    Code::SignatureDoesNotMatch.because(format!(
        "The signature does not match. Check the secret key, and that no proxy changes the path or the signed headers {}.",
        quoted(signature.signed_headers())
    ))
}
