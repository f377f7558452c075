//! `synod elect`.

use crate::lock_session;
use crate::lock_session::{HoldRequest, SessionFlags};
use clap::Args;
use std::ffi::OsString;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::{Global, text};
use synod_client::{Guard, Session};

/// Examples for the help.
pub(crate) const HELP: &str = "\
Examples:
  synod elect scheduler --value \"$(hostname)\" -- ./scheduler    run the command while leading
  synod elect scheduler --value a                            lead until Ctrl-C

An election is a lock with a value: its holder is the leader, and others can read the value. The
command's environment, signals and exit codes are as with `synod lock`.";

/// Flags of `synod elect`.
#[derive(Args, Clone, Debug)]
pub struct Elect {
    /// Name of the election
    name: String,
    /// Value that the leader publishes
    #[arg(long, default_value = "", hide_default_value = true)]
    value: String,
    #[command(flatten)]
    session: SessionFlags,
    /// Command to run while leading
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

impl Elect {
    pub(crate) async fn run(self, global: &Global) -> Result<Report, Problem> {
        let name = text::bytes(&self.name, global.hex)?;
        let value = text::bytes(&self.value, global.hex)?;
        let election = name.clone();
        let claim = async move |session: Session| -> Result<Option<Guard>, synod_client::Error> {
            let leader = session.election(&election).campaign(value).await?;
            Ok(Some(leader.into_guard()))
        };
        lock_session::run(
            HoldRequest { name, flags: self.session, command: self.command },
            global,
            claim,
        )
        .await
    }
}
