//! What a protocol may know of its node's settings.

use crate::settings::SettingsInForce;
use crate::timing::Timing;
use std::path::Path;
use synod_cli::url::HostPort;

/// The settings of the node that those of a protocol may depend on.
pub(crate) struct NodeSettings<'a> {
    pub(crate) name: &'a str,
    /// The URLs for clients and peers that it listens on or advertises.
    pub(crate) urls: &'a [HostPort],
    /// The hosts in its certificate of the built-in CA that no setting adds.
    pub(crate) certified_hosts: &'a [String],
    /// The cluster's settings.
    pub(crate) shared: &'a SettingsInForce,
    pub(crate) data_directory: &'a Path,
    pub(crate) timing: Timing,
}
