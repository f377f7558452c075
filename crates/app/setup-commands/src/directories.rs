//! Where the files of a machine are.

use std::path::{Path, PathBuf, absolute};
use std::process::Command;
use synod_cli::problem::Problem;
use synod_cli::profile::{self, SYSTEM_DIRECTORY};
use synod_setup::Pki;

/// As in `packaging/synod.service`.
const SYSTEM_DATA_DIRECTORY: &str = "/var/lib/synod";
const SERVICE_USER: &str = "synod";

/// Names in the configuration directory.
pub(crate) const PUBLIC_DIRECTORY: &str = "public";
pub(crate) const PASSWORD_FILE: &str = "root-password";
const CONFIG_FILE: &str = "synod.toml";

/// A user and a group of the operating system.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Account {
    pub(crate) user: u32,
    pub(crate) group: u32,
}

/// Both paths are absolute.
#[derive(Clone, Debug)]
pub(crate) struct Directories {
    pub(crate) config: PathBuf,
    pub(crate) data: PathBuf,
}

impl Directories {
    /// Fills in the defaults.
    pub(crate) fn of(config: Option<PathBuf>, data: Option<PathBuf>) -> Result<Self, Problem> {
        let default = || {
            if is_superuser() { Some(SYSTEM_DIRECTORY.into()) } else { profile::home_directory() }
        };
        let homeless = || Problem::Usage("this account has no home: add --config-dir".into());
        let config = config.or_else(default).ok_or_else(homeless)?;
        let data = data.unwrap_or_else(|| match config == Path::new(SYSTEM_DIRECTORY) {
            true => SYSTEM_DATA_DIRECTORY.into(),
            false => config.join("data"),
        });
        let absolute = |path: &Path| {
            absolute(path).map_err(|error| Problem::Usage(format!("{}: {error}", path.display())))
        };
        let (config, data) = (absolute(&config)?, absolute(&data)?);
        if config.starts_with(&data) {
            return Err(Problem::Usage(
                "--config-dir lies in --data-dir, which only the node may read: choose another one"
                    .into(),
            ));
        }
        Ok(Self { config, data })
    }

    pub(crate) fn config_file(&self) -> PathBuf {
        self.config.join(CONFIG_FILE)
    }

    pub(crate) fn profile(&self) -> PathBuf {
        self.config.join(profile::FILE)
    }

    pub(crate) fn password_file(&self) -> PathBuf {
        self.config.join(PASSWORD_FILE)
    }

    pub(crate) fn public(&self) -> PathBuf {
        self.config.join(PUBLIC_DIRECTORY)
    }

    pub(crate) fn ca_file(&self) -> PathBuf {
        self.public().join(synod_setup::CA_FILE)
    }

    pub(crate) fn pki(&self) -> Pki {
        Pki::of(&self.data)
    }

    /// The account of the package's service, if it exists and these are its directories.
    pub(crate) fn service_account(&self) -> Option<Account> {
        let are_its = self.config == Path::new(SYSTEM_DIRECTORY)
            && self.data == Path::new(SYSTEM_DATA_DIRECTORY);
        if !are_its || !is_superuser() {
            return None;
        }
        // A static binary cannot ask the system's name services itself.
        let id = |flag| {
            let printed = Command::new("id").args([flag, SERVICE_USER]).output().ok()?.stdout;
            String::from_utf8_lossy(&printed).trim().parse().ok()
        };
        Some(Account { user: id("-u")?, group: id("-g")? })
    }
}

pub(crate) fn is_superuser() -> bool {
    rustix::process::geteuid().is_root()
}
