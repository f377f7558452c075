//! Admits clients that sign their requests with an access key.

use crate::access::{Access, denied};
use crate::limits::AUDITED_KEY_BYTES_MAX;
use crate::{AccessControl, AuditEvent, AuditResult, Audited, Context, Failure};
use synod_auth::{Caller, Denied, is_access_key_id};

impl AccessControl {
    /// The access of a client that names an access key, [for the request](Access::for_request) `audited`.
    ///
    /// `verify` gets the key's secret and checks the request's signature. If it is right, the access is that of the
    /// key's user, and ends when the key or the user is deleted. While authentication is disabled, every other client
    /// gets an access without a user, which ends when authentication is enabled.
    ///
    /// This grants nothing yet: [`Access::require_all`] and [`Access::propose_needing`] decide, by rights as new as
    /// their group requires.
    ///
    /// # Errors
    /// [`Denied::UnknownKey`] or [`Denied::WrongSignature`], which the audit log gets, or group 0 cannot confirm that.
    pub async fn admit_key(
        &self,
        context: Context,
        id: &str,
        verify: impl Fn(&str) -> bool + Send,
        audited: impl Audited,
    ) -> Result<Access, Failure> {
        let is_open = || self.0.accounts.open_check().is_some();
        let mut found = self.signer(id, &verify);
        let needs_confirmation = match found {
            Ok(_) => false,
            // This node may have missed both the key and that authentication was enabled.
            Err(Denied::UnknownKey) if is_access_key_id(id) => true,
            Err(_) => !is_open(),
        };
        if needs_confirmation {
            self.0.backend.confirm_accounts().await?;
            found = self.signer(id, &verify);
        }
        let caller = match found {
            Ok(caller) => caller,
            Err(_) if !needs_confirmation || is_open() => Caller::Nobody,
            Err(reason) => {
                self.audit().refusal(refusal(self.audited_id(id), reason, &audited));
                return Err(denied(reason));
            }
        };
        Ok(Access::new(self.clone(), context, caller).for_request(audited))
    }

    fn signer(&self, id: &str, verify: &impl Fn(&str) -> bool) -> Result<Caller, Denied> {
        let (caller, secret) = {
            let accounts = self.0.accounts.read();
            let key = accounts.key(id).ok_or(Denied::UnknownKey)?;
            let secret = accounts.secret_of(id).ok_or(Denied::UnknownKey)?;
            let user = key.user.as_str().into();
            (Caller::Key { user, id: id.into(), since: key.since() }, secret)
        };
        if verify(secret.reveal()) { Ok(caller) } else { Err(Denied::WrongSignature) }
    }

    /// What the audit log gets of an id. A client may have sent its secret in that place, and a chosen one can look like any id.
    fn audited_id<'a>(&self, id: &'a str) -> &'a str {
        let accounts = self.0.accounts.read();
        if is_access_key_id(id) || accounts.key(id).is_some() {
            id
        } else if id.len() > AUDITED_KEY_BYTES_MAX {
            "(too long)"
        } else if accounts.has_chosen_keys() {
            "(not shown)"
        } else {
            id
        }
    }
}

fn refusal(id: &str, reason: Denied, audited: &impl Audited) -> AuditEvent {
    AuditEvent {
        user: None,
        address: audited.address(),
        request: audited.name(),
        resource: audited.resource(),
        result: AuditResult::Refused(format!("{reason}: {}", id.escape_debug())),
    }
}
