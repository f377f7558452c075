//! `synod init`.

use crate::directories::Directories;
use crate::launch::{anonymous, launch};
use crate::machine::{NodeFlags, parse_setting};
use crate::progress::Task;
use crate::{Machine, Summary, TOKEN_LIFETIME, incomplete, install};
use clap::{Args, value_parser};
use synod_api::synod::backup::v1::SetScheduleRequest;
use synod_api::synod::backup::v1::scheduled_backups_client::ScheduledBackupsClient;
use synod_backup::repository::RecoveryKey;
use synod_cli::connection::Cluster;
use synod_cli::credentials::{generate_password, read_password};
use synod_cli::problem::Problem;
use synod_cli::tls::TlsFlags;
use synod_cli::{CommandFuture, Global, profile};
use synod_client::Kind;
use synod_client_commands::member::invite::Invite;
use synod_node::limits::VOTERS_MAX;
use synod_server::settings::{self, Settings, SettingsFile, is_shared};
use synod_setup::{ClusterRecord, Moment, NameConstraints, PRIVATE, Port, Subtree};

/// Notes for the help.
pub const HELP: &str = "\
Creates the cluster's CAs and the user root, writes the node's configuration and a profile for client
commands, and starts the node with every protocol. Prints root's password, the recovery key of backups,
and a token for the other machines.

A directory with data is refused. If the command is interrupted, repeat it.

Example:
  sudo synod init
  sudo synod join TOKEN        # on each other machine";

/// Arguments of the command.
#[derive(Args, Clone, Debug)]
pub struct Init {
    #[command(flatten)]
    node: NodeFlags,

    /// Like --set, also for every node that joins, such as consensus=paxos. What `synod config` knows
    /// becomes a setting of the cluster
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    set_all: Vec<String>,

    /// Networks and domains for which the cluster's CA may sign, such as 10.1.0.0/16,db.example.org.
    /// Include those of future machines [default: the private networks, and the domain `internal`]
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    ca_names: Vec<Subtree>,

    /// Size of the cluster; the token admits the other nodes. Five or more keep five copies of all data
    #[arg(long, default_value_t = 3, value_name = "COUNT")]
    #[arg(value_parser = value_parser!(u32).range(1..=VOTERS_MAX as i64))]
    nodes: u32,
}

impl Init {
    /// Runs the command.
    pub fn run(self, global: &Global) -> CommandFuture<'_> {
        Box::pin(async move {
            global.refuse_csv()?;
            let directories = self.node.directories()?;
            let machine = match Task::Init.has_started(&directories)? {
                true => Machine::load(&self.node.machine, directories.clone())?,
                false => self.write_files(&directories)?,
            };
            let mut summary = launch(&machine, global).await?;
            summary.add(
                "root password",
                read_password(&directories.password_file()).map_err(incomplete)?,
            );
            if machine.flags.no_start {
                summary.advise("Then `synod member invite` prints a token for other machines.");
            } else {
                let done = self.as_root(&root_client(&machine, global)?, &mut summary).await;
                done.map_err(|it| incomplete(format!("{}; repeat the command", it.reason())))?;
            }
            Task::Init.end(&directories)?;
            Ok(summary.report())
        })
    }

    fn write_files(&self, directories: &Directories) -> Result<Machine, Problem> {
        let (settings, shared): (Vec<_>, Vec<_>) = self
            .set_all
            .iter()
            .cloned()
            .partition(|it| it.split('=').next().is_some_and(is_shared));
        let settings = Settings::of_lines(settings);
        settings::check(&settings).map_err(Problem::Usage)?;
        let machine =
            Machine::new(&self.node.machine, self.node.name.clone(), directories.clone(), &shared)?;
        machine.check_disks(false)?;
        let names = self.constraints(&machine.client_host())?;
        let password = generate_password()?;
        Task::Init.begin(directories)?;
        install::create_directory(directories.pki().path(), install::PRIVATE_DIRECTORY)?;
        let record =
            ClusterRecord::generate(names, shared, Moment::now().seconds).map_err(incomplete)?;
        directories.pki().save_mirror(&record).map_err(incomplete)?;
        SettingsFile::first_in(&directories.data).write(&settings).map_err(incomplete)?;
        install::write(&directories.pki().first_password(), &password, PRIVATE)?;
        install::save_password(directories, &password)?;
        let size_file = directories.data.join(synod_node::limits::FOUNDING_SIZE_FILE);
        install::write(&size_file, &self.nodes.to_string(), PRIVATE)?;
        install::configure(&machine, &record.trusted(Port::Clients).concat())?;
        Ok(machine)
    }

    fn constraints(&self, host: &str) -> Result<NameConstraints, Problem> {
        let names =
            NameConstraints::of(&self.ca_names).map_err(|it| Problem::Usage(it.to_string()))?;
        if names.permits(host) {
            return Ok(names);
        }
        Err(Problem::Usage(format!(
            "the cluster's CA could not sign for {host}, only for {names}: choose another --address, or \
             list the networks or domains of all machines in --ca-names"
        )))
    }

    /// Asks the running cluster for the rest of the summary. A repeated command does so again.
    async fn as_root(&self, cluster: &Cluster, summary: &mut Summary) -> Result<(), Problem> {
        let key = RecoveryKey::generate();
        let request = &SetScheduleRequest { schedule: None, recovery_key: key.0.to_vec().into() };
        let set =
            |channel| async { ScheduledBackupsClient::new(channel).set(request.clone()).await };
        if cluster.call(Kind::Repeatable, set).await?.recovery_key_id == key.id() {
            summary.add("recovery key", key.reveal());
            summary.advise("Keep the recovery key away from the cluster: no backup can be restored without it.\n`synod backup schedule s3://BUCKET/PREFIX` begins the backups.");
        }
        if self.nodes > 1 {
            let invite = Invite { uses: self.nodes - 1, expires: TOKEN_LIFETIME, learner: false };
            summary.add_token(invite.token(cluster).await?, invite.uses);
        }
        Ok(())
    }
}

fn root_client(machine: &Machine, global: &Global) -> Result<Cluster, Problem> {
    let mut global = anonymous(global, &machine.plan.client_url(), TlsFlags::default());
    profile::apply(&machine.directories.profile(), &mut global)?;
    Cluster::new(&global)
}
