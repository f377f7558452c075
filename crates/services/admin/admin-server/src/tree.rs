//! Synod's own Tree service: takes over the znodes of a ZooKeeper, or of a backup.

mod restore;

use crate::errors::invalid_znode;
use bytes::Bytes;
use synod_api::synod::tree::v1 as pb;
use synod_mvcc::{Command, Reply, Revision};
use synod_service::errors::failure;
use synod_service::limits::REQUEST_OVERHEAD_BYTES;
use synod_service::{Call, ServiceBase, header};
use synod_znodes::{AclEntry, Import, Znode};
use tonic::{Request, Response, Status};

/// The service.
pub(crate) struct Tree(pub(crate) ServiceBase);

#[tonic::async_trait]
impl pb::tree_server::Tree for Tree {
    async fn import(
        &self,
        request: Request<pb::ImportRequest>,
    ) -> Result<Response<pb::ImportResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        call.require_root().await?;
        check_size(&call, &request)?;
        found_tree(&call).await?;
        let revision = propose(&call, request.znodes.into_iter().map(import).collect()).await?;
        let header = Some(header::at(&call, revision));
        Ok(Response::new(pb::ImportResponse { header }))
    }

    async fn restore_znodes(
        &self,
        request: Request<pb::RestoreZnodesRequest>,
    ) -> Result<Response<pb::RestoreZnodesResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        call.require_root().await?;
        check_size(&call, &request)?;
        found_tree(&call).await?;
        let skipped = restore::restore(&call, request).await?;
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::RestoreZnodesResponse { header, skipped }))
    }
}

/// The overhead lets the largest znode of ZooKeeper's port pass by default.
fn check_size(call: &Call, request: &impl prost::Message) -> Result<(), Status> {
    if request.encoded_len() > call.limits().request_bytes_max + REQUEST_OVERHEAD_BYTES {
        return Err(synod_service::errors::Error::TooLarge.into());
    }
    Ok(())
}

/// Creates the tree, unless the cluster has one.
async fn found_tree(call: &Call) -> Result<(), Status> {
    let founded = call.access.found_tree(now_ms(call)).await.map_err(failure)?;
    founded.map_err(|reason| invalid_znode(&reason.to_string()))
}

fn now_ms(call: &Call) -> i64 {
    call.access.environment().clock.now_ms().cast_signed()
}

/// Writes all znodes or none.
async fn propose(call: &Call, imports: Vec<Import>) -> Result<Revision, Status> {
    let paths: Vec<String> = imports.iter().map(|import| import.path.clone()).collect();
    let command = Command::ImportTree(imports.into_iter().collect());
    let applied = call.access.propose(&command).await.map_err(failure)?;
    let refused = match applied.result {
        Ok(Reply::Tree(answers)) => answers.into_iter().find_map(|answer| answer.result.err()),
        Ok(_) => return Err(invalid_znode("the import had an unexpected reply")),
        Err(refusal) => return Err(invalid_znode(&refusal.to_string())),
    };
    if let Some(refused) = refused {
        return Err(invalid_znode(&format!("{}: {}", paths[refused.at], refused.reason)));
    }
    Ok(applied.revision)
}

fn import(znode: pb::Znode) -> Import {
    let pb::Znode { path, deleted, data, acl, created_ms, modified_ms, version, .. } = znode;
    if deleted {
        return Import { path, znode: None };
    }
    let entry = |entry: pb::AclEntry| AclEntry {
        permissions: entry.permissions,
        scheme: entry.scheme,
        id: entry.id,
    };
    let record = Znode {
        created_ms,
        modified_ms,
        version,
        acl_version: znode.acl_version,
        children_ever: znode.children_ever,
        data_length: data.as_ref().map(|data| u32::try_from(data.len()).unwrap_or(u32::MAX)),
        acl: acl.into_iter().map(entry).collect(),
        ..Znode::default()
    };
    Import { path, znode: Some((record, data.unwrap_or_else(Bytes::new))) }
}
