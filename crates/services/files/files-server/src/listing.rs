//! Lists many pages from one state, so that a change of several objects shows completely or not at all.

use std::sync::{Arc, OnceLock};

use crate::files::listing;
use crate::shared::blocking;
use crate::{Error, Files};
use synod_access::Access;
use synod_files_rules::{Action, ListRequest, Listed, Name, Object, State};
use synod_mvcc::Revision;

/// One state for several listings: the one that the first of them finds. Drop it soon, because it keeps the engine from freeing
/// space.
#[derive(Clone, Default, Debug)]
pub struct Snapshot(Arc<OnceLock<State>>);

impl Snapshot {
    /// `None` before the first listing.
    #[must_use]
    pub fn revision(&self) -> Option<Revision> {
        self.0.get().map(State::revision)
    }

    fn state(&self, present: State) -> State {
        self.0.get_or_init(|| present).clone()
    }
}

/// The pages of one listing. It holds the state of its [`Snapshot`].
#[derive(Debug)]
pub struct Pages {
    files: Files,
    state: State,
    /// `None` after the last page.
    next: Option<ListRequest>,
}

impl Files {
    /// Like [`Files::list`], for this page and all that follow it. The caller's present rights count, however old the snapshot is.
    pub async fn list_pages(
        &self,
        access: &Access,
        first: ListRequest,
        snapshot: &Snapshot,
    ) -> Result<Pages, Error> {
        let rights = [listing(Action::LIST_BUCKET, &first)];
        let present = self.request(access, &rights)?.confirmed_state().await?;
        let state = snapshot.state(present);
        Ok(Pages { files: self.clone(), state, next: Some(first) })
    }

    /// What a listing has under one name, for a caller who may download that, but perhaps not list it.
    pub async fn list_one(
        &self,
        access: &Access,
        name: &Name,
        snapshot: &Snapshot,
    ) -> Result<Option<Object>, Error> {
        let rights = [Action::GET_OBJECT.on(name)];
        let present = self.request(access, &rights)?.confirmed_state().await?;
        let newest = snapshot.state(present).history(name)?.find(None)?;
        Ok(newest.filter(|object| !object.version.is_marker))
    }

    /// The revision that this node has applied. Every later call sees at least that.
    pub fn revision(&self) -> Result<Revision, Error> {
        Ok(self.shared.cluster.state()?.revision())
    }
}

impl Pages {
    /// The results of the next page; `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<Vec<Listed<Object>>>, Error> {
        let Some(request) = self.next.take() else { return Ok(None) };
        let _turn = self.files.shared.memory.begin_page().await?;
        let (state, asked) = (self.state.clone(), request.clone());
        let page = blocking(move || state.list(&asked)).await?;
        let last = page.results.last().filter(|_| page.is_truncated);
        self.next = last.map(|last| ListRequest { after: last.name().to_owned(), ..request });
        Ok(Some(page.results))
    }
}
