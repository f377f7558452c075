//! `synod spark`: runs Apache Spark with the settings that make the cluster its file system.
//!
//! # Invariants
//! - A setting of the user wins over one of Synod.
//! - No secret is printed or becomes part of a command line.

mod arguments;
mod core_site;
mod discovery;
mod installation;
mod private_directory;
mod properties;
mod settings;
mod submit;
mod trust_store;
mod user_settings;

use clap::{Args, Subcommand};
use discovery::Storage;
use properties::Setting;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;

/// Notes for the help of `synod spark settings`.
const SETTINGS_HELP: &str = "\
Prints lines for spark-defaults.conf; with `--output json`, an object for a notebook. They name the
members that respond now, and contain no secret.

Example:
  synod spark settings >> \"$SPARK_HOME/conf/spark-defaults.conf\"";

/// Subcommands of `synod spark`.
#[derive(Subcommand, Clone, Debug)]
pub enum Spark {
    /// Run spark-submit with the cluster as its file system
    #[command(after_help = submit::HELP)]
    Submit(submit::Submit),
    /// Print the settings that make the cluster Spark's file system
    #[command(after_help = SETTINGS_HELP)]
    Settings {
        #[command(flatten)]
        hosts: HdfsHosts,
        /// Save the CAs of --cacert for Java in this directory, and put it on Spark's class paths
        #[arg(long, value_name = "DIRECTORY")]
        tls_dir: Option<PathBuf>,
        /// Print a core-site.xml instead, for Hadoop's shell and MapReduce
        #[arg(long)]
        core_site: bool,
    },
}

/// The name nodes that the cluster replaces.
#[derive(Args, Clone, Debug)]
pub struct HdfsHosts {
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
    pub(crate) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        match self {
            Self::Submit(command) => match command.run(cluster, global).await? {},
            Self::Settings { hosts, tls_dir, core_site } => {
                let storage = Storage::discover(cluster, global).await?;
                print_settings(
                    &storage,
                    &hosts,
                    global.tls.authority(),
                    tls_dir.as_deref(),
                    core_site,
                )
            }
        }
    }
}

fn print_settings(
    storage: &Storage,
    hosts: &HdfsHosts,
    authority: Option<&Path>,
    tls_directory: Option<&Path>,
    is_for_hadoop: bool,
) -> Result<Report, Problem> {
    let hdfs = settings::hdfs_hosts(storage, &hosts.names);
    let mut all = [settings::webhdfs(storage), hdfs, settings::s3a(storage)].concat();
    let mut notes = Vec::new();
    if !is_for_hadoop {
        notes.push(format!("On one machine, retry tasks: spark.master {}", settings::LOCAL_MASTER));
    }
    if let Some(directory) = tls_directory {
        all.extend(save_trust_store(authority, directory)?);
    } else if storage.has_tls {
        notes.push(
            "Java must trust the members' CA: add --tls-dir DIRECTORY to this command".into(),
        );
    }
    if storage.has_authentication {
        let url = storage.name_service().url();
        notes.push(format!("Before a client starts: eval \"$(synod user key token {url})\""));
    }
    let plain = if is_for_hadoop {
        // An XML comment cannot name a flag.
        notes.iter().for_each(|note| eprintln!("synod: {note}"));
        all = core_site::of_spark(all);
        core_site::format(&all)
    } else {
        notes.iter().map(|note| format!("# {note}\n")).collect::<String>()
            + &properties::format(&all)
    };
    Ok(Report {
        plain: plain.into_bytes(),
        columns: vec!["setting", "value"],
        rows: all.iter().map(|(name, value)| vec![name.clone(), value.clone()]).collect(),
        json: Value::from_iter(all),
        ..Report::default()
    })
}

/// Returns the settings that make Spark use it.
fn save_trust_store(authority: Option<&Path>, directory: &Path) -> Result<[Setting; 3], Problem> {
    let missing = || Problem::Usage("--tls-dir needs the members' CA: set --cacert".into());
    let store = trust_store::of_pem_file(authority.ok_or_else(missing)?)?;
    let save = || -> std::io::Result<String> {
        fs::create_dir_all(directory)?;
        let absolute = std::path::absolute(directory)?.to_string_lossy().into_owned();
        fs::write(directory.join(trust_store::STORE_FILE), store)?;
        fs::write(directory.join(trust_store::XML_FILE), trust_store::xml(&absolute))?;
        Ok(absolute)
    };
    let saved = save().map_err(|error| {
        Problem::Usage(format!("--tls-dir: cannot write to {}: {error}", directory.display()))
    })?;
    Ok([
        trust_store::xml_setting(),
        (trust_store::DRIVER_CLASS_PATH.into(), saved.clone()),
        (trust_store::EXECUTOR_CLASS_PATH.into(), saved),
    ])
}
