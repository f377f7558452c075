//! `synod user key`.

use crate::hadoop_token::{Credential, FileSystem, TOKEN_VARIABLE};
use clap::Subcommand;
use jiff::Timestamp;
use serde_json::json;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use synod_api::synod::access::v1 as pb;
use synod_api::synod::access::v1::access_client::AccessClient;
use synod_cli::connection::Cluster;
use synod_cli::credentials::ask;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::text::readable;
use synod_client::Kind;
use synod_contract::access_key::{check_chosen_id, check_chosen_secret, is_access_key_id};

/// Notes for the help of `synod user key create`.
const CREATE_HELP: &str = "\
The key has the rights of its user. Its secret is printed only now.

With --id, the key has an id and a secret of your choice, such as those that clients already use,
and nothing is printed. That command can be repeated; it fails if the id has another user or secret.

Examples:
  synod user add ann --no-password
  synod role add photos
  synod role grant-permission photos readwrite --files photos/ann/
  synod user grant-role ann photos
  eval \"$(synod user key create ann)\"
  synod user key create ann --id minioadmin --secret-file secret.txt";

/// Notes for the help of `synod user key token`.
const TOKEN_HELP: &str = "\
Reads the key from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and contacts no member. The token
contains the key's secret, and works until the key is deleted. Hadoop sends it only to the file
systems that are named here; a URL without a port names an HA name service.

Example:
  eval \"$(synod user key token webhdfs://127.0.0.1:9870)\"
  hdfs dfs -ls webhdfs://127.0.0.1:9870/photos/ann";

/// Subcommands of `synod user key`.
#[derive(Subcommand, Clone, Debug)]
pub enum Key {
    /// Create an access key, and print its id and secret
    #[command(after_help = CREATE_HELP)]
    Create {
        /// Name of the user
        name: String,
        /// Choose the key's id, as in AWS_ACCESS_KEY_ID, and its secret
        #[arg(long)]
        id: Option<String>,
        /// File with the secret of --id [default: ask on the terminal]
        #[arg(long, requires = "id", value_name = "FILE")]
        secret_file: Option<PathBuf>,
    },
    /// Print the ids of access keys
    List {
        /// Name of the user [default: all users]
        name: Option<String>,
    },
    /// Delete an access key, and end the requests that use it
    Delete {
        /// The key's id, as in AWS_ACCESS_KEY_ID
        id: String,
    },
    /// Print an access key as the variable HADOOP_TOKEN, for Hadoop's shell and for notebooks
    #[command(after_help = TOKEN_HELP)]
    Token {
        /// The file systems, such as webhdfs://HOST:PORT or swebhdfs://synod
        #[arg(required = true, value_name = "URL", value_parser = FileSystem::parse)]
        file_systems: Vec<FileSystem>,
        /// Accept a key that was created with --id. Its id could also be that of another store
        #[arg(long)]
        chosen: bool,
    },
    /// Save the master secret, with which `synod backup restore --key-secret-file` keeps the access keys
    ExportSecret {
        /// A new file. Keep it secret: with it, a key's id is enough to use that key
        file: PathBuf,
    },
}

impl Key {
    pub(super) async fn run(self, cluster: &Cluster) -> Result<Report, Problem> {
        match self {
            Self::Create { name, id: None, .. } => create(cluster, name).await,
            Self::Create { name, id: Some(id), secret_file } => {
                create_chosen(cluster, name, id, secret_file.as_deref()).await
            }
            Self::List { name } => list(cluster, name.unwrap_or_default()).await,
            Self::Delete { id } => delete(cluster, id).await,
            Self::Token { file_systems, chosen } => token(&file_systems, chosen),
            Self::ExportSecret { file } => export_secret(cluster, &file).await,
        }
    }
}

/// Returns the id and the secret of a new access key.
pub(crate) async fn create_access_key(
    cluster: &Cluster,
    user: &str,
) -> Result<(String, String), Problem> {
    let create = |channel| {
        let request = pb::CreateKeyRequest { user: user.to_owned(), ..Default::default() };
        async move { AccessClient::new(channel).create_key(request).await }
    };
    let pb::CreateKeyResponse { id, secret, has_new_master_secret, .. } =
        cluster.call(Kind::Once, create).await?;
    if has_new_master_secret {
        tell_of_new_master_secret();
    }
    // Shells evaluate these lines.
    if ![&id, &secret].iter().all(|text| text.bytes().all(|byte| byte.is_ascii_alphanumeric())) {
        return Err(Problem::Unknown("the member has sent a malformed access key".into()));
    }
    Ok((id, secret))
}

fn tell_of_new_master_secret() {
    eprintln!(
        "the cluster has a new master secret, which only encrypted backups have. For others, save it with \
         `synod user key export-secret FILE` to keep access keys after a restore"
    );
}

async fn create(cluster: &Cluster, user: String) -> Result<Report, Problem> {
    let (id, secret) = create_access_key(cluster, &user).await?;
    let plain = format!("export AWS_ACCESS_KEY_ID={id}\nexport AWS_SECRET_ACCESS_KEY={secret}\n");
    Ok(Report {
        plain: plain.into_bytes(),
        columns: vec!["access key id", "secret access key"],
        json: json!({ "user": user, "access_key_id": id, "secret_access_key": secret }),
        rows: vec![vec![id, secret]],
        ..Report::default()
    })
}

async fn create_chosen(
    cluster: &Cluster,
    user: String,
    id: String,
    secret_file: Option<&Path>,
) -> Result<Report, Problem> {
    check_chosen_id(&id).map_err(|reason| Problem::Usage(format!("--id: {reason}")))?;
    let secret = read_chosen_secret(&id, secret_file)?;
    let create = |channel| {
        let request =
            pb::CreateKeyRequest { user: user.clone(), id: id.clone(), secret: secret.clone() };
        async move { AccessClient::new(channel).create_key(request).await }
    };
    let created = cluster.call(Kind::Repeatable, create).await?;
    if created.has_new_master_secret {
        tell_of_new_master_secret();
    }
    let json = json!({ "user": user, "access_key_id": id, "existed": created.existed });
    Ok(Report { json, ..Report::default() })
}

fn read_chosen_secret(id: &str, file: Option<&Path>) -> Result<String, Problem> {
    let secret = match file {
        Some(file) => synod_text::read_secret(file).map_err(|error| {
            Problem::Usage(format!("cannot read the secret from {}: {error}", file.display()))
        })?,
        None => ask(&format!("Secret of {id}: ")).map_err(|_| {
            Problem::Usage(
                "cannot ask for the secret: without a terminal, use --secret-file".into(),
            )
        })?,
    };
    check_chosen_secret(&secret).map_err(|reason| Problem::Usage(reason.to_string()))?;
    Ok(secret)
}

/// The keys of a user, or of all if the name is empty.
async fn keys_of(cluster: &Cluster, user: &str) -> Result<Vec<pb::Key>, Problem> {
    let list = |channel| {
        let request = pb::ListKeysRequest { user: user.to_owned() };
        async move { AccessClient::new(channel).list_keys(request).await }
    };
    Ok(cluster.call(Kind::Read, list).await?.keys)
}

async fn list(cluster: &Cluster, user: String) -> Result<Report, Problem> {
    let mut keys = keys_of(cluster, &user).await?;
    keys.sort_by(|one, other| (&one.user, one.created_at).cmp(&(&other.user, other.created_at)));
    let row = |key: &pb::Key| {
        vec![readable(key.id.as_bytes()), readable(key.user.as_bytes()), created(key)]
    };
    let object = |key: &pb::Key| json!({ "access_key_id": key.id, "user": key.user, "created": created(key) });
    let rows: Vec<_> = keys.iter().map(row).collect();
    Ok(Report {
        plain: rows.iter().map(|row| row.join("\t") + "\n").collect::<String>().into_bytes(),
        columns: vec!["access key id", "user", "created"],
        json: keys.iter().map(object).collect(),
        rows,
        ..Report::default()
    })
}

/// In UTC, as in RFC 3339.
fn created(key: &pb::Key) -> String {
    let time = i64::try_from(key.created_at).ok().and_then(|it| Timestamp::from_second(it).ok());
    time.unwrap_or(Timestamp::MAX).to_string()
}

async fn delete(cluster: &Cluster, id: String) -> Result<Report, Problem> {
    // A secret in this place must not reach the audit log.
    if !is_access_key_id(&id) && keys_of(cluster, "").await?.iter().all(|key| key.id != id) {
        let text = "this is not the id of an access key: `synod user key list` shows the ids";
        return Err(Problem::Usage(text.into()));
    }
    let delete = |channel| {
        let request = pb::DeleteKeyRequest { id: id.clone() };
        async move { AccessClient::new(channel).delete_key(request).await }
    };
    cluster.call(Kind::Once, delete).await?;
    Ok(Report::default())
}

fn token(file_systems: &[FileSystem], is_chosen: bool) -> Result<Report, Problem> {
    let credential = Credential::of_environment("NAME")?;
    if !is_chosen {
        credential.require_drawn_id("NAME", "add --chosen")?;
    }
    let tokens = credential.tokens(file_systems)?;
    Ok(Report {
        plain: format!("export {TOKEN_VARIABLE}={tokens}\n").into_bytes(),
        columns: vec!["token"],
        json: json!({ "token": tokens }),
        rows: vec![vec![tokens]],
        ..Report::default()
    })
}

async fn export_secret(cluster: &Cluster, file: &Path) -> Result<Report, Problem> {
    let export = |channel| async move {
        AccessClient::new(channel).export_secret(pb::ExportSecretRequest {}).await
    };
    let secret = cluster.call(Kind::Read, export).await?.master_secret;
    if secret.is_empty() {
        let text = "the cluster has no master secret until it has an access key: `synod user key create NAME`";
        return Err(Problem::Refused(text.into()));
    }
    write_private(file, &(hex::encode(&secret) + "\n")).map_err(|error| {
        Problem::Usage(format!("cannot create {}: {error}; name a new file", file.display()))
    })?;
    Ok(Report::default())
}

/// Never replaces a file, which may have the secret of older backups.
fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}
