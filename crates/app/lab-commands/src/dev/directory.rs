//! The data directory of a development cluster: its settings, its lock, and its deletion.

use super::settings::ClusterSettings;
use super::{DEFAULT_PORT, DevFlags, Failed};
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use synod_cli::exit::Exit;
use synod_storage::{DirectoryLock, LockError};

/// The file that marks a directory of `synod dev` and holds its settings.
const MARKER_FILE: &str = "SYNOD-DEV";

/// The same file while it is written.
const NEW_MARKER_FILE: &str = "SYNOD-DEV.new";

/// The nodes' `--files-key-file`, beside their data directories.
pub(super) const MASTER_KEY_FILE: &str = "files.key";

/// A data directory. It is locked until this value is dropped.
#[derive(Debug)]
pub(super) struct Directory {
    pub(super) root: PathBuf,
    pub(super) settings: ClusterSettings,
    /// How many nodes the flags add to the cluster.
    missing: u16,
    /// Whether the directory holds an earlier cluster.
    pub(super) resumed: bool,
    _lock: DirectoryLock,
}

impl Directory {
    /// Creates the directory, or opens it if it exists and its settings match the flags.
    pub(super) fn open(flags: &DevFlags) -> Result<Self, Failed> {
        let root = flags.data_dir.clone();
        let io = |error: io::Error| {
            let text = format!(
                "cannot use the data directory {}: {error}; choose another with --data-dir",
                root.display()
            );
            Failed::new(Exit::CannotStart, text)
        };
        fs::create_dir_all(&root).map_err(io)?;
        refuse_foreign(&root).map_err(io)??;
        let lock = lock(&root)?;
        if flags.fresh {
            check_nodes_idle(&root).map_err(io)??;
            clear(&root).map_err(io)?;
        }
        let before = read_marker(&root)?;
        let resumed = before.is_some();
        let settings = match before {
            Some(before) => before,
            None => ClusterSettings::new(flags.nodes, flags.consensus),
        };
        check_consensus(&settings, flags, &root)?;
        let missing = missing_nodes(&settings, flags, &root)?;
        let directory = Self { root, settings, missing, resumed, _lock: lock };
        if !resumed {
            directory.save()?;
        }
        create_master_key(&directory.root.join(MASTER_KEY_FILE)).map_err(|error| {
            Failed::new(
                Exit::CannotStart,
                format!("cannot write {MASTER_KEY_FILE} in {}: {error}", directory.root.display()),
            )
        })?;
        Ok(directory)
    }

    /// The numbers of the nodes that have to be added.
    pub(super) fn new_nodes(&self) -> impl Iterator<Item = u16> {
        self.settings.next(self.missing)
    }

    /// Writes the settings, at once or not at all.
    pub(super) fn save(&self) -> Result<(), Failed> {
        let (new, marker) = (self.root.join(NEW_MARKER_FILE), self.root.join(MARKER_FILE));
        let saved =
            fs::write(&new, self.settings.to_text()).and_then(|()| fs::rename(new, &marker));
        saved.map_err(|error| {
            let text = format!("cannot write {}: {error}", marker.display());
            Failed::new(Exit::CannotStart, text)
        })
    }
}

/// Writes a new key unless there is one. It stays with `--fresh`, because backups may need it.
fn create_master_key(path: &Path) -> io::Result<()> {
    if fs::metadata(path).is_ok_and(|it| it.len() > 0) {
        return Ok(());
    }
    let key: [u8; 32] =
        synod_access::draw().map_err(|_| io::Error::other("the system has no random numbers"))?;
    let mut file =
        fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all((hex::encode(key) + "\n").as_bytes())?;
    file.sync_all()
}

fn lock(root: &Path) -> Result<DirectoryLock, Failed> {
    DirectoryLock::acquire(root).map_err(|error| Failed::new(Exit::CannotStart, in_use(&error)))
}

fn in_use(error: &LockError) -> String {
    match error {
        LockError::InUse { directory, holder } => {
            let holder =
                holder.map_or("another process".to_owned(), |pid| format!("process {pid}"));
            let directory = directory.display();
            format!(
                "the data directory {directory} is in use by {holder}: stop it, or choose another \
                 directory with --data-dir (and other ports with --base-port)"
            )
        }
        error => format!("{error}; choose another with --data-dir"),
    }
}

/// Refuses a directory with files that `synod dev` did not create, which has no marker file.
fn refuse_foreign(root: &Path) -> io::Result<Result<(), Failed>> {
    if root.join(MARKER_FILE).exists() {
        return Ok(Ok(()));
    }
    for item in fs::read_dir(root)? {
        let item = item?;
        // An earlier `synod dev` may have ended between the lock and the marker.
        if !["LOCK", NEW_MARKER_FILE, MASTER_KEY_FILE].iter().any(|own| item.file_name() == *own) {
            let text = format!(
                "the data directory {} holds files that `synod dev` did not create: choose \
                 another with --data-dir",
                root.display()
            );
            return Ok(Err(Failed::new(Exit::CannotStart, text)));
        }
    }
    Ok(Ok(()))
}

fn read_marker(root: &Path) -> Result<Option<ClusterSettings>, Failed> {
    let text = match fs::read_to_string(root.join(MARKER_FILE)) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => {
            let text = format!("cannot read {}/{MARKER_FILE}: {error}", root.display());
            return Err(Failed::new(Exit::CannotStart, text));
        }
    };
    ClusterSettings::of_text(&text).map(Some).ok_or_else(|| {
        let text = format!(
            "the data directory {} was created by another version of synod: use that version, \
             start a new cluster with --fresh, or choose another directory with --data-dir",
            root.display()
        );
        Failed::new(Exit::CannotStart, text)
    })
}

fn check_consensus(
    settings: &ClusterSettings,
    flags: &DevFlags,
    root: &Path,
) -> Result<(), Failed> {
    match flags.consensus {
        Some(wanted) if wanted != settings.consensus => {
            let text = format!(
                "the data directory {} was created with --consensus {}, not {wanted}: leave out \
                 --consensus to continue, start a new cluster with --fresh, or choose another \
                 directory with --data-dir",
                root.display(),
                settings.consensus
            );
            Err(Failed::new(Exit::CannotStart, text))
        }
        _ => Ok(()),
    }
}

/// Returns how many nodes the flags add to the cluster.
fn missing_nodes(settings: &ClusterSettings, flags: &DevFlags, root: &Path) -> Result<u16, Failed> {
    let count = settings.node_count();
    let wanted = flags.nodes.unwrap_or(count);
    wanted.checked_sub(count).ok_or_else(|| {
        let last = settings.nodes().last().unwrap_or_default();
        let endpoints = match flags.base_port {
            DEFAULT_PORT if synod_cli::profile::find().is_none() => String::new(),
            port => format!(" --endpoints 127.0.0.1:{port}"),
        };
        let text = format!(
            "the cluster in {} has {count} nodes, and --nodes {wanted} removes none. Leave out \
             --nodes, and while the cluster runs, remove one node after the other with `synod \
             member remove n{last}{endpoints}`",
            root.display(),
        );
        Failed::new(Exit::CannotStart, text)
    })
}

/// Returns the directories of the nodes, sorted.
fn node_directories(root: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for item in fs::read_dir(root)? {
        let item = item?;
        if item.file_type()?.is_dir() && is_node_name(&item.file_name().to_string_lossy()) {
            found.push(item.path());
        }
    }
    found.sort();
    Ok(found)
}

fn is_node_name(name: &str) -> bool {
    name.strip_prefix('n').is_some_and(|number| number.parse::<u16>().is_ok())
}

/// Checks that no node uses its directory: one may outlive its `synod dev` by a moment, or was
/// started by hand.
fn check_nodes_idle(root: &Path) -> io::Result<Result<(), Failed>> {
    for directory in node_directories(root)? {
        if let Err(error) = DirectoryLock::acquire(&directory) {
            return Ok(Err(Failed::new(Exit::CannotStart, in_use(&error))));
        }
    }
    Ok(Ok(()))
}

/// Returns the directory of the cluster's certificate.
pub(super) fn tls_directory(root: &Path) -> PathBuf {
    root.join("tls")
}

/// Deletes the nodes' directories, the certificate, and then the marker: after an interrupted
/// deletion, the directory is still known as one of `synod dev`.
fn clear(root: &Path) -> io::Result<()> {
    for directory in node_directories(root)? {
        fs::remove_dir_all(directory)?;
    }
    if tls_directory(root).exists() {
        fs::remove_dir_all(tls_directory(root))?;
    }
    match fs::remove_file(root.join(MARKER_FILE)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use synod_consensus::Protocol;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        flags: DevFlags,
    }

    fn open(root: &Path, arguments: &[&str]) -> Result<Directory, Failed> {
        let root = root.to_str().unwrap();
        let line = [&["synod", "--data-dir", root], arguments].concat();
        Directory::open(&Line::try_parse_from(line).unwrap().flags)
    }

    fn error(root: &Path, arguments: &[&str]) -> String {
        open(root, arguments).unwrap_err().text
    }

    #[test]
    fn a_cluster_goes_on_as_it_was_made() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("data");
        let first = open(&root, &["--nodes", "5", "--consensus", "paxos"]).unwrap();
        assert!(!first.resumed);
        drop(first);
        let again = open(&root, &[]).unwrap();
        assert_eq!(again.settings, ClusterSettings::new(Some(5), Some(Protocol::Paxos)));
        assert!(again.resumed && again.new_nodes().next().is_none());
    }

    #[test]
    fn another_protocol_is_refused_with_the_flag_that_helps() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path();
        drop(open(root, &[]).unwrap());
        let text = error(root, &["--consensus", "paxos"]);
        assert!(text.contains("--consensus") && text.contains("--fresh"), "{text}");
        assert!(text.contains(root.to_str().unwrap()), "{text}");
    }

    #[test]
    fn more_nodes_are_added_and_fewer_refused_with_the_command_that_removes_one() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path();
        drop(open(root, &[]).unwrap());
        let more = open(root, &["--nodes", "5"]).unwrap();
        assert_eq!(more.new_nodes().collect::<Vec<_>>(), [4, 5]);
        assert_eq!(more.settings.node_count(), 3, "they are no members yet");
        drop(more);
        let text = error(root, &["--nodes", "1", "--base-port", "4000"]);
        assert!(text.contains("`synod member remove n3 --endpoints 127.0.0.1:4000`"), "{text}");
    }

    #[test]
    fn fresh_deletes_what_dev_made_and_nothing_else() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path();
        drop(open(root, &[]).unwrap());
        fs::create_dir_all(root.join("n1/log")).unwrap();
        fs::write(root.join("notes.txt"), "mine").unwrap();
        let fresh = open(root, &["--fresh", "--nodes", "1"]).unwrap();
        assert_eq!(fresh.settings.node_count(), 1);
        assert!(!fresh.resumed && !root.join("n1").exists());
        assert_eq!(fs::read_to_string(root.join("notes.txt")).unwrap(), "mine");
    }

    #[test]
    fn somebody_elses_directory_is_left_alone() {
        let temporary = tempfile::tempdir().unwrap();
        fs::write(temporary.path().join("thesis.tex"), "text").unwrap();
        for arguments in [&[][..], &["--fresh"]] {
            assert!(error(temporary.path(), arguments).contains("--data-dir"));
        }
        assert!(temporary.path().join("thesis.tex").exists());
    }

    #[test]
    fn a_directory_in_use_is_named_with_its_process() {
        let temporary = tempfile::tempdir().unwrap();
        let _held = open(temporary.path(), &[]).unwrap();
        let text = error(temporary.path(), &[]);
        let process = format!("process {}", std::process::id());
        assert!(text.contains(&process) && text.contains("--data-dir"), "{text}");
    }

    #[test]
    fn fresh_waits_for_no_node_that_still_runs() {
        let temporary = tempfile::tempdir().unwrap();
        drop(open(temporary.path(), &[]).unwrap());
        let node = temporary.path().join("n2");
        fs::create_dir(&node).unwrap();
        let _running = DirectoryLock::acquire(&node).unwrap();
        assert!(error(temporary.path(), &["--fresh"]).contains("n2"));
        assert!(node.exists());
    }

    #[test]
    fn another_version_is_named_with_fresh() {
        let temporary = tempfile::tempdir().unwrap();
        fs::write(temporary.path().join(MARKER_FILE), "synod dev, format 2\n").unwrap();
        let text = error(temporary.path(), &[]);
        assert!(text.contains("another version") && text.contains("--fresh"), "{text}");
    }
}
