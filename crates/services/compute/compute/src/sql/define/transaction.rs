//! Stores changes: each at once, or those of a transaction together.
//!
//! The client keeps the statements of its transaction, and the leader keeps nothing. Each request applies them to a draft of the
//! newest definitions. `COMMIT` stores such a draft in one entry, so the transaction takes effect as if it had run at that moment.

use synod_access::Feature;
use synod_files_rules::limits::CHANGED_DEFINITIONS_MAX;
use synod_files_server::{Definition, DefinitionDraft};

use super::change::{Change, Refusal};
use super::{NO_FILES, Place};
use crate::error::Error;
use crate::sql::script::parse;
use crate::sql::session::Session;
use crate::wire::SqlTransaction;

impl Session {
    /// The stored definitions of one moment, with the changes of the transaction. `None` if this node serves no files.
    pub(in crate::sql) async fn draft(&self) -> Result<Option<&DefinitionDraft>, Error> {
        let Some(files) = self.files() else { return Ok(None) };
        let draft = self.draft.get_or_try_init(|| async {
            let mut draft = files.definitions(&self.scope.access).await?;
            let changes = self.uncommitted()?;
            apply_all(&changes, &mut draft, self.user())
                .map_err(|refusal| self.conflict(refusal))?;
            Ok::<_, Error>(draft)
        });
        draft.await.map(Some)
    }

    /// All stored definitions by name, without their texts.
    pub(in crate::sql) async fn definitions(&self) -> Result<Vec<Definition>, Error> {
        let mut all = Vec::new();
        for found in self.draft().await?.into_iter().flat_map(DefinitionDraft::all) {
            let found = found.map_err(synod_files_server::Error::from)?;
            all.push(Definition { text: String::new(), ..found });
        }
        all.sort_by(|first, second| first.name.cmp(&second.name));
        Ok(all)
    }

    /// Whether every member reads today's dialect, and knows transactions.
    pub(super) fn is_upgraded(&self) -> bool {
        self.scope.access.status().supports(Feature::PostgresViews)
    }

    /// Whether an earlier run of the request has stored this statement. Later statements may have changed what it needs.
    pub(super) async fn has_run(&mut self, place: &Place) -> Result<bool, Error> {
        let request =
            if self.transaction.is_some() { &place.commit_id } else { &Some(place.id.clone()) };
        let files = self.files().filter(|files| files.ready().is_ok());
        let Some((files, request)) = files.zip(request.as_ref()) else { return Ok(false) };
        if !files.has_changed_definitions(&self.scope.access, request).await? {
            return Ok(false);
        }
        if let Some(transaction) = &mut self.transaction {
            transaction.statements.clear();
        }
        self.has_stored = true;
        self.draft.take();
        Ok(true)
    }

    /// Stores a change, or adds it to the transaction.
    pub(super) async fn change(
        &mut self,
        change: &Change,
        place: &Place,
    ) -> Result<Result<(), Refusal>, Error> {
        let files = self.files().ok_or_else(|| Error::invalid(NO_FILES))?;
        let edit = |draft: &mut DefinitionDraft| change.apply(draft, self.user());
        let changed = if self.transaction.is_some() {
            self.check_transaction()?;
            edit(&mut self.draft().await?.expect("the node serves files").clone())
        } else {
            files.change_definitions(&self.scope.access, &place.id, edit).await?
        };
        let notices = match changed {
            Ok(notices) => notices,
            Err(refusal) => return Ok(Err(refusal)),
        };
        notices.into_iter().for_each(|notice| self.scope.notice(notice));
        match &mut self.transaction {
            Some(transaction) => transaction.statements.push(change.text()),
            None => self.has_stored = true,
        }
        self.draft.take();
        Ok(Ok(()))
    }

    pub(super) fn begin(&mut self) -> Result<(), Error> {
        self.transaction.get_or_insert_default();
        self.check_transaction()
    }

    pub(super) async fn commit(&mut self, place: &Place) -> Result<(), Error> {
        if self.transaction.is_none() {
            return Err(Error::invalid("there is no transaction to commit: write BEGIN first"));
        }
        let changes = self.uncommitted()?;
        if !changes.is_empty() {
            self.require_upgrade()?;
            let files = self.files().ok_or_else(|| Error::invalid(NO_FILES))?;
            let edit = |draft: &mut DefinitionDraft| apply_all(&changes, draft, self.user());
            let changed = files.change_definitions(&self.scope.access, &place.id, edit).await?;
            changed.map_err(|refusal| self.conflict(refusal))?;
            self.has_stored = true;
        }
        self.end_transaction()?;
        self.leave_receipt(place).await
    }

    /// A `CREATE` that finds its definition stores nothing. Without a receipt, a retry would bring back what a later statement has
    /// dropped.
    pub(super) async fn leave_receipt(&self, place: &Place) -> Result<(), Error> {
        let is_needed = place.precedes_removal && self.transaction.is_none();
        let Some(files) = self.files().filter(|files| is_needed && files.ready().is_ok()) else {
            return Ok(());
        };
        let edit = |draft: &mut DefinitionDraft| {
            draft.require_receipt();
            Ok(())
        };
        files.change_definitions(&self.scope.access, &place.id, edit).await?
    }

    pub(super) fn end_transaction(&mut self) -> Result<(), Error> {
        self.transaction = None;
        self.forget_definitions()
    }

    /// A leader of the previous release would ignore the transaction's changes.
    fn require_upgrade(&self) -> Result<(), Error> {
        if self.is_upgraded() {
            return Ok(());
        }
        Err(Error::invalid(
            "changing views in a transaction or over PostgreSQL's protocol is not supported before cluster version 6: finish the \
             upgrade, or use `synod sql` without BEGIN",
        ))
    }

    fn check_transaction(&self) -> Result<(), Error> {
        self.require_upgrade()?;
        if self.statements().len() >= CHANGED_DEFINITIONS_MAX {
            return Err(too_many_statements());
        }
        Ok(())
    }

    fn statements(&self) -> &[String] {
        self.transaction.as_ref().map_or(&[], |SqlTransaction { statements }| statements)
    }

    fn uncommitted(&self) -> Result<Vec<Change>, Error> {
        if self.statements().len() > CHANGED_DEFINITIONS_MAX {
            return Err(too_many_statements());
        }
        let mut changes = Vec::new();
        for text in self.statements() {
            let parsed = parse(text)?.pop().ok_or_else(crate::sql::session::unsupported)?;
            changes.push(self.change_of(parsed)?);
        }
        Ok(changes)
    }

    /// Each statement has succeeded before, so the definitions have changed since.
    fn conflict(&self, refusal: Refusal) -> Error {
        self.explain(refusal).about("the transaction conflicts with a concurrent change")
    }
}

fn apply_all(changes: &[Change], draft: &mut DefinitionDraft, user: &str) -> Result<(), Refusal> {
    changes.iter().try_for_each(|change| change.apply(draft, user).map(drop))
}

fn too_many_statements() -> Error {
    Error::invalid(format!(
        "the transaction has {CHANGED_DEFINITIONS_MAX} changes, which is the limit: commit earlier"
    ))
}
