//! `synod etcd`: runs a node with the flags, defaults and environment variables of an etcd member.
//!
//! # Invariants
//! A supported flag does what it does in etcd. A flag that decides who the members are, who may
//! connect or where data is stored is never ignored. Other flags of etcd have no effect and cause a
//! warning. A flag that neither program has is an error.

pub mod config_file;
mod flags;
mod objection;
mod settings;

use crate::flags::StartFlags;
use crate::settings::{QUOTA, RETENTION};
use clap::{Args, Parser};
use settings::{Setting, Translated};
use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;
use synod_cli::exit::{EXIT_CODES, Exit, fail};

const HELP: &str = "\
Runs one Synod node with the command line of an etcd member. A flag has one or two dashes
(`--flag value` or `--flag=value`), or is set by an environment variable (`ETCD_NAME` for `--name`).
`--config-file FILE` reads etcd's configuration file instead of all other flags of etcd.
The default data directory is NAME.etcd. Other flags of etcd have no effect and cause a warning;
those that decide who the members are, who may connect or where data is stored are errors.";

/// The command line after its translation from etcd's syntax.
#[derive(Parser, Debug)]
#[command(name = "etcd", version, about = HELP, after_long_help = EXIT_CODES, max_term_width = 100)]
#[command(mut_args(with_default_of_etcd))]
struct EtcdLine {
    #[command(flatten)]
    flags: StartFlags,
}

/// Changes the flags whose defaults differ from those of `synod start`.
fn with_default_of_etcd(flag: clap::Arg) -> clap::Arg {
    match flag.get_id().as_str() {
        "data_dir" => flag.help("Data directory [default: NAME.etcd]"),
        RETENTION | QUOTA => {
            let help = flag.get_help().map(ToString::to_string).unwrap_or_default();
            let without_default = help.split(" [default").next().unwrap_or_default().to_owned();
            flag.default_value("0").help(without_default)
        }
        _ => flag,
    }
}

/// Returns the definition of the command as `synod etcd --help` shows it. `command` is the one of the
/// program, which takes the arguments as they are.
pub fn documented(command: &clap::Command) -> clap::Command {
    let about = command.get_about().cloned().unwrap_or_default();
    StartFlags::augment_args(clap::Command::new(command.get_name().to_owned()))
        .mut_args(with_default_of_etcd)
        .about(about)
        .long_about(HELP)
        .after_long_help(EXIT_CODES)
}

/// Runs a node with the arguments of an etcd member.
pub fn run(arguments: Vec<String>) -> ExitCode {
    let translated = match translate(arguments, std::env::vars_os()) {
        Ok(translated) => translated,
        Err(text) => return fail(Exit::Usage, &text),
    };
    if translated.arguments.iter().any(|argument| argument == "--version") {
        return print_version();
    }
    let flags = parse(&translated).unwrap_or_else(|error| synod_cli::usage::exit(&error));
    if !translated.refusals.is_empty() {
        return fail(Exit::Usage, &translated.refusals.join("\nerror: "));
    }
    crate::run(flags, &translated.warnings)
}

/// Prints the version in etcd's format, for scripts that read it.
fn print_version() -> ExitCode {
    let text = format!(
        "etcd Version: {}\nGit SHA: none (Synod {})\nGo Version: none\nGo OS/Arch: {}/{}\n",
        synod_etcd_server::ETCD_VERSION,
        env!("CARGO_PKG_VERSION"),
        std::env::consts::OS,
        go_architecture(std::env::consts::ARCH)
    );
    // The reader may have seen enough.
    let _ = std::io::stdout().write_all(text.as_bytes());
    ExitCode::SUCCESS
}

/// Returns Go's name of a processor architecture.
fn go_architecture(name: &str) -> &str {
    match name {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// Translates arguments, and the environment or the configuration file.
fn translate(
    arguments: Vec<String>,
    environment: impl Iterator<Item = (OsString, OsString)>,
) -> Result<Translated, String> {
    let mut arguments = settings::of_arguments(arguments)?;
    let mut all = settings::of_environment(environment)?;
    let of_environment = settings::take_config_file(&mut all);
    let path = settings::take_config_file(&mut arguments).or(of_environment);
    all.extend(arguments.iter().cloned());
    match path {
        Some(path) => read_file(&path, &all),
        None => settings::translate(&all),
    }
}

/// Reads a configuration file. As in etcd, it replaces all `others`, except Synod's own flags.
fn read_file(path: &str, others: &[Setting]) -> Result<Translated, String> {
    let failed = |error: String| format!("--config-file: {path}: {error}");
    let text = synod_text::read_lossy(path).map_err(|error| failed(error.to_string()))?;
    let mut settings = settings::of_file(config_file::read(&text).map_err(failed)?);
    let is_empty = settings.is_empty();
    settings.extend(others.iter().filter(|setting| setting.is_of_synod()).cloned());
    let mut file = settings::translate(&settings)?;
    if is_empty {
        file.warnings.push(format!("--config-file {path} sets nothing: the node uses defaults"));
    }
    if others.iter().any(|setting| !setting.is_of_synod()) {
        file.warnings.push(format!(
            "--config-file {path} replaces all other flags of etcd and their environment variables"
        ));
    }
    Ok(file)
}

fn parse(translated: &Translated) -> Result<StartFlags, clap::Error> {
    let line = std::iter::once("etcd").chain(translated.arguments.iter().map(String::as_str));
    let mut flags = EtcdLine::try_parse_from(line)?.flags;
    flags.data_dir.get_or_insert_with(|| format!("{}.etcd", flags.name).into());
    Ok(flags)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_start_of_a_member_is_understood() {
        let line = "--name=n1 --data-dir=/tmp/x --listen-client-urls=http://127.0.0.1:2379 \
                    --advertise-client-urls=http://127.0.0.1:2379 \
                    --listen-peer-urls=http://127.0.0.1:2380 \
                    --initial-advertise-peer-urls=http://127.0.0.1:2380 \
                    --initial-cluster=n1=http://127.0.0.1:2380 --initial-cluster-state=new \
                    --initial-cluster-token=t --log-level=fatal --quota-backend-bytes=-1 \
                    --consensus=paxos";
        let words = line.split_whitespace().map(str::to_owned).collect();
        let translated = translate(words, std::iter::empty()).unwrap();
        let plan = crate::Plan::of_flags(parse(&translated).unwrap()).unwrap();
        assert!(plan.contradictions.is_empty() && translated.warnings.is_empty());
    }

    #[test]
    fn the_retention_of_history_is_honoured_wherever_it_is_set() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("etcd.yml");
        let text = "auto-compaction-mode: revision\nauto-compaction-retention: \"1000\"\n";
        std::fs::write(&path, text).unwrap();
        let arguments = ["--auto-compaction-mode=revision", "-auto-compaction-retention=1000"];
        let variables = [
            ("ETCD_AUTO_COMPACTION_MODE".into(), "revision".into()),
            ("ETCD_AUTO_COMPACTION_RETENTION".into(), "1000".into()),
        ];
        let file = format!("--config-file={}", path.display());
        for translated in [
            translate(arguments.map(str::to_owned).into(), std::iter::empty()),
            translate(vec![], variables.into_iter()),
            translate(vec![file], std::iter::empty()),
        ] {
            let plan = crate::Plan::of_flags(parse(&translated.unwrap()).unwrap()).unwrap();
            assert_eq!(
                crate::data_limits::history(&plan.settings.current(), true),
                Some(synod_mvcc::Retention::Revisions(1000))
            );
        }
    }

    #[test]
    fn a_configuration_file_is_read_however_an_editor_saved_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("etcd.yml");
        let text =
            "# member\nname: no\nforce-new-cluster: no\npeer-transport-security:\n  auto-tls: On\n";
        for content in synod_text::saved_forms(text) {
            std::fs::write(&path, &content).unwrap();
            let file = format!("--config-file={}", path.display());
            let translated = translate(vec![file], std::iter::empty()).unwrap();
            assert_eq!(translated.arguments, ["--name=no", "--peer-auto-tls"], "{content:?}");
        }
    }

    #[test]
    fn a_configuration_file_replaces_all_other_flags_of_etcd() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("etcd.yml");
        std::fs::write(&path, "name: n1\nmax-txn-ops: 200\n").unwrap();
        let path = path.display().to_string();
        let arguments = ["--name", "n2", "--insecure", "--config-file", &path].map(str::to_owned);
        let variables = [("ETCD_DATA_DIR".into(), "d".into())];
        let translated = translate(arguments.into(), variables.into_iter()).unwrap();
        assert_eq!(translated.arguments, ["--max-txn-ops=200", "--name=n1", "--insecure"]);
        let variables = [("ETCD_CONFIG_FILE".into(), path.clone().into())];
        let translated = translate(vec![], variables.into_iter()).unwrap();
        assert_eq!(translated.arguments, ["--max-txn-ops=200", "--name=n1"]);
        let own = [format!("--config-file={path}"), "--root-password-file=p".to_owned()];
        let translated = translate(own.into(), std::iter::empty()).unwrap();
        assert_eq!(translated.arguments[2..], ["--root-password-file=p"]);
        std::fs::write(&path, "").unwrap();
        let empty = translate(vec![format!("--config-file={path}")], std::iter::empty()).unwrap();
        assert!(empty.warnings[0].contains("sets nothing"));
        let missing = ["--config-file=/nowhere/etcd.yml".to_owned()];
        assert!(translate(missing.into(), std::iter::empty()).unwrap_err().contains("/nowhere"));
    }
}
