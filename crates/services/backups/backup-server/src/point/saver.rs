//! Adds the states of groups to a point, and lists them in its manifest.

use super::cluster_of;
use super::states::{FilesState, GroupState, KeysState, ServiceState, States};
use crate::waiter::{Waiter, unavailable};
use synod_access::KeySpaceSettings;
use synod_backup::repository::PointWriter;
use synod_backup::{BackupError, KeySpace, Manifest, Missing, Part, SavedService, Source};
use synod_catalog::Skipped;
use synod_consensus::GroupId;
use synod_kafka_rules::STREAMS;
use synod_kafka_rules::topics::Topics;
use synod_mvcc::Reader;

/// Replaces the secret that signs tokens, which never leaves its cluster.
const NO_TOKEN_SECRET: [u8; 32] = [0; 32];

/// A point that is being filled.
pub(crate) struct Saver<'a, 'chain> {
    waiter: &'a Waiter,
    /// Whether it goes on without the groups that cannot be read.
    may_be_incomplete: bool,
    pub(crate) point: PointWriter<'chain>,
    pub(crate) manifest: Manifest,
    /// Why the point is incomplete, if it is.
    pub(crate) lack: Option<String>,
}

/// What has become of a part of the cluster, in a point that goes on.
pub(super) enum Saved<T> {
    Yes(T),
    No { reason: String },
}

impl<T> Saved<T> {
    /// For a part without which there is no point.
    fn required(self) -> Result<T, BackupError> {
        match self {
            Self::Yes(saved) => Ok(saved),
            Self::No { reason } => Err(BackupError::Source(reason)),
        }
    }
}

impl<'a, 'chain> Saver<'a, 'chain> {
    pub(crate) fn new(
        waiter: &'a Waiter,
        point: PointWriter<'chain>,
        may_be_incomplete: bool,
    ) -> Self {
        let manifest = Manifest { time: point.time(), ..Manifest::default() };
        Self { waiter, may_be_incomplete, point, manifest, lack: None }
    }

    /// Saves all but the files, which it returns. They can take long, and the other states keep their engines from freeing space.
    pub(crate) fn save_groups(&mut self, states: States) -> Result<FilesState, BackupError> {
        let States { source, is_one_moment, origin, key_spaces, services, files } = states;
        self.manifest.cluster = cluster_of(&source);
        self.manifest.is_one_moment = is_one_moment;
        self.manifest.leaves_out_files = matches!(files, FilesState::LeftOut);
        if origin.settings.is_none() {
            self.manifest.is_restore_pending =
                source.is_restore_pending && !self.manifest.leaves_out_files;
            let is_saved = |service| services.iter().any(|saved| saved.service == service);
            let all = source.services.iter().map(|(service, _)| *service);
            let left_out = all.filter(|service| !service.has_chunks() && !is_saved(*service));
            self.manifest.left_out = left_out.map(|service| service.name.to_owned()).collect();
        }

        let origin = self.save_keys(origin)?.required()?;
        self.manifest.parts.push(origin);
        for keys in key_spaces {
            let key_space = keys.settings.as_ref().expect("it is a team's").name.clone();
            match self.save_keys(keys)? {
                Saved::Yes(part) => self.manifest.parts.push(part),
                Saved::No { reason } => self.manifest.missing.push(Missing { key_space, reason }),
            }
        }
        let skipped = Skipped::of(&source.settings);
        services.into_iter().try_for_each(|service| self.save_service(service, &skipped))?;

        let lacks_key_space = !self.manifest.missing.is_empty();
        let lacks_data_group = self.manifest.services.iter().any(|saved| !saved.missing.is_empty());
        if lacks_key_space || lacks_data_group {
            assert!(self.lack.is_some(), "a point that lacks a group counts as incomplete");
        }
        Ok(files)
    }

    fn save_keys(&mut self, keys: KeysState) -> Result<Saved<Part>, BackupError> {
        let group = keys.group();
        self.point.accounts(group.0, keys.accounts.records(NO_TOKEN_SECRET))?;
        let Some(KeySpaceSettings { name, port, quota_bytes, .. }) = keys.settings else {
            return self.save_group(group, "the keys", keys.state);
        };
        let mut saved = self.save_group(group, &format!("the key space {name}"), keys.state)?;
        if let Saved::Yes(part) = &mut saved {
            part.key_space = Some(KeySpace { name, port, quota_bytes: quota_bytes.unwrap_or(0) });
        }
        Ok(saved)
    }

    fn save_service(&mut self, states: ServiceState, skipped: &Skipped) -> Result<(), BackupError> {
        let what = states.service.group_names.in_sentence;
        // Every member has the service group, so the cluster is hardly running without it.
        let state = states
            .state
            .map_err(|reason| unavailable(format!("{what} cannot be read: {reason}")))?;
        if states.service.name == STREAMS.name && !skipped.topics.is_empty() {
            self.skip_topics(&state, &skipped.topics)?;
        }
        let mut service = SavedService {
            name: states.service.name.to_owned(),
            part: self.save_group(states.group, what, Ok(Box::new(state)))?.required()?,
            data: Vec::new(),
            missing: Vec::new(),
        };
        for (data_group, state) in states.data {
            let what = format!("the {} in group {}", service.nouns().1, data_group.0);
            match self.save_group(data_group, &what, state)? {
                Saved::Yes(part) => service.data.push(part),
                Saved::No { reason } => service.missing.push((data_group.0, reason)),
            }
        }
        self.manifest.services.push(service);
        Ok(())
    }

    /// Leaves out the messages of those named topics that exist in `state`, the service group of streams.
    fn skip_topics(&mut self, state: &Reader, names: &[String]) -> Result<(), BackupError> {
        let topics = Topics::read(state).map_err(unavailable)?;
        for topic in names.iter().filter_map(|name| topics.by_name(name)) {
            self.manifest.skipped_topics.push(topic.name.clone());
            for group in &topic.partitions {
                self.point.skip_topic(group.0, topic.id);
            }
        }
        Ok(())
    }

    /// If the group cannot be read, an incomplete point keeps the state that the point before has. `what` names it in messages.
    fn save_group(
        &mut self,
        group: GroupId,
        what: &str,
        state: GroupState,
    ) -> Result<Saved<Part>, BackupError> {
        let copied = self.copy_changes(group, state);
        let source = match self.tolerate_unreadable(copied, what)? {
            Saved::Yes(source) => source,
            Saved::No { reason } => match self.point.keep_stale_group(group.0) {
                Some(stale) => stale,
                None => return Ok(Saved::No { reason }),
            },
        };
        let part = Part { source, key_space: None, records: 0, chunks: Vec::new(), accounts: None };
        Ok(Saved::Yes(part))
    }

    fn copy_changes(&mut self, group: GroupId, state: GroupState) -> Result<Source, BackupError> {
        let state = state.map_err(unavailable)?;
        let waiter = self.waiter;
        self.point.group(group.0, |request| {
            let mut pieces = state.delta(request);
            std::iter::from_fn(move || waiter.next_piece(&mut pieces))
        })
    }

    /// Lets the point go on without a part that the cluster cannot read, if it may be incomplete. An error of the store always ends it.
    pub(super) fn tolerate_unreadable<T>(
        &mut self,
        copied: Result<T, BackupError>,
        what: &str,
    ) -> Result<Saved<T>, BackupError> {
        let reason = match copied {
            Ok(copied) => return Ok(Saved::Yes(copied)),
            Err(BackupError::Source(reason)) => reason,
            Err(error) => return Err(error),
        };
        let lack = format!("{what} cannot be read: {reason}");
        if !self.may_be_incomplete {
            return Err(unavailable(lack));
        }
        self.lack = Some(lack);
        Ok(Saved::No { reason })
    }
}
