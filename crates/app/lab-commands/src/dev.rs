//! `synod dev`: a development cluster of real processes on this machine.
//!
//! # Invariants
//! `synod dev` restarts no node and deletes only files that it created. Its nodes end when it ends,
//! for whatever reason.

mod cluster;
mod directory;
mod kafka;
pub(crate) mod nodes;
pub(crate) mod s3;
mod settings;
mod text;
mod tls;

use clap::Args;
use std::path::PathBuf;
use std::process::ExitCode;
use synod_cli::credentials::UserFlags;
use synod_cli::exit::{Exit, fail};
use synod_consensus::Protocol;

/// Notes for the help of `synod dev`.
pub const HELP: &str = "\
Node 1 uses port 2379 for clients and 2380 for other nodes, node 2 uses 2381 and 2382, and so on;
--base-port changes the first of them. The ports for S3 (9000, 9002, ...), Kafka (9092, 9094, ...),
DynamoDB (8800, 8802, ...) and WebHDFS (9870, 9872, ...) move with it; a free port replaces one that
is taken. Ctrl-C stops all nodes.
The data stays in the data directory: the same command continues the cluster, and raises its
version. --fresh starts a new one.

--nodes with a larger number than before adds nodes to the cluster, which keeps its data. While the
cluster runs, `synod member remove n3` removes a node.";

/// Client port of the first node, unless `--base-port` says otherwise: that of etcd.
const DEFAULT_PORT: u16 = 2379;

/// The flags of `synod dev`.
#[derive(Args, Clone, Debug)]
pub struct DevFlags {
    /// Number of nodes, 1 to 7 [default: 3, or that of the existing cluster]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=7))]
    nodes: Option<u16>,

    /// Data directory of all nodes
    #[arg(long, default_value = "./synod-data", value_name = "DIRECTORY")]
    data_dir: PathBuf,

    /// Delete the keys and files of an earlier `synod dev` and start a new cluster
    #[arg(long)]
    fresh: bool,

    /// Consensus protocol, raft or paxos [default: raft, or that of the existing cluster]
    #[arg(long, value_name = "PROTOCOL")]
    consensus: Option<Protocol>,

    /// Client port of the first node
    #[arg(long, default_value_t = DEFAULT_PORT, value_name = "PORT")]
    base_port: u16,

    /// Encrypt all ports of every node with a self-signed certificate
    #[arg(long)]
    auto_tls: bool,

    /// File of `synod apply`, with buckets, topics, feeds, tables and users. The cluster is ready once it is applied
    #[arg(long, value_name = "FILE")]
    apply: Option<PathBuf>,

    /// Origins of web pages that may send requests to the client ports and DynamoDB's; * allows all
    #[arg(long, value_delimiter = ',', value_name = "ORIGINS")]
    cors: Vec<String>,

    #[command(flatten)]
    kafka: kafka::KafkaListeners,

    /// Lowest level of the nodes' log lines to show: debug, info, warn or error
    #[arg(long, default_value = "warn", value_name = "LEVEL")]
    log_level: String,
}

impl DevFlags {
    /// The arguments that are the same for every node.
    fn node_arguments(&self) -> Vec<String> {
        // Configurations that are written for production then apply here too.
        let mut arguments = vec!["--dynamodb-emulate-protection".to_owned()];
        arguments.extend(self.apply.iter().map(|file| format!("--apply={}", file.display())));
        arguments.extend(self.cors.iter().map(|origin| format!("--cors={origin}")));
        arguments
    }
}

/// The error that ended a development cluster, with its exit code.
#[derive(Debug)]
pub(crate) struct Failed {
    pub(crate) exit: Exit,
    pub(crate) text: String,
}

impl Failed {
    pub(crate) fn new(exit: Exit, text: impl Into<String>) -> Self {
        Self { exit, text: text.into() }
    }
}

/// Runs a cluster until it is asked to stop.
/// `user` adds members, if the cluster has users.
pub fn run(flags: DevFlags, user: UserFlags) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let outcome = match runtime {
        Ok(runtime) => runtime.block_on(cluster::run(flags, user)),
        Err(error) => Err(Failed::new(Exit::Other, format!("cannot start: {error}"))),
    };
    match outcome {
        Ok(()) => Exit::Requested.into(),
        Err(Failed { exit, text }) => fail(exit, &text),
    }
}
