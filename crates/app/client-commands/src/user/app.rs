//! `synod user add-app`: a user, a role and an access key for one application.

mod variables;

use super::{add_with_role, create_access_key};
use crate::hadoop_token::Credential;
use std::ops::RangeInclusive;
use synod_api::authpb::{Permission, permission::Type};
use synod_api::etcdserverpb::{self as etcd, auth_client::AuthClient};
use synod_api::synod::access::v1::stream_right::{Allowed, Kind as Selected};
use synod_api::synod::access::v1::{self as pb, access_client::AccessClient};
use synod_api::synod::cluster::v1::{PortsRequest, cluster_client::ClusterClient};
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::credentials::generate_password;
use synod_cli::output::Report;
use synod_cli::ports::ports_of_members;
use synod_cli::problem::Problem;
use variables::{App, at_service};

pub(super) const HELP: &str = "\
The user gets a role of the same name, which may use:

  keys and locks                                 NAME/...
  znodes                                         /NAME, and below; it may also list /
  files                                          the bucket NAME, which it may create
  topics, consumer groups, transactional ids     NAME.*
  tables                                         NAME.*
  the ids of sagas and commits                   NAME.*

`synod role grant-permission NAME` adds more. The secrets are printed only now, as variables for a
shell or for systemd's EnvironmentFile.

Example:
  (umask 077; synod user add-app billing > billing.env)";

/// The protocols whose clients take only one address. WebHDFS keeps that of a member, because Hadoop's token is for an IP address.
const WITH_ONE_ADDRESS: [&str; 2] = ["s3", "dynamodb"];

/// The name is also that of a bucket.
const NAME_BYTES: RangeInclusive<usize> = 3..=63;

/// The role of administrators, and the beginnings of the cluster's own keys and znodes.
const RESERVED: [&str; 3] = ["root", "synod", "zookeeper"];

/// A name has neither `.` nor `/`, so the prefixes of two applications never overlap.
pub(super) fn parse_name(name: &str) -> Result<String, String> {
    let is_allowed = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-';
    if !NAME_BYTES.contains(&name.len())
        || !name.chars().all(is_allowed)
        || name.trim_matches('-') != name
    {
        let (min, max) = NAME_BYTES.into_inner();
        return Err(format!(
            "it also names a bucket: use {min} to {max} lower-case letters and digits, with `-` only between them"
        ));
    }
    if RESERVED.contains(&name) {
        return Err("the cluster uses this name itself: choose another one".to_owned());
    }
    Ok(name.to_owned())
}

pub(super) async fn add(cluster: &Cluster, global: &Global, name: &str) -> Result<Report, Problem> {
    let users = send!(cluster, Read, AuthClient.user_list(etcd::AuthUserListRequest {}))?.users;
    let roles = send!(cluster, Read, AuthClient.role_list(etcd::AuthRoleListRequest {}))?.roles;
    let undo = format!("`synod user delete {name}` and `synod role delete {name}`");
    if users.iter().chain(&roles).any(|known| known == name) {
        return Err(Problem::Refused(format!(
            "there is a user or role {name} already: choose another name, or first run {undo}"
        )));
    }
    let mut ports = ports_of_members(cluster, global).await?.concat();
    let service_name = send!(cluster, Read, ClusterClient.ports(PortsRequest {}))?.service_name;
    for port in ports.iter_mut().filter(|it| WITH_ONE_ADDRESS.contains(&it.protocol.as_str())) {
        port.url = at_service(&port.url, &service_name);
    }
    if service_name.is_empty() && ports.iter().filter(|it| it.protocol == "s3").count() > 1 {
        eprintln!(
            "synod: the clients of S3 and DynamoDB get the address of one member. For a name that leads to all, see \
             `service-name` in `synod config list`"
        );
    }
    let members = crate::member::members(cluster).await?;
    let endpoints = members.into_iter().flat_map(|member| member.client_ur_ls).collect();
    let password = generate_password()?;
    send!(cluster, Once, AuthClient.role_add(etcd::AuthRoleAddRequest { name: name.into() }))?;
    let rest = async {
        grant_keys(cluster, name).await?;
        grant_files_and_streams(cluster, name).await?;
        add_with_role(cluster, name, &password).await?;
        let (id, secret) = create_access_key(cluster, name).await?;
        let key = Credential { id, secret };
        let ca_file = global.tls.authority();
        App {
            name,
            password: &password,
            key,
            endpoints,
            ports,
            service_name: &service_name,
            ca_file,
        }
        .report()
    };
    rest.await.map_err(|problem| {
        Problem::Incomplete(format!("{}. Run {undo} before you try again", problem.reason()))
    })
}

async fn grant_keys(cluster: &Cluster, name: &str) -> Result<(), Problem> {
    // In ASCII, `0` follows `/`, which follows `.`.
    let ranges = [
        (format!("{name}/"), format!("{name}0")),
        (format!("zk:/{name}"), String::new()),
        (format!("zk:/{name}/"), format!("zk:/{name}0")),
        (format!("saga:{name}."), format!("saga:{name}/")),
        (format!("synod/commits/{name}."), format!("synod/commits/{name}/")),
    ];
    // kazoo's `makepath` asks for the root, and Curator follows the list of servers.
    let shared =
        ["zk:/", "zk:/zookeeper/config"].map(|key| (Type::Read, (key.to_owned(), String::new())));
    for (allowed, (key, end)) in ranges.map(|it| (Type::Readwrite, it)).into_iter().chain(shared) {
        let perm = Permission { perm_type: allowed.into(), key: key.into(), range_end: end.into() };
        let grant = etcd::AuthRoleGrantPermissionRequest { name: name.into(), perm: Some(perm) };
        send!(cluster, Repeatable, AuthClient.role_grant_permission(grant.clone()))?;
    }
    Ok(())
}

async fn grant_files_and_streams(cluster: &Cluster, name: &str) -> Result<(), Problem> {
    // Not `manage`, with which a leaked key could delete old versions, or make the bucket public.
    let right = pb::FileRight {
        perm_type: Type::Readwrite.into(),
        bucket: name.into(),
        ..Default::default()
    };
    let grant = pb::GrantFilesRequest { role: name.into(), right: Some(right) };
    send!(cluster, Repeatable, AccessClient.grant_files(grant.clone()))?;
    for (kind, allowed) in [
        (Selected::Topics, Allowed::Manage),
        (Selected::Tables, Allowed::Manage),
        (Selected::ConsumerGroups, Allowed::Readwrite),
        (Selected::TransactionalIds, Allowed::Readwrite),
    ] {
        let right = pb::StreamRight {
            allowed: allowed.into(),
            kind: kind.into(),
            pattern: format!("{name}.*"),
        };
        let grant = pb::GrantStreamsRequest { role: name.into(), right: Some(right) };
        send!(cluster, Repeatable, AccessClient.grant_streams(grant.clone()))?;
    }
    Ok(())
}
