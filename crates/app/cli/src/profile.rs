//! The client profile: the endpoints, CA and user of commands that name no endpoints. `synod init` and `synod join` write it.

use crate::problem::Problem;
use crate::{Global, settings_file};
use std::path::{Path, PathBuf};

/// The name of the profile in its directory.
pub const FILE: &str = "client.toml";

/// The variable that names the only directory in which to look.
pub const DIRECTORY_VARIABLE: &str = "SYNOD_CONFIG_DIR";

/// The configuration directory of the machine.
pub const SYSTEM_DIRECTORY: &str = "/etc/synod";

const KEYS: [&str; 5] = ["endpoints", "endpoints-file", "cacert", "user", "password-file"];

/// The configuration directory of this account.
pub fn home_directory() -> Option<PathBuf> {
    Some(std::env::home_dir()?.join(".synod"))
}

/// Returns the profile of this account, or else that of the machine.
pub fn find() -> Option<PathBuf> {
    let directories = match std::env::var_os(DIRECTORY_VARIABLE).filter(|it| !it.is_empty()) {
        Some(directory) => [Some(directory.into()), None],
        None => [home_directory(), Some(SYSTEM_DIRECTORY.into())],
    };
    directories.into_iter().flatten().map(|it| it.join(FILE)).find(|file| file.exists())
}

/// Sets the endpoints of a profile, and its CA and user unless `global` has others.
pub fn apply(file: &Path, global: &mut Global) -> Result<(), Problem> {
    let text = settings_file::read(file).map_err(Problem::Usage)?;
    let settings = settings_file::parse(file, &text, &KEYS).map_err(Problem::Usage)?;
    let [endpoints, endpoints_file, cacert, user, password_file] =
        KEYS.map(|key| settings.iter().find(|setting| setting.key == key));
    let endpoints = match (endpoints, endpoints_file) {
        (Some(listed), _) => listed.value.clone(),
        (None, Some(it)) => {
            settings_file::read(&it.path()).map_err(|why| Problem::Usage(it.error(why)))?
        }
        (None, None) => global.endpoints.join(","),
    };
    global.endpoints = endpoints.replace(',', " ").split_whitespace().map(str::to_owned).collect();
    if let Some(cacert) = cacert {
        global.tls.default_to(cacert.path());
    }
    if let Some(user) = user {
        global.user.default_to(user.value.clone(), password_file.map(|it| it.path()));
    }
    Ok(())
}
