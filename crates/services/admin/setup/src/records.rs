//! Reads and changes this crate's records in group 0.

use crate::{ClusterRecord, Error, Tokens};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use synod_access::{Access, Decision, Failure, FirstState, Member};
use synod_catalog::PutIfUnchanged;
use synod_mvcc::{Command, KeyRange, Range, Reader, Revision};

/// The key of the [`ClusterRecord`]. Encrypted backups have everything below `setup/`.
pub const CLUSTER_KEY: &str = "setup/cluster";
const TOKENS_KEY: &str = "setup-local/tokens";
const APPLIED_KEY: &str = "setup-local/applied";

/// The records as of one state of group 0.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Records {
    /// `None` until the first member has written it.
    pub(crate) cluster: Option<ClusterRecord>,
    pub(crate) tokens: Tokens,
    /// The version of the cluster's record that each member uses, by its id.
    pub(crate) applied: BTreeMap<u64, u64>,
}

impl Records {
    pub(crate) fn read(meta: &Reader) -> Result<Self, Failure> {
        Ok(Self {
            cluster: read(meta, CLUSTER_KEY)?,
            tokens: read(meta, TOKENS_KEY)?,
            applied: read(meta, APPLIED_KEY)?,
        })
    }

    /// Applies `change` to the newest records, again if another change came first. An error of it writes nothing.
    pub(crate) async fn update<T>(
        meta: &Access,
        change: impl Fn(&mut Self) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let decide = |state: &Reader| {
            let old = Self::read(state)?;
            let mut new = old.clone();
            let result = change(&mut new);
            Ok(match result.is_ok() && new != old {
                true => Decision::Propose(new.replacing(&old, state.revision()), result),
                false => Decision::Done(result),
            })
        };
        meta.update(&[], FirstState::Confirmed, decide).await?
    }

    pub(crate) fn cluster(&mut self) -> Result<&mut ClusterRecord, Error> {
        let early = || Error::refused("the cluster has not stored its CAs yet: try again");
        self.cluster.as_mut().ok_or_else(early)
    }

    /// The members that do not use the newest CAs. One that has never started counts: it may have its first certificates.
    pub(crate) fn waiting_for(&self, members: &[Member]) -> Vec<String> {
        let version = self.cluster.as_ref().map(|it| &it.version);
        let behind = members.iter().filter(|it| self.applied.get(&it.id) != version);
        let name = |member: &Member| match member.name.as_str() {
            "" => format!("{:x}", member.id),
            name => name.to_owned(),
        };
        behind.map(name).collect()
    }

    fn encoded(&self) -> [(&'static str, String); 3] {
        [
            (CLUSTER_KEY, encode(&self.cluster)),
            (TOKENS_KEY, encode(&self.tokens)),
            (APPLIED_KEY, encode(&self.applied)),
        ]
    }

    fn replacing(&self, old: &Self, seen: Revision) -> Command {
        let mut change = PutIfUnchanged::default();
        for ((key, new), (_, old)) in self.encoded().into_iter().zip(old.encoded()) {
            change = change.only_if_unchanged(KeyRange::single(key.into()), seen);
            if new != old {
                change = change.and_put(key.into(), new.into());
            }
        }
        change.command()
    }
}

pub(crate) fn encode(record: &impl Serialize) -> String {
    serde_json::to_string(record).expect("records have only texts and numbers")
}

fn read<T: DeserializeOwned + Default>(meta: &Reader, key: &'static str) -> Result<T, Failure> {
    let found = meta.range(&Range::of(KeyRange::single(key.into())));
    let found = found.map_err(|error| Failure::Fatal(error.to_string()))?;
    let Some(record) = found.keys.first() else { return Ok(T::default()) };
    // The parser's error could quote a key.
    serde_json::from_slice(&record.value)
        .map_err(|_| Failure::Fatal(format!("the record {key} in group 0 is damaged")))
}
