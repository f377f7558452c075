//! `synod files get`.

use super::download::Download;
use super::location::Location;
use super::progress::Progress;
use super::remote::Remote;
use super::target::{Target, path_within, shown};
use super::{local, until_signal};
use clap::Args;
use std::fs;
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use synod_api::synod::files::v1 as pb;
use synod_cli::output::Report;
use synod_cli::problem::Problem;

/// Notes for the help.
pub(super) const HELP: &str = "\
A file gets its name once its checksum is verified, and replaces one with that name. If a member
fails, the download continues at the next endpoint.

Exit code 1: there is no such object.

Examples:
  synod files get photos/2026/cat.jpg
  synod files get --recursive www/v2 ./site
  synod files get backups/etc.tar - | tar -t";

/// `synod files get`.
#[derive(Args, Clone, Debug)]
pub struct Get {
    /// The object or directory
    #[arg(value_name = "BUCKET/KEY", value_parser = Location::parse)]
    from: Location,
    /// The file, or the directory to put it in; - for the standard output
    #[arg(value_name = "PATH", default_value = ".")]
    to: PathBuf,
    /// Download all objects in a directory or bucket
    #[arg(short, long)]
    recursive: bool,
}

impl Get {
    pub(super) async fn run(self, remote: Remote<'_>) -> Result<Report, Problem> {
        let is_output = self.to.as_os_str() == "-";
        let is_shown = is_output && io::stdout().is_terminal();
        let progress = if is_shown { Progress::hidden() } else { Progress::of_bytes() };
        let result = match (self.recursive, is_output) {
            (true, true) => Err(Problem::Usage("--recursive needs a directory, not -".into())),
            (true, false) => until_signal(self.get_directory(remote, &progress)).await,
            (false, _) => {
                let download = async {
                    let target = if is_output { Target::standard_output()? } else { self.file()? };
                    until_signal(Download::new(target, &progress, true).run(remote, &self.from))
                        .await
                };
                download.await.map_err(|problem| problem.about(&self.from))
            }
        };
        // Nothing may follow the data.
        progress.report(result).map(|report| if is_output { Report::default() } else { report })
    }

    fn file(&self) -> Result<Target, Problem> {
        if !self.to.is_dir() && !self.to.as_os_str().as_encoded_bytes().ends_with(b"/") {
            return Target::named(&self.to);
        }
        let Some(path) = path_within(&self.to, self.from.file_name())? else {
            return Err(Problem::Usage("this is a directory: add --recursive".into()));
        };
        self.create_directory()?;
        Target::replacing(path)
    }

    fn create_directory(&self) -> Result<(), Problem> {
        fs::create_dir_all(&self.to).map_err(local(&shown(&self.to)))
    }

    async fn get_directory(&self, remote: Remote<'_>, progress: &Progress) -> Result<(), Problem> {
        self.create_directory()?;
        let directory = self.from.directory();
        let get = async |from: &Location, size: u64| match path_within(
            &self.to,
            directory.rest_of(&from.key),
        )? {
            Some(path) => {
                Download::new(Target::replacing(path)?, progress, false).run(remote, from).await
            }
            None if size > 0 => {
                Err(Problem::Usage("the key ends with a slash: download it to a named file".into()))
            }
            None => {
                progress.count(1, 0);
                Ok(())
            }
        };
        let work = async |object: pb::Object| {
            let from = directory.with_key(object.key);
            match get(&from, object.size).await.map_err(|problem| problem.about(&from)) {
                // One object that is lost or was replaced must not keep the others away.
                Err(problem @ Problem::Refused(_)) => {
                    progress.skip(&problem);
                    Ok(())
                }
                result => result,
            }
        };
        progress.each(remote.objects(&directory), work).await?;
        progress.require_any(&directory)
    }
}
