//! Finds out who sends a request. Every refusal here reaches the audit log.

use crate::PROTOCOL;
use crate::error::{Exception, Result};
use crate::head::Head;
use crate::token::Token;
use synod_access::{Access, AuditedRequest, Credentials};
use synod_frontend::{Frontend, Peer};

pub(crate) async fn authenticate(frontend: &Frontend, peer: &Peer, head: &Head) -> Result<Access> {
    let audited = AuditedRequest::new(
        peer.address,
        format!("{PROTOCOL}/{}", head.name),
        head.path[1..].to_owned(),
    );
    let (control, context) = (&frontend.access_control, frontend.context.clone());
    let access = match head.text("delegation").map(Token::parse) {
        Some(token) => {
            let id = token.as_ref().map_or("(invalid)", |token| token.key_id.as_str());
            let verify = |secret: &str| token.as_ref().is_some_and(|it| it.has_secret(secret));
            control.admit_key(context, id, verify, audited).await?
        }
        None => {
            let certificate = peer.certified_name.as_ref();
            control.admit(context, Credentials { token: None, certificate }).for_request(audited)
        }
    };
    match (head.text("doas"), access.user()) {
        (Some(other), Some(user)) if other != user && access.checks_rights() => {
            access.refuse();
            Err(Exception::AccessControl
                .because("no user acts for another one (doas): use the other user's token"))
        }
        _ => Ok(access),
    }
}
