//! `synod sql`.

#[cfg(feature = "compute")]
mod print;
#[cfg(feature = "compute")]
mod query;
#[cfg(feature = "compute")]
mod session;
#[cfg(feature = "compute")]
mod shell;
#[cfg(feature = "compute")]
mod table;

use clap::Args;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::key_space_users::KeySpaceUserFlags;
use synod_cli::output::Report;
use synod_cli::problem::Problem;

/// Examples for the help.
pub(crate) const HELP: &str = "\
Examples:
  synod sql \"SELECT page, count(*) FROM 's3://logs/visits.csv' GROUP BY page\"
  synod sql \"COPY (SELECT * FROM 's3://logs/2026/') TO 's3://reports/visits.parquet'\"
  synod sql \"SELECT key, value ->> 'total' FROM keys('orders/')\"
  synod sql -f report.sql -o csv > report.csv
  synod sql

Without statements, it runs those on standard input, or opens a shell on a terminal. The cluster keeps
CREATE EXTERNAL TABLE and CREATE VIEW until DROP, unless they are TEMPORARY. A script stops at its
first error. --timeout limits connecting, not the query.";

/// Flags of `synod sql`.
#[derive(Args, Clone, Debug)]
pub struct Sql {
    /// SQL statements, separated by semicolons
    text: Option<String>,
    /// Read the statements from this file; - is standard input
    #[arg(short, long, conflicts_with = "text", value_name = "FILE")]
    file: Option<PathBuf>,
    /// Start a COPY, print the id of its job, and do not wait for it
    #[arg(long)]
    detach: bool,
    /// Print CSV in which text stays text when a spreadsheet opens it
    #[arg(long)]
    spreadsheet: bool,
    #[command(flatten)]
    users: KeySpaceUserFlags,
}

impl Sql {
    #[cfg(feature = "compute")]
    pub(crate) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        let script = self.script()?;
        let mut session = session::Session::new(
            cluster,
            global.output,
            self.spreadsheet,
            self.users.load(|_| true)?,
        )?;
        match script {
            script if self.detach => session.detach(&script.unwrap_or_default()).await,
            Some(script) => session.run_script(&script).await.map(|()| Report::default()),
            None => shell::run(session).await.map(|()| Report::default()),
        }
    }

    #[cfg(not(feature = "compute"))]
    pub(crate) async fn run(self, _: &Cluster, _: &Global) -> Result<Report, Problem> {
        self.script()?;
        Err(Problem::Usage(crate::job::NOT_BUILT.into()))
    }

    /// `None` if the statements are to be typed.
    fn script(&self) -> Result<Option<String>, Problem> {
        let file = match (&self.text, &self.file) {
            (Some(text), _) => return Ok(Some(text.clone())),
            (None, Some(file)) => file,
            (None, None) if std::io::stdin().is_terminal() => return Ok(None),
            (None, None) => Path::new("-"),
        };
        let script = read(file).map_err(|error| {
            Problem::Usage(format!("cannot read the statements in {}: {error}", file.display()))
        })?;
        if self.file.is_none() && script.trim().is_empty() {
            return Err(Problem::Usage(
                "give statements as an argument, with -f, or on standard input".into(),
            ));
        }
        Ok(Some(script))
    }
}

fn read(file: &Path) -> std::io::Result<String> {
    if file.as_os_str() == "-" {
        synod_text::read_from(std::io::stdin().lock())
    } else {
        synod_text::read(file)
    }
}
