//! The settings that all members of a cluster share, as one typed struct.
//!
//! `declared` has each setting once. The flags, the keys of the configuration file, `synod config` and
//! `docs/reference/settings.md` follow from that. The cluster stores the values as text.
//!
//! # Invariants
//! - A value has the same syntax and checks wherever it is written.
//! - A node's own flag wins over the stored setting, and that over the default.
//! - No stored setting keeps a node from starting: one that does not fit is left out.

mod declaration;
mod declared;
mod in_force;
mod own;
#[cfg(test)]
mod tests;
mod values;

pub use crate::settings_file::SettingsFile;
pub use synod_catalog::Settings;

pub(crate) use declaration::Declaration;
pub(crate) use declared::{ClusterSettings, DECLARED};
pub(crate) use in_force::SettingsInForce;
pub(crate) use own::{LeftOut, OwnSettings};

pub(crate) const RETENTION: &str = "auto-compaction-retention";
pub(crate) const QUOTA: &str = "quota-backend-bytes";
pub(crate) const WAIVER: &str = "without-client-certs";

/// The declaration of a setting, unless this release does not know the name.
pub(crate) fn find(name: &str) -> Option<&'static Declaration> {
    DECLARED.iter().find(|declaration| declaration.name == name)
}

/// Whether this is a setting of the cluster, and no secret.
#[must_use]
pub fn is_shared(name: &str) -> bool {
    find(name).is_some_and(|declaration| !declaration.is_secret())
}

/// Checks settings that a cluster is to store.
///
/// # Errors
/// Why a node would leave one out.
pub fn check(settings: &Settings) -> Result<(), String> {
    for (name, value) in &settings.0 {
        check_value(name, value).map_err(|why| format!("{name}: {why}"))?;
    }
    check_together(settings)
}

/// Checks a value for the whole cluster, whatever the other settings are.
pub(crate) fn check_value(name: &str, value: &str) -> Result<(), String> {
    let mut alone = ClusterSettings::default();
    alone.assign(name, value)?;
    alone.check_for_cluster()
}

/// Checks that the values fit each other. One that is wrong by itself, such as a timer that release 0.5 has stored, blocks no change.
pub(crate) fn check_together(settings: &Settings) -> Result<(), String> {
    let mut all = ClusterSettings::default();
    for (name, value) in &settings.0 {
        let _skipped = all.assign(name, value);
    }
    all.check()
}
