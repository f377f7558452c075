//! Where backups are, and the flags that open a store.

use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use std::fmt;
use std::path::{Path, PathBuf};
use synod_api::synod::backup::v1::BackupStore;
use synod_backup::BackupDirectory;
use synod_backup::repository::{RecoveryKey, Store};
use synod_backup_server::store_address;
use synod_cli::problem::Problem;
use synod_cli::url::local_path;

/// A bucket, and a folder in it.
#[derive(Clone, Debug)]
pub struct Bucket {
    name: String,
    prefix: String,
}

impl Bucket {
    pub(super) fn parse(text: &str) -> Result<Self, &'static str> {
        let rest = text.strip_prefix("s3://").filter(|it| !it.is_empty() && !it.starts_with('/'));
        let rest = rest.ok_or(
            "write s3://BUCKET/PREFIX. `synod backup create` makes backups in a directory",
        )?;
        let (name, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        Ok(Self { name: name.to_owned(), prefix: prefix.trim_matches('/').to_owned() })
    }
}

/// A directory of this machine, or a folder in a store.
#[derive(Clone, Debug)]
pub enum Location {
    Local(PathBuf),
    Store(Bucket),
}

impl Location {
    pub(super) fn parser() -> impl TypedValueParser<Value = Self> {
        PathBufValueParser::new().try_map(|path| {
            match path.to_str().filter(|it| it.starts_with("s3://")) {
                Some(url) => Bucket::parse(url).map(Self::Store),
                None => local_path(path).map(Self::Local),
            }
        })
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local(path) => path.display().fmt(f),
            Self::Store(Bucket { name, prefix }) => write!(f, "s3://{name}/{prefix}"),
        }
    }
}

/// How to reach a store. The variables are read only if one is used.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Options for s3://")]
pub struct StoreFlags {
    /// The store's URL, such as https://s3.example.com [env: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL]
    #[arg(long, value_name = "URL")]
    store_endpoint: Option<String>,
    /// Its region [env: AWS_REGION, AWS_DEFAULT_REGION] [default: us-east-1]
    #[arg(long, value_name = "REGION")]
    store_region: Option<String>,
    /// The id of its access key [env: AWS_ACCESS_KEY_ID]
    #[arg(long, value_name = "ID")]
    store_access_key_id: Option<String>,
    /// A file with that key's secret [env, with the secret itself: AWS_SECRET_ACCESS_KEY]
    #[arg(long, value_name = "FILE")]
    store_secret_file: Option<PathBuf>,
    /// CAs to trust for the store, besides those of the machine [env: AWS_CA_BUNDLE]
    #[arg(long, value_name = "FILE")]
    store_ca_file: Option<PathBuf>,
    /// A file with the recovery key; - for standard input [env, with the key itself: SYNOD_RECOVERY_KEY]
    #[arg(long, value_name = "FILE", help_heading = "Options for encrypted backups")]
    recovery_key_file: Option<PathBuf>,
}

/// The flag, or else the first of the variables that is set.
fn setting(flag: Option<&str>, variables: &[&str]) -> Option<String> {
    let values = flag
        .map(str::to_owned)
        .into_iter()
        .chain(variables.iter().filter_map(|it| std::env::var(it).ok()));
    values.map(|it| it.trim().to_owned()).find(|it| !it.is_empty())
}

fn read(what: &str, file: Option<&Path>) -> Result<Option<String>, Problem> {
    let Some(file) = file else { return Ok(None) };
    let text =
        if file == "-" { synod_text::read_from(std::io::stdin()) } else { synod_text::read(file) };
    text.map(Some)
        .map_err(|error| Problem::Usage(format!("cannot read the file with {what}: {error}")))
}

/// The key in the file, or else in the environment.
pub(super) fn read_key(file: Option<&Path>) -> Result<Option<RecoveryKey>, Problem> {
    let text = read("the recovery key", file)?.or_else(|| setting(None, &["SYNOD_RECOVERY_KEY"]));
    let malformed = "that is no recovery key, which has 64 hexadecimal digits in groups of eight";
    let parse =
        |text: String| RecoveryKey::parse(&text).ok_or(Problem::Usage(malformed.to_owned()));
    text.map(parse).transpose()
}

impl StoreFlags {
    pub(super) fn address(&self, bucket: &Bucket) -> Result<BackupStore, Problem> {
        let needed = |what, flag, value: Option<&str>, variables: &[&str]| {
            let variable = variables[variables.len() - 1];
            setting(value, variables).ok_or_else(|| {
                Problem::Usage(format!(
                    "the store's {what} has no default: set {variable}, or give {flag}"
                ))
            })
        };
        let endpoint = needed(
            "endpoint",
            "--store-endpoint",
            self.store_endpoint.as_deref(),
            &["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"],
        )?;
        let secret = read("the store's secret", self.store_secret_file.as_deref())?;
        let authorities = self
            .store_ca_file
            .clone()
            .or_else(|| setting(None, &["AWS_CA_BUNDLE"]).map(PathBuf::from));
        Ok(BackupStore {
            region: setting(self.store_region.as_deref(), &["AWS_REGION", "AWS_DEFAULT_REGION"])
                .unwrap_or_else(|| "us-east-1".to_owned()),
            bucket: bucket.name.clone(),
            prefix: bucket.prefix.clone(),
            access_key_id: needed(
                "access key",
                "--store-access-key-id",
                self.store_access_key_id.as_deref(),
                &["AWS_ACCESS_KEY_ID"],
            )?,
            secret_access_key: needed(
                "secret",
                "--store-secret-file",
                secret.as_deref(),
                &["AWS_SECRET_ACCESS_KEY"],
            )?,
            session_token: setting(None, &["AWS_SESSION_TOKEN"])
                .filter(|_| secret.is_none())
                .unwrap_or_default(),
            ca_certificates: read(
                "the store's CAs",
                authorities.as_deref().filter(|_| endpoint.starts_with("https:")),
            )?
            .unwrap_or_default(),
            endpoint: endpoint.trim_end_matches('/').to_owned(),
        })
    }

    pub(super) fn open(&self, bucket: &Bucket) -> Result<Store, Problem> {
        open(&self.address(bucket)?)
    }

    pub(super) fn key(&self) -> Result<Option<RecoveryKey>, Problem> {
        read_key(self.recovery_key_file.as_deref())
    }

    /// A directory whose encrypted backups open with the key, if there is one.
    pub(super) fn directory(&self, path: &Path) -> Result<BackupDirectory, Problem> {
        Ok(BackupDirectory::at(path).with_key(self.key()?))
    }

    pub(super) fn needed_key(&self) -> Result<RecoveryKey, Problem> {
        let text = "backups in a store are encrypted: give the key that `synod init` or `synod backup schedule` has printed, with --recovery-key-file or SYNOD_RECOVERY_KEY";
        self.key()?.ok_or_else(|| Problem::Usage(text.to_owned()))
    }
}

pub(super) fn open(address: &BackupStore) -> Result<Store, Problem> {
    Store::at(store_address(address)).map_err(|error| Problem::Usage(error.to_string()))
}
