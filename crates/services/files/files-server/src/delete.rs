//! Deletes objects and versions, and brings deleted objects back.

use crate::limits::{ENTRY_KEYS_MAX, PAGE_BYTES_MAX, UNDELETES_AT_ONCE_MAX};
use crate::rights::{allows, audited};
use crate::shared::blocking;
use crate::{Error, Files, usage};
use futures::{StreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use synod_access::Access;
use synod_files_rules::{
    Action, Conditions, Decision, Name, Now, Properties, PutOptions, Refusal, Right, State,
    Undeletion, Version, VersionId, procedures,
};

/// What to delete.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Deletion {
    /// The name.
    pub name: Name,
    /// The conditions on the object or version.
    pub conditions: Conditions,
    /// The version to delete for good. Without one, a bucket with versions gets a delete marker.
    pub version: Option<VersionId>,
    /// Whether the request asks to bypass a retention in governance mode.
    pub bypasses: bool,
}

/// The delete marker that a deletion has created, or the version that it has deleted.
type Deleted = Result<Option<Version>, Error>;

/// What [`Files::undelete`] has done.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Undeleted {
    /// The number of objects that are back.
    pub objects: u64,
    /// The number of names that were deleted after the time, but had no object at that time.
    pub too_new: u64,
    /// The number of objects that only a client with their customer's key can copy back.
    pub need_key: u64,
    /// The key after which the next call continues; `None` at the end.
    pub next: Option<String>,
}

impl Deletion {
    /// That of an object, without conditions.
    #[must_use]
    pub fn of(name: Name) -> Self {
        Self { name, conditions: Conditions::default(), version: None, bypasses: false }
    }

    /// The version `null` of a bucket without versions is its object. If that changes meanwhile, the entry asks for more.
    fn right(&self, state: &State) -> Right {
        let is_versioned =
            || state.bucket(self.name.bucket()).is_ok_and(|it| it.settings.is_versioned());
        let action = if self.version.is_some() && is_versioned() {
            Action::DELETE_VERSION
        } else {
            Action::DELETE_OBJECT
        };
        action.on(&self.name)
    }

    fn decide(
        &self,
        state: &State,
        now: Now,
    ) -> Result<Decision<Option<Version>>, synod_files_rules::Error> {
        match self.version {
            None => state.delete(&self.name, &self.conditions, now),
            Some(id) => {
                state.delete_version(&self.name, (id, &self.conditions), self.bypasses, now)
            }
        }
    }
}

impl Files {
    /// Deletes an object or a version. One that does not exist counts as deleted, unless a condition needs it.
    pub async fn delete(&self, access: &Access, deletion: &Deletion) -> Deleted {
        let _turn = self.shared.key_locks.take_turn(&deletion.name).await;
        let rights = [deletion.right(&self.shared.cluster.state()?)];
        let request = self.request(access, &rights)?;
        procedures::delete(&request, |state, now| deletion.decide(state, now)).await
    }

    /// Deletes objects in few entries, and returns the result for each. It is not atomic.
    pub async fn delete_many(&self, access: &Access, deletions: &[Deletion]) -> Vec<Deleted> {
        let access = &self.naming_refused(access, deletions);
        let mut results = Vec::with_capacity(deletions.len());
        // A deletion changes two keys, or three with versions.
        for deletions in deletions.chunks(ENTRY_KEYS_MAX / 2) {
            let mut known = BTreeMap::new();
            // The versions of one name need an entry each, which other names share.
            while let Some(settled) =
                self.delete_together(access, deletions, &known).await.transpose()
            {
                match settled {
                    Ok(settled) => known.extend(settled),
                    Err(error) => (0..deletions.len())
                        .for_each(|at| _ = known.entry(at).or_insert(Err(error.clone()))),
                }
            }
            for (at, deletion) in deletions.iter().enumerate() {
                results.push(match known.remove(&at) {
                    Some(result) => result,
                    None => self.delete(access, deletion).await,
                });
            }
        }
        results
    }

    /// An access whose one line in the audit log names the objects that the caller may not delete.
    fn naming_refused(&self, access: &Access, deletions: &[Deletion]) -> Access {
        match self.refused_names(access, deletions) {
            Some(names) => access.about(names),
            None => access.clone(),
        }
    }

    /// Names the first object that the caller may not delete, and counts the others. Logs nothing.
    #[must_use]
    pub fn refused_names(&self, access: &Access, deletions: &[Deletion]) -> Option<String> {
        let state = self.shared.cluster.state().ok()?;
        let mut refused =
            deletions.iter().filter(|deletion| !self.allows(access, &deletion.right(&state)));
        let first = refused.next()?;
        Some(match refused.count() {
            0 => first.name.to_string(),
            more => format!("{} and {more} more", first.name),
        })
    }

    /// Refuses a caller who lacks the right to any of these deletions.
    pub async fn require_to_delete(
        &self,
        access: &Access,
        deletions: &[Deletion],
    ) -> Result<(), Error> {
        let state = self.shared.cluster.state()?;
        let rights: Vec<Right> = deletions.iter().map(|deletion| deletion.right(&state)).collect();
        self.require(&self.naming_refused(access, deletions), &rights).await
    }

    /// Deletes objects in one entry, and returns the new results; `None` if there are none. Leaves out those that need further
    /// rights, names that it has already, and those that changed.
    async fn delete_together(
        &self,
        access: &Access,
        deletions: &[Deletion],
        known: &BTreeMap<usize, Deleted>,
    ) -> Result<Option<BTreeMap<usize, Deleted>>, Error> {
        let (mut named, mut chosen, mut rights) = (BTreeSet::new(), Vec::new(), Vec::new());
        for (at, deletion) in deletions.iter().enumerate().filter(|(at, _)| !known.contains_key(at))
        {
            let right = deletion.right(&self.shared.cluster.state()?);
            if named.insert(&deletion.name) && self.allows(access, &right) {
                chosen.push((at, deletion));
                rights.push(right);
            }
        }
        if chosen.is_empty() {
            return Ok(None);
        }
        let request = self.request(access, &rights)?;
        let (state, now) = (request.confirmed_state().await?, self.shared.cluster.now().await?);
        let (mut settled, mut places, mut entries, mut bytes) =
            (BTreeMap::new(), Vec::new(), Vec::new(), 0);
        for (at, deletion) in chosen {
            match deletion.decide(&state, now) {
                Ok(Decision::Propose(entry, result)) => {
                    if bytes < PAGE_BYTES_MAX
                        && entry.rights.iter().all(|it| self.allows(access, it))
                    {
                        bytes += entry.bytes();
                        places.push((at, result));
                        entries.push(entry);
                    }
                }
                Ok(Decision::Done(result)) => drop(settled.insert(at, Ok(result))),
                Err(error) => drop(
                    settled
                        .insert(at, Err(audited(&access.about(deletion.name.to_string()), error))),
                ),
            }
        }
        let effects = if entries.is_empty() {
            Vec::new()
        } else {
            procedures::propose(&request, &entries).await?
        };
        let decided = places.into_iter().zip(effects).filter(|(_, effect)| *effect != Some(false));
        settled.extend(
            decided
                .map(|((at, result), effect)| (at, effect.map(|_| result).ok_or(Error::Unknown))),
        );
        Ok(Some(settled).filter(|it| !it.is_empty()))
    }

    /// Brings back the next deleted objects with a prefix, as they were at a time. It removes delete markers only for a
    /// caller who may do so through S3, and otherwise copies. Can be repeated.
    pub async fn undelete(
        &self,
        access: &Access,
        [bucket, prefix, after]: [String; 3],
        at_ms: u64,
    ) -> Result<Undeleted, Error> {
        let rights = [Action::LIST_VERSIONS, Action::PUT_OBJECT]
            .map(|it| it.below(&bucket, &prefix).deferring_tags());
        let state = self.request(access, &rights)?.confirmed_state().await?;
        let (names, last) = blocking(move || state.deleted_names(&bucket, &prefix, &after)).await?;
        self.require_to_copy_back(access, names.clone(), at_ms).await?;
        let mut undeleted =
            Undeleted { next: last.map(|it| it.key().to_owned()), ..Undeleted::default() };
        let has_failed = AtomicBool::new(false);
        let has_erased = AtomicBool::new(false);
        // After a failure, the names that are under way still end, so that their effect is known.
        let names = names.into_iter().take_while(|_| !has_failed.load(Relaxed));
        let each =
            stream::iter(names).map(|name| self.undelete_one(access, name, at_ms, &has_erased));
        let mut results = each.buffer_unordered(UNDELETES_AT_ONCE_MAX);
        let mut failure = None;
        while let Some(result) = results.next().await {
            match result {
                Ok(Some(Undeletion::Complete)) => undeleted.objects += 1,
                Ok(Some(Undeletion::TooNew)) => undeleted.too_new += 1,
                Ok(Some(_)) => {}
                Ok(None) => undeleted.need_key += 1,
                Err(error) => {
                    has_failed.store(true, Relaxed);
                    if failure.is_none() || error == Error::Unknown {
                        failure = Some(error);
                    }
                }
            }
        }
        let has_had_effect = undeleted.objects > 0 || has_erased.load(Relaxed);
        failure.map_or(Ok(undeleted), |error| Err(error.of_step(has_had_effect)))
    }

    /// Refuses to undelete any of these names of one bucket, unless the copies for all of them are allowed, and fit.
    async fn require_to_copy_back(
        &self,
        access: &Access,
        names: Vec<Name>,
        at_ms: u64,
    ) -> Result<(), Error> {
        let state = self.shared.cluster.state()?;
        let now = self.shared.cluster.now().await?;
        let caller = access.clone();
        let (rights, bytes) = blocking(move || {
            let mut rights = Vec::new();
            let mut bytes = 0;
            for name in names {
                let may_erase = allows(&state, &caller, &Action::DELETE_VERSION.on(&name));
                if let Decision::Done(Undeletion::Copy(id)) =
                    state.undelete(&name, at_ms, may_erase, now)?
                {
                    let old = state.history(&name)?.object(Some(id))?;
                    bytes += old.size;
                    rights.push(Right { version: Some(id), ..Action::GET_OBJECT.on(&name) });
                    let copy = Properties { tags: old.properties.tags, ..Properties::default() };
                    rights.extend(copy.rights(&name));
                }
            }
            Ok::<_, Error>((rights, bytes))
        })
        .await?;
        let Some(first) = rights.first() else { return Ok(()) };
        self.require(access, &rights).await?;
        usage::check_quota(&self.shared, &first.bucket, bytes).await
    }

    /// `None` if it needs a customer's key. Sets `has_erased` once it has removed one of several delete markers.
    async fn undelete_one(
        &self,
        access: &Access,
        name: Name,
        at_ms: u64,
        has_erased: &AtomicBool,
    ) -> Result<Option<Undeletion>, Error> {
        let rights = [Action::PUT_OBJECT.on(&name).deferring_tags()];
        let request = self.request(access, &rights)?;
        let may_erase = self.allows(access, &Action::DELETE_VERSION.on(&name));
        let id = loop {
            match request.write(|state, now| state.undelete(&name, at_ms, may_erase, now)).await? {
                Undeletion::Partial => has_erased.store(true, Relaxed),
                Undeletion::Copy(id) => break id,
                result => return Ok(Some(result)),
            }
        };
        let source = self.open_for(access, name.clone(), Some(id), &[Action::GET_OBJECT]).await?;
        let old = source.object().clone();
        let source = match source.unlock(None) {
            Err(Error::Refused(Refusal::NeedsCustomerKey)) => return Ok(None),
            unlocked => unlocked?,
        };
        let is_public = old.properties.is_public
            && self.allows(access, &Action::PUT_OBJECT_ACL.on(&name))
            && !self.bucket(access, name.bucket()).await?.settings.blocked().refuses_acls;
        let options = PutOptions {
            headers: old.headers,
            conditions: Conditions::absent(),
            checksum: old.checksum.map(|(checksum, _)| checksum.algorithm),
            properties: Properties {
                is_public,
                tags: old.properties.tags,
                ..Properties::default()
            },
            ..PutOptions::default()
        };
        match Box::pin(self.copy(access, &source, &name, options)).await {
            Err(Error::Refused(Refusal::PreconditionFailed)) => Ok(Some(Undeletion::Unchanged)),
            copied => copied.map(|()| Some(Undeletion::Complete)),
        }
    }
}
