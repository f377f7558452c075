//! Keeps a node's copy of the cluster's settings current, and tells the operator when the node runs with others.

use crate::settings::is_shared;
use crate::settings_file::{Applied, SettingsFile};
use std::path::{Path, PathBuf};
use std::time::Duration;
use synod_access::{
    Access, Decision, Failure, FindingKind, FirstState, MemberProblem, MemberProblems,
};
use synod_catalog::Settings;
use synod_mvcc::Reader;
use synod_service::list;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::debug;

const RESTART_NEEDED: FindingKind = FindingKind::new("restart-needed");
const SETTING_NOT_APPLIED: FindingKind = FindingKind::new("setting-not-applied");

/// The least time between two looks at group 0, which also changes for other reasons.
const PAUSE: Duration = Duration::from_millis(200);

/// Runs as long as the node. `meta` is its access to group 0.
pub(crate) async fn follow(meta: Access, directory: PathBuf, applied: Applied) {
    let problems = &meta.environment().problems;
    let mut saved = None;
    loop {
        let changed = meta.revision_changed().map(|mut changed| {
            changed.mark_unchanged();
            changed
        });
        let is_current =
            saved.is_some() && saved == meta.reader_now().and_then(|it| read(&it)).ok();
        if !is_current {
            saved = save(&meta, &directory).await.inspect_err(|why| debug!("{why}")).ok();
            saved.iter().for_each(|settings| report(problems, &applied, settings));
        }
        sleep(PAUSE).await;
        if let (Some(_), Ok(mut changed)) = (&saved, changed) {
            let _ = changed.changed().await;
        }
    }
}

/// Brings the copy up to date by a confirmed state, since the local one can be older than the copy.
pub(crate) async fn save(meta: &Access, directory: &Path) -> Result<Settings, String> {
    let unconfirmed = |failure: Failure| format!("cannot read the cluster's settings: {failure}");
    let first_file = SettingsFile::first_in(directory);
    for (name, value) in &first_file.read()?.0 {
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
    let settings = meta.reader_now().and_then(|state| read(&state)).map_err(unconfirmed)?;
    let copy = SettingsFile::copy_in(directory);
    let write = move || {
        copy.write(&settings)?;
        first_file.write(&Settings::default())?;
        Ok(settings)
    };
    spawn_blocking(write).await.map_err(|error| error.to_string())?
}

/// Those that are flags.
fn read(state: &Reader) -> Result<Settings, Failure> {
    let mut settings = Settings::read(state).map_err(|error| Failure::Fatal(error.to_string()))?;
    settings.0.retain(|name, _| is_shared(name));
    Ok(settings)
}

fn report(problems: &MemberProblems, applied: &Applied, settings: &Settings) {
    let has_changed = |name: &str| settings.get(name) != applied.settings.get(name);
    let following = applied.flags.iter().filter(|flag| !flag.is_own);
    match list(following.map(|flag| flag.name.clone()).filter(|name| has_changed(name))) {
        Some(names) => problems.raise(MemberProblem {
            kind: RESTART_NEEDED,
            text: format!("It has started before the last change of {names}."),
            remedy: "Run `synod cluster restart`.",
            ..MemberProblem::default()
        }),
        None => problems.clear(RESTART_NEEDED, ""),
    }
    for (name, reason) in &applied.left_out {
        if has_changed(name) {
            problems.clear(SETTING_NOT_APPLIED, name);
            continue;
        }
        problems.raise(MemberProblem {
            kind: SETTING_NOT_APPLIED,
            subject: name.clone(),
            is_critical: false,
            text: format!("It runs without the setting {name}, which does not fit its own flags: {reason}."),
            remedy: "Change the setting with `synod config`, or the node's flags, and restart the node.",
        });
    }
}
