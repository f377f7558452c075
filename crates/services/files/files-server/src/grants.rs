//! Lets the tasks of a job read for its user, on any node.
//!
//! The job's leader asks for a [`ReadGrant`] for each input, which takes the same decision as a download. Tasks have no user, and open
//! only grants. The job ends once a role or a policy no longer allows what it was granted.

use crate::limits::{GRANTED_TAGS_INTERVAL, TICK};
use crate::shared::blocking;
use crate::{Error, Files, OpenObject};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_access::Access;
use synod_files_rules::{Action, Blob, Name, Object, Refusal, Right, State};
use synod_mvcc::Revision;
use tokio::time::{Instant, sleep};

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
        let right = |(name, object): &(Name, Object)| Action::GET_OBJECT.on(name).of_opened(object);
        let rights: Vec<_> = objects.iter().map(right).collect();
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
        let mut known = self.rights.lock();
        for right in rights {
            known.entry(right.bucket.clone()).or_default().push(right);
        }
    }

    /// Completes once the caller has lost one of the rights.
    pub async fn withdrawn(&self) -> Error {
        let mut checked = BTreeMap::<String, Check>::new();
        loop {
            sleep(TICK).await;
            let buckets: Vec<String> = self.rights.lock().keys().cloned().collect();
            for bucket in buckets {
                let Ok(check) = self.begin_check(&bucket) else { continue };
                if checked.get(&bucket).is_some_and(|last| !check.is_due_after(last)) {
                    continue;
                }
                let Ok(found) = self.first_lacking(bucket.clone()).await else { continue };
                let Some(right) = found else {
                    checked.insert(bucket, check);
                    continue;
                };
                let confirmed = self.files.require(&self.access, &[right]).await;
                if let Err(denial @ (Error::Denied(_) | Error::Refused(_))) = confirmed {
                    return denial;
                }
            }
        }
    }

    fn begin_check(&self, bucket: &str) -> Result<Check, Error> {
        let state = self.files.shared.cluster.state()?;
        Ok(Check {
            time: Instant::now(),
            rules: (state.settings_revision(bucket)?, self.access.accounts_version()),
            tags: state.policy_revision(bucket)?,
        })
    }

    /// A right in a bucket that the caller has lost, as far as this node knows.
    async fn first_lacking(&self, bucket: String) -> Result<Option<Right>, Error> {
        let Self { files, access, rights } = self.clone();
        blocking(move || {
            let rights = rights.lock()[&bucket].clone();
            Ok::<_, Error>(rights.into_iter().find(|right| !files.allows(&access, right)))
        })
        .await
    }
}

/// What a check of the rights in one bucket rests on.
struct Check {
    time: Instant,
    /// The revision of the bucket's settings, and the version of the accounts.
    rules: (Option<Revision>, u64),
    /// It changes with every write if the policy reads the tags of objects.
    tags: Option<Revision>,
}

impl Check {
    fn is_due_after(&self, last: &Self) -> bool {
        self.rules != last.rules
            || (self.tags != last.tags && self.time >= last.time + GRANTED_TAGS_INTERVAL)
    }
}

impl Files {
    /// Opens the object of a grant; `None` if it was replaced or deleted too long ago. Its bytes never change, so this asks no other
    /// node if the local state has them.
    pub async fn open_granted(&self, grant: ReadGrant) -> Result<Option<OpenObject>, Error> {
        let node = self.shared.cluster.node()?;
        let rights = vec![Action::GET_OBJECT.on(&grant.name)];
        let has_bytes = |object: &Object| object.blob == grant.blob && object.size >= grant.size;
        let find = |state: &State| match state.object(&grant.name)?.filter(has_bytes) {
            Some(object) => state.inline_bytes(&object).map(|inline| (object, inline)),
            None => Ok(state.former_object(&grant.name, has_bytes)?.ok_or(Refusal::NoSuchKey)?),
        };
        match self.request(node, &rights)?.check(find).await {
            Ok((object, inline)) => {
                Ok(Some(OpenObject::with_inline(self, (node, rights), grant.name, object, inline)))
            }
            Err(Error::Refused(Refusal::NoSuchKey | Refusal::NoSuchBucket)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
