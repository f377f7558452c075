//! Refuses a URL wherever a command takes a path of this machine. To the operating system, `s3://bucket` is the directory
//! `bucket` in the directory `s3:`, so the command would succeed there.

use clap::builder::{PathBufValueParser, TypedValueParser, ValueParser};
use clap::{Arg, Command};
use synod_cli::url::local_path;

/// Adds the check to every argument of the type `PathBuf`, also in all subcommands.
pub(crate) fn refuse_urls(command: Command) -> Command {
    command.mut_args(checked).mut_subcommands(refuse_urls)
}

fn checked(argument: Arg) -> Arg {
    if argument.get_value_parser().type_id() != ValueParser::path_buf().type_id() {
        return argument;
    }
    argument.value_parser(PathBufValueParser::new().try_map(local_path))
}

#[cfg(test)]
mod tests {
    fn parse(line: &str) -> Result<(), String> {
        let words = std::iter::once("synod").chain(line.split(' '));
        crate::cli().try_get_matches_from(words).map(drop).map_err(|error| error.to_string())
    }

    #[test]
    fn a_url_is_not_taken_for_a_path() {
        for line in [
            "backup create PATH",
            "backup create backups --data-dir PATH",
            "backup list PATH",
            "backup verify PATH",
            "backup remove PATH --keep 1",
            "backup restore PATH",
            "backup restore backups --data-dir PATH",
            "doctor --bundle PATH",
            "start --data-dir PATH",
        ] {
            let reads_stores =
                ["backup list PATH", "backup verify PATH", "backup restore PATH"].contains(&line);
            for url in &["s3://offsite/synod", "file:///mnt/backups"][usize::from(reads_stores)..] {
                let error = parse(&line.replace("PATH", url)).unwrap_err();
                assert!(error.contains("this is a URL"), "{line}: {error}");
            }
            for path in ["./s3://offsite", "/mnt/a://b", "12:00"] {
                assert_eq!(parse(&line.replace("PATH", path)), Ok(()), "{line}");
            }
        }
    }
}
