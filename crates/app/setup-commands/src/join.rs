//! `synod join`.

use crate::directories::Directories;
use crate::launch::{anonymous, launch};
use crate::machine::NodeFlags;
use crate::progress::Task;
use crate::{Machine, OwnCertificates, address, incomplete, install};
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
use synod_setup::{JoinToken, NodeKey, PRIVATE, Pki, Port, fingerprint};
use tempfile::NamedTempFile;

/// Notes for the help.
pub const HELP: &str = "\
Verifies the cluster against the token, and gets settings, the master key of encrypted objects, and
certificates from it, unless you bring your own. Writes the node's configuration and a profile for client commands, and starts the
node. It votes once it has caught up.

A directory with data is refused. If the command is interrupted, repeat it.

Examples:
  synod member invite | ssh 10.0.0.4 sudo synod join
  synod member invite | ssh 10.0.0.4 sudo synod join --certs /etc/synod";

/// Arguments of the command.
#[derive(Args, Clone, Debug)]
pub struct Join {
    /// The token of `synod init`, `synod backup restore` or `synod member invite`. Without it, or with `-`, it is read from
    /// standard input, where other users of the machine cannot see it
    token: Option<String>,

    /// For a cluster without built-in CAs: the directory with this machine's server.pem, server.key, ca.pem, peer.pem,
    /// peer.key and peer-ca.pem. If the cluster asks for a client certificate, that is server.pem, or --cert
    #[arg(long, value_name = "DIRECTORY", value_parser = OwnCertificates::parse)]
    certs: Option<OwnCertificates>,

    #[command(flatten)]
    node: NodeFlags,
}

impl Join {
    /// Runs the command.
    pub fn run(mut self, global: &Global) -> CommandFuture<'_> {
        Box::pin(async move {
            global.refuse_csv()?;
            self.node.machine.certificates.clone_from(&self.certs);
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
        let cluster = self.connect(&token, global).await?;
        let mut flags = self.node.machine.clone();
        flags.address = flags.address.or_else(|| address::towards(&token.address));
        let machine = Machine::new(&flags, self.node.name.clone(), directories.clone(), &[])?;
        machine.check_disks(true)?;
        if let Some(certificates) = &self.certs {
            certificates.check(&machine).await?;
        }
        let pki = directories.pki();
        let is_first_attempt = !Task::Join.has_begun(directories);
        Task::Join.begin(directories)?;
        let key = self.certs.is_none().then(|| enrollment_key(&pki)).transpose()?;
        let enrolled = enroll(&cluster, &token, &machine, key.as_ref()).await;
        if is_first_attempt && matches!(enrolled, Err(Problem::Refused(_))) {
            if key.is_some() {
                std::fs::remove_dir_all(pki.path()).map_err(incomplete)?;
            }
            Task::Join.end(directories)?;
        }
        let enrolled = enrolled.map_err(|problem| self.with_advice(problem))?;
        let mut machine = machine.with_shared(&enrolled.settings)?;
        if !enrolled.files_keys.is_empty() {
            machine.take_files_keys(&enrolled.files_keys)?;
            machine = machine.with_shared(&enrolled.settings)?;
        }
        if let Some(key) = &key {
            pki.save_identity(Port::Clients, &enrolled.client_certificate, key)
                .map_err(incomplete)?;
            pki.save_identity(Port::Peers, &enrolled.peer_certificate, key).map_err(incomplete)?;
            install::write(&pki.peer_authorities(), &enrolled.peer_authorities, PRIVATE)?;
        }
        let settings = Settings::of_lines(&enrolled.shared_settings);
        SettingsFile::copy_in(&directories.data).write(&settings).map_err(incomplete)?;
        let authorities = self
            .certs
            .as_ref()
            .map_or(Ok(enrolled.client_authorities), OwnCertificates::authorities)?;
        install::configure(&machine, &authorities)?;
        Ok(machine)
    }

    /// A member that refuses a client certificate may just close the connection.
    fn with_advice(&self, problem: Problem) -> Problem {
        match problem {
            Problem::Unavailable(reason) | Problem::Unknown(reason) if self.certs.is_some() => {
                Problem::Unavailable(format!(
                    "{reason}. You can repeat this command. If the member runs, check that ca.pem verifies it, and that server.pem allows \
                 clientAuth; or pass a client certificate with --cert and --key"
                ))
            }
            problem => problem,
        }
    }

    /// Returns a client that trusts only the token's CA, or those of `--certs`.
    async fn connect(&self, token: &JoinToken, global: &Global) -> Result<Cluster, Problem> {
        match (&token.fingerprint, &self.certs) {
            (Some(pinned), None) => verified(token, pinned, global).await,
            (None, Some(own)) => Cluster::new(&anonymous(global, &token.address, own.client_tls(&global.tls))),
            (Some(_), Some(_)) => Err(Problem::Usage(
                "the cluster of this token signs its certificates itself: leave out --certs".to_owned(),
            )),
            (None, None) => Err(Problem::Usage(
                "the cluster of this token has no built-in CAs: sign certificates for this machine, and name their \
                 directory with --certs"
                    .to_owned(),
            )),
        }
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
async fn verified(token: &JoinToken, pinned: &str, global: &Global) -> Result<Cluster, Problem> {
    let unverified = Cluster::new(&anonymous(global, &token.address, TlsFlags::unverified()))?;
    let offered = ca::trusted(&unverified).await?;
    let is_pinned = |pem: &&String| fingerprint(pem).is_some_and(|it| it == pinned);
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

fn enrollment_key(pki: &Pki) -> Result<NodeKey, Problem> {
    install::create_directory(pki.path(), install::PRIVATE_DIRECTORY)?;
    pki.enrollment_key().map_err(incomplete)
}

/// Without a `key`, the cluster signs nothing.
async fn enroll(
    cluster: &Cluster,
    token: &JoinToken,
    machine: &Machine,
    key: Option<&NodeKey>,
) -> Result<EnrollResponse, Problem> {
    let send = |call: Call| {
        let request = EnrollRequest {
            secret: token.secret.clone(),
            name: machine.name().to_owned(),
            peer_url: machine.peer_url(),
            client_host: machine.client_host(),
            public_key: key.map(|key| key.public().to_vec()).unwrap_or_default().into(),
        };
        async move { SetupClient::new(call.user_channel()).enroll(request).await }
    };
    Ok(cluster.client().call(Kind::Repeatable, send).await?)
}
