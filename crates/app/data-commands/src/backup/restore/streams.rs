//! The topics, messages and consumer groups of a restored cluster.

use super::state;
use std::collections::BTreeMap;
use std::error::Error;
use synod_backup::{Backup, Manifest, Part, Records};
use synod_consensus::GroupId;
use synod_kafka_rules::groups::after_restore;
use synod_mvcc::{Command, Reader};
use synod_node::RestoredStreams;

/// The groups of streams in a backup; `None` if it has none.
pub(super) fn of(backup: &Backup) -> Option<RestoredStreams<Records>> {
    let streams = backup.manifest().streams.as_ref()?;
    let id = |part: &Part| GroupId(part.source.group);
    let saved = streams.messages.iter().map(|part| (id(part), Some(state(backup, part))));
    let missing = streams.missing.iter().map(|(group, _)| (GroupId(*group), None));
    Some(RestoredStreams {
        topics: (id(&streams.topics), state(backup, &streams.topics)),
        messages: saved.chain(missing).collect(),
        fit,
    })
}

/// See [`synod_node::FitTopics`].
fn fit(
    topics: &Reader,
    data: &BTreeMap<GroupId, Reader>,
) -> Result<Vec<Command>, Box<dyn Error + Send + Sync>> {
    let mut partitions = BTreeMap::new();
    for group in data.values() {
        partitions.extend(group.partitions()?);
    }
    Ok(after_restore(topics, &|id| partitions.get(&id).map_or(0, |it| it.end))?)
}

/// Tells the operator what the new cluster lacks, and what clients must do.
pub(super) fn describe(manifest: &Manifest) {
    if manifest.leaves_out_streams {
        eprintln!(
            "WARNING: the new cluster has no topics, because the backup was made with --skip-streams"
        );
    }
    let Some(streams) = &manifest.streams else { return };
    eprintln!(
        "consumer groups continue at their offsets in the backup. Restart producers and consumers that still run"
    );
    for (group, reason) in &streams.missing {
        eprintln!(
            "WARNING: the partitions in group {group} begin empty, because the backup lacks them: {reason}"
        );
    }
    if !streams.missing.is_empty() {
        eprintln!(
            "Messages cannot be added later. If `synod backup list` shows an older backup that has them, you can \
             restore that one instead, with --backup NAME and an empty data directory"
        );
    }
}
