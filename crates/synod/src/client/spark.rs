//! `synod spark`: runs Apache Spark with the settings that make the cluster its file system.
//!
//! # Invariants
//! - A setting of the user wins over one of Synod.
//! - No secret is printed or becomes part of a command line.

mod arguments;
mod discovery;
mod installation;
mod private_directory;
mod properties;
mod settings;
mod submit;
mod trust_store;
mod user_settings;

use super::Global;
use super::connection::Cluster;
use super::output::Report;
use super::problem::Problem;
use clap::{Args, Subcommand};
use discovery::Storage;
use serde_json::Value;
use std::path::{Path, PathBuf};

/// Notes for the help of `synod spark settings`.
const SETTINGS_HELP: &str = "\
Prints lines for spark-defaults.conf; with `--output json`, an object for a notebook. They name the
members that respond now, and contain no secret.

Example:
  synod spark settings >> \"$SPARK_HOME/conf/spark-defaults.conf\"";

/// Subcommands of `synod spark`.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum Spark {
    /// Run spark-submit with the cluster as its file system
    #[command(after_help = submit::HELP)]
    Submit(submit::Submit),
    /// Print the settings that make the cluster Spark's file system
    #[command(after_help = SETTINGS_HELP)]
    Settings {
        #[command(flatten)]
        hosts: HdfsHosts,
        /// Write the CAs of --cacert to this file as a Java trust store, and name it in the settings
        #[arg(long, value_name = "FILE")]
        trust_store: Option<PathBuf>,
    },
}

/// The name nodes that the cluster replaces.
#[derive(Args, Clone, Debug)]
pub(crate) struct HdfsHosts {
    /// Make hdfs://NAME/PATH, with any port, another name of /PATH; can be repeated
    #[arg(long = "hdfs-host", value_name = "NAME", value_parser = host_name)]
    names: Vec<String>,
}

fn host_name(text: &str) -> Result<String, String> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || ".-".contains(letter);
    if text.is_empty() || !text.chars().all(is_allowed) {
        return Err("write only the host: `namenode` for hdfs://namenode:8020/data".into());
    }
    Ok(text.to_owned())
}

impl Spark {
    pub(super) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        match self {
            Self::Submit(command) => match command.run(cluster, global).await? {},
            Self::Settings { hosts, trust_store } => {
                let storage = Storage::discover(cluster, global, &hosts.names).await?;
                print_settings(&storage, global.tls.authority(), trust_store.as_deref())
            }
        }
    }
}

fn print_settings(
    storage: &Storage,
    authority: Option<&Path>,
    trust_store: Option<&Path>,
) -> Result<Report, Problem> {
    let mut all = [settings::webhdfs(storage), settings::s3a(storage)].concat();
    let mut notes =
        vec![format!("On one machine, retry tasks: spark.master {}", settings::LOCAL_MASTER)];
    if let Some(file) = trust_store {
        let location = save_trust_store(authority, file)?;
        all.extend(settings::trust_store(&location.to_string_lossy()));
    } else if storage.has_tls {
        notes
            .push("Java must trust the members' CA: add --trust-store FILE to this command".into());
    }
    if storage.has_authentication {
        let url = storage.name_service().url();
        notes.push(format!("Before Spark starts: eval \"$(synod user key token {url})\""));
    }
    let notes: String = notes.iter().map(|note| format!("# {note}\n")).collect();
    Ok(Report {
        plain: (notes + &properties::format(&all)).into_bytes(),
        columns: vec!["setting", "value"],
        rows: all.iter().map(|(name, value)| vec![name.clone(), value.clone()]).collect(),
        json: Value::from_iter(all),
        ..Report::default()
    })
}

/// Returns the file's absolute path. Never replaces other contents, which may be the PEM file or a key store.
fn save_trust_store(authority: Option<&Path>, file: &Path) -> Result<PathBuf, Problem> {
    let missing = || Problem::Usage("--trust-store needs the members' CA: set --cacert".into());
    let store = trust_store::of_pem_file(authority.ok_or_else(missing)?)?;
    let failed = |why: String| Problem::Usage(format!("cannot write {}: {why}", file.display()));
    if file.metadata().is_ok_and(|it| it.len() > 0)
        && !std::fs::read(file).is_ok_and(|old| old == store)
    {
        return Err(failed("it exists with other contents; remove it, or name a new file".into()));
    }
    let saved = std::fs::write(file, store).and_then(|()| std::path::absolute(file));
    saved.map_err(|error| failed(error.to_string()))
}
