//! `synod backup restore` of a whole cluster: decides on its first member, and sets the machine up or says how to start the node.

use super::files_keys::{NewFile, write_files_keys};
use super::{INCOMPLETE, REPORTER, Restore, problem};
use crate::backup::lines;
use crate::backup::location::Location;
use crate::backup::master_secret::read_master_secret;
use serde_json::json;
use std::path::{Path, PathBuf};
use synod_backup::{Backup, BackupDirectory};
use synod_catalog::Service;
use synod_cli::Global;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::url::HostPort;
use synod_files_server::disk_path;
use synod_node::RestoredCluster;
use synod_restore::{
    ClusterRestore, Invite, NewCluster, NewMember, Omissions, Schedule, Secrets, has_five_copies,
    interrupted_backup,
};
use synod_server::settings::SettingsFile;
use synod_server::{check_name, has_etcd_member, read_master_keys};
use synod_setup::Invitation;
use synod_setup_commands::TOKEN_LIFETIME;
use synod_setup_commands::restore::{RestoredMachine, SavedSetup};

const NAME_DEFAULT: &str = "default";
const PEER_URL_DEFAULT: &str = "http://127.0.0.1:2380";

impl Restore {
    pub(super) async fn restore_cluster(
        &mut self,
        global: &Global,
        services: &[&'static Service],
    ) -> Result<Report, Problem> {
        self.machine.certificates.clone_from(&self.certs);
        let member = self.member_of_flags()?;
        if let Location::Local(path) = &self.source
            && (path.is_file() || has_etcd_member(path))
        {
            return self.restore_etcd(path, &member);
        }
        self.choose_interrupted_backup(&member.data_directory);
        let backup = self.backups()?.choose_cluster(REPORTER).await.map_err(problem)?;
        let secrets = Secrets::of(&backup).map_err(problem)?;
        let mut restore =
            ClusterRestore::new(&backup, &secrets, member, services, self.policy(), REPORTER);
        restore.omissions = self.omissions();
        restore.master_secret =
            self.key_secret_file.as_deref().map(read_master_secret).transpose()?;
        restore.saga_urls = self.machine.saga_urls().map(str::to_owned);
        if self.certs.is_some() {
            require_authentication(&restore, "--certs")?;
            return self.restore_machine(restore, None, global).await;
        }
        match self.setup(&restore)? {
            Some(setup) => self.restore_machine(restore, Some(setup), global).await,
            None => self.restore_directory(restore).await,
        }
    }

    /// The CAs with which the machine is set up; `None` if the operator starts the node with flags.
    fn setup(&self, restore: &ClusterRestore<'_>) -> Result<Option<SavedSetup>, Problem> {
        if self.new_cas {
            require_authentication(restore, "--new-cas")?;
            return SavedSetup::generate().map(Some);
        }
        if !self.initial_advertise_peer_urls.is_empty() {
            return Ok(None);
        }
        saved_setup(restore.backup, restore.secrets)
    }

    /// Only creates the data directory.
    async fn restore_directory(
        &mut self,
        mut restore: ClusterRestore<'_>,
    ) -> Result<Report, Problem> {
        self.refuse_machine_flags()?;
        restore.role = self.role(&restore)?;
        let default_file = restore.member.data_directory.with_added_extension("files-key");
        let keys = self.provide_files_keys(restore.secrets, default_file)?;
        let restored = self.fill_directory(&mut restore).await?;
        keys.keep();
        let report = self.report(restore.backup.name(), restored.ids, &restore.member)?;
        Ok(Report { exit_code: exit_code(&restored), ..report })
    }

    /// Also does what `synod init` does. Without `setup`, the machine has the operator's certificates.
    async fn restore_machine(
        &mut self,
        mut restore: ClusterRestore<'_>,
        setup: Option<SavedSetup>,
        global: &Global,
    ) -> Result<Report, Problem> {
        let mut machine = self.machine.resolve(self.name.clone(), self.data_dir.clone())?;
        if let Some(certificates) = &self.certs {
            certificates.check(&machine).await?;
        }
        restore.configures_saved_saga_urls = setup.as_ref().is_some_and(SavedSetup::has_saga_urls);
        restore.role = self.role(&restore)?;
        let keys = self.provide_files_keys(restore.secrets, machine.files_key_file()?)?;
        self.files_key_file.iter().try_for_each(|file| machine.use_files_keys(file))?;
        let prepared = match setup {
            Some(setup) => RestoredMachine::new(&machine, setup)?,
            None => RestoredMachine::with_own_certificates(&machine)?,
        };
        let machine = &prepared.machine;
        restore.member = NewMember {
            name: machine.name().to_owned(),
            data_directory: machine.data_directory().to_owned(),
            disks: machine.disks().to_vec(),
            peer_url: machine.peer_url(),
            consensus: self.consensus,
        };
        let nodes_default = if has_five_copies(restore.backup.manifest()) { 5 } else { 3 };
        let uses = self.nodes.unwrap_or(nodes_default) - 1;
        restore.invite = (uses > 0).then(|| Invite {
            record: prepared.record.clone(),
            client_address: machine.client_address(),
            invitation: Invitation { uses, lifetime: TOKEN_LIFETIME, is_learner: false },
        });
        let restored = self.fill_directory(&mut restore).await?;
        keys.keep();

        let mut summary = prepared.finish(global).await?;
        if self.new_cas {
            summary.advise("The CAs are new, so clients need the new CA file.");
        }
        summary.add("backup", restore.backup.name());
        summary.add("cluster", restored.ids.cluster);
        if let Some(token) = &restored.token {
            summary.add_token(token, uses);
        }
        Ok(Report { exit_code: exit_code(&restored), ..summary.report() })
    }

    async fn fill_directory(
        &self,
        restore: &mut ClusterRestore<'_>,
    ) -> Result<NewCluster, Problem> {
        let directory = restore.member.data_directory.clone();
        if let Some(file) = &self.files_key_file
            && restore.backup.manifest().files.is_some()
            && !self.keys_first
        {
            restore.master_keys = read_master_keys(file, &directory).map_err(Problem::Usage)?;
        }
        let restored = restore.run().await.map_err(problem)?;
        SettingsFile::copy_in(&directory)
            .write(&restore.settings())
            .map_err(Problem::Incomplete)?;
        self.describe(restore);
        self.describe_role(restore, &restored.schedule);
        Ok(restored)
    }

    /// Restores a snapshot or a data directory of an etcd.
    fn restore_etcd(&self, source: &Path, member: &NewMember) -> Result<Report, Problem> {
        refuse_file_of_backup(source)?;
        self.refuse_machine_flags()?;
        let name = source.display().to_string();
        let flags = [
            ("--backup", self.backup.is_some()),
            ("--at", self.at.is_some()),
            ("--key-secret-file", self.key_secret_file.is_some()),
        ];
        if let Some((flag, _)) = flags.into_iter().find(|(_, is_given)| *is_given) {
            return Err(Problem::Usage(format!(
                "{flag} is for directories of `synod backup create`, and {name} is the data of an etcd"
            )));
        }
        let ids = synod_restore::etcd::restore(source, member, self.policy()).map_err(problem)?;
        self.report(&name, ids, member)
    }

    /// Keeps to the backup of an interrupted restore, although the store may have newer ones by now. `plain_directory` is the
    /// data directory unless the machine is set up.
    fn choose_interrupted_backup(&mut self, plain_directory: &Path) {
        let is_chosen = self.backup.is_some() || self.at.is_some() || self.from_cluster.is_some();
        if is_chosen || !matches!(self.source, Location::Store(_)) {
            return;
        }
        self.backup = interrupted_backup(plain_directory).or_else(|| {
            let machine = self.machine.resolve(self.name.clone(), self.data_dir.clone()).ok()?;
            interrupted_backup(machine.data_directory())
        });
        if let Some(name) = &self.backup {
            eprintln!(
                "continuing the restore of {name}. For another backup, delete the data directory"
            );
        }
    }

    fn omissions(&self) -> Omissions {
        let services = [("sagas", self.skip_sagas), ("streams", self.skip_streams)];
        Omissions {
            key_spaces: self.skip_keyspaces.clone(),
            services: services
                .into_iter()
                .filter(|(_, skips)| *skips)
                .map(|(name, _)| name)
                .collect(),
            files: self.keys_first,
            objects: self.skips(),
        }
    }

    /// The member unless the machine is set up.
    fn member_of_flags(&self) -> Result<NewMember, Problem> {
        let name = self.name.as_deref().unwrap_or(NAME_DEFAULT);
        check_name("name", name).map_err(Problem::Usage)?;
        let disks: Result<_, _> = self.machine.disk.iter().map(|disk| disk_path(disk)).collect();
        Ok(NewMember {
            name: name.to_owned(),
            data_directory: self.data_dir.clone().unwrap_or_else(|| format!("{name}.synod").into()),
            disks: disks.map_err(|why| Problem::Usage(format!("--disk: {why}")))?,
            peer_url: self.peer_urls()?.swap_remove(0),
            consensus: self.consensus,
        })
    }

    /// At least one.
    fn peer_urls(&self) -> Result<Vec<String>, Problem> {
        let flag = "initial-advertise-peer-urls";
        if self.initial_advertise_peer_urls.is_empty() {
            return Ok(vec![PEER_URL_DEFAULT.to_owned()]);
        }
        let parse = |url: &String| match HostPort::parse(flag, url.trim())? {
            HostPort { port: 0, .. } => {
                Err(format!("--{flag}: other nodes cannot connect to port 0; name the real one"))
            }
            url => Ok(url.to_string()),
        };
        self.initial_advertise_peer_urls
            .iter()
            .map(parse)
            .collect::<Result<_, _>>()
            .map_err(Problem::Usage)
    }

    fn refuse_machine_flags(&self) -> Result<(), Problem> {
        if self.new_cas || self.certs.is_some() {
            return Err(Problem::Usage("--new-cas and --certs need a backup of Synod".to_owned()));
        }
        if self.machine.address.is_none() && self.machine.set.is_empty() && self.nodes.is_none() {
            return Ok(());
        }
        let text = "--nodes, --address and --set set this machine up, which needs certificates, and excludes --initial-advertise-peer-urls. Only an encrypted backup of a cluster of `synod init` has CAs: otherwise name your own certificates with --certs, or pass --new-cas";
        Err(Problem::Usage(text.to_owned()))
    }

    /// Writes the master keys of the backup, unless the operator has brought a file.
    fn provide_files_keys(
        &mut self,
        secrets: &Secrets,
        default: PathBuf,
    ) -> Result<NewFile, Problem> {
        let has_file = self.files_key_file.as_ref().is_some_and(|file| file.exists());
        match secrets.files_keys() {
            Some(keys) if !has_file => {
                write_files_keys(self.files_key_file.get_or_insert(default), keys)
            }
            _ => Ok(NewFile::default()),
        }
    }

    /// Says how to start the node. `name` is that of the backup, or the path of an etcd's data.
    fn report(
        &self,
        name: &str,
        ids: RestoredCluster,
        member: &NewMember,
    ) -> Result<Report, Problem> {
        eprintln!(
            "start the node with its own --listen-client-urls and --listen-peer-urls, and:\n  --name {} \
             --data-dir {} --initial-advertise-peer-urls {}",
            member.name,
            member.data_directory.display(),
            self.peer_urls()?.join(",")
        );
        if let Some(file) = &self.files_key_file {
            eprintln!("  --files-key-file {}", file.display());
        }
        if !self.machine.disk.is_empty() {
            eprintln!("  --files-disks {}", self.machine.disk.join(","));
        }
        let (cluster, store) = (ids.cluster.to_string(), format!("{:x}", ids.store.0));
        let json = json!({ "backup": name, "cluster": cluster, "member": store });
        let rows = vec![vec![name.to_owned(), cluster, store]];
        Ok(Report {
            plain: lines(&rows),
            columns: vec!["backup", "cluster", "member"],
            rows,
            json,
            ..Report::default()
        })
    }
}

fn require_authentication(restore: &ClusterRestore<'_>, flag: &str) -> Result<(), Problem> {
    if restore.accounts().map_err(problem)?.settings().enabled {
        return Ok(());
    }
    Err(Problem::Refused(format!(
        "{flag} opens the node to the network, but the backup's cluster had no authentication"
    )))
}

fn exit_code(restored: &NewCluster) -> Option<u8> {
    let lacks_schedule = matches!(restored.schedule, Schedule::Refused(_));
    (!restored.is_complete || lacks_schedule).then_some(INCOMPLETE)
}

/// Recognizes the manifest of a backup, which would otherwise be taken for a damaged snapshot of an etcd.
fn refuse_file_of_backup(path: &Path) -> Result<(), Problem> {
    if path.extension().is_some_and(|extension| extension == "backup")
        && let Some(name) = path.file_stem().and_then(|name| name.to_str())
        && BackupDirectory::at(path.with_file_name("")).manifest(name).is_ok()
    {
        return Err(Problem::Usage(format!(
            "name the directory of that file, and add --backup {name}"
        )));
    }
    Ok(())
}

/// The CAs that clients trust are those of the newest backup. An older one may have a CA whose key was stolen.
fn saved_setup(backup: &Backup, own: &Secrets) -> Result<Option<SavedSetup>, Problem> {
    let Some(own) = SavedSetup::of_records(&own.0)? else { return Ok(None) };
    let newest = backup.newest_secrets().inspect_err(|error| {
        eprintln!("WARNING: the CAs are those of {}; if you have rotated them since, do so again. The newest backup cannot be read: {error}", backup.name());
    });
    Ok(SavedSetup::of_records(&newest.unwrap_or_default())?.or(Some(own)))
}
