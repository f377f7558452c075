//! The state machine of the bootstrap, without IO: takes the hellos of peers, and returns a record
//! to make durable.
//!
//! # Invariants
//! - A record that was chosen is never replaced.
//! - [`Bootstrap::hello`] contains the record only after [`Bootstrap::record_saved`]. It names the
//!   cluster as soon as the record is chosen, so that no peer bootstraps another one with this
//!   node.

use super::{BootstrapMember, BootstrapObstacle, BootstrapRecord};
use crate::cluster_version::ClusterVersion;
use crate::roster::Roster;
use std::collections::{BTreeMap, BTreeSet};
use synod_access::ClusterKind;
use synod_consensus::{MEMBERS_MAX, Protocol, StoreId};
use synod_transport::{ClusterId, Hello, PROTOCOL_VERSION, Refusal, RefusalCode};

/// What a node knows before it has seen a peer.
#[derive(Clone, Debug)]
pub struct BootstrapConfig {
    /// The node's name.
    pub name: String,
    /// The node's store.
    pub store: StoreId,
    /// The number of times that the store was started.
    pub incarnation: u64,
    /// See [`Hello::starts`].
    pub starts: Vec<u64>,
    /// The configured consensus protocol.
    pub consensus: Protocol,
    /// The hash of the cluster token.
    pub token_hash: u64,
    /// Where other nodes reach this one.
    pub peer_urls: Vec<String>,
    /// The configured members: the peer URL of each by name, this node's included.
    pub list: BTreeMap<String, String>,
    /// Whether the node may bootstrap a cluster. Otherwise it waits until a peer names one.
    pub may_bootstrap: bool,
    /// The cluster's id if this node bootstraps it; drawn at random at every start.
    pub cluster_draw: ClusterId,
    /// The highest version that the cluster begins with if this node bootstraps it.
    pub founding_version: ClusterVersion,
    /// The kind of the cluster if this node bootstraps it.
    pub founding_kind: ClusterKind,
    /// The cluster's version, as far as the node has adopted it.
    pub cluster_version: ClusterVersion,
}

/// Why a node cannot become, or stay, part of a cluster. It must stop, and needs an operator.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BootstrapError {
    /// The configured members lack the node itself.
    #[error(
        "--initial-cluster names {listed}, but not this node, {name}: list every node with its \
         peer URL, as name=http://host:port"
    )]
    NameNotListed {
        /// The node's name.
        name: String,
        /// The configured names.
        listed: String,
    },
    /// Too many members are configured.
    #[error("--initial-cluster names {0} nodes, more than {MEMBERS_MAX}")]
    TooManyMembers(usize),
    /// The cluster in the node's data directory has another store under its name.
    #[error(
        "the data directory belongs to cluster {cluster}, whose record has another store under the \
         name {name}: the identity file is not this node's"
    )]
    NotThisStore {
        /// The node's name.
        name: String,
        /// The cluster.
        cluster: ClusterId,
    },
    /// A peer refuses this node, for a reason that does not resolve by itself.
    #[error("node {by} refuses this node: {refusal}")]
    Refused {
        /// The peer's name.
        by: String,
        /// The reason that the peer gave.
        refusal: Refusal,
    },
    /// The cluster exists, but does not match this node's configuration.
    #[error("this node cannot join the cluster of node {from}: {refusal}")]
    OtherCluster {
        /// The name of the peer that belongs to it.
        from: String,
        /// What does not match.
        refusal: Refusal,
    },
}

impl BootstrapError {
    /// Whether the node was removed from its cluster.
    pub(crate) fn is_removal(&self) -> bool {
        matches!(self, Self::Refused { refusal, .. } if refusal.code == RefusalCode::Removed)
    }

    /// Whether the node has met a running cluster that it may join as a new member.
    pub(crate) fn may_join(&self) -> bool {
        let (Self::Refused { refusal, .. } | Self::OtherCluster { refusal, .. }) = self else {
            return false;
        };
        matches!(
            refusal.code,
            RefusalCode::UnknownName | RefusalCode::StoreChanged | RefusalCode::ListsDiffer
        )
    }
}

/// See the module's documentation.
#[derive(Clone, Debug)]
pub struct Bootstrap {
    config: BootstrapConfig,
    stage: Stage,
    /// The last known start of each store.
    last_starts: BTreeMap<StoreId, LastStart>,
    /// The current members. `None` until the node has a replica of group 0.
    roster: Option<Roster>,
    /// Whether the node was restored from a backup and has never served.
    is_new_restore: bool,
    failure: Option<BootstrapError>,
}

#[derive(Clone, Debug)]
enum Stage {
    /// No record is known. Holds the nodes seen so far, this one included.
    CollectingPeers(BTreeMap<String, SeenPeer>),
    /// The record is chosen, but not durable yet.
    SavingRecord(BootstrapRecord),
    /// The record is durable.
    Bootstrapped(BootstrapRecord),
}

/// A start of a store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LastStart {
    pub(crate) incarnation: u64,
    /// The random number of the start; 0 if the first release started it.
    pub(crate) draw: u64,
}

/// A node that has no cluster yet.
#[derive(Clone, Copy, Debug)]
struct SeenPeer {
    store: StoreId,
    /// The newest version that it supports.
    supports: ClusterVersion,
}

impl Bootstrap {
    /// Starts with the record on the disk, if there is one.
    ///
    /// # Errors
    /// The configuration is invalid, or the record is not this node's.
    pub fn new(
        config: BootstrapConfig,
        record: Option<BootstrapRecord>,
    ) -> Result<Self, BootstrapError> {
        let stage = match record {
            Some(record) => {
                check_own(&config, &record)?;
                Stage::Bootstrapped(record)
            }
            None => {
                check_list(&config)?;
                let own = SeenPeer { store: config.store, supports: config.founding_version };
                Stage::CollectingPeers(BTreeMap::from([(config.name.clone(), own)]))
            }
        };
        let (last_starts, failure) = (BTreeMap::new(), None);
        let mut bootstrap =
            Self { config, stage, last_starts, roster: None, is_new_restore: false, failure };
        bootstrap.choose_record_if_complete();
        Ok(bootstrap)
    }

    /// The node's current hello.
    #[must_use]
    pub fn hello(&self) -> Hello {
        Hello {
            version: PROTOCOL_VERSION,
            cluster: self.cluster(),
            token_hash: self.config.token_hash,
            consensus: self.config.consensus,
            store: self.config.store,
            name: self.config.name.clone(),
            incarnation: self.config.incarnation,
            founding: self.record().map(BootstrapRecord::encode),
            joining: false,
            starts: self.config.starts.clone(),
            peer_urls: self.config.peer_urls.clone(),
        }
    }

    /// While this is set, meeting another restore of the node's backup is a failure. A restore that
    /// has served only refuses such peers: it has writes that they lack.
    pub(crate) fn set_new_restore(&mut self, is_new: bool) {
        self.is_new_restore = is_new;
    }

    /// Sets the current members.
    pub(crate) fn set_roster(&mut self, roster: Roster) {
        self.roster = Some(roster);
    }

    /// The current members; `None` until the node has a replica of group 0.
    pub(crate) fn roster(&self) -> Option<&Roster> {
        self.roster.as_ref()
    }

    /// The cluster of the chosen record, durable or not.
    fn cluster(&self) -> ClusterId {
        match &self.stage {
            Stage::CollectingPeers(_) => ClusterId::NONE,
            Stage::SavingRecord(record) | Stage::Bootstrapped(record) => record.cluster,
        }
    }

    /// The durable record.
    #[must_use]
    pub fn record(&self) -> Option<&BootstrapRecord> {
        match &self.stage {
            Stage::Bootstrapped(record) => Some(record),
            Stage::CollectingPeers(_) | Stage::SavingRecord(_) => None,
        }
    }

    /// The record that the host must make durable, and then report with [`Bootstrap::record_saved`].
    #[must_use]
    pub fn record_to_save(&self) -> Option<&BootstrapRecord> {
        match &self.stage {
            Stage::SavingRecord(record) => Some(record),
            Stage::CollectingPeers(_) | Stage::Bootstrapped(_) => None,
        }
    }

    /// The highest incarnation in which `store` identified itself, or the node's own.
    #[must_use]
    pub fn incarnation(&self, store: StoreId) -> Option<u64> {
        let own = (store == self.config.store).then_some(self.config.incarnation);
        own.or_else(|| self.last_starts.get(&store).map(|last| last.incarnation))
    }

    /// Why the node must stop, if it must.
    #[must_use]
    pub fn failure(&self) -> Option<&BootstrapError> {
        self.failure.as_ref()
    }

    /// The configured nodes that were not seen yet, for logs. Empty once a record is chosen.
    #[must_use]
    pub fn missing(&self) -> Vec<&str> {
        match &self.stage {
            Stage::CollectingPeers(seen) => {
                let names = self.config.list.keys();
                names.filter(|name| !seen.contains_key(*name)).map(String::as_str).collect()
            }
            Stage::SavingRecord(_) | Stage::Bootstrapped(_) => Vec::new(),
        }
    }

    /// Reports that the record of [`Bootstrap::record_to_save`] is durable.
    ///
    /// # Panics
    /// If there was no such record.
    pub fn record_saved(&mut self) {
        let Stage::SavingRecord(record) = &self.stage else {
            panic!("only a record that was given out can have been written");
        };
        self.stage = Stage::Bootstrapped(record.clone());
    }

    /// Handles a peer's hello.
    ///
    /// # Errors
    /// Why this node refuses the peer.
    pub fn on_hello(&mut self, peer: &Hello) -> Result<(), Refusal> {
        self.check_settings(peer)?;
        self.check_restore(peer)?;
        if peer.joining {
            // It takes part in nothing: it may only ask to become a member.
            return Ok(());
        }
        match &self.stage {
            Stage::CollectingPeers(seen) => match read_record(peer)? {
                Some(record) => self.adopt(peer, record)?,
                None => {
                    self.check_new_peer(seen, peer)?;
                    self.note_peer(peer);
                }
            },
            Stage::SavingRecord(record) | Stage::Bootstrapped(record) => {
                self.check_peer(record, peer)?
            }
        }
        self.check_incarnation(peer)?;
        self.choose_record_if_complete();
        Ok(())
    }

    /// Reports that the peer configured as `by` refuses this node.
    pub fn refused_by(&mut self, by: &str, refusal: &Refusal) {
        let final_code = match refusal.code {
            RefusalCode::OldIncarnation | RefusalCode::SameStore | RefusalCode::Removed => true,
            // The record of a bootstrapped node has its name and its store, so the mistake is the
            // peer's: a node with a wiped disk must not stop the members that refuse it.
            RefusalCode::StoreChanged | RefusalCode::UnknownName | RefusalCode::ListsDiffer => {
                self.record().is_none()
            }
            RefusalCode::OtherRestore => self.is_new_restore,
            RefusalCode::Version
            | RefusalCode::Token
            | RefusalCode::Consensus
            | RefusalCode::OtherCluster
            | RefusalCode::Misrouted
            | RefusalCode::Joining
            | RefusalCode::UnknownService
            | RefusalCode::Busy
            | RefusalCode::Encryption
            | RefusalCode::Other(_) => false,
        };
        if final_code && self.failure.is_none() {
            let refusal = refusal.clone();
            self.failure = Some(BootstrapError::Refused { by: by.to_owned(), refusal });
        }
    }

    fn check_settings(&self, peer: &Hello) -> Result<(), Refusal> {
        let config = &self.config;
        if peer.token_hash != config.token_hash {
            return Err(Refusal::token(&peer.name));
        }
        if peer.store == config.store {
            // The address of another member, or of a former one, may lead here. Copies differ in their last start.
            let is_itself = !peer.starts.is_empty()
                && peer.starts == config.starts
                && peer.incarnation == config.incarnation;
            return Err(match is_itself {
                true => Refusal::itself(&peer.name),
                false => Refusal::same_store(&peer.name, peer.store),
            });
        }
        if peer.consensus != config.consensus {
            return Err(Refusal::consensus(&peer.name, config.consensus, peer.consensus));
        }
        Ok(())
    }

    /// Refuses a peer that was restored from the same backup as this node's cluster.
    fn check_restore(&mut self, peer: &Hello) -> Result<(), Refusal> {
        let (Some(own), Ok(Some(theirs))) = (self.record(), read_record(peer)) else {
            return Ok(());
        };
        if !own.is_other_restore(&theirs) {
            return Ok(());
        }
        let refusal = Refusal::other_restore(&self.config.name, &peer.name);
        if self.config.list.contains_key(&peer.name) {
            self.refused_by(&peer.name, &refusal);
        }
        Err(refusal)
    }

    /// Checks a peer that, like this node, has no cluster yet.
    fn check_new_peer(
        &self,
        seen: &BTreeMap<String, SeenPeer>,
        peer: &Hello,
    ) -> Result<(), Refusal> {
        if peer.cluster != ClusterId::NONE {
            return Err(Refusal::joining(&peer.name, peer.cluster));
        }
        if peer.name == self.config.name || !self.config.list.contains_key(&peer.name) {
            return Err(Refusal::unknown_name(&peer.name));
        }
        let shared =
            |(name, seen): &(&String, &SeenPeer)| seen.store == peer.store && **name != peer.name;
        match seen.iter().find(shared) {
            Some((other, _)) => Err(Refusal::shared_store(&peer.name, other, peer.store)),
            None => Ok(()),
        }
    }

    /// Checks a peer of a node that belongs to a cluster.
    fn check_peer(&self, record: &BootstrapRecord, peer: &Hello) -> Result<(), Refusal> {
        if peer.cluster != ClusterId::NONE && peer.cluster == record.continues {
            return Err(Refusal::left_behind(&peer.name, peer.cluster, record.cluster));
        }
        if peer.cluster != record.cluster {
            let known = self.roster.as_ref().and_then(|roster| roster.named(&peer.name));
            return match known {
                Some(store) if peer.cluster == ClusterId::NONE => check_store(peer, store),
                _ => check_member(record, peer),
            };
        }
        // It has the record of the cluster on its disk, so a member admitted it, perhaps one that
        // knows of later changes than this node.
        Ok(())
    }

    /// Notes the peer's store. Until the record is chosen, a node may be wiped and return with
    /// another store, since nothing is promised yet.
    fn note_peer(&mut self, peer: &Hello) {
        if let Stage::CollectingPeers(seen) = &mut self.stage {
            let supports = ClusterVersion::of_protocol(peer.version);
            seen.insert(peer.name.clone(), SeenPeer { store: peer.store, supports });
        }
    }

    /// Adopts the peer's cluster, if it matches this node's configuration.
    fn adopt(&mut self, peer: &Hello, record: BootstrapRecord) -> Result<(), Refusal> {
        assert!(
            matches!(self.stage, Stage::CollectingPeers(_)),
            "a chosen record is never replaced"
        );
        let fits = check_member(&record, peer).and_then(|()| self.check_record(&record));
        match fits {
            Ok(()) => {
                self.stage = Stage::SavingRecord(record);
                Ok(())
            }
            Err(refusal) => {
                // A cluster that this node has nothing to do with may still have its address, from a machine that it has lost.
                if self.config.list.contains_key(&peer.name) {
                    let (from, refusal) = (peer.name.clone(), refusal.clone());
                    self.failure.get_or_insert(BootstrapError::OtherCluster { from, refusal });
                }
                Err(refusal)
            }
        }
    }

    /// Checks that a peer's record matches this node's configuration.
    fn check_record(&self, record: &BootstrapRecord) -> Result<(), Refusal> {
        let config = &self.config;
        if record.consensus != config.consensus {
            return Err(Refusal::consensus("record", config.consensus, record.consensus));
        }
        match record.member(&config.name) {
            None => return Err(Refusal::unknown_name(&config.name)),
            Some(member) if member.store != config.store => {
                return Err(Refusal::store_changed(&config.name, member.store, config.store));
            }
            Some(_) => {}
        }
        let members = record.members.iter().map(|member| &member.name);
        let named: BTreeSet<_> = members.chain(&record.absent).collect();
        if named.into_iter().eq(config.list.keys()) {
            Ok(())
        } else {
            Err(Refusal::lists_differ(&listed(config), &record.names()))
        }
    }

    /// Refuses a peer whose data is that of a copy: a later start of its store is known, or another one
    /// than it remembers.
    fn check_incarnation(&mut self, peer: &Hello) -> Result<(), Refusal> {
        let draw = peer.starts.first().copied().unwrap_or_default();
        let now = LastStart { incarnation: peer.incarnation, draw };
        if let Some(last) = self.last_starts.get(&peer.store) {
            let Some(since) = peer.incarnation.checked_sub(last.incarnation) else {
                let (seen, now) = (last.incarnation, peer.incarnation);
                return Err(Refusal::old_incarnation(&peer.name, peer.store, seen, now));
            };
            let remembered = usize::try_from(since).ok().and_then(|since| peer.starts.get(since));
            if last.draw != 0 && remembered.is_some_and(|draw| *draw != last.draw) {
                return Err(Refusal::other_start(&peer.name, peer.store, last.incarnation));
            }
        }
        self.last_starts.insert(peer.store, now);
        self.bound_last_starts();
        Ok(())
    }

    /// Learns of a start that the store has published in group 0.
    pub(crate) fn note_start(&mut self, store: StoreId, start: LastStart) {
        let known = self.last_starts.entry(store).or_insert(start);
        if start.incarnation > known.incarnation {
            *known = start;
        }
    }

    /// Limits memory: before the bootstrap a node may be wiped any number of times.
    fn bound_last_starts(&mut self) {
        if self.last_starts.len() > 2 * MEMBERS_MAX {
            self.last_starts.clear();
        }
    }

    /// Chooses the record once every configured node was seen, if this node's name is the first.
    fn choose_record_if_complete(&mut self) {
        let Stage::CollectingPeers(seen) = &self.stage else { return };
        let is_first = self.config.list.keys().next() == Some(&self.config.name);
        if is_first && self.config.may_bootstrap && seen.len() == self.config.list.len() {
            self.stage = Stage::SavingRecord(self.draft_record(seen, &BTreeSet::new()));
        }
    }

    /// Chooses a record without the `absent` nodes, which the operator says have no data.
    ///
    /// # Errors
    /// Why this node cannot bootstrap the cluster now.
    pub(crate) fn bootstrap_without(
        &mut self,
        absent: &BTreeSet<String>,
    ) -> Result<(), BootstrapObstacle> {
        let Stage::CollectingPeers(seen) = &self.stage else {
            return Err(BootstrapObstacle::HasCluster);
        };
        let list = &self.config.list;
        if let Some(name) = absent.iter().find(|name| !list.contains_key(*name)) {
            return Err(BootstrapObstacle::NotListed(name.clone()));
        }
        // A majority of every cluster that these nodes may have had before is then asked.
        if absent.len() * 2 >= list.len() {
            return Err(BootstrapObstacle::TooFew { absent: absent.len(), listed: list.len() });
        }
        let mut present = list.keys().filter(|name| !absent.contains(*name));
        if let Some(name) = present.clone().find(|name| !seen.contains_key(*name)) {
            return Err(BootstrapObstacle::NotSeen(name.clone()));
        }
        let first = present.next().expect("fewer than half of the nodes are absent");
        if *first != self.config.name {
            return Err(BootstrapObstacle::NotFirst(first.clone()));
        }
        if !self.config.may_bootstrap {
            return Err(BootstrapObstacle::MayNotBootstrap);
        }
        self.stage = Stage::SavingRecord(self.draft_record(seen, absent));
        Ok(())
    }

    fn draft_record(
        &self,
        seen: &BTreeMap<String, SeenPeer>,
        absent: &BTreeSet<String>,
    ) -> BootstrapRecord {
        let present = seen.iter().filter(|(name, _)| !absent.contains(*name));
        let named = present.clone().count() + absent.len();
        assert_eq!(named, self.config.list.len(), "each listed node is a member or absent");
        let own = present.clone().find(|(name, _)| **name == self.config.name);
        let own_store = own.map(|(_, seen)| seen.store);
        assert_eq!(own_store, Some(self.config.store), "a founder is a member with its own store");

        let member = |(name, seen): (&String, &SeenPeer)| BootstrapMember {
            name: name.clone(),
            store: seen.store,
            peer_url: self.config.list[name].clone(),
        };
        let supported = present.clone().map(|(_, seen)| seen.supports);
        let cluster_version = supported.min().expect("the node has seen itself");
        BootstrapRecord {
            cluster: self.config.cluster_draw,
            consensus: self.config.consensus,
            members: present.map(member).collect(),
            cluster_version,
            continues: ClusterId::NONE,
            absent: absent.iter().cloned().collect(),
            restored_from: None,
            kind: self.config.founding_kind,
        }
    }
}

fn listed(config: &BootstrapConfig) -> String {
    config.list.keys().map(String::as_str).collect::<Vec<_>>().join(",")
}

fn check_own(config: &BootstrapConfig, record: &BootstrapRecord) -> Result<(), BootstrapError> {
    match record.member(&config.name) {
        Some(member) if member.store == config.store => Ok(()),
        // It joined later.
        _ if config.cluster_version > ClusterVersion::V1 => Ok(()),
        _ => {
            Err(BootstrapError::NotThisStore { name: config.name.clone(), cluster: record.cluster })
        }
    }
}

fn check_list(config: &BootstrapConfig) -> Result<(), BootstrapError> {
    if !config.list.contains_key(&config.name) {
        let (name, listed) = (config.name.clone(), listed(config));
        return Err(BootstrapError::NameNotListed { name, listed });
    }
    if config.list.len() > MEMBERS_MAX {
        return Err(BootstrapError::TooManyMembers(config.list.len()));
    }
    Ok(())
}

/// The record in a hello. A hello that contradicts itself counts as another cluster's.
fn read_record(peer: &Hello) -> Result<Option<BootstrapRecord>, Refusal> {
    let Some(raw) = &peer.founding else { return Ok(None) };
    match BootstrapRecord::decode(raw.clone()) {
        Ok(record) if record.cluster == peer.cluster => Ok(Some(record)),
        Ok(record) => Err(Refusal::other_cluster(&peer.name, record.cluster, peer.cluster)),
        Err(_) => Err(Refusal::other_cluster(&peer.name, ClusterId::NONE, peer.cluster)),
    }
}

/// Checks that `record` has `peer` with the store id that it presents.
fn check_member(record: &BootstrapRecord, peer: &Hello) -> Result<(), Refusal> {
    if peer.cluster != ClusterId::NONE && peer.cluster != record.cluster {
        return Err(Refusal::other_cluster(&peer.name, record.cluster, peer.cluster));
    }
    match record.member(&peer.name) {
        None => Err(Refusal::unknown_name(&peer.name)),
        Some(member) => check_store(peer, member.store),
    }
}

/// Checks that `peer` presents the store id that its name is `known` for.
fn check_store(peer: &Hello, known: StoreId) -> Result<(), Refusal> {
    let same = peer.store == known;
    if same { Ok(()) } else { Err(Refusal::store_changed(&peer.name, known, peer.store)) }
}

#[cfg(test)]
#[path = "machine_tests.rs"]
mod tests;
