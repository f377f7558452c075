//! Lets the tasks of a job read for its user, on any node.
//!
//! The job's leader asks for a [`ReadGrant`] for each input, which takes the same decision as a download. Tasks have no user, and open
//! only grants. The job ends once a role or a policy no longer allows what it was granted.

use crate::limits::TICK;
use crate::shared::lock;
use crate::{Error, Files, OpenObject};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use synod_access::Access;
use synod_files_rules::{Action, Blob, Name, Object, Refusal, Right, State};
use tokio::time::sleep;

/// The permission to read the bytes that an object has now.
#[derive(Clone, Debug)]
pub struct ReadGrant {
    name: Name,
    blob: Blob,
    size: u64,
}

impl ReadGrant {
    /// Letters and digits with which it travels to tasks, beside its name and size.
    #[must_use]
    pub fn token(&self) -> String {
        self.blob.to_string()
    }

    /// The grant that a job's leader has sent. These values must never come from a client.
    #[must_use]
    pub fn received(name: Name, size: u64, token: &str) -> Option<Self> {
        Some(Self { name, blob: Blob::parse(token)?, size })
    }
}

/// The rights that one job relies on. Clones share them.
#[derive(Clone, Debug)]
pub struct Grants {
    files: Files,
    access: Access,
    /// By bucket.
    rights: Arc<Mutex<BTreeMap<String, Vec<Right>>>>,
}

impl Grants {
    /// Those of a job of this caller, who has none yet.
    #[must_use]
    pub fn new(files: Files, access: Access) -> Self {
        Self { files, access, rights: Arc::default() }
    }

    /// The files that they are for.
    #[must_use]
    pub fn files(&self) -> &Files {
        &self.files
    }

    /// Refuses a caller who lacks a right. The request [depends on](Access::depend_on) the role that gives it. The audit log
    /// names `subject`.
    pub async fn require(&self, right: Right, subject: &str) -> Result<(), Error> {
        let audited = self.access.about(subject.to_owned());
        let rights = vec![right];
        let (_, granted) = self.files.request(&audited, &rights)?.grant(&[]).await?;
        for need in granted.needs {
            self.access.depend_on(need);
        }
        self.remember(rights);
        Ok(())
    }

    /// Grants to read objects, unless the caller may not download one of them.
    pub async fn to_read(&self, objects: &[(Name, Object)]) -> Result<Vec<ReadGrant>, Error> {
        let rights: Vec<_> = objects.iter().map(|(name, _)| Action::GET_OBJECT.on(name)).collect();
        self.files.require(&self.access, &rights).await?;
        self.remember(rights);
        let grant = |(name, object): &(Name, Object)| ReadGrant {
            name: name.clone(),
            blob: object.blob,
            size: object.size,
        };
        Ok(objects.iter().map(grant).collect())
    }

    fn remember(&self, rights: Vec<Right>) {
        let mut known = lock(&self.rights);
        for right in rights {
            known.entry(right.bucket.clone()).or_default().push(right);
        }
    }

    /// Completes once the caller has lost one of the rights.
    pub async fn withdrawn(&self) -> Error {
        let mut checked = BTreeMap::new();
        loop {
            sleep(TICK).await;
            let buckets: Vec<String> = lock(&self.rights).keys().cloned().collect();
            for bucket in buckets {
                let Ok(state) = self.files.shared.cluster.state() else { continue };
                let Ok(settings) = state.policy_revision(&bucket) else { continue };
                let versions = (settings, self.access.accounts_version());
                if checked.get(&bucket) == Some(&versions) {
                    continue;
                }
                let rights = lock(&self.rights)[&bucket].clone();
                match self.files.require(&self.access, &rights).await {
                    Ok(()) => drop(checked.insert(bucket, versions)),
                    Err(denial @ (Error::Denied(_) | Error::Refused(_))) => return denial,
                    Err(_) => {}
                }
            }
        }
    }
}

impl Files {
    /// Opens the object of a grant; `None` if its name no longer has those bytes. They never change, so this asks no other node if
    /// the local state has them.
    pub async fn open_granted(&self, grant: ReadGrant) -> Result<Option<OpenObject>, Error> {
        let node = self.shared.cluster.node()?;
        let rights = vec![Action::GET_OBJECT.on(&grant.name)];
        let has_bytes = |object: &Object| object.blob == grant.blob && object.size >= grant.size;
        let find = |state: &State| {
            let object = state.object(&grant.name)?.filter(has_bytes).ok_or(Refusal::NoSuchKey)?;
            Ok((object, state.clone()))
        };
        match self.request(node, &rights)?.check(find).await {
            Ok((object, state)) => {
                OpenObject::new(self, (node, rights), grant.name, object, &state).map(Some)
            }
            Err(Error::Refused(Refusal::NoSuchKey | Refusal::NoSuchBucket)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
