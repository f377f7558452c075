//! Starts the node of a machine, by systemd or in the background, and waits until it serves.

use crate::directories::Account;
use crate::{Machine, Summary, incomplete};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::credentials::UserFlags;
use synod_cli::problem::Problem;
use synod_cli::profile::{self, DIRECTORY_VARIABLE};
use synod_cli::tls::TlsFlags;
use synod_client_commands::ca;
use synod_server::check_ports;
use synod_text::quote;
use tokio::net::TcpStream;
use tokio::time::timeout;

const UNIT: &str = "synod.service";

/// Exists if systemd runs the machine (`sd_booted(3)`).
const SYSTEMD_DIRECTORY: &str = "/run/systemd/system";

/// In the configuration directory: the output of a node in the background.
const LOG_FILE: &str = "synod.log";

/// A node needs only group 0 to respond, which is small. After this time, something keeps it from its peers.
const START_TIMEOUT: Duration = Duration::from_secs(60);

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How a node runs.
enum Process {
    Service,
    Background(Child),
    /// An interrupted command has started it.
    Earlier,
}

/// Starts the node unless `--no-start` is set. Returns what the operator has to know of the machine.
pub(crate) async fn launch(machine: &Machine, global: &Global) -> Result<Summary, Problem> {
    let config_file = machine.directories.config_file().display().to_string();
    let command = format!("synod start --config {}", quote(&config_file));
    let mut summary = Summary::default();
    summary.add("node", machine.name());
    summary.add("configuration", &config_file);
    summary.add("CA file", machine.directories.ca_file().display());
    summary.add("console", format!("{}/", machine.plan.client_url()));
    if profile::find().and_then(|it| std::path::absolute(it).ok())
        != Some(machine.directories.profile())
    {
        let directory = quote(&machine.directories.config.display().to_string());
        summary.advise(format!("Client commands need `export {DIRECTORY_VARIABLE}={directory}`."));
    }
    if machine.flags.no_start {
        let command =
            if has_service(machine) { format!("systemctl enable --now {UNIT}") } else { command };
        summary.advise(format!("Start the node with `{command}`."));
        return Ok(summary);
    }
    let mut process =
        start(machine).map_err(|error| incomplete(format!("cannot start the node: {error}")))?;
    await_serving(machine, &mut process, global).await?;
    if let Process::Background(child) = &process {
        summary.add("process", child.id());
    }
    summary.add("log", process.log(machine));
    if !matches!(process, Process::Service) {
        summary.advise(format!(
            "Nothing restarts this node: the package's service needs systemd, sudo and the default\n\
             directories. Let a supervisor run `{command}`."
        ));
    }
    Ok(summary)
}

/// The flags for one member, without a login. Those of the environment may be meant for another cluster.
pub(crate) fn anonymous(global: &Global, address: &str, tls: TlsFlags) -> Global {
    Global {
        endpoints: vec![address.to_owned()],
        tls,
        user: UserFlags::default(),
        ..global.clone()
    }
}

fn has_service(machine: &Machine) -> bool {
    machine.directories.service_account().is_some()
        && Path::new(SYSTEMD_DIRECTORY).is_dir()
        && systemctl(&["cat"]).is_ok()
}

fn start(machine: &Machine) -> io::Result<Process> {
    if has_service(machine) {
        // An earlier failure would count as one of this start.
        _ = systemctl(&["reset-failed"]);
        return systemctl(&["enable", "--now", "--no-block"]).map(|()| Process::Service);
    }
    if check_ports(&machine.plan).is_err() {
        return Ok(Process::Earlier);
    }
    let log = File::options()
        .create(true)
        .append(true)
        .mode(synod_setup::PRIVATE)
        .open(log_file(machine))?;
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["start", "--config"]).arg(machine.directories.config_file());
    // In a process group of its own, it gets none of the terminal's signals.
    command.current_dir("/").process_group(0);
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    if let Some(Account { user, group }) = machine.directories.service_account() {
        command.uid(user).gid(group);
    }
    command.spawn().map(Process::Background)
}

async fn await_serving(
    machine: &Machine,
    process: &mut Process,
    global: &Global,
) -> Result<(), Problem> {
    let deadline = Instant::now() + START_TIMEOUT;
    while let Err(problem) = try_node(machine, global).await {
        let what = match process.failure(machine) {
            Some(why) => format!("the node has stopped ({why})"),
            None if Instant::now() < deadline => {
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            None => format!(
                "the node does not serve yet ({}); the members must reach each other's peer ports, and trust each other's certificates",
                problem.reason()
            ),
        };
        return Err(incomplete(format!(
            "{what}. See {}, and correct {}. Then repeat `synod init` or `synod join`; after a restore, only start the node",
            process.log(machine),
            machine.directories.config_file().display()
        )));
    }
    Ok(())
}

async fn try_node(machine: &Machine, global: &Global) -> Result<(), Problem> {
    let tls = TlsFlags::trusting(Some(machine.directories.ca_file()));
    if machine.flags.certificates.is_none() {
        let node = Cluster::new(&anonymous(global, &machine.plan.client_url(), tls))?;
        return ca::trusted(&node).await.map(drop);
    }
    // A request may need a client certificate. The node answers a handshake only once it serves.
    let (tls, address) = (tls.load()?.expect("a CA is named"), machine.client_address());
    let handshake = async {
        let socket = TcpStream::connect(&address).await.map_err(incomplete)?;
        tls.connect(&address, socket).await.map(drop).map_err(incomplete)
    };
    timeout(HANDSHAKE_TIMEOUT, handshake).await.map_err(|_| incomplete("it does not respond"))?
}

impl Process {
    /// Why the node has ended; `None` while it may run.
    fn failure(&mut self, machine: &Machine) -> Option<String> {
        match self {
            Self::Service => systemctl(&["is-failed"]).ok().map(|()| format!("{UNIT} has failed")),
            Self::Background(child) => {
                let status = child.try_wait().ok()??;
                let log = fs::read_to_string(log_file(machine)).unwrap_or_default();
                Some(format!("{status}; {}", log.lines().next_back().unwrap_or_default()))
            }
            Self::Earlier => None,
        }
    }

    fn log(&self, machine: &Machine) -> String {
        match self {
            Self::Service => format!("journalctl -u {UNIT}"),
            Self::Background(_) | Self::Earlier => log_file(machine).display().to_string(),
        }
    }
}

fn log_file(machine: &Machine) -> PathBuf {
    machine.directories.config.join(LOG_FILE)
}

fn systemctl(words: &[&str]) -> io::Result<()> {
    let ended = Command::new("systemctl").args(words).arg(UNIT).output()?;
    let failed = || io::Error::other(String::from_utf8_lossy(&ended.stderr).trim());
    ended.status.success().then_some(()).ok_or_else(failed)
}
