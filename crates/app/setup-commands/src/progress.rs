//! Tells a directory with data from one that an interrupted command has left: the latter has a marker file.

use crate::directories::Directories;
use crate::incomplete;
use crate::install::{PRIVATE_DIRECTORY, create_directory};
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::PathBuf;
use synod_cli::problem::Problem;
use synod_node::identity::IDENTITY_FILE;
use synod_node::paths::CHUNKS_DIRECTORY;

/// What a new file system has.
const LOST_AND_FOUND: &str = "lost+found";

/// A command that sets a machine up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Task {
    Init,
    Join,
}

impl Task {
    fn marker(self, directories: &Directories) -> PathBuf {
        directories.data.join(match self {
            Self::Init => "init-unfinished",
            Self::Join => "join-unfinished",
        })
    }

    /// Returns whether an interrupted run has started the node, whose files must then stay. Refuses the files of anything else.
    pub(crate) fn has_started(self, directories: &Directories) -> Result<bool, Problem> {
        let has_node = directories.data.join(IDENTITY_FILE).exists();
        if self.marker(directories).exists() && (!has_node || directories.config_file().exists()) {
            return Ok(has_node);
        }
        self.check_empty(directories)?;
        check_unconfigured(directories, Some(directories.password_file())).map(|()| false)
    }

    fn check_empty(self, directories: &Directories) -> Result<(), Problem> {
        let shown = directories.data.display();
        let mut names = match fs::read_dir(&directories.data) {
            Ok(entries) => entries.flatten().map(|entry| entry.file_name()),
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(Problem::Refused(format!("cannot read {shown}: {error}"))),
        };
        // A former member brings its chunks back.
        if names
            .all(|name| name == LOST_AND_FOUND || (self == Self::Join && name == CHUNKS_DIRECTORY))
        {
            return Ok(());
        }
        Err(Problem::Refused(format!(
            "{shown} has data. If it is this machine's node, start that; otherwise choose an empty --data-dir"
        )))
    }

    /// Whether an earlier run was interrupted.
    pub(crate) fn has_begun(self, directories: &Directories) -> bool {
        self.marker(directories).exists()
    }

    /// Creates the data directory with the marker.
    pub(crate) fn begin(self, directories: &Directories) -> Result<(), Problem> {
        create_directory(&directories.data, PRIVATE_DIRECTORY)?;
        let marker = self.marker(directories);
        let created = File::create(&marker).and_then(|_| File::open(&directories.data)?.sync_all());
        created.map_err(|error| incomplete(format!("cannot create {}: {error}", marker.display())))
    }

    /// Removes the marker.
    pub(crate) fn end(self, directories: &Directories) -> Result<(), Problem> {
        let marker = self.marker(directories);
        fs::remove_file(&marker)
            .map_err(|error| incomplete(format!("cannot delete {}: {error}", marker.display())))
    }
}

/// Refuses a configuration, a profile, and the `other` file that the command would replace.
pub(crate) fn check_unconfigured(
    directories: &Directories,
    other: Option<PathBuf>,
) -> Result<(), Problem> {
    let mut files = [directories.config_file(), directories.profile()].into_iter().chain(other);
    files.find(|file| file.exists()).map_or(Ok(()), |file| {
        Err(Problem::Refused(format!(
            "{} exists, so this machine was set up before. If a restore did that and was interrupted, start its node unless it runs, \
             and go on with `synod member invite`. Otherwise move {} away, or choose another --config-dir",
            file.display(),
            directories.config.display()
        )))
    })
}
