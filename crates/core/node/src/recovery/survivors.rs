//! Lets `synod recover` compare the survivors, although they are on different machines and their nodes are stopped.
//!
//! While group 0 has no leader, a node asks the members that it reaches where their logs end, and keeps the answers in a file. It
//! deletes the file once there is a leader again. `docs/format/peer-services.md` has the bytes.

use crate::error::StartErrorCause;
use crate::handle::NodeHandle;
use crate::key_spaces::Question;
use crate::limits::{REPORT_TIMEOUT, SURVIVORS_INTERVAL};
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use synod_access::{Backend, Context, Feature};
use synod_consensus::{GroupId, StoreId};
use synod_transport::ClusterId;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::debug;

const FILE: &str = "survivors";

/// The last entry of a log. Of two replicas, the one with the greater end has all acknowledged writes of the other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct LogEnd {
    /// The entry's term.
    #[prost(uint64, tag = "1")]
    pub term: u64,
    /// Its index.
    #[prost(uint64, tag = "2")]
    pub index: u64,
}

/// Another member that has answered while the cluster had no majority.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct OtherSurvivor {
    /// Its name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// When it first gave this answer, by its own clock, in milliseconds since 1970.
    #[prost(uint64, tag = "2")]
    pub time_ms: u64,
    /// The end of each of its replicas, by the id of the group.
    #[prost(btree_map = "uint64, message", tag = "3")]
    pub ends: BTreeMap<u64, LogEnd>,
}

/// The contents of the file.
#[derive(Clone, PartialEq, Eq, Message)]
struct Answers {
    #[prost(fixed64, tag = "1")]
    cluster: u64,
    /// By store.
    #[prost(btree_map = "fixed64, message", tag = "2")]
    survivors: BTreeMap<u64, OtherSurvivor>,
}

impl Answers {
    /// Empty if the directory has none for this cluster.
    fn read(directory: &Path, cluster: ClusterId) -> io::Result<Self> {
        let none = Self { cluster: cluster.0, survivors: BTreeMap::new() };
        let bytes = match fs::read(directory.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(none),
            read => read?,
        };
        let answers = Self::decode(&bytes[..])?;
        Ok(if answers.cluster == cluster.0 { answers } else { none })
    }

    /// Adds to the file. An earlier answer stays, because the operator stops the survivors one after the other.
    fn add(
        directory: &Path,
        cluster: ClusterId,
        new: Vec<(StoreId, OtherSurvivor)>,
    ) -> io::Result<()> {
        let old = Self::read(directory, cluster)?;
        let mut answers = old.clone();
        for (store, survivor) in new {
            if old.survivors.get(&store.0).is_none_or(|known| known.ends != survivor.ends) {
                answers.survivors.insert(store.0, survivor);
            }
        }
        if answers == old {
            return Ok(());
        }
        let temporary = directory.join(FILE).with_extension("new");
        let mut file = File::create(&temporary)?;
        file.write_all(&answers.encode_to_vec())?;
        file.sync_all()?;
        fs::rename(temporary, directory.join(FILE))?;
        File::open(directory)?.sync_all()
    }
}

/// The survivors that the member in a data directory has heard, by name.
pub(super) fn read(
    directory: &Path,
    cluster: ClusterId,
) -> Result<Vec<OtherSurvivor>, StartErrorCause> {
    let answers = Answers::read(directory, cluster).map_err(|error| {
        let text = format!(
            "cannot read its file `{FILE}`: {error}. Delete it, and compare the survivors yourself"
        );
        StartErrorCause::Directory(io::Error::other(text))
    })?;
    let mut survivors: Vec<_> = answers.survivors.into_values().collect();
    survivors.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(survivors)
}

/// Runs as long as the node.
pub(crate) async fn note_survivors(node: NodeHandle) {
    let mut leader = node.host().status().meta().leader_changed();
    loop {
        let has_leader = async { leader.wait_for(Option::is_some).await.is_ok() };
        match timeout(SURVIVORS_INTERVAL, has_leader).await {
            Err(_) => node.ask_survivors().await,
            Ok(false) => return,
            Ok(true) => {
                let file = node.shared.data_directory.join(FILE);
                // If it stays, `synod recover` shows how old its answers are.
                let _ = spawn_blocking(move || fs::remove_file(file)).await;
                if leader.wait_for(Option::is_none).await.is_err() {
                    return;
                }
            }
        }
    }
}

impl NodeHandle {
    async fn ask_survivors(&self) {
        if !self.status(&Context::new(GroupId::META)).supports(Feature::LogEnds) {
            return;
        }
        let Ok(roster) = self.roster() else { return };
        let mut answers = Vec::new();
        for store in roster.members.into_keys() {
            if store != self.store()
                && self.reaches(store)
                && let Ok(answer) = self.ask_member(store, Question::LogEnds, REPORT_TIMEOUT).await
                && let Ok(survivor) = OtherSurvivor::decode(answer)
            {
                answers.push((store, survivor));
            }
        }
        let (directory, cluster) = (self.shared.data_directory.clone(), self.cluster());
        let added = spawn_blocking(move || Answers::add(&directory, cluster, answers)).await;
        if let Ok(Err(error)) = added {
            debug!("cannot note where the logs of the other members end: {error}");
        }
    }

    /// The answer to [`Question::LogEnds`].
    pub(crate) fn encode_log_ends(&self) -> Bytes {
        let end_of = |group: GroupId| {
            // A quarantined replica has another history.
            let replica =
                self.host().status().group(group).filter(|replica| !replica.is_quarantined())?;
            let end = replica.with_status(|status| LogEnd {
                term: status.last_term,
                index: status.group.last_index.0,
            });
            Some((group.0, end))
        };
        let own = OtherSurvivor {
            name: self.shared.name.clone(),
            time_ms: synod_clock::machine_time_ms(),
            ends: self.host().groups().into_iter().filter_map(end_of).collect(),
        };
        own.encode_to_vec().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: ClusterId = ClusterId(7);

    fn answer(store: u64, time_ms: u64, index: u64) -> (StoreId, OtherSurvivor) {
        let ends = BTreeMap::from([(1, LogEnd { term: 2, index })]);
        (StoreId(store), OtherSurvivor { name: format!("n{store}"), time_ms, ends })
    }

    /// The bytes of the format's description.
    #[test]
    fn the_file_keeps_its_format() {
        let directory = tempfile::tempdir().unwrap();
        Answers::add(directory.path(), CLUSTER, vec![answer(4, 9, 3)]).unwrap();
        let sample = b"\x09\x07\0\0\0\0\0\0\0\x12\x1b\x09\x04\0\0\0\0\0\0\0\x12\x10\
                       \x0a\x02n4\x10\x09\x1a\x08\x08\x01\x12\x04\x08\x02\x10\x03";
        assert_eq!(fs::read(directory.path().join(FILE)).unwrap(), sample);
    }

    #[test]
    fn a_survivor_that_has_stopped_stays_known_to_its_own_cluster() {
        let directory = tempfile::tempdir().unwrap();
        let add = |answers| Answers::add(directory.path(), CLUSTER, answers).unwrap();
        add(vec![answer(4, 100, 3), answer(5, 100, 3)]);
        add(vec![answer(5, 200, 8)]);
        add(vec![answer(5, 300, 8)]);
        let expected = [answer(4, 100, 3).1, answer(5, 200, 8).1];
        assert_eq!(read(directory.path(), CLUSTER).unwrap(), expected);
        assert_eq!(read(directory.path(), ClusterId(8)).unwrap(), []);
    }

    #[test]
    fn a_later_term_counts_more_than_a_longer_log() {
        assert!(LogEnd { term: 3, index: 5 } > LogEnd { term: 2, index: 9 });
    }
}
