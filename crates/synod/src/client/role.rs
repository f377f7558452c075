//! `synod role`.

mod files;

use super::connection::Cluster;
use super::output::Report;
use super::problem::Problem;
use super::range::Keys;
use super::user::names;
use super::{Global, text};
use clap::{Subcommand, ValueEnum};
use files::Files;
use serde_json::{Map, Value, json};
use synod_api::authpb::{Permission, permission::Type};
use synod_api::etcdserverpb as pb;
use synod_api::etcdserverpb::auth_client::AuthClient;
use synod_api::synod::access::v1::FileRight;
use synod_client::Kind;

/// Notes for the help of `synod role grant-permission`.
const GRANT_HELP: &str = "\
Examples:
  synod role grant-permission reader read --prefix /config/
  synod role grant-permission uploader write --files photos/incoming/";

/// What a right allows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum Allowed {
    /// To read and watch keys, or to read and list files.
    Read,
    /// To write and delete keys or files.
    Write,
    /// Both.
    Readwrite,
}

/// Subcommands of `synod role`.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum Role {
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
    /// Give a role the right to some keys or files. It replaces the role's right to exactly these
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
    },
    /// Take a right from a role. Give the keys or files as they were given to `grant-permission`
    RevokePermission {
        /// Name of the role
        role: String,
        #[command(flatten)]
        keys: Keys,
        #[command(flatten)]
        files: Files,
    },
}

impl Role {
    pub(super) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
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
            Self::GrantPermission { role, allowed, keys, files } => {
                let perm_type = match allowed {
                    Allowed::Read => Type::Read,
                    Allowed::Write => Type::Write,
                    Allowed::Readwrite => Type::Readwrite,
                };
                if let Some(path) = files.path {
                    return files::grant(cluster, role, perm_type, &path).await;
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
            Self::RevokePermission { role, keys, files } => {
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

fn rights(to_keys: &[Permission], to_files: &[FileRight]) -> Report {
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
    let file_row = |right: &FileRight| {
        let path = text::readable(files::path_of(right).as_bytes());
        vec![allowed(right.perm_type()).to_owned(), path, "(files)".to_owned()]
    };
    let file_object = |right: &FileRight| json!({ "allowed": allowed(right.perm_type()), "bucket": right.bucket, "prefix": right.prefix });
    let rows: Vec<_> = to_keys.iter().map(row).chain(to_files.iter().map(file_row)).collect();
    Report {
        plain: rows.iter().map(|row| row.join("\t") + "\n").collect::<String>().into_bytes(),
        columns: vec!["allowed", "key", "range end"],
        json: to_keys.iter().map(object).chain(to_files.iter().map(file_object)).collect(),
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
