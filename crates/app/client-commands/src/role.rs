//! `synod role`.

mod files;
mod streams;

use crate::range::Keys;
use crate::user::names;
use clap::{Subcommand, ValueEnum};
use files::Files;
use serde_json::{Map, Value, json};
use streams::Streams;
use synod_api::authpb::{Permission, permission::Type};
use synod_api::etcdserverpb as pb;
use synod_api::etcdserverpb::auth_client::AuthClient;
use synod_api::synod::access::v1::{FileRight, ListRightsResponse};
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::{Global, text};
use synod_client::Kind;
use synod_contract::refusals::MANAGE_NEEDS_TOPICS;

/// Notes for the help of `synod role grant-permission`.
const GRANT_HELP: &str = "\
Examples:
  synod role grant-permission reader read --prefix /config/
  synod role grant-permission uploader write --files photos/incoming/
  synod role grant-permission billing read --topic 'orders.*'
  synod role grant-permission billing readwrite --consumer-group billing";

/// What a right allows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Allowed {
    /// To read and watch keys, to read and list files, to consume topics, or to see consumer groups.
    Read,
    /// To write and delete keys or files, to produce to topics, or to consume in consumer groups.
    Write,
    /// Both.
    Readwrite,
    /// Both, and to create, alter and delete topics; or to delete versions of files, end locks, and change the settings of a bucket.
    Manage,
}

/// Subcommands of `synod role`.
#[derive(Subcommand, Clone, Debug)]
pub enum Role {
    /// Add a role without rights
    Add {
        /// Name of the role
        role: String,
    },
    /// Delete a role, and take it from every user
    Delete {
        /// Name of the role
        role: String,
    },
    /// Print the rights of a role
    Get {
        /// Name of the role
        role: String,
    },
    /// Print all roles
    List,
    /// Give a role the right to some keys, files, topics or consumer groups. It replaces the role's right to exactly these
    #[command(after_help = GRANT_HELP)]
    GrantPermission {
        /// Name of the role
        role: String,
        /// What is allowed
        #[arg(value_enum)]
        allowed: Allowed,
        #[command(flatten)]
        keys: Keys,
        #[command(flatten)]
        files: Files,
        #[command(flatten)]
        streams: Streams,
    },
    /// Take a right from a role. Name it as it was given to `grant-permission`
    RevokePermission {
        /// Name of the role
        role: String,
        #[command(flatten)]
        keys: Keys,
        #[command(flatten)]
        files: Files,
        #[command(flatten)]
        streams: Streams,
    },
}

impl Role {
    pub(crate) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        match self {
            Self::Add { role } => {
                let request = pb::AuthRoleAddRequest { name: role };
                let add = |channel| {
                    let request = request.clone();
                    async move { AuthClient::new(channel).role_add(request).await }
                };
                cluster.call(Kind::Once, add).await?;
                Ok(Report::default())
            }
            Self::Delete { role } => {
                let request = pb::AuthRoleDeleteRequest { role };
                let delete = |channel| {
                    let request = request.clone();
                    async move { AuthClient::new(channel).role_delete(request).await }
                };
                cluster.call(Kind::Once, delete).await?;
                Ok(Report::default())
            }
            Self::Get { role } => {
                let request = pb::AuthRoleGetRequest { role };
                let get = |channel| {
                    let request = request.clone();
                    async move { AuthClient::new(channel).role_get(request).await }
                };
                let to_keys = cluster.call(Kind::Read, get).await?.perm;
                Ok(rights(&to_keys, &files::list(cluster, &request.role).await?))
            }
            Self::List => {
                let list = |channel| async move {
                    AuthClient::new(channel).role_list(pb::AuthRoleListRequest {}).await
                };
                Ok(names("role", cluster.call(Kind::Read, list).await?.roles))
            }
            Self::GrantPermission { role, allowed, keys, files, streams } => {
                if let Some(selected) = streams.selected() {
                    return streams::grant(cluster, role, allowed, selected).await;
                }
                let perm_type = match allowed {
                    Allowed::Read => Type::Read,
                    Allowed::Write => Type::Write,
                    Allowed::Readwrite => Type::Readwrite,
                    Allowed::Manage if files.path.is_some() => Type::Readwrite,
                    Allowed::Manage => {
                        return Err(Problem::Usage(MANAGE_NEEDS_TOPICS.into()));
                    }
                };
                if let Some(path) = files.path {
                    return files::grant(
                        cluster,
                        role,
                        (perm_type, allowed == Allowed::Manage),
                        &path,
                    )
                    .await;
                }
                let span = keys.span(global.hex)?;
                let perm = Some(Permission {
                    perm_type: perm_type.into(),
                    key: span.key.into(),
                    range_end: span.range_end.into(),
                });
                let request = pb::AuthRoleGrantPermissionRequest { name: role, perm };
                let grant = |channel| {
                    let request = request.clone();
                    async move { AuthClient::new(channel).role_grant_permission(request).await }
                };
                cluster.call(Kind::Repeatable, grant).await?;
                Ok(Report::default())
            }
            Self::RevokePermission { role, keys, files, streams } => {
                if let Some(selected) = streams.selected() {
                    return streams::revoke(cluster, role, selected).await;
                }
                if let Some(path) = files.path {
                    return files::revoke(cluster, role, &path).await;
                }
                let span = keys.span(global.hex)?;
                let (key, range_end) = (span.key.into(), span.range_end.into());
                let request = pb::AuthRoleRevokePermissionRequest { role, key, range_end };
                let revoke = |channel| {
                    let request = request.clone();
                    async move { AuthClient::new(channel).role_revoke_permission(request).await }
                };
                cluster.call(Kind::Once, revoke).await?;
                Ok(Report::default())
            }
        }
    }
}

fn rights(to_keys: &[Permission], others: &ListRightsResponse) -> Report {
    let (to_files, to_streams) = (&others.rights, &others.stream_rights);
    let row = |right: &Permission| {
        let end = match right.range_end.as_ref() {
            [] => String::new(),
            [0] => "(no end)".to_owned(),
            end => text::readable(end),
        };
        vec![allowed(right.perm_type()).to_owned(), text::readable(&right.key), end]
    };
    let object = |right: &Permission| {
        let mut object = Map::new();
        object.insert("allowed".to_owned(), Value::from(allowed(right.perm_type())));
        text::put(&mut object, "key", &right.key);
        text::put(&mut object, "range_end", &right.range_end);
        Value::Object(object)
    };
    let to_file =
        |right: &FileRight| if right.manages { "manage" } else { allowed(right.perm_type()) };
    let file_row = |right: &FileRight| {
        let path = text::readable(files::path_of(right).as_bytes());
        vec![to_file(right).to_owned(), path, "(files)".to_owned()]
    };
    let file_object = |right: &FileRight| json!({ "allowed": to_file(right), "bucket": right.bucket, "prefix": right.prefix });
    let rows = to_keys.iter().map(row).chain(to_files.iter().map(file_row));
    let rows: Vec<_> = rows.chain(to_streams.iter().map(streams::row)).collect();
    let objects = to_keys.iter().map(object).chain(to_files.iter().map(file_object));
    Report {
        plain: rows.iter().map(|row| row.join("\t") + "\n").collect::<String>().into_bytes(),
        columns: vec!["allowed", "key", "range end"],
        json: objects.chain(to_streams.iter().map(streams::object)).collect(),
        rows,
        ..Report::default()
    }
}

fn allowed(perm_type: Type) -> &'static str {
    match perm_type {
        Type::Read => "read",
        Type::Write => "write",
        Type::Readwrite => "readwrite",
    }
}
