//! The configuration file of `synod start`: TOML whose keys are the names of the flags.
//!
//! # Invariants
//! A setting becomes an argument, so it has the syntax and the checks of its flag. A flag on the command line replaces it.

use crate::flags::StartFlags;
use crate::plan::Plan;
use crate::settings::WAIVER;
use clap::builder::ValueParser;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use synod_cli::settings_file;

const CONFIG: &str = "config";
const CONFIG_IF_EXISTS: &str = "config-if-exists";

/// The flags that name the file. They are not among [`StartFlags`], so neither the file nor `synod etcd` has them.
pub fn flags() -> [Arg; 2] {
    let flag =
        |name| Arg::new(name).long(name).value_name("FILE").value_parser(ValueParser::path_buf());
    [
        flag(CONFIG).help("TOML file whose keys are the names of these flags. Flags override it"),
        flag(CONFIG_IF_EXISTS).help("Like --config, if that is not set and this file exists"),
    ]
}

/// Returns the settings of the file that `start` names, as arguments, except those that it has itself.
///
/// # Errors
/// Returns a message that names the file and the line.
pub fn missing_arguments(start: &ArgMatches) -> Result<Vec<OsString>, String> {
    // A file that the node may not see is an error: it would start with other settings.
    let may_exist = |file: &&PathBuf| file.try_exists().unwrap_or(true);
    let optional = start.get_one::<PathBuf>(CONFIG_IF_EXISTS).filter(may_exist);
    let Some(file) = start.get_one::<PathBuf>(CONFIG).or(optional) else { return Ok(Vec::new()) };
    let is_given =
        |flag: &Arg| start.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine);
    let text = settings_file::read(file)?;
    if text.trim().is_empty() {
        return Err(format!(
            "{} is empty, as after a failed copy: restore it, or start without it",
            file.display()
        ));
    }
    arguments(file, &text, is_given)
}

/// Returns the plan of a node whose `file` has this `text`.
///
/// # Errors
/// Returns why a new node would refuse the settings.
pub fn plan(file: &Path, text: &str) -> Result<Plan, String> {
    let matches = command().try_get_matches_from(arguments(file, text, |_| false)?);
    let flags = matches.and_then(|matches| StartFlags::from_arg_matches(&matches));
    let plan = Plan::of_flags(flags.map_err(|error| summary(&error))?)?;
    if plan.contradictions.is_empty() { Ok(plan) } else { Err(plan.contradictions.join("; ")) }
}

/// Checks one setting by itself.
///
/// # Errors
/// Returns what is wrong with the key or the value.
pub fn check_setting(key: &str, value: &str) -> Result<(), String> {
    let command = command();
    settings_file::check_key(key, &keys(&command))?;
    argument(&command, key, value.into()).map(drop)
}

pub(crate) fn command() -> Command {
    StartFlags::augment_args(Command::new("synod start").no_binary_name(true))
}

pub(crate) fn keys(command: &Command) -> Vec<&str> {
    command.get_arguments().filter_map(Arg::get_long).filter(|key| *key != "check-only").collect()
}

fn flag_of<'a>(command: &'a Command, key: &str) -> &'a Arg {
    command.get_arguments().find(|it| it.get_long() == Some(key)).expect("the key was checked")
}

fn arguments(
    file: &Path,
    text: &str,
    is_given: impl Fn(&Arg) -> bool,
) -> Result<Vec<OsString>, String> {
    let command = command();
    let mut arguments = Vec::new();
    for setting in settings_file::parse(file, text, &keys(&command))? {
        let flag = flag_of(&command, &setting.key);
        let is_path = flag.get_value_parser().type_id() == ValueParser::path_buf().type_id();
        let value = match is_path && !setting.value.is_empty() {
            true if setting.value.contains("://") => {
                return Err(
                    setting.error("this is a URL, but only a path on this machine works here")
                );
            }
            true => setting.path().into(),
            false => setting.value.clone().into(),
        };
        let argument = argument(&command, &setting.key, value).map_err(|why| setting.error(why))?;
        arguments.extend(argument.filter(|_| !is_given(flag)));
    }
    Ok(arguments)
}

/// Returns a setting as a checked argument; `None` for a switch that is off, and for an empty list.
fn argument(command: &Command, key: &str, value: OsString) -> Result<Option<OsString>, String> {
    let flag = flag_of(command, key);
    let mut argument = OsString::from(format!("--{key}"));
    match (flag.get_action().takes_values(), value.to_str()) {
        // An empty list of waivers must override the cluster's.
        (true, Some("")) if flag.get_value_delimiter().is_some() && key != WAIVER => {
            return Ok(None);
        }
        (true, _) => argument.extend([OsString::from("="), value]),
        (false, Some("true")) => {}
        (false, Some("false")) => return Ok(None),
        (false, _) => return Err(format!("`{key}` is a switch: write true or false")),
    }
    match command.clone().try_get_matches_from([&argument]) {
        Err(error) if error.kind() != ErrorKind::MissingRequiredArgument => Err(summary(&error)),
        _ => Ok(Some(argument)),
    }
}

/// The first paragraph of clap's message, in one line.
fn summary(error: &clap::Error) -> String {
    let text = synod_cli::usage::message(error);
    let lines = text.trim_start_matches("error: ").lines().take_while(|line| !line.is_empty());
    lines.map(str::trim).collect::<Vec<_>>().join(" ")
}
