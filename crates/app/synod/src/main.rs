//! The `synod` binary: a server, a development cluster, a client, a benchmark and a simulator.
//!
//! Under the name `etcd`, or as `synod etcd`, it accepts the command line of an etcd member. This
//! crate only selects the command: the crates beside it, in `crates/app`, have the commands.

#![deny(clippy::print_stderr)]

mod defaults;
mod groups;
mod local_paths;
mod manual;

use clap::parser::ValueSource;
use clap::{Arg, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use synod_cli::exit::{Exit, fail};
use synod_cli::{Global, usage};
use synod_client_commands::EndOrphan;
use synod_data_commands::{LocalDirectories, recover};
use synod_lab_commands::{bench, chaos, demo, dev, placement, replay, sim, tune};
use synod_server::services::{SERVICES, declarations};
use synod_server::{StartFlags, config_file, etcd, process};
use synod_setup_commands::{init, join};

#[global_allocator]
static ALLOCATOR: synod_allocator::Allocator = synod_allocator::ALLOCATOR;

/// The program name, or first argument, that selects the command line of an etcd member.
const ETCD_NAME: &str = "etcd";

const HELP: &str = synod_cli::problem::EXIT_CODES;

/// The width of the help on a wide terminal: longer lines are hard to read.
const HELP_COLUMNS_MAX: usize = 100;

/// A replicated store for keys, files, topics and tables, which speaks the protocols of etcd,
/// ZooKeeper, S3, Kafka and DynamoDB
#[derive(Parser, Debug)]
#[command(name = "synod", version, max_term_width = HELP_COLUMNS_MAX, after_long_help = HELP)]
struct CommandLine {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Run a development cluster of several nodes on this machine
    #[command(after_long_help = dev::HELP)]
    Dev(dev::DevFlags),
    /// Demonstrate locks and the failure of a leader on temporary clusters
    #[command(after_long_help = demo::HELP)]
    Demo(demo::DemoFlags),
    /// Run a worker process of the demonstration
    #[command(hide = true)]
    DemoWork(demo::WorkFlags),
    /// End a command after the process that held its lock was killed
    #[command(hide = true)]
    EndOrphan(EndOrphan),
    /// Create a cluster with TLS and authentication, and start its first node on this machine
    #[command(after_help = init::HELP)]
    Init(Box<init::Init>),
    /// Add this machine to a cluster with a token, and start its node
    #[command(after_help = join::HELP)]
    Join(Box<join::Join>),
    /// Run one node of a cluster
    #[command(after_long_help = synod_server::HELP, args = config_file::flags())]
    Start(Box<StartFlags>),
    /// Run one node with the command line of an etcd member
    #[command(disable_help_flag = true)]
    Etcd {
        /// Flags of etcd; `synod etcd --help` lists them
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Recover a cluster from a surviving member after permanent loss of quorum
    #[command(after_long_help = recover::HELP)]
    Recover(recover::RecoverFlags),
    /// Compare ways to distribute data over nodes
    #[command(subcommand)]
    Placement(placement::PlacementCommand),
    /// Replay recordings of a node's groups and compare the results
    #[command(after_long_help = replay::HELP)]
    Replay(replay::ReplayFlags),
    /// Simulate clusters under faults and check their guarantees
    #[command(after_long_help = sim::HELP)]
    Sim(sim::SimFlags),
    /// Measure throughput and latency of a Synod or etcd cluster
    #[command(after_long_help = bench::HELP)]
    Bench(Box<bench::BenchFlags>),
    /// Search for better settings of the nodes, on scratch clusters on this machine
    #[command(after_long_help = tune::HELP)]
    Tune(Box<tune::TuneFlags>),
    /// Inject faults into a temporary cluster, check what clients saw, and run a program meanwhile
    #[command(after_long_help = chaos::HELP)]
    Chaos(Box<chaos::ChaosFlags>),
    /// Print completions for a shell
    #[command(after_help = manual::COMPLETION_HELP)]
    Completion(manual::CompletionFlags),
    /// Write the manual pages of all commands
    #[command(after_help = manual::MANUAL_HELP)]
    Manual(manual::ManualFlags),
    #[command(flatten)]
    Client(synod_client_commands::Command),
    #[command(flatten)]
    Data(synod_data_commands::Command),
    #[command(flatten)]
    Compute(synod_compute_commands::Command),
}

/// Commands that do not connect to a running cluster. Their help omits the client flags.
const WITHOUT_CLUSTER: [&str; 13] = [
    "dev",
    "demo",
    "init",
    "join",
    "start",
    "recover",
    "placement",
    "replay",
    "sim",
    "tune",
    "chaos",
    "completion",
    "manual",
];

/// Returns the definition of the command line.
fn cli() -> clap::Command {
    let hidden = hidden_client_flags();
    let cli = groups::list_in_help(local_paths::refuse_urls(CommandLine::command()));
    WITHOUT_CLUSTER
        .iter()
        .fold(cli, |cli, name| cli.mut_subcommand(name, |command| command.args(&hidden)))
}

fn hidden_client_flags() -> Vec<Arg> {
    let client = Global::augment_args(clap::Command::new("synod"));
    client.get_arguments().map(|flag| flag.clone().hide(true)).collect()
}

/// Returns the definition of the command line for manual pages and completions, with the flags of
/// `synod etcd`.
fn documented_cli() -> clap::Command {
    cli()
        .mut_subcommand(ETCD_NAME, |command| etcd::documented(&command).args(hidden_client_flags()))
}

fn main() -> ExitCode {
    let code = run();
    synod_cli::logging::flush();
    code
}

fn run() -> ExitCode {
    synod_allocator::keep_freed_memory();
    if let Some(arguments) = etcd_arguments(std::env::args_os()) {
        process::prepare();
        return etcd::run(arguments);
    }
    let arguments = synod_compute_commands::rename_output_flag(std::env::args_os());
    let arguments = match defaults::with_config_file(arguments) {
        Ok(arguments) => arguments,
        Err(text) => return fail(Exit::Usage, &text),
    };
    let matches =
        cli().try_get_matches_from(&arguments).unwrap_or_else(|error| usage::exit(&error));
    let parsed = CommandLine::from_arg_matches(&matches);
    let CommandLine { mut global, command } = parsed.unwrap_or_else(|error| error.exit());
    if let Err(problem) = defaults::apply_profile(&matches, &mut global) {
        return problem.print(global.output);
    }
    if matches.value_source("output") == Some(ValueSource::DefaultValue) {
        synod_cli::output::adapt_to_terminal();
    }
    match command {
        Command::Dev(flags) => dev::run(flags, global.user),
        Command::Demo(flags) => demo::run(&flags),
        Command::DemoWork(flags) => demo::work(&flags),
        Command::EndOrphan(orphan) => orphan.run(),
        Command::Init(command) => synod_cli::run(command.run(&global), global.output),
        Command::Join(command) => synod_cli::run(command.run(&global), global.output),
        Command::Start(flags) => {
            process::prepare();
            synod_server::run(*flags, &[])
        }
        Command::Etcd { arguments } => etcd::run(arguments),
        Command::Recover(flags) => recover::run(&flags, &declarations(SERVICES)),
        Command::Placement(command) => placement::run(&command),
        Command::Replay(flags) => replay::run(&flags),
        Command::Sim(flags) => sim::run(&flags),
        Command::Bench(flags) => bench::run(*flags, &global),
        Command::Tune(flags) => tune::run(&flags, &global),
        Command::Chaos(flags) => chaos::run(&flags, global.output),
        Command::Completion(flags) => manual::complete(&flags, documented_cli()),
        Command::Manual(flags) => manual::write(&flags, documented_cli()),
        Command::Client(command) => {
            synod_cli::run(command.run(&global, &LocalDirectories), global.output)
        }
        Command::Data(command) => {
            synod_cli::run(command.run(&global, &declarations(SERVICES)), global.output)
        }
        Command::Compute(command) => synod_cli::run(command.run(&global), global.output),
    }
}

/// Returns the arguments of an etcd member, if the binary was started as one. This comes before all
/// other parsing, because etcd's flags have another syntax.
fn etcd_arguments(mut arguments: impl Iterator<Item = OsString>) -> Option<Vec<String>> {
    let called_etcd = is_called_etcd(arguments.next());
    let mut rest = arguments.map(|one| one.to_string_lossy().into_owned()).peekable();
    if called_etcd || rest.next_if(|first| first == ETCD_NAME).is_some() {
        return Some(rest.collect());
    }
    None
}

fn is_called_etcd(program: Option<OsString>) -> bool {
    program.is_some_and(|program| Path::new(&program).file_stem() == Some(ETCD_NAME.as_ref()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        cli().debug_assert();
    }

    #[test]
    fn only_clients_commands_explain_a_clients_flags() {
        let help = |name| {
            let asked = cli().try_get_matches_from(["synod", name, "--help"]);
            asked.expect_err("help is no command").to_string()
        };
        assert!(WITHOUT_CLUSTER.iter().all(|name| !help(name).contains("--endpoints")));
        assert!(["get", "bench"].iter().all(|name| help(name).contains("--endpoints")));
    }

    #[test]
    fn etcds_arguments_are_taken_as_they_are() {
        let words = |line: &str| line.split(' ').map(OsString::from).collect::<Vec<_>>();
        let taken = |line: &str| etcd_arguments(words(line).into_iter());
        assert_eq!(taken("etcd -name=a"), Some(vec!["-name=a".to_owned()]));
        assert_eq!(taken("synod etcd --help"), Some(vec!["--help".to_owned()]));
        assert_eq!(taken("synod start etcd"), None);
    }

    #[test]
    fn only_the_name_etcd_makes_it_etcd() {
        assert!(is_called_etcd(Some("/usr/local/bin/etcd".into())));
        assert!(!is_called_etcd(Some("/usr/local/bin/synod".into())));
        assert!(!is_called_etcd(Some("/etcd/synod".into())));
        assert!(!is_called_etcd(None));
    }
}
