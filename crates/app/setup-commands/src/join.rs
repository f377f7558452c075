//! `synod join`.

use crate::directories::Directories;
use crate::launch::{anonymous, launch};
use crate::machine::NodeFlags;
use crate::progress::Task;
use crate::{Machine, address, incomplete, install};
use clap::Args;
use std::io::{IsTerminal, Write, stdin};
use synod_api::synod::setup::v1::{EnrollRequest, EnrollResponse, setup_client::SetupClient};
use synod_cli::connection::Cluster;
use synod_cli::credentials::ask;
use synod_cli::problem::Problem;
use synod_cli::tls::TlsFlags;
use synod_cli::{CommandFuture, Global};
use synod_client::{Call, Kind};
use synod_client_commands::ca;
use synod_server::settings::{Settings, SettingsFile};
use synod_setup::{JoinToken, NodeKey, PRIVATE, Port, fingerprint};
use tempfile::NamedTempFile;

/// Notes for the help.
pub const HELP: &str = "\
Verifies the cluster against the token, and gets certificates, settings and the master key of encrypted
objects from it. Writes the node's configuration and a profile for client commands, and starts the
node. It votes once it has caught up.

A directory with data is refused. If the command is interrupted, repeat it.

Example:
  synod member invite | ssh 10.0.0.4 sudo synod join";

/// Arguments of the command.
#[derive(Args, Clone, Debug)]
pub struct Join {
    /// The token of `synod init`, `synod backup restore` or `synod member invite`. Without it, or with `-`, it is read from
    /// standard input, where other users of the machine cannot see it
    token: Option<String>,

    #[command(flatten)]
    node: NodeFlags,
}

impl Join {
    /// Runs the command.
    pub fn run(self, global: &Global) -> CommandFuture<'_> {
        Box::pin(async move {
            global.refuse_csv()?;
            let directories = self.node.directories()?;
            let machine = match Task::Join.has_started(&directories)? {
                true => Machine::load(&self.node.machine, directories.clone())?,
                false => self.write_files(&directories, global).await?,
            };
            let mut summary = launch(&machine, global).await?;
            summary.advise("`synod cluster health` shows when the node has caught up.");
            Task::Join.end(&directories)?;
            Ok(summary.report())
        })
    }

    async fn write_files(
        &self,
        directories: &Directories,
        global: &Global,
    ) -> Result<Machine, Problem> {
        let token = self.token()?;
        let cluster = verified(&token, global).await?;
        let mut flags = self.node.machine.clone();
        flags.address = flags.address.or_else(|| address::towards(&token.address));
        let machine = Machine::new(&flags, self.node.name.clone(), directories.clone(), &[])?;
        machine.check_disks(true)?;
        let pki = directories.pki();
        let is_first_attempt = !pki.path().exists();
        Task::Join.begin(directories)?;
        let key = pki.enrollment_key().map_err(incomplete)?;
        let enrolled = enroll(&cluster, &token, &machine, &key).await;
        if is_first_attempt && matches!(enrolled, Err(Problem::Refused(_))) {
            std::fs::remove_dir_all(pki.path()).map_err(incomplete)?;
            Task::Join.end(directories)?;
        }
        let enrolled = enrolled?;
        let mut machine = machine.with_shared(&enrolled.settings)?;
        if !enrolled.files_keys.is_empty() {
            machine.take_files_keys(&enrolled.files_keys)?;
            machine = machine.with_shared(&enrolled.settings)?;
        }
        pki.save_identity(Port::Clients, &enrolled.client_certificate, &key).map_err(incomplete)?;
        pki.save_identity(Port::Peers, &enrolled.peer_certificate, &key).map_err(incomplete)?;
        install::write(&pki.peer_authorities(), &enrolled.peer_authorities, PRIVATE)?;
        let settings = Settings::of_lines(&enrolled.shared_settings);
        SettingsFile::copy_in(&directories.data).write(&settings).map_err(incomplete)?;
        install::configure(&machine, &enrolled.client_authorities)?;
        Ok(machine)
    }

    /// clap does not parse it, because its error would repeat the secret.
    fn token(&self) -> Result<JoinToken, Problem> {
        let text = match self.token.clone().filter(|token| token != "-") {
            Some(token) => token,
            None if stdin().is_terminal() => ask("Token: ")?,
            None => synod_text::read_from(stdin()).map_err(|error| {
                Problem::Usage(format!("cannot read the token from standard input: {error}"))
            })?,
        };
        text.parse().map_err(|why: &str| Problem::Usage(why.to_owned()))
    }
}

/// Returns a client that trusts only the token's CA. The certificate of that CA is public, so its source need not be trusted.
async fn verified(token: &JoinToken, global: &Global) -> Result<Cluster, Problem> {
    let unverified = Cluster::new(&anonymous(global, &token.address, TlsFlags::unverified()))?;
    let offered = ca::trusted(&unverified).await?;
    let is_pinned = |pem: &&String| fingerprint(pem).is_some_and(|it| it == token.fingerprint);
    let Some(authority) = offered.iter().find(is_pinned) else {
        return Err(Problem::Refused(format!(
            "the CA of the server at {} does not match the token, so the token was not sent. It is for another \
             cluster, mistyped, or older than a rotation: `synod member invite` prints a new one",
            token.address
        )));
    };
    let file =
        NamedTempFile::new().and_then(|mut it| it.write_all(authority.as_bytes()).map(|()| it));
    let file =
        file.map_err(|error| Problem::Refused(format!("cannot create a temporary file: {error}")))?;
    Cluster::new(&anonymous(global, &token.address, TlsFlags::trusting(Some(file.path().into()))))
}

async fn enroll(
    cluster: &Cluster,
    token: &JoinToken,
    machine: &Machine,
    key: &NodeKey,
) -> Result<EnrollResponse, Problem> {
    let send = |call: Call| {
        let request = EnrollRequest {
            secret: token.secret.clone(),
            name: machine.name().to_owned(),
            peer_url: machine.peer_url(),
            client_host: machine.client_host(),
            public_key: key.public().to_vec().into(),
        };
        async move { SetupClient::new(call.user_channel()).enroll(request).await }
    };
    Ok(cluster.client().call(Kind::Repeatable, send).await?)
}
