//! The flags that all client commands have.

use crate::credentials::UserFlags;
use crate::duration::seconds;
use crate::output::Format;
use crate::problem::Problem;
use crate::tls::{TlsFlags, connection_settings};
use clap::Args;
use std::time::Duration;
use synod_tls::ClientTls;

/// Flags of all client commands.
#[derive(Args, Clone, Debug)]
pub struct Global {
    /// Addresses of the members, separated by commas. The next one is tried if a connection fails,
    /// and for reads also if a member is unavailable. A write is never sent twice, except by
    /// `txn --id`. Without this flag, the profile of `synod init` or `synod join` applies, if there is one.
    #[arg(
        long,
        global = true,
        env = "SYNOD_ENDPOINTS",
        default_value = "127.0.0.1:2379",
        value_delimiter = ',',
        value_name = "HOST:PORT"
    )]
    pub endpoints: Vec<String>,

    /// Output format; `csv` is for `sql` only.
    #[arg(short, long, global = true, value_enum, default_value_t = Format::Plain)]
    pub output: Format,

    /// Time limit in seconds, including connecting. A write that times out may or may not have been
    /// done: exit code 4.
    #[arg(long, global = true, default_value = "5", value_name = "SECONDS", value_parser = seconds)]
    pub timeout: Duration,

    /// The user and the password.
    #[command(flatten)]
    pub user: UserFlags,

    /// The CA and the client certificate.
    #[command(flatten)]
    pub tls: TlsFlags,

    /// Read keys and values in the arguments as hexadecimal.
    #[arg(long, global = true)]
    pub hex: bool,
}

impl Global {
    /// Refuses `--output csv`, for every command but `sql`.
    pub fn refuse_csv(&self) -> Result<(), Problem> {
        if self.output == Format::Csv {
            return Err(Problem::Usage(
                "only `synod sql` prints csv; use plain, table or json".into(),
            ));
        }
        Ok(())
    }
}

/// Returns the name and the password of the user, if one is given.
pub fn login(global: &Global) -> Result<Option<(String, String)>, String> {
    global.user.load().map_err(|problem| problem.to_string())
}

/// Returns the address of each member, with the TLS configuration for it.
pub fn members(
    addresses: &[String],
    global: &Global,
) -> Result<Vec<(String, Option<ClientTls>)>, String> {
    let tls = global.tls.load().map_err(|problem| problem.to_string())?;
    let member = |address: &String| {
        let settings = connection_settings(address, tls.as_ref(), global.timeout);
        settings
            .map(|(address, settings)| (address, settings.tls()))
            .map_err(|problem| problem.to_string())
    };
    addresses.iter().map(member).collect()
}
