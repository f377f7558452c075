//! Asks [`State::needs_from`] what a caller may do. Every call on files goes through here.

use crate::cluster::{Cluster, confirm};
use crate::{Error, Files};
use synod_access::{Access, Failure, Refused};
use synod_auth::{Caller, Denied, FileNeed, Need};
use synod_files_rules::{Principal, Refusal, Right, Source, State};

/// What the roles of a request's caller must meet, when its entry is applied too.
#[derive(Debug)]
pub(crate) struct Granted {
    /// The caller, or the node if everybody has the rights.
    pub(crate) access: Access,
    pub(crate) needs: Vec<Need>,
}

fn needs<'a>(
    state: &State,
    access: &Access,
    rights: impl IntoIterator<Item = &'a Right>,
) -> Result<Option<Vec<Need>>, Error> {
    let is_node = *access.caller() == Caller::Node;
    let source = if is_node { Source::Node } else { Source::Client(access.channel()) };
    let caller = Principal { user: access.user(), meets: &|need| access.allows(need) };
    Ok(state.needs_from(source, rights, caller)?)
}

pub(crate) fn allows(state: &State, access: &Access, right: &Right) -> bool {
    needs(state, access, [right])
        .ok()
        .flatten()
        .is_some_and(|it| it.iter().all(|need| access.allows(need)))
}

/// Returns the local state, if the caller has the rights by it. `access` is for the group of files.
pub(crate) async fn require(
    cluster: &Cluster,
    access: &Access,
    rights: [&[Right]; 2],
) -> Result<(State, Granted), Error> {
    // First the data, then the rights: they are at least as new as what is shown.
    let mut state = cluster.state()?;
    let mut judged = needs(&state, access, rights.into_iter().flatten())?;
    if !judged.as_ref().is_some_and(|it| it.iter().all(|need| access.allows(need))) {
        // The policy may have changed.
        confirm(access).await?;
        state = cluster.state()?;
        judged = needs(&state, access, rights.into_iter().flatten())?;
    }
    let needs = judged.ok_or_else(|| audited(access, Refusal::DeniedByPolicy))?;
    let access = if needs.is_empty() { access.as_node() } else { access.clone() };
    let lacks_manage =
        |need: &Need| matches!(need, Need::Files(FileNeed::Manage { .. })) && !access.allows(need);
    match access.require_all(&needs).await {
        Err(Failure::Refused(Refused::Denied(Denied::NotPermitted)))
            if needs.iter().any(lacks_manage) =>
        {
            Err(Refusal::NeedsManage.into())
        }
        checked => Ok(checked.map(|()| (state, Granted { access, needs }))?),
    }
}

/// Passes on an error, and logs it if a policy, a lock or a key has caused it.
pub(crate) fn audited(access: &Access, error: impl Into<Error>) -> Error {
    let error = error.into();
    if matches!(error, Error::Refused(refusal) if refusal.is_denial()) {
        access.log_refusal(&error);
    }
    error
}

impl Files {
    /// Whether the caller has a right, as far as this node knows. Logs nothing.
    #[must_use]
    pub fn allows(&self, access: &Access, right: &Right) -> bool {
        self.shared.cluster.state().is_ok_and(|state| allows(&state, access, right))
    }

    /// Whether the caller has a right. A refusal rests on confirmed policies and roles. Logs nothing.
    pub async fn allows_now(&self, access: &Access, right: &Right) -> Result<bool, Error> {
        if self.allows(access, right) {
            return Ok(true);
        }
        access.confirm_rights().await?;
        Ok(allows(&self.shared.cluster.confirmed_state().await?, access, right))
    }

    /// Refuses a caller who lacks a right.
    pub async fn require(&self, access: &Access, rights: &[Right]) -> Result<(), Error> {
        self.request(access, rights)?.require_rights().await
    }
}
