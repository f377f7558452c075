//! A TLS configuration that is rebuilt when its files change.
//!
//! # Invariants
//! - A configuration is built only from files that are valid together.
//! - Changes are detected by content, not by modification time.
//! - New files are used only when two successive checks read the same content, so that a
//!   certificate and its key can be replaced one after the other.

use crate::dates::{self, Dates};
use crate::error::{FileRole, TlsError};
use crate::files;
use crate::limits::{EXPIRY_WARNING, RELOAD_INTERVAL};
use parking_lot::{Mutex, MutexGuard};
use std::path::PathBuf;
use std::sync::Arc;
use tracing::{error, info, warn};

/// A set of files, and how to build a configuration from them.
pub(crate) trait ConfigFiles: Send + Sync + 'static {
    /// The configuration.
    type Config: Send + Sync;

    /// Generates the files if this side is responsible for them.
    fn prepare(&self) -> Result<(), TlsError> {
        Ok(())
    }

    /// Returns the files, always in the same order.
    fn list(&self) -> Vec<(FileRole, PathBuf)>;

    /// Builds the configuration from the files' contents, in the order of [`ConfigFiles::list`]. Also
    /// returns the validity period of this side's certificate, if it has one.
    fn build(&self, contents: &[Vec<u8>]) -> Result<(Self::Config, Option<Dates>), TlsError>;
}

/// The result of a check for changed files.
#[derive(Debug)]
pub enum FileCheck {
    /// The files have not changed, or the same invalid contents were already reported.
    Unchanged,
    /// The files have changed. The next check uses them if they are stable.
    Settling,
    /// New connections use the new files from now on.
    Replaced,
    /// The new files are invalid; the old configuration stays in use. Returned once per content.
    Broken(TlsError),
}

/// A configuration and the files that it was built from.
pub(crate) struct WatchedConfig<F: ConfigFiles> {
    files: F,
    state: Mutex<State<F::Config>>,
}

struct State<C> {
    config: Arc<C>,
    dates: Option<Dates>,
    /// The contents that the configuration was built from.
    used: Vec<Vec<u8>>,
    /// The contents that the last check read, if they differ from `used`.
    found: Option<Found>,
    days_warned_of: Option<u64>,
}

/// File contents, or the error message of reading them.
#[derive(PartialEq, Eq)]
struct Found {
    contents: Result<Vec<Vec<u8>>, String>,
    judged: bool,
}

impl<F: ConfigFiles> WatchedConfig<F> {
    /// Reads the files and builds the first configuration.
    pub(crate) fn load(files: F) -> Result<Self, TlsError> {
        files.prepare()?;
        let used = contents(&files)?;
        let (config, dates) = files.build(&used)?;
        let config = Arc::new(config);
        let state = State { config, dates, used, found: None, days_warned_of: None };
        Ok(Self { files, state: Mutex::new(state) })
    }

    fn lock(&self) -> MutexGuard<'_, State<F::Config>> {
        self.state.lock()
    }

    /// Returns the current configuration, for a new connection.
    pub(crate) fn config(&self) -> Arc<F::Config> {
        Arc::clone(&self.lock().config)
    }

    /// Returns when the certificate in use expires, in seconds since 1970.
    pub(crate) fn expiry_seconds(&self) -> Option<i64> {
        self.lock().dates.as_ref().map(|dates| dates.not_after)
    }

    /// Returns when the last of the trusted CAs in use expires. While CAs are rotated, the file has the old and the new one.
    pub(crate) fn authority_expiry_seconds(&self) -> Option<i64> {
        let at = self.files.list().iter().position(|(role, _)| *role == FileRole::Authority)?;
        let trusted = crate::pem::certificates(&self.lock().used[at]).ok()?;
        trusted
            .iter()
            .filter_map(|der| Some(Dates::of(&crate::certificate::parse(der)?).not_after))
            .max()
    }

    /// Checks the files once.
    pub(crate) fn check_files(&self) -> FileCheck {
        let read = self.files.prepare().and_then(|()| contents(&self.files));
        let mut state = self.lock();
        if read.as_ref().is_ok_and(|contents| *contents == state.used) {
            state.found = None;
            return FileCheck::Unchanged;
        }
        let as_found = read.as_ref().map(Clone::clone).map_err(TlsError::to_string);
        match &mut state.found {
            Some(found) if found.contents == as_found && found.judged => {
                return FileCheck::Unchanged;
            }
            Some(found) if found.contents == as_found => found.judged = true,
            found => {
                *found = Some(Found { contents: as_found, judged: false });
                return FileCheck::Settling;
            }
        }
        let built = read.and_then(|contents| {
            self.files.build(&contents).map(|(config, dates)| (config, dates, contents))
        });
        match built {
            Ok((config, dates, used)) => {
                let config = Arc::new(config);
                *state = State { config, dates, used, found: None, days_warned_of: None };
                FileCheck::Replaced
            }
            Err(error) => FileCheck::Broken(error),
        }
    }

    /// Checks the files every [`RELOAD_INTERVAL`], and logs changes.
    pub(crate) async fn watch_files(self: Arc<Self>, port: &'static str) {
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            let this = Arc::clone(&self);
            // The files may be on a slow network file system.
            let checked = tokio::task::spawn_blocking(move || this.check_files()).await;
            match checked {
                Ok(FileCheck::Replaced) => info!(port, "new TLS files: new connections use them"),
                Ok(FileCheck::Broken(error)) => {
                    error!(
                        port,
                        "the new TLS files cannot be used: {error}. The old ones stay in use until the files are repaired"
                    );
                }
                Ok(FileCheck::Unchanged | FileCheck::Settling) | Err(_) => {}
            }
            self.warn_of_expiry(port);
        }
    }

    /// Logs a warning once a day while the certificate in use is about to expire.
    fn warn_of_expiry(&self, port: &'static str) {
        let mut state = self.lock();
        let Some(dates) = state.dates else { return };
        let left = dates.left(dates::now());
        let days = left.as_secs() / crate::limits::DAY_SECONDS;
        if left > EXPIRY_WARNING || state.days_warned_of == Some(days) {
            return;
        }
        state.days_warned_of = Some(days);
        let day = dates::day(dates.not_after);
        warn!(port, "this node's certificate expires on {day}, in {days} days: replace its file");
    }
}

fn contents<F: ConfigFiles>(files: &F) -> Result<Vec<Vec<u8>>, TlsError> {
    files.list().iter().map(|(role, file)| files::read(*role, file)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::DAY_SECONDS;

    /// A configuration without files, whose certificate expires after this many days.
    struct ExpiresAfter(i64);

    impl ConfigFiles for ExpiresAfter {
        type Config = ();

        fn list(&self) -> Vec<(FileRole, PathBuf)> {
            Vec::new()
        }

        fn build(&self, _: &[Vec<u8>]) -> Result<((), Option<Dates>), TlsError> {
            let not_before = dates::now();
            let not_after = not_before + self.0 * DAY_SECONDS.cast_signed();
            Ok(((), Some(Dates { not_before, not_after })))
        }
    }

    fn is_warned_of(days: i64) -> bool {
        let config = WatchedConfig::load(ExpiresAfter(days)).unwrap();
        config.warn_of_expiry("client");
        config.lock().days_warned_of.is_some()
    }

    #[test]
    fn only_an_expiry_within_two_weeks_is_warned_of() {
        assert!(is_warned_of(13));
        assert!(!is_warned_of(15));
    }
}
