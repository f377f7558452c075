//! A directory for the files of one job, which only its user can read, and which is removed when the job ends.

use rustix::io::{FdFlags, fcntl_setfd};
use std::fs::{OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

/// Waits for the end of its input. It ignores the signals with which a service manager stops all processes of a job.
const REMOVE: &str = r#"trap '' HUP INT QUIT TERM; read -r _; rm -rf -- "$0""#;

/// Spark replaces this process, so a shell removes the directory. It waits on a pipe that Spark inherits, and that
/// closes however Spark ends.
pub(super) struct PrivateDirectory {
    directory: TempDir,
    _remover: Child,
}

impl PrivateDirectory {
    pub(super) fn create() -> io::Result<Self> {
        let private = Permissions::from_mode(0o700);
        let directory =
            tempfile::Builder::new().prefix("synod-spark-").permissions(private).tempdir()?;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", REMOVE]).arg(directory.path()).env_clear().env("PATH", "/usr/bin:/bin");
        // In a group of its own, it survives a SIGKILL to that of the job.
        let remover = shell.stdin(Stdio::piped()).stdout(Stdio::null()).process_group(0).spawn()?;
        fcntl_setfd(remover.stdin.as_ref().expect("it is piped"), FdFlags::empty())?;
        Ok(Self { directory, _remover: remover })
    }

    pub(super) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Creates a file, and returns its path.
    pub(super) fn write(&self, name: &str, contents: &[u8]) -> io::Result<PathBuf> {
        let path = self.path().join(name);
        OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path)?
            .write_all(contents)?;
        Ok(path)
    }
}
