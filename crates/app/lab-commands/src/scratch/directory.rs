//! Claims a directory for scratch clusters, and cleans up when it is dropped or a signal arrives.

use super::processes::Processes;
use crate::dev::Failed;
use parking_lot::{Mutex, MutexGuard};
use rustix::process::Signal;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fs, io};
use synod_cli::exit::Exit;
use synod_client_commands::{Signals, signal_exit_code};
use tokio::runtime::{Builder, Handle};

/// The directory within that of the user. Only one process can create it.
const CLAIM_NAME: &str = "synod-scratch";

/// The directory of scratch clusters, and the owner of their processes.
///
/// From its creation on, SIGINT, SIGTERM, SIGHUP and SIGQUIT clean up, and end this process with the
/// exit code of shells: 130 for Ctrl-C. Under `nohup`, SIGHUP stays without effect.
#[derive(Debug)]
pub(crate) struct ScratchDirectory {
    root: PathBuf,
    owned: SharedOwned,
    runtime: Handle,
    clusters: AtomicU64,
}

/// What must not outlast this process.
#[derive(Default, Debug)]
pub(crate) struct Owned {
    pub(crate) processes: Processes,
    root: Option<PathBuf>,
    /// The user's directory, if it was absent.
    created_parent: Option<PathBuf>,
}

/// Processes and files are created under this lock, which the handler of signals never releases.
#[derive(Clone, Default, Debug)]
pub(crate) struct SharedOwned(Arc<Mutex<Owned>>);

impl SharedOwned {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Owned> {
        self.0.lock()
    }
}

impl ScratchDirectory {
    /// Claims a directory that is empty or absent, or else a new one among the temporary files.
    pub(crate) fn claim(directory: Option<&Path>) -> Result<Self, Failed> {
        let owned = SharedOwned::default();
        let runtime = start_background(owned.clone())
            .map_err(|error| Failed::new(Exit::Other, format!("cannot start: {error}")))?;
        let mut claimed = Self { root: PathBuf::new(), owned, runtime, clusters: 0.into() };
        let created = claimed.owned.lock().create_root(directory);
        claimed.root = created.map_err(|error| {
            let path = directory.map_or_else(std::env::temp_dir, Path::to_owned);
            let text = format!(
                "cannot use {} for scratch data: {error}; name an empty or new directory with --dir",
                path.display()
            );
            Failed::new(Exit::Usage, text)
        })?;
        Ok(claimed)
    }

    /// Returns the directory that is deleted at the end.
    pub(crate) fn path(&self) -> &Path {
        &self.root
    }

    pub(crate) fn owned(&self) -> &SharedOwned {
        &self.owned
    }

    /// Returns a runtime with a thread of its own, which a busy or blocked caller does not delay.
    pub(super) fn runtime(&self) -> &Handle {
        &self.runtime
    }

    pub(super) fn create_cluster_directory(&self) -> io::Result<PathBuf> {
        let number = self.clusters.fetch_add(1, Ordering::Relaxed) + 1;
        let path = self.root.join(format!("cluster-{number}"));
        let _owned = self.owned.lock();
        fs::create_dir(&path).map(|()| path)
    }
}

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        self.owned.lock().clean_up();
    }
}

impl Owned {
    fn create_root(&mut self, parent: Option<&Path>) -> io::Result<PathBuf> {
        let root = match parent {
            Some(parent) => self.create_root_in(&std::path::absolute(parent)?)?,
            None => tempfile::Builder::new().prefix(&format!("{CLAIM_NAME}-")).tempdir()?.keep(),
        };
        Ok(self.root.insert(root).clone())
    }

    fn create_root_in(&mut self, parent: &Path) -> io::Result<PathBuf> {
        match fs::create_dir(parent) {
            Ok(()) => self.created_parent = Some(parent.to_owned()),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
        if fs::read_dir(parent)?.next().is_some() {
            return Err(io::Error::other("it is not empty"));
        }
        let root = parent.join(CLAIM_NAME);
        fs::DirBuilder::new().mode(0o700).create(&root).map(|()| root)
    }

    fn clean_up(&mut self) {
        self.processes.end_all();
        if let Some(root) = self.root.take()
            && let Err(error) = fs::remove_dir_all(&root)
        {
            eprintln!("synod: cannot delete the scratch data in {}: {error}", root.display());
        }
        if let Some(parent) = self.created_parent.take() {
            // It stays if another program has put a file there.
            let _ = fs::remove_dir(parent);
        }
    }
}

/// Starts the thread that waits for signals and runs relays, for the rest of this process.
fn start_background(owned: SharedOwned) -> io::Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    let ignores_hang_up = is_ignored(Signal::HUP);
    let mut signals = {
        let _entered = handle.enter();
        Signals::listen()?
    };
    runtime.spawn(async move {
        let mut signal = signals.next().await;
        while ignores_hang_up && signal == Signal::HUP {
            signal = signals.next().await;
        }
        // On another thread, because the relays must run while a program ends.
        tokio::task::spawn_blocking(move || {
            let mut owned = owned.lock();
            owned.clean_up();
            std::process::exit(signal_exit_code(signal).into())
        });
    });
    let thread = std::thread::Builder::new().name("synod-scratch".to_owned());
    thread.spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    Ok(handle)
}

/// Returns whether this process ignores a signal. Only Linux tells.
fn is_ignored(signal: Signal) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|digits| u64::from_str_radix(digits.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (signal.as_raw() - 1)) != 0)
}
