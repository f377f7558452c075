//! Completes a command line from files: a node's configuration, or the client profile.

use crate::{ETCD_NAME, WITHOUT_CLUSTER, cli};
use clap::ArgMatches;
use clap::parser::ValueSource;
use std::ffi::OsString;
use synod_cli::problem::Problem;
use synod_cli::{Global, profile};
use synod_server::config_file;

/// Commands that other commands start. A broken profile must not stop them.
const INTERNAL: [&str; 2] = ["demo-work", "end-orphan"];

/// Adds the settings of `synod start --config` that the arguments do not override.
pub(crate) fn with_config_file(mut arguments: Vec<OsString>) -> Result<Vec<OsString>, String> {
    // A flag may require another one that only the file has, so errors wait for the complete line.
    if arguments.iter().any(|it| it.as_encoded_bytes().starts_with(b"--config"))
        && let Ok(matches) = cli().ignore_errors(true).try_get_matches_from(&arguments)
        && let Some(start) = matches.subcommand_matches("start")
    {
        arguments.extend(config_file::missing_arguments(start)?);
    }
    Ok(arguments)
}

/// Applies the profile to a client command that names neither endpoints nor a data directory. So its password goes to no other
/// cluster, and `synod auth reset-root-password` does not ask for the lost one.
pub(crate) fn apply_profile(matches: &ArgMatches, global: &mut Global) -> Result<(), Problem> {
    let name = matches.subcommand_name().unwrap_or_default();
    let is_client =
        !(WITHOUT_CLUSTER.contains(&name) || INTERNAL.contains(&name) || name == ETCD_NAME);
    let mut levels = std::iter::successors(Some(matches), |it| Some(it.subcommand()?.1));
    let is_local = levels.any(|level| level.ids().any(|id| id == "data_dir"));
    let has_endpoints = matches.value_source("endpoints") != Some(ValueSource::DefaultValue);
    match profile::find().filter(|_| is_client && !is_local && !has_endpoints) {
        Some(file) => profile::apply(&file, global),
        None => Ok(()),
    }
}
