//! The copy of the cluster's settings in a data directory. A node needs them before it can ask its cluster.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use synod_catalog::Settings;
use synod_setup::{PRIVATE, replace_file};

/// A file with one line `NAME=VALUE` for each setting. It has no secrets.
#[derive(Clone, Debug)]
pub struct SettingsFile(PathBuf);

impl SettingsFile {
    /// The settings as the node last saw them.
    #[must_use]
    pub fn copy_in(data_directory: &Path) -> Self {
        Self(data_directory.join("settings"))
    }

    /// The settings of `synod init --set-all`. The node gives the cluster those that it lacks, and deletes the file.
    #[must_use]
    pub fn first_in(data_directory: &Path) -> Self {
        Self(data_directory.join("settings.first"))
    }

    /// The settings that a node starts with.
    pub(crate) fn read_both(data_directory: &Path) -> Result<Settings, String> {
        let mut settings = Self::first_in(data_directory).read()?;
        settings.0.extend(Self::copy_in(data_directory).read()?.0);
        Ok(settings)
    }

    /// None if the file does not exist.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn read(&self) -> Result<Settings, String> {
        match std::fs::read_to_string(&self.0) {
            Ok(text) => Ok(Settings::of_lines(text.lines())),
            // The node says what is wrong with a directory that it cannot use.
            Err(_) if !self.0.exists() => Ok(Settings::default()),
            Err(error) => Err(format!("cannot read {}: {error}", self.0.display())),
        }
    }

    /// Replaces the file, or without settings removes it.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn write(&self, settings: &Settings) -> Result<(), String> {
        if settings.0.is_empty() {
            return match std::fs::remove_file(&self.0) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    Err(format!("cannot delete {}: {error}", self.0.display()))
                }
                _ => Ok(()),
            };
        }
        let text: String = settings.lines().into_iter().map(|line| line + "\n").collect();
        replace_file(&self.0, &text, PRIVATE).map(drop).map_err(|error| error.to_string())
    }
}
