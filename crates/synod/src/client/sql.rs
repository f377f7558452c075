//! `synod sql`.

#[cfg(feature = "compute")]
mod print;
#[cfg(feature = "compute")]
mod query;
#[cfg(feature = "compute")]
mod table;

use super::Global;
use super::connection::Cluster;
use super::output::Report;
use super::problem::Problem;
use clap::Args;
use std::path::{Path, PathBuf};

/// Examples for the help.
pub(super) const HELP: &str = "\
Examples:
  synod sql \"SELECT count(*) FROM '/data/visits.parquet'\"
  synod sql -f report.sql -o csv > report.csv
  echo 'SELECT 1' | synod sql -f -

Only the last statement is a query. Those before it are definitions (CREATE EXTERNAL TABLE, CREATE
VIEW, SET), which are valid for this command only. Files must be at the same path on every node.
--timeout limits connecting, not the query.";

/// Error message of builds without the compute engine.
#[cfg(not(feature = "compute"))]
pub(super) const NOT_BUILT: &str = "this binary has no compute engine: build it, for the nodes and \
    for this command, with `cargo build --release -p synod --features compute`";

/// Flags of `synod sql`.
#[derive(Args, Clone, Debug)]
pub(crate) struct Sql {
    /// SQL statements, separated by semicolons
    #[arg(required_unless_present = "file")]
    text: Option<String>,
    /// Read the statements from this file; - is standard input
    #[arg(short, long, conflicts_with = "text", value_name = "FILE")]
    file: Option<PathBuf>,
}

impl Sql {
    pub(super) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        let text = self.text()?;
        execute(text, cluster, global).await
    }

    fn text(&self) -> Result<String, Problem> {
        match (&self.text, &self.file) {
            (Some(text), _) => Ok(text.clone()),
            (None, Some(file)) => read(file).map_err(|error| {
                Problem::Usage(format!("cannot read the statements in {}: {error}", file.display()))
            }),
            (None, None) => Err(Problem::Usage("give statements, or a file with -f".into())),
        }
    }
}

fn read(file: &Path) -> std::io::Result<String> {
    if file.as_os_str() == "-" {
        synod_text::read_from(std::io::stdin().lock())
    } else {
        synod_text::read(file)
    }
}

#[cfg(feature = "compute")]
async fn execute(text: String, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
    query::run(text, cluster, global.output).await?;
    Ok(Report::default())
}

#[cfg(not(feature = "compute"))]
async fn execute(_: String, _: &Cluster, _: &Global) -> Result<Report, Problem> {
    Err(Problem::Usage(NOT_BUILT.into()))
}
