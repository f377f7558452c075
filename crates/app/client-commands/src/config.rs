//! `synod config`.

use crate::cluster::{self, report};
use clap::Subcommand;
use serde_json::{Value, json};
use std::io::{IsTerminal, stdin};
use synod_api::synod::cluster::v1::settings_client::SettingsClient;
use synod_api::synod::cluster::v1::{ChangeSettingRequest, ListSettingsRequest, Setting};
use synod_cli::connection::Cluster;
use synod_cli::credentials::ask;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::text::readable;
use synod_client::Kind;

/// Notes for the help.
pub(crate) const HELP: &str = "\
Needs the role root. A setting takes effect at once, unless `list` says otherwise. Most are also
flags of `synod start`: a flag in a node's own command line or configuration file wins.

Examples:
  synod config set auto-compaction-retention 30m
  synod config set service-name synod.internal
  synod config set alert-webhook - < webhook-url";

const COLUMNS: [&str; 5] = ["setting", "value", "default", "takes effect", "own flags"];

/// Subcommands of `synod config`.
#[derive(Subcommand, Clone, Debug)]
pub enum Config {
    /// Show every setting, and the members whose own flags replace it
    List,
    /// Change a setting. A value that a node could not start with is refused
    Set {
        /// Name of the setting
        name: String,
        /// Its value; `-` reads it from standard input, where other users of the machine cannot see it
        #[arg(allow_negative_numbers = true)]
        value: String,
    },
    /// Return a setting to its default
    Unset {
        /// Name of the setting
        name: String,
    },
}

impl Config {
    pub(crate) async fn run(self, cluster: &Cluster) -> Result<Report, Problem> {
        match self {
            Self::List => list(cluster).await,
            Self::Set { name, value } if value == "-" => {
                change(cluster, name, Some(read_value()?)).await
            }
            Self::Set { name, value } => change(cluster, name, Some(value)).await,
            Self::Unset { name } => change(cluster, name, None).await,
        }
    }
}

fn read_value() -> Result<String, Problem> {
    if stdin().is_terminal() {
        return ask("Value: ");
    }
    let unread =
        |error| Problem::Usage(format!("cannot read the value from standard input: {error}"));
    Ok(synod_text::read_from(stdin()).map_err(unread)?.trim().to_owned())
}

async fn list(cluster: &Cluster) -> Result<Report, Problem> {
    let call =
        |channel| async move { SettingsClient::new(channel).list(ListSettingsRequest {}).await };
    let settings = cluster::call(cluster, Kind::Read, call).await?.settings;
    let rows = settings.iter().map(row).collect();
    Ok(report(COLUMNS.to_vec(), rows, settings.iter().map(object).collect()))
}

async fn change(cluster: &Cluster, name: String, value: Option<String>) -> Result<Report, Problem> {
    let request = &ChangeSettingRequest { name, value };
    let call = |channel| async move { SettingsClient::new(channel).change(request.clone()).await };
    let setting = cluster::call(cluster, Kind::Repeatable, call).await?.setting.unwrap_or_default();
    if !setting.overrides.is_empty() {
        eprintln!(
            "WARNING: these members have a flag of their own, which wins: {}. To let them follow, remove {} from their \
             configuration files",
            own_flags(&setting),
            setting.name
        );
    }
    let next = match setting.needs_restart {
        true => "It takes effect after `synod cluster restart`.\n",
        false => "It takes effect within seconds.\n",
    };
    Ok(Report {
        plain: next.into(),
        ..report(COLUMNS.to_vec(), vec![row(&setting)], object(&setting))
    })
}

fn own_flags(setting: &Setting) -> String {
    let flags: Vec<_> =
        setting.overrides.iter().map(|it| format!("{}={}", it.member, it.value)).collect();
    readable(flags.join(" ").as_bytes())
}

fn row(setting: &Setting) -> Vec<String> {
    let value = match setting.value.as_deref() {
        None => "",
        Some(_) if setting.is_secret => "(secret)",
        Some("") => "(empty)",
        Some(value) => value,
    };
    let effect = if setting.needs_restart { "after a restart" } else { "at once" };
    let cells =
        [&setting.name, value, &setting.default_value, effect].map(|it| readable(it.as_bytes()));
    let cells = cells.into_iter().chain([own_flags(setting)]);
    cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell }).collect()
}

fn object(setting: &Setting) -> Value {
    let own = setting.overrides.iter().map(|it| (&it.member, it.value.as_str()));
    json!({
        "setting": setting.name,
        "is_set": setting.value.is_some(),
        "value": setting.value.as_ref().filter(|_| !setting.is_secret),
        "default": Some(&setting.default_value).filter(|value| !value.is_empty()),
        "secret": setting.is_secret,
        "needs_restart": setting.needs_restart,
        "description": setting.description,
        "own_flags": own.collect::<Value>(),
    })
}
