//! `synod spark submit`. Spark replaces this process, so its output, signals and exit code are its own.

use super::arguments::Arguments;
use super::discovery::Storage;
use super::installation::Installation;
use super::private_directory::PrivateDirectory;
use super::properties::{self, Setting};
use super::trust_store::{self, DRIVER_CLASS_PATH, EXECUTOR_CLASS_PATH};
use super::user_settings::UserSettings;
use super::{HdfsHosts, settings};
use crate::hadoop_token::{Credential, TOKEN_VARIABLE};
use clap::Args;
use std::convert::Infallible;
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::{env, io};
use synod_api::synod::access::v1::{ListKeysRequest, access_client::AccessClient};
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::problem::Problem;
use synod_client::{Call, Kind};

/// Notes for the help.
pub(super) const HELP: &str = "\
Synod's flags come first. All arguments from the first other one on, or after `--`, go to
spark-submit. Spark is found in SPARK_HOME, or else as the package pyspark of python3. Your own
settings win over those that `synod spark settings` prints. Once Spark runs, the output and the exit
code are its own.

With authentication enabled, the job uses the access key in AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY, which must be one of --user.

Examples:
  synod spark submit report.py
  synod spark submit --user ann --master spark://a:7077,b:7077 report.py --day 2026-01-31";

/// The directory of the trust store, which differs between driver and executors. Hadoop expands it in each process.
const TLS_DIRECTORY_VARIABLE: &str = "SYNOD_SPARK_TLS_DIR";

/// Only the list of a user's keys tells a key with a chosen id from that of another store.
const CHOSEN_KEY_ADVICE: &str = "log in as its user with --user";

/// Where Spark puts the job's files for an executor: its working directory.
const EXECUTOR_DIRECTORY: &str = ".";

/// Flags of `synod spark submit`.
#[derive(Args, Clone, Debug)]
pub struct Submit {
    #[command(flatten)]
    hosts: HdfsHosts,
    /// Options of spark-submit, the application, and its arguments
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// What Synod gives a job.
struct Additions {
    settings: Vec<Setting>,
    token: Option<String>,
    trust_store: Option<Vec<u8>>,
}

impl Submit {
    /// Returns only if Spark cannot be started.
    pub(super) async fn run(
        self,
        cluster: &Cluster,
        global: &Global,
    ) -> Result<Infallible, Problem> {
        let spark = Installation::find()?;
        let arguments = Arguments::parse(&self.arguments);
        let user = UserSettings::read(&arguments, &spark.configuration("spark-defaults.conf"))?;
        let storage = Storage::discover(cluster, global).await?;
        let authority = global
            .tls
            .authority()
            .filter(|_| storage.has_tls && !user.has(trust_store::XML_SETTING));
        let additions = Additions {
            settings: self.settings(&spark, &storage, &user)?,
            token: token(cluster, &storage).await?,
            trust_store: authority.map(trust_store::of_pem_file).transpose()?,
        };
        additions.check_deploy_mode(&user)?;
        additions.exec(&spark, &arguments, &user).map_err(|error| {
            let (program, directory) = (spark.submit_program(), env::temp_dir());
            Problem::Usage(format!(
                "cannot run {} with its settings in {}: {error}",
                program.display(),
                directory.display()
            ))
        })
    }

    fn settings(
        &self,
        spark: &Installation,
        storage: &Storage,
        user: &UserSettings,
    ) -> Result<Vec<Setting>, Problem> {
        if storage.needs_certificate && !user.has(trust_store::XML_SETTING) {
            return Err(Problem::Usage(
            "found no member whose WebHDFS accepts clients without a certificate, and Spark has none: \
             enable authentication, and add webhdfs to the setting without-client-certs"
                .into(),
        ));
        }
        let mut all = settings::webhdfs(storage);
        if !self.hosts.names.is_empty() {
            all.extend(settings::hdfs_hosts(storage, &self.hosts.names));
            all.extend(settings::checkpoint_manager(|class| spark.has_sql_class(class)));
        }
        if !user.has("spark.hadoop.fs.s3a.endpoint") {
            all.extend(settings::s3a(storage));
        }
        // Spark refuses a master beside a Spark Connect server.
        if !user.has("spark.remote") {
            all.push(("spark.master".into(), settings::LOCAL_MASTER.into()));
        }
        Ok(all)
    }
}

/// The job's token, if the cluster needs one.
async fn token(cluster: &Cluster, storage: &Storage) -> Result<Option<String>, Problem> {
    if !storage.has_authentication {
        return Ok(None);
    }
    let credential = Credential::of_environment(cluster.user_name().unwrap_or("NAME"))?;
    match cluster.user_name() {
        Some(user) => check_owner(cluster, user, &credential).await?,
        None => credential.require_drawn_id("NAME", CHOSEN_KEY_ADVICE)?,
    }
    credential.tokens(&[storage.name_service()]).map(Some)
}

/// A key that was left in the environment must not give the job the rights of another user.
async fn check_owner(
    cluster: &Cluster,
    user: &str,
    credential: &Credential,
) -> Result<(), Problem> {
    let id = credential.id.as_str();
    let list = |call: Call| {
        let request = ListKeysRequest { user: user.to_owned() };
        async move { AccessClient::new(call.user_channel()).list_keys(request).await }
    };
    if cluster.client().call(Kind::Read, list).await?.keys.iter().any(|key| key.id == id) {
        return Ok(());
    }
    credential.require_drawn_id(user, CHOSEN_KEY_ADVICE)?;
    Err(Problem::Usage(format!(
        "the access key {id} in AWS_ACCESS_KEY_ID is not one of user `{user}`: `synod user key create \
         {user} --user root` prints a new one"
    )))
}

impl Additions {
    /// A driver on a worker gets all settings on its command line, and no files before it starts.
    fn check_deploy_mode(&self, user: &UserSettings) -> Result<(), Problem> {
        let has_private_parts = self.token.is_some() || self.trust_store.is_some();
        if has_private_parts && user.get("spark.submit.deployMode") == Some("cluster") {
            return Err(Problem::Usage(
                "with authentication or TLS, the driver must run here: on a worker, it would lack the CA \
                 and show the token in its command line. Use --deploy-mode client"
                    .into(),
            ));
        }
        Ok(())
    }

    fn exec(
        self,
        spark: &Installation,
        arguments: &Arguments<'_>,
        user: &UserSettings,
    ) -> io::Result<Infallible> {
        let Self { mut settings, token, trust_store } = self;
        let for_executors =
            |name, value: &str| (format!("spark.executorEnv.{name}"), value.to_owned());
        let directory = PrivateDirectory::create()?;
        let mut command = Command::new(spark.submit_program());
        let mut options: Vec<OsString> = Vec::new();
        if let Some(token) = token {
            let others = env::var(TOKEN_VARIABLE).map(|tokens| tokens + ",").unwrap_or_default();
            // Of two tokens for one service, Hadoop keeps the last.
            command.env(TOKEN_VARIABLE, others + &token);
            settings.push(for_executors(TOKEN_VARIABLE, &token));
        }
        if let Some(store) = trust_store {
            command.env(TLS_DIRECTORY_VARIABLE, directory.path());
            settings.push(for_executors(TLS_DIRECTORY_VARIABLE, EXECUTOR_DIRECTORY));
            settings.push(trust_store::xml_setting());
            options.extend(distribute(&store, &directory, user)?.map(OsString::from));
        }
        settings.retain(|(name, _)| !user.has(name));
        let contents = [properties::format(&settings).as_bytes(), &user.displaced].concat();
        options.extend([user.file_option.into(), directory.write("spark.conf", &contents)?.into()]);
        Err(command.env("SPARK_HOME", &spark.home).args(arguments.with_options(options)).exec())
    }
}

/// Saves the trust store. Returns the options that add it to the user's files and class paths.
fn distribute(
    store: &[u8],
    directory: &PrivateDirectory,
    user: &UserSettings,
) -> io::Result<[String; 6]> {
    let xml = trust_store::xml(&format!("${{env.{TLS_DIRECTORY_VARIABLE}}}"));
    let xml = directory.write(trust_store::XML_FILE, xml.as_bytes())?;
    let store = directory.write(trust_store::STORE_FILE, store)?;
    let extended = |name, separator, more: &str| match user.get(name) {
        None | Some("") => more.to_owned(),
        Some(given) => format!("{given}{separator}{more}"),
    };
    Ok([
        "--files".into(),
        extended("spark.files", ',', &format!("{},{}", xml.display(), store.display())),
        "--driver-class-path".into(),
        extended(DRIVER_CLASS_PATH, ':', &directory.path().to_string_lossy()),
        "--conf".into(),
        format!("{EXECUTOR_CLASS_PATH}={}", extended(EXECUTOR_CLASS_PATH, ':', EXECUTOR_DIRECTORY)),
    ])
}
