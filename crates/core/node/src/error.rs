//! The errors that keep a node from starting.

use crate::bootstrap::BootstrapError;
use crate::identity::IdentityError;
use std::fmt;
use std::io;
use std::path::PathBuf;
use synod_catalog::Service;
use synod_consensus::{GroupId, LogIndex};
use synod_group_host::HostError;
use synod_group_host::paths::CHUNKS_DIRECTORY;
use synod_mvcc::Fatal;
use synod_storage::{EngineError, LockError, LogError, OpenError};

/// Why a node did not start. No acknowledged write is lost by it.
#[derive(Debug)]
pub struct StartError {
    /// The node's data directory.
    pub data_directory: PathBuf,
    /// The cause.
    pub cause: StartErrorCause,
}

/// The cause of a [`StartError`].
#[derive(Debug)]
pub enum StartErrorCause {
    /// The data directory cannot be created or read.
    Directory(io::Error),
    /// Another process uses the data directory.
    Lock(LockError),
    /// The data directory belongs to another node, or its identity is damaged.
    Identity(IdentityError),
    /// This node cannot become part of the cluster.
    Bootstrap(BootstrapError),
    /// A running cluster has no place for this node; the text says what to do.
    CannotJoin(String),
    /// The data directory has no member of a cluster that could be continued.
    NothingToContinue,
    /// The cluster cannot be given up: these members answer, and form a majority with this one.
    MajorityAnswers(Vec<String>),
    /// This member does not store such a key space.
    KeySpaceElsewhere(String),
    /// These other members have the key space, too, and were not removed from the cluster.
    KeySpaceShared(Vec<String>),
    /// These other survivors have newer writes than this member, and the operator has not named them all.
    WritesWouldBeLost(Vec<String>),
    /// Continuing the cluster from this member would lose these key spaces, and the operator has not named them all.
    KeySpacesWouldBeLost(Vec<AbsentKeySpace>),
    /// Continuing the cluster from this member would lose data of this service, and the operator has not accepted that.
    ServiceWouldBeLost(&'static Service),
    /// This member has the last replica of no data group.
    NoMessagesToContinue,
    /// The data directory has chunks of files but no member, and the node would be among the founders of a new cluster.
    ChunksWouldBeFreed,
    /// The member has stopped because it differs from the majority; the text says what to do.
    Quarantined(String),
    /// The members in group 0 cannot be read.
    Unreadable(String),
    /// The log cannot be opened.
    Log(OpenError),
    /// The log cannot be written.
    LogWrite(LogError),
    /// The log lacks a group that the directory had: it was lost.
    LogLost(GroupId),
    /// The log lacks entries that the engine has applied: it has lost its end.
    LogShort {
        /// The group.
        group: GroupId,
        /// The last entry that the engine's state contains.
        engine: LogIndex,
        /// The last entry of the log.
        log: LogIndex,
    },
    /// The engine cannot be opened.
    Engine(EngineError),
    /// A file of the engine is damaged or missing.
    EngineDamaged(EngineError),
    /// The engine lacks entries that the log has already compacted.
    EngineLost {
        /// The group.
        group: GroupId,
        /// The last entry that the engine's state contains.
        engine: LogIndex,
        /// The entry after which the log begins.
        log: LogIndex,
    },
    /// A group's state cannot be continued.
    State(Fatal),
    /// The node was stopped before it had started.
    Stopped,
    /// A listening socket cannot be used.
    Listener(io::Error),
    /// The recordings cannot be created.
    Recording(io::Error),
    /// The operating system provided no randomness or no thread.
    System(io::Error),
}

impl From<HostError> for StartErrorCause {
    fn from(error: HostError) -> Self {
        match error {
            HostError::Engine(error) => Self::Engine(error),
            HostError::EngineLost { group, engine, log } => Self::EngineLost { group, engine, log },
            HostError::LogShort { group, engine, log } => Self::LogShort { group, engine, log },
            HostError::State(fatal) => Self::State(fatal),
            HostError::Stopped => Self::Stopped,
            HostError::Recording(error) => Self::Recording(error),
            HostError::System(error) => Self::System(error),
        }
    }
}

impl StartError {
    /// Whether the disk or the operating system is the cause, rather than the data on it.
    #[must_use]
    pub fn is_io(&self) -> bool {
        use StartErrorCause as Cause;
        match &self.cause {
            Cause::Directory(_) | Cause::LogWrite(_) | Cause::Engine(_) => true,
            Cause::Listener(_) | Cause::Recording(_) | Cause::System(_) => true,
            Cause::Lock(error) => matches!(error, LockError::Io { .. }),
            Cause::Identity(error) => matches!(error, IdentityError::Io { .. }),
            Cause::Log(error) => matches!(error, OpenError::Io { .. }),
            Cause::Bootstrap(_) | Cause::CannotJoin(_) | Cause::LogLost(_) => false,
            Cause::EngineDamaged(_) | Cause::EngineLost { .. } | Cause::Unreadable(_) => false,
            Cause::NothingToContinue | Cause::MajorityAnswers(_) => false,
            Cause::KeySpaceElsewhere(_) | Cause::KeySpaceShared(_) => false,
            Cause::WritesWouldBeLost(_) => false,
            Cause::ServiceWouldBeLost(_) | Cause::ChunksWouldBeFreed => false,
            Cause::NoMessagesToContinue | Cause::LogShort { .. } | Cause::Quarantined(_) => false,
            Cause::KeySpacesWouldBeLost(_) | Cause::State(_) | Cause::Stopped => false,
        }
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use StartErrorCause as Cause;
        let directory = self.data_directory.display();
        match &self.cause {
            Cause::Directory(error) => write!(
                f,
                "cannot use the data directory {directory}: {error}; choose another with --data-dir"
            ),
            Cause::Lock(LockError::InUse { holder, .. }) => {
                write!(f, "the data directory {directory} is in use by ")?;
                match holder {
                    Some(pid) => write!(f, "process {pid}")?,
                    None => write!(f, "another process")?,
                }
                write!(f, ": stop it, or choose another directory with --data-dir")
            }
            Cause::Lock(error) => write!(f, "{error}; choose another directory with --data-dir"),
            Cause::Identity(error) => write!(f, "the data directory {directory}: {error}"),
            Cause::Bootstrap(error) => write!(f, "{error} (data directory {directory})"),
            Cause::Quarantined(text) => f.write_str(text),
            Cause::CannotJoin(text) => {
                write!(f, "this node cannot join the cluster: {text} (data directory {directory})")
            }
            Cause::NothingToContinue => write!(
                f,
                "the data directory {directory} has no member of a cluster: there is nothing to \
                 continue or save"
            ),
            Cause::MajorityAnswers(names) if names.is_empty() => write!(
                f,
                "the cluster is not lost: this member is its only voter. Start it without giving the cluster up"
            ),
            Cause::MajorityAnswers(names) => write!(
                f,
                "the cluster is not lost: {} answer, and form a majority with this member. Start it \
                 without giving the cluster up. If they have lost their data, stop them first",
                names.join(", ")
            ),
            Cause::KeySpaceElsewhere(name) => write!(
                f,
                "the data directory {directory} has no key space {name:?}: try the other members"
            ),
            Cause::KeySpaceShared(names) => write!(
                f,
                "{} may still have the key space: start them. If they are lost for good, remove them with `synod \
                 member remove` while this member runs, and try again",
                names.join(", ")
            ),
            Cause::WritesWouldBeLost(names) => write!(
                f,
                "continuing from {directory} would lose writes that other survivors have: {}. Nothing was \
                 changed. `synod recover --data-dir {directory}` says from which one to continue. If that is \
                 this one, or the others are lost by now, add `--confirm --drop-writes-of {}` to that command",
                names.join(", "),
                names.join(",")
            ),
            Cause::KeySpacesWouldBeLost(absent) => {
                let places: Vec<String> = absent.iter().map(ToString::to_string).collect();
                let names: Vec<&str> = absent.iter().map(|it| it.name.as_str()).collect();
                write!(
                    f,
                    "continuing from {directory} would lose key spaces of which it has no replica: {}. \
                     Nothing was changed. Continue from a member that has them, or save each from a stopped \
                     member with `synod backup create BACKUPS --data-dir DIRECTORY --keyspace NAME`, and run \
                     `synod recover --data-dir {directory} --confirm --drop-keyspaces {}`",
                    places.join("; "),
                    names.join(",")
                )
            }
            Cause::ServiceWouldBeLost(service) => write!(
                f,
                "continuing from {directory} would lose {}. Nothing was changed. Continue from another \
                 member, {}or accept the loss with `synod recover --data-dir {directory} --confirm --{}`",
                service.loss.description,
                service
                    .data_groups()
                    .map_or("", |_| "or back up all survivors (see `synod recover --help`), "),
                service.loss.flag
            ),
            Cause::NoMessagesToContinue => write!(
                f,
                "{directory} has the last replica of no data group. Remove the lost members with `synod member \
                 remove` while this member runs, and try again, or try the other members"
            ),
            Cause::ChunksWouldBeFreed => write!(
                f,
                "{directory}/{CHUNKS_DIRECTORY} has chunks of files, which a new cluster would delete. To \
                 bring them to their cluster, run `synod member add` there, and start this node with \
                 --initial-cluster-state existing or --join. To begin a new cluster, move them away"
            ),
            Cause::Unreadable(text) => write!(f, "the data directory {directory}: {text}"),
            Cause::Log(error) => write!(f, "the log in {directory}: {error}"),
            Cause::LogWrite(error) => write!(f, "the log in {directory}: {error}"),
            Cause::LogLost(group) => write!(
                f,
                "the data directory {directory} has lost the log of group {group}, and with it \
                 what this store promised to others, so it must not continue under its name, not \
                 even from an older copy. Leave it stopped: a majority goes on without it"
            ),
            Cause::LogShort { group, engine, log } => write!(
                f,
                "the data directory {directory} has lost the end of its log: that of group {group} \
                 ends at entry {log}, but the engine has applied entry {engine}. The store may have \
                 forgotten what it promised to others, so replace this member"
            ),
            Cause::Engine(error) | Cause::EngineDamaged(error) => {
                write!(f, "the data directory {directory}: {error}")
            }
            Cause::EngineLost { group, engine, log } => write!(
                f,
                "the data directory {directory} has lost part of its state: group {group}'s log \
                 begins after entry {log}, but the engine's state ends at entry {engine}. \
                 Leave this node stopped, and keep the directory: a majority goes on without it"
            ),
            Cause::State(fatal) => write!(f, "the data directory {directory}: {fatal}"),
            Cause::Stopped => write!(f, "stopped before the node had started"),
            Cause::Listener(error) => write!(f, "cannot listen for peers: {error}"),
            Cause::Recording(error) => {
                write!(
                    f,
                    "cannot create a recording: {error}; choose another directory with --journal"
                )
            }
            Cause::System(error) => write!(f, "cannot get randomness or a thread: {error}"),
        }
    }
}

impl std::error::Error for StartError {}

/// The name of a service that has a group, and no declaration. A backup or a recovery would leave it out.
pub(crate) struct UnknownService(pub(crate) String);

impl fmt::Display for UnknownService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the cluster has the service {}, which this release does not know: use a newer one",
            self.0
        )
    }
}

/// A key space of which a member has no replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AbsentKeySpace {
    /// Its name.
    pub name: String,
    /// The names of the other members that have one, as far as this one knows.
    pub hosts: Vec<String>,
    /// Whether it was moving to these members, so that others may have it instead.
    pub was_moving: bool,
}

impl fmt::Display for AbsentKeySpace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key space {} is stored on {}", self.name, self.hosts.join(", "))?;
        f.write_str(if self.was_moving { " (or on others: it was still moving there)" } else { "" })
    }
}
