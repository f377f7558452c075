//! Follows the cluster's settings: puts them in force, keeps the node's copy current, and tells the operator when the node runs
//! with other values.

use crate::data_limits::{self, default_quota_bytes};
use crate::kept_settings::{self, Origin};
use crate::plan::{Plan, check_fit};
use crate::settings::{DECLARED, LeftOut, Settings, SettingsFile, find, is_shared};
use std::path::Path;
use std::time::Duration;
use synod_access::{Access, Decision, Failure, FindingKind, FirstState, MemberProblem};
use synod_mvcc::Reader;
use synod_node::NodeHandle;
use synod_service::list;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::debug;

const RESTART_NEEDED: FindingKind = FindingKind::new("restart-needed");
const SETTING_NOT_APPLIED: FindingKind = FindingKind::new("setting-not-applied");

/// The least time between two looks at group 0, which also changes for other reasons.
const PAUSE: Duration = Duration::from_millis(20);

/// The pause after a failure, such as a group without a leader.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The task of one node.
pub(crate) struct Follower {
    plan: Plan,
    origin: Origin,
    /// The node's access to group 0.
    meta: Access,
}

impl Follower {
    /// Adds the secrets of the local replica to the settings in force, so that alerts go out even if no majority forms.
    pub(crate) fn new(plan: &Plan, node: &NodeHandle, meta: &Access) -> Self {
        let follower = Self { plan: plan.clone(), origin: Origin::of(node), meta: meta.clone() };
        let mut known = meta.reader_now().and_then(|state| read(&state)).unwrap_or_default();
        // The copy is at least as new as the replica, but that of release 0.5 has only the settings with flags.
        known.0.retain(|name, _| find(name).is_some_and(|it| it.is_secret() || !it.has_flag()));
        known.0.extend(plan.stored_at_start.0.clone());
        follower.apply(&known, false);
        follower
    }

    /// Runs as long as the node.
    pub(crate) async fn run(self) {
        let mut saved = None;
        // As settings, they still protect the data when another command runs it.
        let mut unstored = self.plan.own_settings.of_command.clone();
        loop {
            let changed = self.meta.revision_changed().map(|mut changed| {
                changed.mark_unchanged();
                changed
            });
            if saved.is_none() || saved != self.meta.reader_now().and_then(|it| read(&it)).ok() {
                saved = self.catch_up(&mut unstored).await.inspect_err(|why| debug!("{why}")).ok();
            }
            match (&saved, changed) {
                (Some(_), Ok(mut changed)) => {
                    sleep(PAUSE).await;
                    let _ = changed.changed().await;
                }
                _ => sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Returns the confirmed settings once they are in force and in the copy.
    async fn catch_up(&self, unstored: &mut Settings) -> Result<Settings, String> {
        let directory = &self.plan.data_directory;
        let stored = confirm(&self.meta, directory, unstored.clone()).await?;
        unstored.0.clear();
        // First, because the limits must not depend on a disk that may be full.
        self.apply(&stored, kept_settings::is_done(self.origin, &stored));
        write_copy(directory, stored.clone()).await?;
        Ok(stored)
    }

    fn apply(&self, stored: &Settings, defaults_apply: bool) {
        let plan = &self.plan;
        let fits = |settings: &_| check_fit(settings, plan.tls.builtin.is_some(), &plan.sagas);
        let (settings, left_out) = match plan.own_settings.resolve(stored, fits) {
            Ok(resolved) => resolved,
            Err(reason) => return self.meta.environment().problems.raise(contradiction(&reason)),
        };
        let default_bytes = defaults_apply.then(|| default_quota_bytes(&plan.data_directory));
        let history = data_limits::history(&settings, defaults_apply);
        let limits = &self.meta.environment().data_limits;
        limits.set(history, data_limits::quota_bytes(&settings, default_bytes));
        plan.settings.replace(settings);
        // Last, so that a service that sees it also sees the settings that keep data.
        limits.set_defaults_apply(defaults_apply);
        self.report(stored, &left_out);
    }

    fn report(&self, stored: &Settings, left_out: &LeftOut) {
        let (plan, problems) = (&self.plan, &self.meta.environment().problems);
        let at_restart = DECLARED.iter().filter(|it| it.needs_restart()).map(|it| it.name.clone());
        let is_outdated = |name: &String| {
            plan.own_settings.follows(name) && stored.get(name) != plan.stored_at_start.get(name)
        };
        match list(at_restart.filter(is_outdated)) {
            Some(names) => problems.raise(MemberProblem {
                kind: RESTART_NEEDED,
                text: format!("It has started before the last change of {names}."),
                remedy: "Run `synod cluster restart`.",
                ..MemberProblem::default()
            }),
            None => problems.clear(RESTART_NEEDED, ""),
        }
        problems.clear(SETTING_NOT_APPLIED, "");
        for name in DECLARED.iter().map(|it| &it.name) {
            match left_out.iter().find(|(other, _)| other == name) {
                Some((_, reason)) => problems.raise(not_applied(name, reason)),
                None => problems.clear(SETTING_NOT_APPLIED, name),
            }
        }
    }
}

/// Brings the copy up to date by a confirmed state, since the local one can be older than the copy.
pub(crate) async fn save(meta: &Access, directory: &Path) -> Result<(), String> {
    write_copy(directory, confirm(meta, directory, Settings::default()).await?).await
}

/// Gives the cluster those of the first settings and of `offered` that it lacks, and returns all that it has.
async fn confirm(
    meta: &Access,
    directory: &Path,
    mut offered: Settings,
) -> Result<Settings, String> {
    let unconfirmed = |failure: Failure| format!("cannot read the cluster's settings: {failure}");
    offered.0.extend(SettingsFile::first_in(directory).read()?.0);
    for (name, value) in &offered.0 {
        let decide = |state: &Reader| {
            Ok::<_, Failure>(match read(state)?.get(name) {
                None => Decision::Propose(
                    Settings::change(name, Some(value), false, state.revision()),
                    (),
                ),
                Some(_) => Decision::Done(()),
            })
        };
        meta.update(&[], FirstState::Confirmed, decide).await.map_err(unconfirmed)?;
    }
    meta.linearize().await.map_err(unconfirmed)?;
    meta.reader_now().and_then(|state| read(&state)).map_err(unconfirmed)
}

/// Writes the settings that are no secrets.
async fn write_copy(directory: &Path, mut settings: Settings) -> Result<(), String> {
    settings.0.retain(|name, _| is_shared(name));
    let copy = SettingsFile::copy_in(directory);
    let first_file = SettingsFile::first_in(directory);
    let write = move || {
        copy.write(&settings)?;
        first_file.write(&Settings::default())
    };
    spawn_blocking(write).await.map_err(|error| error.to_string())?
}

/// With the secrets.
fn read(state: &Reader) -> Result<Settings, Failure> {
    let unreadable = |error: synod_mvcc::ReadError| Failure::Fatal(error.to_string());
    let mut settings = Settings::read(state).map_err(unreadable)?;
    settings.0.extend(Settings::read_secrets(state).map_err(unreadable)?.0);
    Ok(settings)
}

/// For a flag that needs a setting which the cluster no longer has.
fn contradiction(reason: &str) -> MemberProblem {
    MemberProblem {
        kind: SETTING_NOT_APPLIED,
        text: format!(
            "It follows no setting, and would not start again, because of its own flags: {reason}."
        ),
        remedy: "Undo the last `synod config`, or change the node's flags and restart the node.",
        ..MemberProblem::default()
    }
}

fn not_applied(name: &str, reason: &str) -> MemberProblem {
    MemberProblem {
        kind: SETTING_NOT_APPLIED,
        subject: name.to_owned(),
        is_critical: false,
        text: format!(
            "It runs without the setting {name}, which does not fit its own flags: {reason}."
        ),
        remedy: "Change the setting with `synod config`, or change the node's flags and restart the node.",
    }
}
