//! `synod mapreduce`.

#[cfg(feature = "compute")]
mod shipment;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use std::ffi::OsString;
use std::num::NonZeroU32;
use std::time::Duration;
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::duration::parse_duration;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::size::parse_size;

/// Default number of reducers. One output file is the easiest to read.
const REDUCES_DEFAULT: u32 = 1;

/// The command's name.
pub(crate) const NAME: &str = "mapreduce";

/// The usage line, which shows `--output`; see [`rename_output_flag`].
pub(crate) const USAGE: &str = "synod mapreduce --input PATH... --output DIRECTORY \
    [--map COMMAND] [--reduce COMMAND] [OPTIONS]";

/// Examples for the help.
pub(crate) const HELP: &str = "\
Examples:
  synod mapreduce --input s3://logs/ --output s3://reports/words \\
      --file words.py --map 'python3 words.py' --reduce 'uniq -c'
  synod mapreduce --input s3://logs/ --output s3://reports/sorted --sorted --reduces 6

The map command reads lines of the input and writes lines KEY<tab>VALUE. These are sorted by key,
and all lines of a key go to the same reduce command, which also reads and writes lines. No shell
runs the commands; quotes keep words together. Paths are s3://BUCKET/KEY, or absolute paths that
are the same on every node. The output directory must not exist; it appears complete, with _SUCCESS.
--timeout limits connecting, not the job.";

const KEYS: &str = "Keys";

/// Flags of `synod mapreduce`.
#[derive(Args, Clone, Debug)]
pub struct MapReduce {
    /// Files, directories or glob patterns to read; .gz, .bz2, .zst and .xz are decompressed
    #[arg(long, required = true, num_args = 1.., value_name = "PATH")]
    input: Vec<String>,
    /// Directory to create for the output; after the word `mapreduce`, --output means the same
    #[arg(long, value_name = "DIRECTORY")]
    output_directory: String,
    /// Command that reads lines of the input [default: cat]
    #[arg(long, value_name = "COMMAND")]
    map: Option<String>,
    /// Command that shortens the sorted output of --map on its node, any number of times
    #[arg(long, value_name = "COMMAND")]
    combine: Option<String>,
    /// Command that reads the output of --map, sorted by key [default: cat]
    #[arg(long, value_name = "COMMAND")]
    reduce: Option<String>,
    /// Number of reducers and of output files; 0 runs no reducers and keeps the output of --map
    #[arg(long, default_value_t = REDUCES_DEFAULT, value_name = "COUNT")]
    reduces: u32,
    /// Print the id of the job once it has started, and do not wait for its end
    #[arg(long)]
    detach: bool,
    /// File of this machine, or s3:// URL, to put into the working directory of the commands
    #[arg(long, value_name = "PATH[#NAME]")]
    file: Vec<String>,
    /// Zip or tar file to unpack there, into a directory with its name
    #[arg(long, value_name = "PATH[#NAME]")]
    archive: Vec<String>,
    /// Environment variable for the commands
    #[arg(long, value_name = "NAME=VALUE")]
    env: Vec<String>,
    /// Kill a command that neither reads nor writes for so long; 0 for never [default: 10m]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    task_timeout: Option<Duration>,
    /// Input of each map task [default: 64MiB]
    #[arg(long, value_name = "BYTES", value_parser = parse_size)]
    split_size: Option<u64>,
    /// Compress the output files
    #[arg(long, value_name = "FORMAT", value_parser = ["gzip", "bzip2", "zstd", "xz"])]
    compress: Option<String>,
    /// Separator of the fields that --map writes [default: a tab]
    #[arg(long, value_name = "TEXT", help_heading = KEYS, value_parser = NonEmptyStringValueParser::new())]
    separator: Option<String>,
    /// Number of fields of the key [default: 1]
    #[arg(long, value_name = "COUNT", help_heading = KEYS)]
    key_fields: Option<NonZeroU32>,
    /// Fields of the key that choose the reducer, as for `sort -k`, such as 1,2
    #[arg(long, value_name = "FIELDS", help_heading = KEYS)]
    partition_key: Vec<String>,
    /// Fields that order the lines, as for `sort -k`, such as 2,2nr
    #[arg(long, value_name = "FIELDS", help_heading = KEYS)]
    sort_key: Vec<String>,
    /// Sort across all output files. This first runs --map on a sample of the input
    #[arg(long, help_heading = KEYS)]
    sorted: bool,
}

impl MapReduce {
    #[cfg(feature = "compute")]
    pub(crate) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        use crate::job;
        let shipment = shipment::Shipment::read(&self.file, &self.archive)?;
        let detaches = self.detach;
        let run = async |request| {
            if detaches {
                return job::detach(cluster, request).await;
            }
            Ok(job::report_result(&job::run(cluster, request).await?, global.output))
        };
        shipment.send_with(self.request(), cluster, run).await.map_err(|problem| match problem {
            Problem::Refused(text) if text == "etcdserver: permission denied" => Problem::Refused(
                "permission denied: MapReduce is for administrators, because its programs run as \
                 the nodes' user"
                    .into(),
            ),
            other => other,
        })
    }

    #[cfg(feature = "compute")]
    fn request(self) -> synod_compute::wire::MapReduceRequest {
        let milliseconds = |it: Duration| it.as_nanos().div_ceil(1_000_000).try_into();
        synod_compute::wire::MapReduceRequest {
            inputs: self.input,
            output: self.output_directory,
            map: self.map.unwrap_or_default(),
            combine: self.combine.unwrap_or_default(),
            reduce: self.reduce.unwrap_or_default(),
            reduces: self.reduces,
            split_bytes: self.split_size.unwrap_or_default(),
            environment: self.env,
            task_timeout_ms: self.task_timeout.map(|it| milliseconds(it).unwrap_or(u64::MAX)),
            // Shells make a tab hard to type.
            separator: self.separator.unwrap_or_default().replace("\\t", "\t"),
            key_fields: self.key_fields.map_or(0, NonZeroU32::get),
            partition_keys: self.partition_key,
            sort_keys: self.sort_key,
            sorted: self.sorted,
            compression: self.compress.unwrap_or_default(),
            ..Default::default()
        }
    }

    #[cfg(not(feature = "compute"))]
    pub(crate) async fn run(self, _: &Cluster, _: &Global) -> Result<Report, Problem> {
        Err(Problem::Usage(crate::job::NOT_BUILT.into()))
    }
}

/// Renames `--output` to `--output-directory` after this command's name. The flag is the directory
/// here, as in other MapReduce tools, but the output format for all other commands, and clap allows
/// only one meaning.
pub fn rename_output_flag(arguments: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut arguments: Vec<OsString> = arguments.collect();
    if let Some(start) = own_arguments_start(&arguments) {
        arguments[start..].iter_mut().for_each(rename);
    }
    arguments
}

/// Returns the index of the first argument after this command's name, if it is this command.
fn own_arguments_start(arguments: &[OsString]) -> Option<usize> {
    let mut at = 1;
    loop {
        let word = arguments.get(at)?.to_str()?;
        match word {
            NAME => return Some(at + 1),
            _ if word.starts_with('-') && takes_value(word) => at += 2,
            _ if word.starts_with('-') => at += 1,
            _ => return None,
        }
    }
}

/// Returns whether a word is a common option whose value is the next argument.
fn takes_value(word: &str) -> bool {
    let options = Global::augment_args(clap::Command::new(NAME));
    options.get_arguments().filter(|option| option.get_action().takes_values()).any(|option| {
        option.get_long().is_some_and(|long| word == format!("--{long}"))
            || option.get_short().is_some_and(|short| word == format!("-{short}"))
    })
}

fn rename(argument: &mut OsString) {
    let Some(text) = argument.to_str() else { return };
    if text == "--output" || text == "-o" {
        *argument = "--output-directory".into();
    } else if let Some(value) = text.strip_prefix("--output=") {
        *argument = format!("--output-directory={value}").into();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(line: &str) -> String {
        let words = rename_output_flag(line.split(' ').map(OsString::from));
        words.join(" ".as_ref()).into_string().unwrap()
    }

    #[test]
    fn output_is_the_directory_for_this_command_and_for_no_other() {
        assert_eq!(named("synod mapreduce --output d"), "synod mapreduce --output-directory d");
        assert_eq!(named("synod mapreduce --output=d"), "synod mapreduce --output-directory=d");
        let printed = "synod -o json --timeout 3 mapreduce";
        assert_eq!(named(&format!("{printed} -o d")), format!("{printed} --output-directory d"));
        let secured = "synod --cacert ca.pem --hex --user a --password-file b mapreduce";
        assert_eq!(
            named(&format!("{secured} --output d")),
            format!("{secured} --output-directory d")
        );
        for other in ["synod put mapreduce --output json", "synod --output json get a", "synod"] {
            assert_eq!(named(other), other);
        }
    }
}
