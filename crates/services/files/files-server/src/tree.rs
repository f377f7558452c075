//! The calls on files and directories, for protocols of file systems. `stream.rs` creates files.
//!
//! A right to `a/` covers the directory `a`, but not a file with that name. So a request needs the right to its path as a
//! directory, and its entry the rights to all names that it changes.

use crate::error::{CONTENDED, STALLED};
use crate::limits::{PAGE_RESULTS_MAX, REMOVAL_GAP_MAX, SLOW_TIMEOUT, WAIT_TIMEOUT};
use crate::rights::{allows, audited};
use crate::shared::blocking;
use crate::stores::{self, Request};
use crate::{Error, Files};
use std::sync::Arc;
use synod_access::Access;
use synod_consensus::StoreId;
use synod_files_rules::procedures::propose_one;
use synod_files_rules::{
    Action, Attributes, Children, Conditions, Decision, IfExists, Item, ListRequest, Name, Now,
    Path, Receipt, Refusal, Removal, Right, State, Summary, Unlink,
};
use tokio::time::{Instant, timeout};

/// Any right at or below a path.
pub(crate) fn reach(path: &Path) -> Right {
    below(Action::SEE, path)
}

/// A right to a path as a directory.
pub(crate) fn below(action: Action, path: &Path) -> Right {
    action.below(path.bucket(), &path.prefix())
}

/// A right to a path as a file.
fn at(action: Action, path: &Path) -> Right {
    Right { is_prefix: path.key().is_empty(), ..action.below(path.bucket(), path.key()) }
}

/// The right to list a path as a file or directory.
fn listing(right: fn(Action, &Path) -> Right, path: &Path, delimiter: &str) -> Right {
    right(Action::LIST_BUCKET, path).with_delimiter(delimiter)
}

/// What a path names, as far as the caller may see it. The request has confirmed the caller's rights.
fn visible(
    state: &State,
    path: &Path,
    access: &Access,
) -> Result<Option<Item>, synod_files_rules::Error> {
    if allows(state, access, &at(Action::GET_OBJECT, path)) {
        state.item(path)
    } else {
        Ok(state.directory(path)?.map(Item::Directory))
    }
}

/// Decides on the deletion of a page of objects, which a lock may refuse. Returns the right that each needs, and whether more follow.
fn rehearse_deletions(
    state: &State,
    request: &ListRequest,
    now: Now,
) -> Result<(Vec<Right>, bool), Error> {
    let page = state.list(request)?;
    let mut rights = Vec::new();
    for listed in &page.results {
        let name = Name::new(&request.bucket, listed.name())?;
        state.delete(&name, &Conditions::default(), now)?;
        rights.push(Action::DELETE_OBJECT.on(&name));
    }
    Ok((rights, page.is_truncated))
}

impl Files {
    /// A right to a path as a file if the caller has it. Otherwise the right to the directory. The entry of the request decides on
    /// tags.
    fn widest(&self, access: &Access, action: Action, path: &Path) -> Right {
        let [of_file, of_directory] = [at, below].map(|right| right(action, path).deferring_tags());
        if self.allows(access, &of_file) { of_file } else { of_directory }
    }

    /// The file or directory with a path. Any right below a directory is enough to see it.
    pub async fn item(&self, access: &Access, path: &Path) -> Result<Option<Item>, Error> {
        let right = Some(at(Action::GET_OBJECT, path)).filter(|it| self.allows(access, it));
        let rights = [right.unwrap_or_else(|| reach(path))];
        let state = self.request(access, &rights)?.confirmed_state().await?;
        self.undenied_item(&state, access, path).await
    }

    /// What is [`visible`] at a path. If a policy denies the path as a file, the caller is refused whether or not it exists, unless
    /// it is a directory that the caller may list. A file that the caller may list but not read is refused too, not called absent.
    async fn undenied_item(
        &self,
        state: &State,
        access: &Access,
        path: &Path,
    ) -> Result<Option<Item>, Error> {
        let item = visible(state, path, access)?;
        let is_allowed = match item {
            Some(Item::File(_)) => true,
            Some(Item::Directory(_)) => allows(state, access, &listing(below, path, "/")),
            None => false,
        };
        let right = at(Action::STAT_OBJECT, path);
        if !is_allowed && !path.key().is_empty() && !allows(state, access, &right) {
            self.require(access, &[right]).await?;
        }
        let is_listed = || allows(state, access, &listing(at, path, "/"));
        if item.is_none() && state.item(path)?.is_some() && is_listed() {
            self.require(access, &[at(Action::GET_OBJECT, path)]).await?;
        }
        Ok(item)
    }

    /// A page of a directory. A file is listed alone, with an empty name.
    pub async fn children(
        &self,
        access: &Access,
        path: &Path,
        after: String,
    ) -> Result<Children, Error> {
        let (state, item) = self.find(access, path, "/").await?;
        let (path, _turn) = (path.clone(), self.shared.memory.begin_page().await?);
        blocking(move || match item {
            Item::File(_) => {
                Ok(Children { items: [(String::new(), item)].into(), is_truncated: false })
            }
            Item::Directory(_) => state.children(&path, &after),
        })
        .await
    }

    /// Counts what a path contains. This takes as long as it has many names.
    pub async fn summary(&self, access: &Access, path: &Path) -> Result<Summary, Error> {
        let ((state, item), path) = (self.find(access, path, "").await?, path.clone());
        blocking(move || match item {
            Item::File(object) => Ok(Summary { files: 1, directories: 0, bytes: object.size }),
            Item::Directory(_) => state.summary(&path),
        })
        .await
    }

    /// What a path names, and the state that has it, for a caller who may list it with a delimiter.
    async fn find(
        &self,
        access: &Access,
        path: &Path,
        delimiter: &str,
    ) -> Result<(State, Item), Error> {
        let of_file = Some(listing(at, path, delimiter)).filter(|right| self.allows(access, right));
        let rights = [of_file.unwrap_or_else(|| listing(below, path, delimiter))];
        let state = self.request(access, &rights)?.confirmed_state().await?;
        let item = self.undenied_item(&state, access, path).await?.ok_or(Refusal::NoSuchKey)?;
        if let Item::Directory(_) = item {
            self.require(access, &[listing(below, path, delimiter)]).await?;
        }
        Ok((state, item))
    }

    /// Refuses a caller who may not read, or not write, all of a path.
    pub async fn check_access(
        &self,
        access: &Access,
        path: &Path,
        reads: bool,
        writes: bool,
    ) -> Result<(), Error> {
        let right = match self.item(access, path).await?.ok_or(Refusal::NoSuchKey)? {
            Item::File(_) => at,
            Item::Directory(_) => below,
        };
        let actions = [reads.then_some(Action::GET_OBJECT), writes.then_some(Action::PUT_OBJECT)];
        self.require(
            access,
            &actions.into_iter().flatten().map(|it| right(it, path)).collect::<Vec<_>>(),
        )
        .await
    }

    /// Creates a directory, and its bucket if that is missing. Any right below a directory that exists is enough.
    pub async fn make_directory(
        &self,
        access: &Access,
        path: &Path,
        attributes: Attributes,
    ) -> Result<(), Error> {
        let [stat, creation] = [at(Action::STAT_OBJECT, path), below(Action::PUT_OBJECT, path)];
        if !self.allows(access, &stat)
            && !self.allows(access, &Right { is_prefix: false, ..creation })
        {
            // A success would tell that a directory exists which a policy hides.
            self.item(access, path).await?;
        }
        let (rights, path) = ([reach(path)], path.clone());
        self.change(access, &rights, move |state, now| {
            state.make_directory(&path, &attributes, now)
        })
        .await
    }

    /// Changes the attributes that are set.
    pub async fn set_attributes(
        &self,
        access: &Access,
        path: &Path,
        attributes: Attributes,
    ) -> Result<(), Error> {
        let (rights, path) = ([self.widest(access, Action::PUT_OBJECT, path)], path.clone());
        self.change(access, &rights, move |state, now| {
            state.set_attributes(&path, &attributes, now)
        })
        .await
    }

    /// Renames a file or directory in one entry. A retry also succeeds if the first attempt's gateway no longer responds.
    pub async fn rename_path(
        &self,
        access: &Access,
        from: &Path,
        to: &Path,
        if_exists: IfExists,
    ) -> Result<(), Error> {
        let rights = [
            self.widest(access, Action::GET_OBJECT, from),
            self.widest(access, Action::DELETE_OBJECT, from),
            self.widest(access, Action::PUT_OBJECT, to),
        ];
        let (unlink, to) = (self.unlink(access, from, &to.to_string()), to.clone());
        let receipt = unlink.receipt;
        match self
            .change(access, &rights, move |state, now| {
                state.rename_path(&unlink, &to, if_exists, now)
            })
            .await
        {
            Err(Error::Refused(Refusal::NoSuchKey)) if self.was_unanswered(receipt).await? => {
                Ok(())
            }
            result => result,
        }
    }

    /// Renames all objects in a directory in one entry: see [`State::rename_prefix`].
    pub async fn rename_prefix(
        &self,
        access: &Access,
        from: Path,
        to: Path,
    ) -> Result<Summary, Error> {
        let rights = [
            below(Action::GET_OBJECT, &from).deferring_tags(),
            below(Action::DELETE_OBJECT, &from),
            below(Action::PUT_OBJECT, &to).deferring_tags(),
        ];
        self.change(access, &rights, move |state, now| state.rename_prefix(&from, &to, now)).await
    }

    /// Deletes a file or directory, and returns whether it existed. A large directory takes several entries: after
    /// [`Error::Interrupted`], a retry deletes the rest.
    pub async fn remove(
        &self,
        access: &Access,
        path: &Path,
        is_recursive: bool,
    ) -> Result<bool, Error> {
        let (rights, unlink) =
            ([self.widest(access, Action::DELETE_OBJECT, path)], self.unlink(access, path, ""));
        if is_recursive {
            self.require_to_delete_all(access, &rights, path).await?;
        }
        let mut has_begun = false;
        let mut last_step_began = Instant::now();
        loop {
            let began = Instant::now();
            let deadline = (began + WAIT_TIMEOUT).min(last_step_began + REMOVAL_GAP_MAX);
            last_step_began = began;
            let step = unlink.clone();
            let decide = move |state: &State, now| state.remove(&step, is_recursive, now);
            let removal = self.change_until(deadline, access, &rights, decide).await;
            match removal.map_err(|error| error.of_step(has_begun))? {
                Removal::Partial => has_begun = true,
                Removal::Complete => return Ok(true),
                Removal::Absent => {
                    return Ok(has_begun || self.was_unanswered(unlink.receipt).await?);
                }
            }
        }
    }

    /// Refuses the deletion of a directory before its first step, if a policy or a lock protects any object in it.
    pub(crate) async fn require_to_delete_all(
        &self,
        access: &Access,
        rights: &[Right],
        path: &Path,
    ) -> Result<(), Error> {
        let state = self.request(access, rights)?.confirmed_state().await?;
        let is_directory = matches!(state.item(path)?, Some(Item::Directory(_)));
        if !is_directory {
            return Ok(());
        }
        let has_lock = state.bucket(path.bucket())?.settings.has_lock;
        if !has_lock && allows(&state, access, &below(Action::DELETE_OBJECT, path)) {
            return Ok(());
        }
        let now = self.shared.cluster.now().await?;
        let mut request = ListRequest {
            bucket: path.bucket().to_owned(),
            prefix: path.prefix(),
            results_max: PAGE_RESULTS_MAX,
            ..ListRequest::default()
        };
        loop {
            let state = state.clone();
            let asked = request.clone();
            let rehearsed = blocking(move || rehearse_deletions(&state, &asked, now)).await;
            let (mut deletions, is_truncated) =
                rehearsed.map_err(|error| audited(access, error))?;
            self.require(access, &deletions).await?;
            match deletions.pop() {
                Some(last) if is_truncated => request.after = last.key,
                _ => return Ok(()),
            }
        }
    }

    fn unlink(&self, access: &Access, path: &Path, target: &str) -> Unlink {
        let request = [access.user().unwrap_or_default(), &path.to_string(), target];
        Unlink {
            path: path.clone(),
            keeps_parent: path
                .parent()
                .is_some_and(|it| self.allows(access, &below(Action::PUT_OBJECT, &it))),
            receipt: Receipt::new(&request, self.shared.cluster.own.0),
        }
    }

    /// Whether a member that no longer responds has just carried out the same request, so that its response may be lost. While
    /// that member lives, the same request is that of another client, and only one of them may succeed.
    pub(crate) async fn was_unanswered(&self, receipt: Receipt) -> Result<bool, Error> {
        let Some(gateway) = self.recent_gateway_of(receipt)? else { return Ok(false) };
        let asked = stores::ask(&self.shared, StoreId(gateway), Request::Status);
        Ok(!matches!(timeout(SLOW_TIMEOUT, asked).await, Ok(Some(_))))
    }

    /// The receipt may be from before a jump of the cluster time.
    fn recent_gateway_of(&self, receipt: Receipt) -> Result<Option<u64>, Error> {
        let state = self.shared.cluster.state()?;
        for time_ms in self.shared.cluster.clock().recent_times_ms(receipt.lifetime()) {
            if let Some(gateway) = state.gateway_of(receipt, time_ms)? {
                return Ok(Some(gateway));
            }
        }
        Ok(None)
    }

    /// Decides on confirmed states until an entry takes effect.
    pub(crate) async fn change<T: Send + 'static>(
        &self,
        access: &Access,
        rights: &[Right],
        decide: impl Fn(&State, Now) -> Result<Decision<T>, synod_files_rules::Error>
        + Send
        + Sync
        + 'static,
    ) -> Result<T, Error> {
        self.change_until(Instant::now() + WAIT_TIMEOUT, access, rights, decide).await
    }

    /// Like [`Files::change`], but never decides on a state that is newer than `deadline`.
    async fn change_until<T: Send + 'static>(
        &self,
        deadline: Instant,
        access: &Access,
        rights: &[Right],
        decide: impl Fn(&State, Now) -> Result<Decision<T>, synod_files_rules::Error>
        + Send
        + Sync
        + 'static,
    ) -> Result<T, Error> {
        let decide = Arc::new(decide);
        let mut too_late = STALLED;
        loop {
            let state = self.request(access, rights)?.confirmed_state().await?;
            if Instant::now() > deadline {
                return Err(too_late);
            }
            let (decide, now) = (Arc::clone(&decide), self.shared.cluster.now().await?);
            let decided = blocking(move || decide(&state, now)).await;
            let (entry, result) = match decided.map_err(|error| audited(access, error))? {
                Decision::Propose(entry, result) => (entry, result),
                Decision::Done(result) => return Ok(result),
            };
            if propose_one(&self.request(access, rights)?, entry).await? {
                return Ok(result);
            }
            too_late = CONTENDED;
        }
    }
}
