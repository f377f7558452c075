//! The key spaces that teams have for themselves: how this node creates, lists and serves them.
//!
//! Each is a group of its own. `synod-catalog` decides on changes of their records in group 0.

mod export;
mod free_port;
mod health;
mod local;
mod open;
mod pin;
mod port;
mod questions;
mod relay;
mod restore;

pub(crate) use export::{accounts_in, backup_source};
pub(crate) use local::LocalKeySpaces;
pub use port::KeySpacePort;
pub(crate) use questions::Question;
pub use relay::{Introduction, KeySpaceRelay};

use crate::groups::CreateGroupError;
use crate::handle::NodeHandle;
use crate::members::unreadable;
use crate::roster::{store_key, store_of_key};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_access::{Backend, Context, Failure, KeySpaceChange, Refused};
use synod_auth::Caller;
use synod_catalog::{KeySpaceRefusal, KeySpaces, Replicas};
use synod_consensus::{GroupId, StoreId};
use synod_mvcc::{KeyRange, Range};
use tokio::sync::watch;

const META: Context = Context::new(GroupId::META);

/// The prefix of the keys in group 0 where nodes publish on which host they serve key spaces, if it is another one than
/// that of their client URLs.
const HOST_PREFIX: &str = "keyspace-host/";

/// See [`crate::fuzzing::decodes_replicas`].
pub(crate) fn decodes(input: &Bytes) -> bool {
    Question::decode(input.clone()).is_ok()
        | health::Report::decode(input.clone()).is_ok()
        | crate::groups::Leaders::decode(input.clone()).is_ok()
        | <crate::recovery::OtherSurvivor as prost::Message>::decode(input.clone()).is_ok()
}

fn refused(reason: KeySpaceRefusal) -> Failure {
    Failure::Refused(Refused::KeySpaces(reason))
}

impl NodeHandle {
    /// The key spaces that this node has to serve.
    ///
    /// # Errors
    /// Group 0 cannot be read.
    pub fn key_spaces_to_serve(&self) -> Result<Vec<KeySpacePort>, Failure> {
        let spaces = self.read_key_spaces()?;
        let serves = |group| self.host().status().group(group).is_some_and(|group| group.serves());
        let running = spaces.iter().filter(|(_, record, runs)| *runs && serves(record.group));
        running
            .map(|(name, record, _)| {
                KeySpacePort::new(self.clone(), name, record.group, record.port)
            })
            .collect()
    }

    /// A key space that runs, whether or not this node stores it. Asks group 0 only before a refusal.
    pub(crate) async fn key_space_named(&self, name: &str) -> Result<KeySpacePort, Failure> {
        let find = || {
            let spaces = self.read_key_spaces()?;
            let found = spaces.iter().find(|(own, _, runs)| *own == name && *runs);
            let (_, record, _) = found.ok_or(refused(KeySpaceRefusal::NotFound))?;
            KeySpacePort::new(self.clone(), name, record.group, record.port)
        };
        if let Ok(port) = find() {
            return Ok(port);
        }
        self.linearize(&META).await?;
        find()
    }

    /// The key spaces whose clients this node passes on, because others store them, or it does not have all data yet.
    ///
    /// # Errors
    /// Group 0 cannot be read.
    pub fn key_spaces_to_relay(&self) -> Result<Vec<KeySpaceRelay>, Failure> {
        let spaces = self.read_key_spaces()?;
        let mut relays = Vec::new();
        for (name, record, runs) in spaces.iter() {
            let serves = self.host().status().group(record.group).is_some_and(|it| it.serves());
            let hosts = self.group_record(record.group)?.and_then(|record| record.hosts);
            let Some(mut hosts) = hosts.filter(|_| runs && !serves) else { continue };
            hosts.remove(&self.store());
            let place = (record.group, record.port);
            relays.push(KeySpaceRelay::new(self.clone(), name, place, hosts));
        }
        Ok(relays)
    }

    /// Changes whenever [`NodeHandle::key_spaces_to_serve`] or [`NodeHandle::key_spaces_to_relay`] may have changed.
    #[must_use]
    pub fn key_spaces_changed(&self) -> watch::Receiver<u64> {
        self.shared.serving.subscribe()
    }

    pub(crate) fn read_key_spaces(&self) -> Result<KeySpaces, Failure> {
        KeySpaces::read(&self.host().status().meta().reader()).map_err(unreadable)
    }

    /// Tells the groups that this node hosts how large they may become.
    pub(crate) fn follow_quotas(&self) -> Result<(), Failure> {
        for (_, record, _) in self.read_key_spaces()?.iter() {
            if let Some(shared) = self.host().status().group(record.group) {
                shared.set_quota(record.quota_bytes);
            }
        }
        // A quota would also refuse to delete a file, to end a saga, or to commit an offset. These services refuse new data by
        // themselves.
        for labelled in self.labelled_groups()? {
            let Some(group) = self.host().status().group(labelled.id) else { continue };
            group.set_quota(Some(u64::MAX));
            if labelled.label.data_group.is_some() {
                group.mark_as_data_group();
            }
        }
        Ok(())
    }

    /// See [`synod_access::Administration::change_key_spaces`].
    pub(crate) async fn carry_out_on_key_spaces(
        self,
        change: KeySpaceChange,
    ) -> Result<(), Failure> {
        loop {
            self.linearize(&META).await?;
            let spaces = self.read_key_spaces()?;
            let (command, founded) = match &change {
                KeySpaceChange::Create { name, port, quota_bytes, first_change } => {
                    // An earlier attempt may still be given up, so a retry must not be told that the key space exists.
                    if let Some(earlier) = spaces.get(name)
                        && self.is_being_founded(earlier.group)?
                    {
                        match self.await_founding(earlier.group).await {
                            Err(CreateGroupError::Failed(failure)) => return Err(failure),
                            _ => continue,
                        }
                    }
                    spaces.check_free(name, *port).map_err(refused)?;
                    self.check_port_is_free(*port).await?;
                    let (voting, reachable) = self.candidates()?;
                    let settings = (*port, *quota_bytes);
                    let new = spaces.create(name, settings, voting.len(), &reachable);
                    let new = new.map_err(refused)?;
                    let change = open::with_accounts(new.change, new.group, first_change.as_ref())?;
                    (change.command(), Some(new.group))
                }
                KeySpaceChange::ChangeAccounts { name, change } => {
                    let group = spaces.get(name).ok_or(refused(KeySpaceRefusal::NotFound))?.group;
                    return self.change_accounts_of(group, change.clone(), Caller::Node).await;
                }
                KeySpaceChange::SetQuota { name, quota_bytes } => {
                    (spaces.set_quota(name, *quota_bytes).map_err(refused)?, None)
                }
                KeySpaceChange::Delete { name } => (spaces.delete(name).map_err(refused)?, None),
            };
            if self.host().change_meta(&command).await? {
                return match founded {
                    Some(group) => self.await_first_leader(group).await,
                    None => Ok(()),
                };
            }
            // Another change came first.
        }
    }

    /// The members that count for a new key space, and those of them that can be reached. A cluster with one voter works
    /// without its learners, so it does not wait for them.
    pub(crate) fn candidates(&self) -> Result<(BTreeSet<StoreId>, BTreeSet<StoreId>), Failure> {
        let (members, reachable) = self.voters(Replicas::Few)?;
        let (voters, _) = self.voters(Replicas::Everywhere)?;
        let counting = if voters.len() == 1 { &reachable | &voters } else { members };
        Ok((counting, reachable))
    }

    /// Waits until the group of a new key space runs and has a leader.
    async fn await_first_leader(&self, group: GroupId) -> Result<(), Failure> {
        self.await_founding(group).await.map_err(|error| match error {
            CreateGroupError::Failed(failure) => failure,
            CreateGroupError::Refused(reason) => refused(KeySpaceRefusal::NoGroup(reason)),
            CreateGroupError::MemberSilent => refused(KeySpaceRefusal::MemberSilent),
        })?;
        let Some(shared) = self.host().status().group(group) else { return Ok(()) };
        let mut leader = shared.leader_changed();
        // Without a leader in time, the key space is there all the same, and its clients wait for one.
        let known = leader.wait_for(Option::is_some);
        let _ = tokio::time::timeout(self.host().config().request_timeout, known).await;
        Ok(())
    }

    /// Where each member serves a port, as far as that is known, in the order of their names.
    fn urls_on(&self, port: u16) -> Result<Vec<(StoreId, String)>, Failure> {
        let meta = self.host().status().meta().reader();
        let found = meta.range(&Range::of(KeyRange::prefix(HOST_PREFIX))).map_err(unreadable)?.keys;
        let hosts = found.into_iter().filter_map(|found| {
            let host = String::from_utf8(found.value.to_vec()).ok()?;
            Some((store_of_key(HOST_PREFIX, &found.key)?, host))
        });
        let hosts: BTreeMap<StoreId, String> = hosts.collect();
        let urls = self.roster().map_err(unreadable)?.list().into_iter().filter_map(|member| {
            let store = StoreId(member.id);
            Some((store, url_on(member.client_urls.first()?, hosts.get(&store), port)?))
        });
        Ok(urls.collect())
    }
}

/// The key under which a node publishes on which host it serves key spaces.
pub(crate) fn host_key(store: StoreId) -> Bytes {
    store_key(HOST_PREFIX, store)
}

/// A client URL with another port, and perhaps on another host.
fn url_on(client_url: &str, host: Option<&String>, port: u16) -> Option<String> {
    let (scheme, address) = client_url.split_once("://")?;
    let own = address.rsplit_once(':').map_or(address, |(host, _)| host);
    match host {
        Some(host) if host.contains(':') => Some(format!("{scheme}://[{host}]:{port}")),
        Some(host) => Some(format!("{scheme}://{host}:{port}")),
        None => Some(format!("{scheme}://{own}:{port}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_space_has_the_scheme_of_the_other_client_ports() {
        let host = "10.0.0.2".to_owned();
        let on = |url, host| url_on(url, host, 4000).unwrap();
        assert_eq!(on("https://db1:2379", None), "https://db1:4000");
        assert_eq!(on("http://[::1]:2379", None), "http://[::1]:4000");
        assert_eq!(on("http://db1:2379", Some(&host)), "http://10.0.0.2:4000");
        assert_eq!(on("http://db1:2379", Some(&"::2".to_owned())), "http://[::2]:4000");
    }
}
