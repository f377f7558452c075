//! Divides the files that this process may open between the node and its clients. Each connection
//! counts as one.

use synod_cli::process::raise_open_files;
use synod_files_server::limits::DISKS_MAX;
use synod_frontend::DescriptorLimit;
use synod_storage::OPEN_FILES_DEFAULT;

/// A node needs some forty files when it is idle, and as many again when it merges those of its
/// engine. The rest is for clients.
const OPEN_FILES_MIN: usize = 256;

/// What the node keeps beside the files of its engine: for its log, merges of the engine, and
/// connections to other nodes and from monitoring, and for the chunks on one disk.
const OTHER_FILES: usize = 128 + FILES_PER_DISK;

/// The segments, the index and the running reads of a disk with chunks.
const FILES_PER_DISK: usize = 48;

/// Under a high limit, one of so many parts is kept for disks that may be added.
const DISKS_PARTS: usize = 32;

/// Under a high limit, the engine gets one of so many parts. It has to open other files again for each read.
const ENGINE_PARTS: usize = 64;

/// Enough for the files of half a terabyte.
const ENGINE_FILES_MAX: usize = 8192;

/// The number of files that this process may open.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenFiles(usize);

impl OpenFiles {
    /// Raises the soft limit to the hard one, as far as the system allows it.
    ///
    /// # Errors
    /// The limit is too low for a node.
    pub(crate) fn raise_limit() -> Result<Self, String> {
        Self::of_limit(raise_open_files())
    }

    /// Divides `limit` files.
    pub(crate) fn of_limit(limit: usize) -> Result<Self, String> {
        if limit < OPEN_FILES_MIN {
            return Err(format!(
                "this process may open only {limit} files, and a node needs {OPEN_FILES_MIN}: raise \
                 the hard limit (ulimit -Hn, or LimitNOFILE= of a systemd unit)"
            ));
        }
        Ok(Self(limit))
    }

    /// How many files the engine may keep open.
    pub(crate) fn of_engine(self) -> usize {
        let share = (self.0 / ENGINE_PARTS).clamp(OPEN_FILES_DEFAULT, ENGINE_FILES_MAX);
        share.min(self.0 / 4)
    }

    /// The descriptors that clients may use: at least half.
    pub(crate) fn of_clients(self) -> DescriptorLimit {
        let with_disks =
            (self.0 / DISKS_PARTS).clamp(OTHER_FILES, OTHER_FILES + DISKS_MAX * FILES_PER_DISK);
        let others = (self.0 / 4).min(with_disks);
        DescriptorLimit::before(self.0 - self.of_engine() - others)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_what_the_node_does_not_need() {
        let divided = |limit| {
            let files = OpenFiles::of_limit(limit).unwrap();
            (files.of_engine(), files.of_clients())
        };
        assert_eq!(divided(256), (64, DescriptorLimit::before(128)));
        assert_eq!(divided(1024), (256, DescriptorLimit::before(592)));
        assert_eq!(divided(65_536), (1024, DescriptorLimit::before(65_536 - 1024 - 2048)));
        assert_eq!(divided(usize::MAX), (8192, DescriptorLimit::NONE));
        assert!(OpenFiles::of_limit(255).unwrap_err().contains("LimitNOFILE"));
    }
}
