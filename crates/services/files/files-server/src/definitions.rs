//! The tables and views of SQL. They are kept with the files, so that backups and recoveries treat both alike.

use crate::{Error, Files};
use synod_access::Access;
use synod_auth::Need;
use synod_files_rules::{Action, DefinitionDraft, Receipt};

impl Files {
    /// The definitions of this moment. Every user may read them. Changes to the draft are not stored.
    pub async fn definitions(&self, access: &Access) -> Result<DefinitionDraft, Error> {
        let state = self.request(access, &[Action::LOGIN.anywhere()])?.confirmed_state().await?;
        Ok(DefinitionDraft::new(state, only_of(access)))
    }

    /// Stores all changes of `edit` at once; it may be called several times. Only its owner and administrators may change a
    /// definition that exists. A retry with the same `request` succeeds without effect, for at least a day.
    pub async fn change_definitions<T: Default, E>(
        &self,
        access: &Access,
        request: &str,
        edit: impl Fn(&mut DefinitionDraft) -> Result<T, E>,
    ) -> Result<Result<T, E>, Error> {
        access.confirm_rights().await?;
        let only_of = only_of(access);
        let rights = [if only_of.is_some() { Action::LOGIN } else { Action::ROOT }.anywhere()];
        let receipt = self.receipt_of_definitions(access, request);
        self.request(access, &rights)?
            .write_confirmed(|state, now| state.change_definitions(&edit, only_of, receipt, now))
            .await
    }

    /// Whether [`Files::change_definitions`] has stored the changes of this request.
    pub async fn has_changed_definitions(
        &self,
        access: &Access,
        request: &str,
    ) -> Result<bool, Error> {
        let state = self.request(access, &[Action::LOGIN.anywhere()])?.confirmed_state().await?;
        let time_ms = self.shared.cluster.now().await?.time_ms;
        Ok(state.gateway_of(self.receipt_of_definitions(access, request), time_ms)?.is_some())
    }

    fn receipt_of_definitions(&self, access: &Access, request: &str) -> Receipt {
        let user = access.user().unwrap_or_default();
        Receipt::of_definition(&[user, request], self.shared.cluster.own.0)
    }
}

/// The user, unless it is an administrator.
fn only_of(access: &Access) -> Option<&str> {
    (!access.allows(&Need::Root)).then(|| access.user().unwrap_or_default())
}
