//! Synod's own Backup service.

mod create;
mod link;
mod restore;
mod revision;

use synod_api::synod::backup::v1 as pb;
use synod_files_service::backup::Responses;
use synod_service::{ServiceBase, header};
use tonic::{Request, Response, Status, Streaming};

/// The service.
pub(crate) struct Backup(pub(crate) ServiceBase, pub(crate) Option<synod_files_server::Files>);

#[tonic::async_trait]
impl pb::backup_server::Backup for Backup {
    type CreateStream = Responses<pb::CreateResponse>;

    async fn create(
        &self,
        request: Request<Streaming<pb::CreateRequest>>,
    ) -> Result<Response<Self::CreateStream>, Status> {
        let (call, requests) = self.0.admit(request)?;
        create::create(call, self.1.clone(), requests).await
    }

    async fn restore_key_space(
        &self,
        request: Request<Streaming<pb::RestoreKeySpaceRequest>>,
    ) -> Result<Response<pb::RestoreKeySpaceResponse>, Status> {
        let (call, requests) = self.0.admit(request)?;
        restore::restore(&call, requests).await?;
        Ok(Response::new(pb::RestoreKeySpaceResponse {
            header: Some(header::without_revision(&call)),
        }))
    }

    async fn raise_revision(
        &self,
        request: Request<pb::RaiseRevisionRequest>,
    ) -> Result<Response<pb::RaiseRevisionResponse>, Status> {
        let (call, pb::RaiseRevisionRequest { above }) = self.0.admit(request)?;
        let revision = revision::raise(&call, above).await?;
        Ok(Response::new(pb::RaiseRevisionResponse { header: Some(header::at(&call, revision)) }))
    }
}
