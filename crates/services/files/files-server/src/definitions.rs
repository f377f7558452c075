//! The tables and views of SQL. They are kept with the files, so that backups and recoveries treat both alike.

use crate::shared::blocking;
use crate::{Error, Files};
use synod_access::Access;
use synod_auth::Need;
use synod_files_rules::{Action, Definition, DefinitionChange, DefinitionRefusal, Receipt};

impl Files {
    /// The definition with this name. Every user may read it.
    pub async fn definition(
        &self,
        access: &Access,
        name: &str,
    ) -> Result<Option<Definition>, Error> {
        Ok(self
            .request(access, &[Action::LOGIN.anywhere()])?
            .confirmed_state()
            .await?
            .definition(name)?)
    }

    /// All definitions by name, without their texts.
    pub async fn definitions(&self, access: &Access) -> Result<Vec<Definition>, Error> {
        let state = self.request(access, &[Action::LOGIN.anywhere()])?.confirmed_state().await?;
        let without_text = |found| Definition { text: String::new(), ..found };
        blocking(move || state.definitions().map(|found| found.map(without_text)).collect()).await
    }

    /// Creates, replaces or drops a definition. Only its owner and administrators may change one that exists. A retry with the
    /// same `request` succeeds without effect, for at least a day.
    pub async fn change_definition(
        &self,
        access: &Access,
        change: &DefinitionChange,
        request: &str,
    ) -> Result<Result<(), DefinitionRefusal>, Error> {
        access.confirm_rights().await?;
        let user = access.user().unwrap_or_default();
        let only_of = (!access.allows(&Need::Root)).then_some(user);
        let rights = [if only_of.is_some() { Action::LOGIN } else { Action::ROOT }.anywhere()];
        let receipt = Receipt::of_definition(&[user, request], self.shared.cluster.own.0);
        self.request(access, &rights)?
            .write_confirmed(|state, now| state.change_definition(change, only_of, receipt, now))
            .await
    }
}
