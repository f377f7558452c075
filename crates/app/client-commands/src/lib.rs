//! The client commands: `synod put`, `get`, `del`, `txn`, `watch`, `lease`, `lock`, `elect`,
//! `status`, `doctor`, `member`, `cluster`, `keyspace`, `files`, `saga`, `topic`, `consumer-group`, `spark`, `broadcast`, `service`, `proxy`, `user`, `role`, `auth`, `backup`, `import` and, in builds with the feature `compute`, `sql`,
//! `mapreduce` and `job`.
//!
//! They use etcd's API, of Synod or etcd, through [`synod_client`]; the last three use
//! Synod's compute API, and `produce` and `consume` use Kafka's protocol.
//! A write without an id is sent at most once, and the exit code tells its outcome
//! ([`problem::Problem`]). Commands return a [`Report`], which [`output`] prints.

mod auth;
mod backup;
mod broadcast;
pub(crate) mod brokers;
mod cluster;
mod connection;
mod consume;
mod consumer_group;
pub(crate) mod credentials;
mod del;
mod doctor;
mod elect;
mod etcd_data;
mod files;
mod get;
mod hadoop_token;
mod import;
mod job;
mod key_space_users;
pub(crate) mod keyspace;
mod lease;
mod lock;
mod lock_session;
pub(crate) mod mapreduce;
pub(crate) mod member;
mod message_json;
pub(crate) mod output;
mod problem;
mod produce;
mod proxy;
mod proxy_reports;
mod put;
mod range;
mod role;
mod saga;
mod service;
mod spark;
mod sql;
mod status;
mod text;
pub(crate) mod tls;
mod topic;
mod txn;
mod user;
mod watch;

#[cfg(test)]
mod tests;

use clap::{Args, Subcommand};
use connection::Cluster;
pub(crate) use lock_session::{EndOrphan, Signals, code_of, report_unstarted, signal_exit_code};
use output::{Format, Report};
use problem::Problem;
use std::process::ExitCode;
use std::time::Duration;
use synod_tls::ClientTls;

/// Flags of all client commands.
#[derive(Args, Clone, Debug)]
pub(crate) struct Global {
    /// Addresses of the members, separated by commas. The next one is tried if a connection fails,
    /// and for reads also if a member is unavailable. A write is never sent twice, except by
    /// `txn --id`.
    #[arg(
        long,
        global = true,
        env = "SYNOD_ENDPOINTS",
        default_value = "127.0.0.1:2379",
        value_delimiter = ',',
        value_name = "HOST:PORT"
    )]
    pub(crate) endpoints: Vec<String>,

    /// Output format; `csv` is for `sql` only.
    #[arg(short, long, global = true, value_enum, default_value_t = Format::Plain)]
    pub(crate) output: Format,

    /// Time limit in seconds, including connecting. A write that times out may or may not have been
    /// done: exit code 4.
    #[arg(long, global = true, default_value = "5", value_name = "SECONDS", value_parser = seconds)]
    pub(crate) timeout: Duration,

    #[command(flatten)]
    pub(crate) user: credentials::UserFlags,

    #[command(flatten)]
    pub(crate) tls: tls::TlsFlags,

    /// Read keys and values in the arguments as hexadecimal.
    #[arg(long, global = true)]
    pub(crate) hex: bool,
}

/// The client commands.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum Command {
    /// Write a key
    #[command(after_help = put::HELP)]
    Put(put::Put),
    /// Read a key, or a range of keys
    #[command(after_help = get::HELP)]
    Get(get::Get),
    /// Delete a key, or a range of keys
    #[command(after_help = del::HELP)]
    Del(del::Del),
    /// Run operations atomically, depending on conditions
    #[command(after_help = txn::HELP)]
    Txn(txn::Txn),
    /// Print the changes of a key, or of a range of keys, as they happen
    #[command(after_help = watch::HELP)]
    Watch(watch::Watch),
    /// Create, renew and end leases, which delete the keys attached to them when they expire
    #[command(subcommand)]
    Lease(lease::Lease),
    /// Hold a lock, or run a command under it
    #[command(after_help = lock::HELP)]
    Lock(lock::Lock),
    /// Campaign in an election, and lead or run a command while leading
    #[command(after_help = elect::HELP)]
    Elect(elect::Elect),
    /// Show the health, role and log position of each endpoint
    #[command(after_help = status::HELP)]
    Status(status::Status),
    /// Observe the cluster for ten seconds, and name what makes it slow or puts it at risk
    #[command(after_help = doctor::HELP)]
    Doctor(doctor::Doctor),
    /// List, add, remove and replace the members of the cluster, or transfer leadership
    #[command(subcommand)]
    Member(member::Member),
    /// Show the cluster's health, traffic and events, rebalance key spaces, or raise the cluster version
    #[command(subcommand)]
    Cluster(cluster::Cluster),
    /// Give teams key spaces of their own, each on its port
    #[command(subcommand)]
    Keyspace(keyspace::Keyspace),
    /// Store and read files, and check that they have all their copies
    #[command(subcommand)]
    Files(files::Files),
    /// Write messages to a topic
    #[command(after_help = produce::HELP)]
    Produce(produce::Produce),
    /// Print the messages of a topic
    #[command(after_help = consume::HELP)]
    Consume(consume::Consume),
    /// List, show, retry and stop sagas and other transactions over services
    #[command(subcommand)]
    Saga(saga::Saga),
    /// List, create, describe and delete the topics of Kafka's clients
    #[command(subcommand)]
    Topic(topic::Topic),
    /// List and describe consumer groups, with their lag
    #[command(subcommand)]
    ConsumerGroup(consumer_group::ConsumerGroup),
    /// Run Apache Spark on the cluster's files
    #[command(subcommand)]
    Spark(spark::Spark),
    /// Send small messages to listeners on all members
    #[command(subcommand)]
    Broadcast(broadcast::Broadcast),
    /// Service discovery: register and list the servers of a service
    #[command(subcommand)]
    Service(service::Service),
    /// Run an HTTP or TCP load balancer for the servers of a service
    #[command(after_help = proxy::HELP)]
    Proxy(proxy::Proxy),
    /// Add, change and delete users
    #[command(subcommand)]
    User(user::User),
    /// Add, change and delete roles, which give users their rights
    #[command(subcommand)]
    Role(role::Role),
    /// Enable, disable or show authentication, or reset the root password
    #[command(subcommand)]
    Auth(auth::Auth),
    /// Back up the data of the cluster, and create a new cluster from a backup
    #[command(subcommand)]
    Backup(backup::Backup),
    /// Copy the data of another system into an empty cluster
    #[command(subcommand)]
    Import(import::Import),
    /// Query files with SQL on all nodes (needs the package synod-compute)
    #[command(after_help = sql::HELP)]
    Sql(sql::Sql),
    /// Run map and reduce commands over files on all nodes (needs the package synod-compute)
    #[command(name = mapreduce::NAME, override_usage = mapreduce::USAGE, after_help = mapreduce::HELP)]
    MapReduce(mapreduce::MapReduce),
    /// List, show, cancel and wait for jobs and queries (needs the package synod-compute)
    #[command(subcommand, after_help = job::HELP)]
    Job(job::Job),
}

/// Help text of the whole program.
pub(crate) const EXIT_CODES: &str = "\
Exit codes of the client commands:
  0  done
  1  done, and the answer is no: no such key or lease, nothing deleted, the conditions did not hold
  2  the command line is wrong
  3  no member was available; nothing was written
  4  the outcome is unknown: the write may or may not have been done. Check before you retry
  5  refused: nothing was written; the message says why";

/// Runs a client command and prints its result or error.
#[must_use]
pub(crate) fn run(command: Command, global: Global) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let outcome = match runtime {
        Ok(runtime) => {
            let outcome = runtime.block_on(dispatch(command, &global));
            // After a signal, a thread may still wait for a pipe.
            runtime.shutdown_background();
            outcome
        }
        Err(error) => {
            Err(Problem::Usage(format!("cannot start: {error}; is this process limited?")))
        }
    };
    match outcome {
        Ok(report) => report.print(global.output),
        Err(problem) => problem.print(global.output),
    }
}

async fn dispatch(command: Command, global: &Global) -> Result<Report, Problem> {
    if global.output == Format::Csv && !matches!(command, Command::Sql(_)) {
        return Err(Problem::Usage("only `synod sql` prints csv; use plain, table or json".into()));
    }
    if let Command::Backup(command) = command {
        // Most of it works without a cluster, and with whatever endpoints are configured.
        return command.run(global).await;
    }
    if let Command::Proxy(command) = command {
        // It may know its servers without a cluster.
        return command.run(global).await;
    }
    let cluster = Cluster::new(global)?;
    match command {
        Command::Backup(_) | Command::Proxy(_) => unreachable!("it has run"),
        Command::Service(command) => command.run(&cluster, global).await,
        Command::Broadcast(command) => command.run(&cluster, global).await,
        Command::Put(command) => command.run(&cluster, global).await,
        Command::Get(command) => command.run(&cluster, global).await,
        Command::Del(command) => command.run(&cluster, global).await,
        Command::Txn(command) => command.run(&cluster).await,
        Command::Watch(command) => command.run(&cluster, global).await,
        Command::Lease(command) => command.run(&cluster, global).await,
        Command::Lock(command) => command.run(&cluster, global).await,
        Command::Elect(command) => command.run(global).await,
        Command::Status(command) => command.run(&cluster).await,
        Command::Doctor(command) => command.run(&cluster).await,
        Command::Member(command) => command.run(&cluster, global).await,
        Command::Cluster(command) => command.run(&cluster, global.output).await,
        Command::Keyspace(command) => command.run(&cluster).await,
        Command::Files(command) => command.run(&cluster, global.output).await,
        Command::Produce(command) => command.run(&cluster, global).await,
        Command::Consume(command) => command.run(&cluster, global).await,
        Command::Saga(command) => command.run(&cluster).await,
        Command::Topic(command) => command.run(&cluster).await,
        Command::ConsumerGroup(command) => command.run(&cluster).await,
        Command::Spark(command) => command.run(&cluster, global).await,
        Command::User(command) => command.run(&cluster).await,
        Command::Role(command) => command.run(&cluster, global).await,
        Command::Auth(command) => command.run(&cluster).await,
        Command::Import(command) => command.run(&cluster, global).await,
        Command::Sql(command) => command.run(&cluster, global).await,
        Command::MapReduce(command) => command.run(&cluster, global).await,
        Command::Job(command) => command.run(&cluster, global).await,
    }
}

/// Returns the name and the password of the user, if one is given.
pub(crate) fn login(global: &Global) -> Result<Option<(String, String)>, String> {
    global.user.load().map_err(|problem| problem.to_string())
}

/// Returns the address of each member, with the TLS configuration for it.
pub(crate) fn members(
    addresses: &[String],
    global: &Global,
) -> Result<Vec<(String, Option<ClientTls>)>, String> {
    let tls = global.tls.load().map_err(|problem| problem.to_string())?;
    let member = |address: &String| {
        let settings = tls::connection_settings(address, tls.as_ref(), global.timeout);
        settings
            .map(|(address, settings)| (address, settings.tls()))
            .map_err(|problem| problem.to_string())
    };
    addresses.iter().map(member).collect()
}

pub(crate) fn seconds(text: &str) -> Result<Duration, String> {
    let seconds: f64 = text.parse().map_err(|_| format!("`{text}` is not a number of seconds"))?;
    match Duration::try_from_secs_f64(seconds) {
        Ok(duration) if !duration.is_zero() => Ok(duration),
        _ => Err(format!("`{text}` is not a positive number of seconds")),
    }
}
