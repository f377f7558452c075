//! Writes the configuration directory, and gives the node's files to the account of its service.

use crate::directories::{Account, Directories, PASSWORD_FILE, PUBLIC_DIRECTORY, is_superuser};
use crate::{Machine, incomplete};
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, lchown};
use std::path::{Path, PathBuf};
use synod_auth::ROOT;
use synod_cli::problem::Problem;
use synod_server::read_master_keys;
use synod_setup::{CA_FILE, ENDPOINTS_FILE, PRIVATE, PUBLIC, replace_file};
use walkdir::WalkDir;

pub(crate) const PRIVATE_DIRECTORY: u32 = 0o700;
const PUBLIC_DIRECTORY_MODE: u32 = 0o755;

/// The service may read its configuration, but not change it.
const CONFIG_MODE: u32 = 0o640;

/// Where `packaging/synod.service` lets the node write to disks.
const WRITABLE: [&str; 2] = ["/mnt", "/srv"];

const DROP_IN_DIRECTORY: &str = "/etc/systemd/system/synod.service.d";

/// Writes the files for the node and for clients. `authorities` is the content of the CA file.
pub(crate) fn configure(machine: &Machine, authorities: &str) -> Result<(), Problem> {
    let directories = &machine.directories;
    create_directory(&directories.public(), PUBLIC_DIRECTORY_MODE)?;
    write(&directories.ca_file(), authorities, PUBLIC)?;
    write(&directories.public().join(ENDPOINTS_FILE), &(machine.plan.client_url() + "\n"), PUBLIC)?;
    write(&directories.profile(), &profile(machine), PUBLIC)?;
    write(&directories.config_file(), &machine.config, CONFIG_MODE)?;
    let Some(account) = directories.service_account() else { return Ok(()) };
    hand_over(machine, account)?;
    let_service_write(machine.plan.disks())
}

/// The package's service may write only where its unit says.
fn let_service_write(disks: &[PathBuf]) -> Result<(), Problem> {
    let Some(text) = drop_in(disks) else { return Ok(()) };
    create_directory(Path::new(DROP_IN_DIRECTORY), PUBLIC_DIRECTORY_MODE)?;
    write(&Path::new(DROP_IN_DIRECTORY).join("disks.conf"), &text, PUBLIC)
}

/// `None` if the unit covers all disks.
fn drop_in(disks: &[PathBuf]) -> Option<String> {
    let mut lines = String::new();
    for disk in disks.iter().filter(|disk| !WRITABLE.iter().any(|parent| disk.starts_with(parent)))
    {
        // See "Quoting" in systemd.syntax(7), and "Specifiers" in systemd.unit(5).
        let path = disk
            .display()
            .to_string()
            .replace('\\', "\\\\")
            .replace('"', "\\\"")
            .replace('%', "%%");
        lines += &format!("ReadWritePaths=\"-{path}\"\n");
    }
    (!lines.is_empty()).then(|| format!("[Service]\n{lines}"))
}

/// Saves root's password for the profile. It belongs to the account that ran `sudo`, whose commands then need no `sudo`.
pub(crate) fn save_password(directories: &Directories, password: &str) -> Result<(), Problem> {
    create_directory(&directories.config, PUBLIC_DIRECTORY_MODE)?;
    write(&directories.password_file(), &format!("{password}\n"), PRIVATE)?;
    let operator = std::env::var("SUDO_UID").ok().and_then(|id| id.parse().ok());
    change_owner(&directories.password_file(), operator.filter(|_| is_superuser()), None)
}

fn profile(machine: &Machine) -> String {
    let cluster = format!(
        "endpoints-file = \"{PUBLIC_DIRECTORY}/{ENDPOINTS_FILE}\"\n\
         cacert = \"{PUBLIC_DIRECTORY}/{CA_FILE}\"\n"
    );
    if machine.flags.certificates.is_some() {
        return format!(
            "# For commands without --endpoints. Add --cert and --key, or --user.\n{cluster}"
        );
    }
    format!(
        "# For commands without --endpoints. They ask for the password if they cannot read its file.\n\
         {cluster}\
         user = \"{ROOT}\"\n\
         password-file = \"{PASSWORD_FILE}\"\n"
    )
}

fn hand_over(machine: &Machine, Account { user, group }: Account) -> Result<(), Problem> {
    let directories = &machine.directories;
    // Each directory comes after its files, so the account cannot replace them meanwhile.
    let below = |directory: &Path| WalkDir::new(directory).contents_first(true).into_iter();
    // With the slash, a link leads to its target.
    let disks = machine.plan.disks().iter().flat_map(|disk| below(&disk.join("")));
    for entry in below(&directories.data).chain(below(&directories.public())).chain(disks) {
        change_owner(entry.map_err(incomplete)?.path(), Some(user), Some(group))?;
    }
    change_owner(&directories.config_file(), None, Some(group))
}

impl Machine {
    /// Where the master keys of encrypted objects go by default. Creates its directory.
    pub fn files_key_file(&self) -> Result<PathBuf, Problem> {
        create_directory(&self.directories.config, PUBLIC_DIRECTORY_MODE)?;
        Ok(self.directories.config.join("files.key"))
    }

    /// Has the node read its master keys from this file.
    pub fn use_files_keys(&mut self, file: &Path) -> Result<(), Problem> {
        let file = std::path::absolute(file).map_err(incomplete)?;
        self.flags.set.push(format!("files-key-file={}", file.display()));
        self.directories
            .service_account()
            .map_or(Ok(()), |it| change_owner(&file, Some(it.user), None))
    }

    /// Writes the cluster's master keys to the file that the configuration names, or else to the default one. A file that exists
    /// stays as it is.
    pub(crate) fn take_files_keys(&mut self, keys: &str) -> Result<(), Problem> {
        let named = self.plan.files_key_file().map(Path::to_owned);
        let file = named.clone().map_or_else(|| self.files_key_file(), Ok)?;
        if std::path::absolute(&file).map_err(incomplete)?.starts_with(&self.directories.data) {
            let file = file.display();
            return Err(incomplete(format!(
                "files-key-file {file} lies in the data directory, beside the objects that it protects: repeat the command with another file"
            )));
        }
        if file.exists() {
            self.warn_of_missing_keys(&file, keys);
            if named.is_some() {
                return Ok(());
            }
        } else {
            file.parent()
                .map_or(Ok(()), |parent| create_directory(parent, PUBLIC_DIRECTORY_MODE))?;
            write(&file, keys, PRIVATE)?;
        }
        self.use_files_keys(&file)
    }

    fn warn_of_missing_keys(&self, file: &Path, keys: &str) {
        let own = read_master_keys(file, &self.directories.data).unwrap_or_default().reveal();
        if !keys.lines().all(|key| own.contains(key)) {
            eprintln!(
                "WARNING: {} exists, but lacks a master key of the cluster, so this node cannot read some encrypted objects. \
                 Replace it with the file of another member, and restart the node",
                file.display()
            );
        }
    }
}

fn change_owner(path: &Path, user: Option<u32>, group: Option<u32>) -> Result<(), Problem> {
    lchown(path, user, group).map_err(|error| {
        incomplete(format!("cannot change the owner of {}: {error}", path.display()))
    })
}

pub(crate) fn write(path: &Path, text: &str, mode: u32) -> Result<(), Problem> {
    replace_file(path, text, mode).map(drop).map_err(incomplete)
}

/// Creates a directory with this mode, whatever the umask, and public ones above it. One that exists keeps its mode.
pub(crate) fn create_directory(path: &Path, mode: u32) -> Result<(), Problem> {
    if path.is_dir() {
        return Ok(());
    }
    path.parent().map_or(Ok(()), |parent| create_directory(parent, PUBLIC_DIRECTORY_MODE))?;
    let created =
        fs::create_dir(path).and_then(|()| fs::set_permissions(path, Permissions::from_mode(mode)));
    created.map_err(|error| {
        let path = path.display();
        incomplete(format!("cannot create {path}: {error}; use sudo, or choose another directory"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_service_may_write_to_every_disk() {
        let unit = include_str!("../../../../packaging/synod.service");
        assert!(unit.contains(&format!("\nReadWritePaths=-{}\n", WRITABLE.join(" -"))));
        assert_eq!(drop_in(&["/mnt/a".into()]), None);
        let expected = "[Service]\nReadWritePaths=\"-/disk 5%%\"\n";
        assert_eq!(drop_in(&["/srv/b".into(), "/disk 5%".into()]).unwrap(), expected);
    }
}
