//! Synod's own Tables service.

use crate::restore;
use std::collections::{BTreeMap, BTreeSet};
use synod_api::synod::tables::v1 as pb;
use synod_consensus::StoreId;
use synod_service::errors::{failure, not_here};
use synod_service::{Call, ServiceBase, header};
use synod_table_rules::{Entry, Error, Hashes, IndexKind, KeySchema, Survey, Table};
use synod_table_server::Tables;
use tonic::{Code, Request, Response, Status};

/// The port of a team's key space has no tables.
pub(crate) struct Service(pub(crate) ServiceBase, pub(crate) Option<Tables>);

pub(crate) fn status_of(error: impl Into<Error>) -> Status {
    let error = error.into();
    let code = match error {
        Error::Invalid(_) => Code::InvalidArgument,
        Error::NotFound(_) => Code::NotFound,
        Error::InUse(_) => Code::AlreadyExists,
        Error::Limit(_) => Code::FailedPrecondition,
        Error::Denied(_) => Code::PermissionDenied,
        Error::DiskFull | Error::Overloaded => Code::ResourceExhausted,
        Error::Fatal(_) => Code::Internal,
        _ => Code::Unavailable,
    };
    // The text travels in a header.
    let text = format!("synod: {:.600}", error.to_string()).replace(char::is_control, " ");
    synod_frontend::grpc::status(code, &text, !matches!(error, Error::Unknown | Error::Fatal(_)))
}

/// Clients renew their login only after etcd's own errors, so those come first.
pub(crate) async fn logged_in<'a>(
    call: &Call,
    tables: Option<&'a Tables>,
) -> Result<&'a Tables, Status> {
    call.access.require_login().await.map_err(failure)?;
    tables.ok_or_else(not_here)
}

#[tonic::async_trait]
impl pb::tables_server::Tables for Service {
    async fn list(
        &self,
        request: Request<pb::ListRequest>,
    ) -> Result<Response<pb::ListResponse>, Status> {
        let (call, _) = self.0.admit(request)?;
        let tables = logged_in(&call, self.1.as_ref()).await?;
        let tables =
            described(&call, tables, &tables.list(&call.access).await.map_err(status_of)?).await?;
        Ok(Response::new(pb::ListResponse {
            header: Some(header::without_revision(&call)),
            tables,
        }))
    }

    async fn describe(
        &self,
        request: Request<pb::DescribeRequest>,
    ) -> Result<Response<pb::DescribeResponse>, Status> {
        let (call, pb::DescribeRequest { table }) = self.0.admit(request)?;
        let tables = logged_in(&call, self.1.as_ref()).await?;
        let table = described(
            &call,
            tables,
            &[tables.describe(&call.access, &table).await.map_err(status_of)?],
        )
        .await?
        .pop();
        Ok(Response::new(pb::DescribeResponse {
            header: Some(header::without_revision(&call)),
            table,
        }))
    }

    async fn split(
        &self,
        request: Request<pb::SplitRequest>,
    ) -> Result<Response<pb::SplitResponse>, Status> {
        let (call, pb::SplitRequest { table, groups }) = self.0.admit(request)?;
        let split = logged_in(&call, self.1.as_ref()).await?.split(
            &call.access,
            &table,
            (groups > 0).then_some(groups as usize),
        );
        let groups = split.await.map_err(status_of)?.table.spread as u32;
        Ok(Response::new(pb::SplitResponse {
            header: Some(header::without_revision(&call)),
            groups,
        }))
    }

    async fn set_quota(
        &self,
        request: Request<pb::SetQuotaRequest>,
    ) -> Result<Response<pb::SetQuotaResponse>, Status> {
        let (call, pb::SetQuotaRequest { table, quota_bytes }) = self.0.admit(request)?;
        call.access.require_root().await.map_err(failure)?;
        let tables = self.1.as_ref().ok_or_else(not_here)?;
        let quota_bytes = quota_bytes.filter(|bytes| *bytes > 0);
        tables.set_quota(&call.access, &table, quota_bytes).await.map_err(status_of)?;
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::SetQuotaResponse { header }))
    }

    async fn begin_restore(
        &self,
        request: Request<pb::BeginRestoreRequest>,
    ) -> Result<Response<pb::BeginRestoreResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        let tables = logged_in(&call, self.1.as_ref()).await?;
        let table_id = restore::begin(tables, &call.access, request).await.map_err(status_of)?;
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::BeginRestoreResponse { header, table_id }))
    }

    async fn restore_items(
        &self,
        request: Request<pb::RestoreItemsRequest>,
    ) -> Result<Response<pb::RestoreItemsResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        let tables = logged_in(&call, self.1.as_ref()).await?;
        restore::put_items(tables, &call.access, request).await.map_err(status_of)?;
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::RestoreItemsResponse { header }))
    }

    async fn finish_restore(
        &self,
        request: Request<pb::FinishRestoreRequest>,
    ) -> Result<Response<pb::FinishRestoreResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        let tables = logged_in(&call, self.1.as_ref()).await?;
        restore::finish(tables, &call.access, request).await.map_err(status_of)?;
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::FinishRestoreResponse { header }))
    }
}

async fn described(
    call: &Call,
    tables: &Tables,
    entries: &[Entry],
) -> Result<Vec<pb::Table>, Status> {
    let (session, only) = (tables.as_node(), entries.first().filter(|_| entries.len() == 1));
    let survey = Survey::take(session, only.map(|it| &it.table)).await.map_err(status_of)?;
    let streams =
        tables.stream_sizes(&Vec::from_iter(entries.iter().map(|entry| &entry.table))).await;
    let (pool, members, mut groups) =
        (session.cluster.groups().map_err(status_of)?, call.access.members(), BTreeMap::new());
    let name =
        |store: StoreId| members.iter().find(|it| it.id == store.0).map(|it| it.name.clone());
    for &group in &pool.data {
        let route = call.access.as_node().route(group).await.unwrap_or_default();
        let members: BTreeSet<_> = route.hosts.into_iter().filter_map(name).collect();
        groups.insert(
            group,
            (Vec::from_iter(members), route.leader.and_then(name).unwrap_or_default()),
        );
    }
    let shard = |table: &Table, hashes: Hashes, group| {
        let ((members, leader), size) =
            (groups.get(&group).cloned().unwrap_or_default(), survey.shard(table, hashes));
        pb::Shard {
            first_hash: hashes.first,
            last_hash: hashes.last,
            group: group.0,
            members,
            leader,
            items: size.map(|it| it.items),
            bytes: size.map(|it| it.bytes),
        }
    };
    let key = |key: &KeySchema| {
        key.0
            .iter()
            .map(|it| pb::Attribute { name: it.name.clone(), kind: format!("{:?}", it.kind) })
            .collect()
    };
    let table = |Entry { table, quota_bytes, .. }: &Entry| pb::Table {
        name: table.name.clone(),
        key: key(&table.key),
        indexes: table
            .named_indexes()
            .map(|it| pb::Index {
                name: it.name.clone(),
                key: key(&it.key),
                is_local: it.kind == IndexKind::Local,
                is_backfilling: !it.backfilling.is_empty(),
                entries: survey.entries(table, it.id),
            })
            .collect(),
        time_to_live: table.time_to_live().unwrap_or_default().to_owned(),
        shards: table.shards.iter().map(|it| shard(table, it.hashes, it.group)).collect(),
        moving: table.moving.map(|it| shard(table, it.hashes, it.target)),
        groups: table.shards.iter().map(|it| it.group).collect::<BTreeSet<_>>().len() as u32,
        is_splitting: table.moving.or_else(|| table.next_move(&pool.data, 0)).is_some(),
        items: survey.size(table).items,
        bytes: survey.size(table).bytes + streams.get(&table.id).map_or(0, |size| size.bytes),
        created_ms: table.created_ms,
        quota_bytes: *quota_bytes,
    };
    Ok(entries.iter().map(table).collect())
}
