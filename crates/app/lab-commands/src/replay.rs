//! `synod replay`: replays recordings of groups and compares the results.

use clap::Args;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use synod_group::recording::replay;

/// Notes for the help of `synod replay`.
pub const HELP: &str = "\
A node that is started with `--journal DIRECTORY` writes one recording for each of its groups. It
holds every input of the group and, at intervals, a fingerprint of the group's output. The replay
must produce the same fingerprints.

Exit codes:
  0  every recording replays exactly
  1  a replay differs from its recording, or a recording cannot be read
  2  the command line is wrong";

/// Flags of `synod replay`.
#[derive(Args, Debug)]
pub struct ReplayFlags {
    /// Recordings to replay
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
}

/// Runs `synod replay`, and returns its exit code.
pub fn run(flags: &ReplayFlags) -> ExitCode {
    let failed = flags.files.iter().filter(|path| !replay_file(path)).count();
    ExitCode::from(u8::from(failed > 0))
}

fn replay_file(path: &Path) -> bool {
    let shown = path.display();
    let recording = match std::fs::read(path) {
        Ok(recording) => recording,
        Err(error) => {
            eprintln!("error: cannot read {shown}: {error}");
            return false;
        }
    };
    match replay(recording.into()) {
        Ok(replayed) => {
            let status = replayed.group.status();
            println!(
                "{shown}: {} steps replayed, {} fingerprints match; ends as {:?}, commit index {}",
                replayed.steps, replayed.compared, status.soft_state.role, status.committed
            );
            if let Some(error) = replayed.cut_short {
                println!("{shown}: the recording is cut off there ({error}), as after a crash");
            }
            true
        }
        Err(error) => {
            eprintln!("error: {shown}: {error}");
            false
        }
    }
}
