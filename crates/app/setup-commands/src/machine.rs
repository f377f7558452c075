//! Turns the flags into a node's configuration, and checks it. Writes nothing.

use crate::directories::{Directories, PUBLIC_DIRECTORY};
use crate::own_certificates::CLIENT_AUTHORITIES_FLAG;
use crate::{OwnCertificates, address, progress};
use clap::Args;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use synod_cli::ports::without_scheme;
use synod_cli::problem::Problem;
use synod_cli::profile::DIRECTORY_VARIABLE;
use synod_cli::settings_file;
use synod_cli::url::{HostPort, Scheme};
use synod_server::{HAS_COMPUTE, Plan, check_ports, config_file};
use synod_setup::Subtree;

const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;

/// The ports at which the clients of each protocol look by default. That for SQL leaves 5432 to a PostgreSQL.
const PORTS: [(&str, u16); 8] = [
    ("client", CLIENT_PORT),
    ("peer", PEER_PORT),
    ("zookeeper", 2181),
    ("s3", 9000),
    ("webhdfs", 9870),
    ("kafka", 9092),
    ("dynamodb", 8800),
    ("postgres", 5433),
];

/// This port has neither TLS nor a login, so only this machine may reach it.
const METRICS_URL: &str = "http://127.0.0.1:2381";

/// The settings on which the commands rely.
const FIXED: [&str; 7] = [
    "name",
    "data-dir",
    "builtin-ca",
    "publish-dir",
    "initial-cluster",
    "join",
    "root-password-file",
];

const HEADING: &str =
    "# The keys are the flags of `synod start`. Restart the node after a change.\n";

/// The flags of every command that sets a machine up, except the node's name and data directory.
#[derive(Args, Clone, Debug, Default)]
pub struct MachineFlags {
    /// IP address or host name at which clients and other nodes reach this machine [default: its
    /// address on the default route; for `join`, on the route to the cluster]
    #[arg(long, value_name = "HOST", value_parser = parse_host)]
    pub address: Option<String>,

    /// Directory for the node's configuration and the client profile [default: /etc/synod for the
    /// superuser, else ~/.synod]
    #[arg(long, env = DIRECTORY_VARIABLE, value_name = "DIRECTORY")]
    pub config_dir: Option<PathBuf>,

    /// An empty directory for the chunks of files, on a disk of its own; can be repeated [default:
    /// they go to the data directory]
    #[arg(long, value_name = "DIRECTORY", value_parser = parse_disk)]
    pub disk: Vec<String>,

    /// A flag of `synod start` for this node's configuration, such as zone=rack-1; can be repeated.
    /// An empty value closes a protocol's port, as in listen-kafka-urls=
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    pub set: Vec<String>,

    /// Only write the files; you run `synod start --config`
    #[arg(long)]
    pub no_start: bool,

    /// The operator's certificates, instead of those of the built-in CAs.
    #[arg(skip)]
    pub certificates: Option<OwnCertificates>,
}

/// The flags that `init` and `join` share.
#[derive(Args, Clone, Debug)]
pub(crate) struct NodeFlags {
    /// Name of the node, unique in its cluster [default: the machine's host name]
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,

    /// Data directory [default: /var/lib/synod with /etc/synod, else data/ in --config-dir]
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) machine: MachineFlags,
}

impl NodeFlags {
    pub(crate) fn directories(&self) -> Result<Directories, Problem> {
        Directories::of(self.machine.config_dir.clone(), self.data_dir.clone())
    }
}

impl MachineFlags {
    /// The first step of a [restore](crate::restore): fills in the defaults of `synod init`. The caller checks the data directory and the disks.
    ///
    /// # Errors
    /// The machine has a configuration, its address is not clear, or a port is taken.
    pub fn resolve(
        &self,
        name: Option<String>,
        data_dir: Option<PathBuf>,
    ) -> Result<Machine, Problem> {
        let directories = Directories::of(self.config_dir.clone(), data_dir)?;
        progress::check_unconfigured(&directories, None)?;
        Machine::new(self, name, directories, &[])
    }
}

/// A machine with the checked configuration of its node.
#[derive(Clone, Debug)]
pub struct Machine {
    pub(crate) flags: MachineFlags,
    pub(crate) directories: Directories,
    /// The text of the configuration file.
    pub(crate) config: String,
    pub(crate) plan: Plan,
}

impl Machine {
    /// `shared` are the cluster's settings, as `KEY=VALUE`. They replace the defaults, and `--set` replaces them.
    pub(crate) fn new(
        flags: &MachineFlags,
        name: Option<String>,
        directories: Directories,
        shared: &[String],
    ) -> Result<Self, Problem> {
        let host = flags.address.clone().map_or_else(address::own, Ok)?;
        let mut defaults = defaults(&name.unwrap_or_else(host_name), &directories.data, &host);
        defaults.extend(match &flags.certificates {
            Some(certificates) => certificates.settings(),
            None => vec!["builtin-ca=true".to_owned(), format!("publish-dir={PUBLIC_DIRECTORY}")],
        });
        let disks =
            (!flags.disk.is_empty()).then(|| format!("files-disks={}", flags.disk.join(",")));
        let all = defaults.iter().chain(shared).chain(&flags.set).chain(&disks);
        let mut settings: BTreeMap<_, _> = all.filter_map(|it| it.split_once('=')).collect();
        settings.retain(|key, value| (*key, *value) != (CLIENT_AUTHORITIES_FLAG, ""));
        let lines = settings.into_iter().map(|(key, value)| settings_file::line(key, value));
        let config = format!("{HEADING}{}", lines.collect::<String>());
        let flags = MachineFlags { address: Some(host), ..flags.clone() };
        let machine = Self::of_config(flags, directories, config)?;
        check_ports(&machine.plan).map_err(|text| {
            Problem::Refused(format!(
                "{text}. Here, write that as --set FLAG=URL, or correct --address"
            ))
        })?;
        if machine.flags.certificates.is_some() {
            machine.plan.check_certificates().map_err(Problem::Usage)?;
        }
        Ok(machine)
    }

    /// The machine as an interrupted command has configured it.
    pub(crate) fn load(flags: &MachineFlags, directories: Directories) -> Result<Self, Problem> {
        let file = directories.config_file();
        eprintln!(
            "continuing with the settings in {}. To change one, edit that file, and restart the node",
            file.display()
        );
        Self::of_config(
            flags.clone(),
            directories,
            settings_file::read(&file).map_err(Problem::Usage)?,
        )
    }

    fn of_config(
        flags: MachineFlags,
        directories: Directories,
        config: String,
    ) -> Result<Self, Problem> {
        let plan =
            config_file::plan(&directories.config_file(), &config).map_err(Problem::Usage)?;
        Ok(Self { flags, directories, config, plan })
    }

    /// Refuses disks that the node would not take. A node that `joins` may bring those of a former member.
    pub(crate) fn check_disks(&self, joins: bool) -> Result<(), Problem> {
        self.plan.check_new_disks(&self.directories.data, joins).map_err(Problem::Refused)
    }

    /// The same machine with the settings of its cluster.
    pub(crate) fn with_shared(&self, shared: &[String]) -> Result<Self, Problem> {
        Self::new(&self.flags, Some(self.name().to_owned()), self.directories.clone(), shared)
            .map_err(|problem| crate::incomplete(problem.reason()))
    }

    /// The name of the node.
    pub fn name(&self) -> &str {
        self.plan.name()
    }

    /// The node's data directory.
    pub fn data_directory(&self) -> &Path {
        &self.directories.data
    }

    /// Where other nodes reach the node.
    pub fn peer_url(&self) -> String {
        self.plan.peer_url()
    }

    /// The node's disks for files.
    pub fn disks(&self) -> &[PathBuf] {
        self.plan.disks()
    }

    /// Where clients reach the node, as `HOST:PORT`.
    pub fn client_address(&self) -> String {
        without_scheme(&self.plan.client_url()).to_owned()
    }

    pub(crate) fn client_host(&self) -> String {
        synod_tls::host_of(&self.plan.client_url()).to_owned()
    }
}

fn defaults(name: &str, data_directory: &Path, host: &str) -> Vec<String> {
    let url = |host: &str, port| HostPort { scheme: Scheme::Https, host: host.to_owned(), port };
    let mut settings = vec![
        format!("name={name}"),
        format!("data-dir={}", data_directory.display()),
        format!("listen-metrics-urls={METRICS_URL}"),
    ];
    // Debian resolves a machine's own name to a loopback address.
    let is_name = host.parse::<IpAddr>().is_err() && host != "localhost";
    if is_name {
        settings.push(format!("advertise-client-urls={}", url(host, CLIENT_PORT)));
        settings.push(format!("initial-advertise-peer-urls={}", url(host, PEER_PORT)));
    }
    let bound = if is_name { "0.0.0.0" } else { host };
    let served = PORTS.into_iter().filter(|(protocol, _)| HAS_COMPUTE || *protocol != "postgres");
    settings.extend(
        served.map(|(protocol, port)| format!("listen-{protocol}-urls={}", url(bound, port))),
    );
    settings
}

fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

fn parse_host(text: &str) -> Result<String, &'static str> {
    match (text.trim_matches(['[', ']']).parse::<IpAddr>(), text.parse()) {
        (Ok(address), _) if !address.is_unspecified() => Ok(address.to_string()),
        (_, Ok(Subtree::Domain(name))) => Ok(name),
        _ => Err("write one address or host name of this machine, without scheme and port"),
    }
}

fn parse_disk(text: &str) -> Result<String, String> {
    let path = std::path::absolute(text).map_err(|error| error.to_string())?;
    match path.to_str() {
        Some(path) if !path.contains(',') => Ok(path.to_owned()),
        _ => Err("write one directory without a comma, and repeat --disk for the next".into()),
    }
}

/// Checks `KEY=VALUE`. A key alone turns a switch on.
pub(crate) fn parse_setting(text: &str) -> Result<String, String> {
    let text = text.trim_start_matches('-');
    let (key, value) = text.split_once('=').unwrap_or((text, "true"));
    if FIXED.contains(&key) {
        return Err(format!("this command decides on `{key}` itself; see its flags"));
    }
    if (key, value) != (CLIENT_AUTHORITIES_FLAG, "") {
        config_file::check_setting(key, value)?;
    }
    Ok(format!("{key}={value}"))
}
