//! Backs up a running cluster, or the key space whose port the endpoints are.

use super::cluster::ClusterExport;
use super::files::Read;
use super::{Create, Written, go_on_without, without_origin};
use crate::backup::export::{Export, NotStored, Sender};
use crate::backup::refused;
use synod_api::CONSENSUS_KEY;
use synod_api::etcdserverpb::StatusRequest;
use synod_api::etcdserverpb::maintenance_client::MaintenanceClient;
use synod_api::synod::backup::v1::backup_client::BackupClient;
use synod_api::synod::backup::v1::{self as pb, ExportKeySpaceRequest, ExportRequest};
use synod_backup::{BackupDirectory, BackupWriter, KeySpace, Origin};
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::credentials::UserFlags;
use synod_cli::problem::Problem;
use synod_client::{Kind, UserChannel};
use synod_client_commands::keyspace;
use synod_node::ClusterVersion;
use tonic::{Code, Response, Status};

/// Saves everything that the endpoints serve, or only one key space.
pub(super) async fn save(
    directory: &BackupDirectory,
    cluster: &Cluster,
    global: &Global,
    flags: &Create,
) -> Result<(Written, Read), Problem> {
    let only = flags.keyspace.as_deref();
    if only.is_none()
        && let Some(export) = ClusterExport::open(cluster).await?
    {
        return export.save(directory, flags).await;
    }
    let (own, sender) = export_port(cluster, global).await?;
    if let (Some(name), Some(own)) = (only, &own.key_space)
        && own.name != name
    {
        let text = format!(
            "this is the port of the key space {}: use that of {name}, or of the cluster",
            own.name
        );
        return Err(Problem::Refused(text));
    }
    let (first, only) = match only {
        Some(name) if own.key_space.is_none() => {
            // Only its first response was needed.
            drop(own);
            let export = export_key_space(cluster, global, name).await.map_err(without_origin)?;
            (export.ok_or_else(|| Problem::Refused(format!("there is no key space {name}")))?, true)
        }
        _ => (own, false),
    };
    let mut writer = directory.begin().map_err(refused)?;
    let group = first.store(&mut writer).await.map_err(without_origin)?.group;
    let source = match sender {
        Sender { cluster: Some(source), .. } => source,
        // The id is that of the port, which is the cluster's own unless the first part came from it.
        Sender { cluster_id, .. } => {
            describe_older(
                cluster,
                Origin { cluster: cluster_id, group: if only { 1 } else { group } },
            )
            .await?
        }
    };
    for name in source.key_spaces.iter().filter(|_| !only) {
        if let Err(error) = store_key_space(&mut writer, cluster, global, name).await {
            go_on_without(&mut writer, name, error)?;
        }
    }
    if (Origin { cluster: source.id, group }).is_cluster()
        && source.version >= ClusterVersion::V3.number()
    {
        let cause = "the cluster's version has just been raised".to_owned();
        return Err(without_origin(NotStored::Incomplete(cause)));
    }
    Ok((written(writer, source), Read::default()))
}

pub(super) fn written(mut writer: BackupWriter, source: pb::Cluster) -> Written {
    if source.is_one_moment {
        writer.note_one_moment();
    }
    let settings = synod_backup::ClusterSettings {
        defaults_version: source.defaults_version,
        copies: source.copies,
        shared: source.settings,
    };
    let settings = settings.at_version(source.version);
    let predecessor = Some(source.predecessor).filter(|id| *id != 0);
    let consensus = Some(source.consensus).filter(|name| !name.is_empty());
    let origin = synod_backup::Cluster { id: source.id, predecessor, consensus, settings };
    (writer, origin, source.version)
}

pub(super) fn client(channel: UserChannel) -> BackupClient<UserChannel> {
    BackupClient::new(channel).max_decoding_message_size(usize::MAX)
}

/// Begins to export the keys of the port that the endpoints are.
async fn export_port(
    cluster: &Cluster,
    global: &Global,
) -> Result<(Export<'static>, Sender), Problem> {
    let call =
        |channel| async move { client(channel).export(ExportRequest {}).await.map_err(explain) };
    let responses = cluster.call(Kind::Read, call).await?;
    Export::of_member(responses, global.timeout).await.map_err(without_origin)
}

/// etcd, and the first release of Synod, do not know the call.
fn explain(status: Status) -> Status {
    if status.code() != Code::Unimplemented {
        return status;
    }
    let text = "the member cannot be backed up by this command: upgrade it, or use `etcdctl snapshot \
                save`";
    Status::new(Code::Unimplemented, text)
}

async fn store_key_space(
    writer: &mut BackupWriter,
    cluster: &Cluster,
    global: &Global,
    name: &str,
) -> Result<(), NotStored> {
    match export_key_space(cluster, global, name).await? {
        Some(export) => export.store(writer).await.map(drop),
        // It was deleted meanwhile.
        None => Ok(()),
    }
}

/// Begins to export a team's key space; `None` if there is none of this name.
async fn export_key_space(
    cluster: &Cluster,
    global: &Global,
    name: &str,
) -> Result<Option<Export<'static>>, NotStored> {
    let call = |channel| async move {
        let request = ExportKeySpaceRequest { name: name.to_owned() };
        match client(channel).export_key_space(request).await {
            Ok(responses) => Ok(responses.map(Ok)),
            Err(status) if is_final(&status) => Ok(Response::new(Err(status))),
            Err(status) => Err(status),
        }
    };
    let reason = match cluster.call(Kind::Read, call).await {
        Ok(Ok(responses)) => return Ok(Some(Export::of_member(responses, global.timeout).await?.0)),
        Ok(Err(status)) if status.code() == Code::NotFound => return Ok(None),
        Ok(Err(status)) if status.code() == Code::Unimplemented => {
            "the member runs a release that cannot export key spaces: upgrade it, or name another one".to_owned()
        }
        Ok(Err(status)) => status.message().trim_start_matches("synod: ").to_owned(),
        Err(problem) => problem.to_string(),
    };
    export_own_port(cluster, global, name).await.map(Some).ok_or(NotStored::Incomplete(reason))
}

/// Whether an error is about the key space or the release, not about the connection or the user.
fn is_final(status: &Status) -> bool {
    matches!(status.code(), Code::NotFound | Code::Unimplemented | Code::FailedPrecondition)
}

/// Older releases export a key space only on its own port. The cluster's password is not valid there, so this works while the
/// key space needs no login.
async fn export_own_port(
    cluster: &Cluster,
    global: &Global,
    name: &str,
) -> Option<Export<'static>> {
    let listed = keyspace::fetch(cluster).await.ok()?.into_iter().find(|it| it.name == name)?;
    if listed.health.is_some_and(|health| !health.is_available) {
        return None;
    }
    let port = listed.client_urls.first()?.rsplit_once(':')?.1.parse().ok()?;
    let team =
        Global { endpoints: listed.client_urls, user: UserFlags::default(), ..global.clone() };
    let (mut export, sender) = export_port(&Cluster::new(&team).ok()?, global).await.ok()?;
    // The port may lead to something else than the key space, such as the keys of the cluster.
    let own_id = cluster_id(cluster).await.ok()?;
    let is_other_group = sender.cluster_id != own_id && sender.cluster_id as u32 == own_id as u32;
    export.key_space = Some(KeySpace { name: listed.name, port, quota_bytes: listed.quota_bytes });
    is_other_group.then_some(export)
}

/// The id that clients of the endpoints see.
pub(in crate::backup) async fn cluster_id(cluster: &Cluster) -> Result<u64, Problem> {
    Ok(status(cluster).await?.0)
}

/// The cluster's id and its consensus protocol, if the member names it.
async fn status(cluster: &Cluster) -> Result<(u64, String), Problem> {
    let call = |channel| async move {
        let status = MaintenanceClient::new(channel).status(StatusRequest {}).await?;
        let consensus = status.metadata().get(CONSENSUS_KEY).and_then(|name| name.to_str().ok());
        let id = status.get_ref().header.map_or(0, |header| header.cluster_id);
        Ok(Response::new((id, consensus.unwrap_or_default().to_owned())))
    };
    cluster.call(Kind::Read, call).await
}

/// Asks a member of an older release for what it does not send with an export. `port` has the id that its clients see.
async fn describe_older(cluster: &Cluster, port: Origin) -> Result<pb::Cluster, Problem> {
    let key_spaces = if port.is_cluster() { keyspace::fetch(cluster).await? } else { Vec::new() };
    Ok(pb::Cluster {
        id: port.id_for_clients(),
        consensus: status(cluster).await?.1,
        key_spaces: key_spaces.into_iter().map(|key_space| key_space.name).collect(),
        ..pb::Cluster::default()
    })
}
