//! The service for the built-in CAs, and for machines that join with a token.

use std::time::Duration;
use synod_access::AuditResult;
use synod_api::synod::setup::v1 as pb;
use synod_frontend::grpc::status;
use synod_service::errors::failure;
use synod_service::{Call, ServiceBase, header};
use synod_setup::{Authority, CaStatus, Enrollment, Error, Invitation, NameConstraints, Port};
use tonic::{Code, Request, Response, Status};

/// The service.
pub(crate) struct Setup {
    pub(crate) base: ServiceBase,
    /// Only the cluster's own port has it, on a node with signed certificates.
    pub(crate) cluster: Option<synod_setup::Setup>,
}

impl Setup {
    fn builtin(&self) -> Result<&synod_setup::Setup, Status> {
        let text =
            "this port has no built-in CA: only a cluster that `synod init` has created has one";
        self.cluster.as_ref().filter(|it| it.has_builtin_ca()).ok_or_else(|| refused(text))
    }

    fn with_tokens(&self) -> Result<&synod_setup::Setup, Status> {
        let text = "this port has no join tokens: they need the cluster's own port, and signed certificates for \
                    clients and peers. Without those, use `synod member add`";
        self.cluster.as_ref().ok_or_else(|| refused(text))
    }
}

/// Without authentication every client counts as an administrator, and could get the CAs' keys and the master key by joining.
async fn for_administrator<'a>(
    call: &Call,
    setup: Result<&'a synod_setup::Setup, Status>,
) -> Result<&'a synod_setup::Setup, Status> {
    let is_enabled = call.access.as_node().read_accounts(|it| it.settings().enabled).await;
    call.require_root().await?;
    let setup = setup?;
    let open = || refused("only administrators may do this: run `synod auth enable` first");
    is_enabled.map_err(failure)?.then_some(setup).ok_or_else(open)
}

#[tonic::async_trait]
impl pb::setup_server::Setup for Setup {
    async fn trust(
        &self,
        request: Request<pb::TrustRequest>,
    ) -> Result<Response<pb::TrustResponse>, Status> {
        let (call, pb::TrustRequest {}) = self.base.admit(request)?;
        let record = self.builtin()?.status().await.map_err(status_of)?.record;
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::TrustResponse { header, certificates: record.trusted(Port::Clients) }))
    }

    async fn status(
        &self,
        request: Request<pb::StatusRequest>,
    ) -> Result<Response<pb::StatusResponse>, Status> {
        let (call, pb::StatusRequest {}) = self.base.admit(request)?;
        call.access.require_login().await.map_err(failure)?;
        response(&call, self.builtin()?.status().await)
    }

    async fn rotate(
        &self,
        request: Request<pb::RotateRequest>,
    ) -> Result<Response<pb::StatusResponse>, Status> {
        let (call, pb::RotateRequest { names }) = self.base.admit(request)?;
        let setup = for_administrator(&call, self.builtin()).await?;
        response(&call, setup.rotate(constraints(&names).map_err(status_of)?).await)
    }

    async fn finish_rotation(
        &self,
        request: Request<pb::FinishRotationRequest>,
    ) -> Result<Response<pb::StatusResponse>, Status> {
        let (call, pb::FinishRotationRequest {}) = self.base.admit(request)?;
        response(&call, for_administrator(&call, self.builtin()).await?.finish_rotation().await)
    }

    async fn invite(
        &self,
        request: Request<pb::InviteRequest>,
    ) -> Result<Response<pb::InviteResponse>, Status> {
        let (call, pb::InviteRequest { uses, lifetime_seconds, is_learner }) =
            self.base.admit(request)?;
        let invitation =
            Invitation { uses, lifetime: Duration::from_secs(lifetime_seconds), is_learner };
        let setup = for_administrator(&call, self.with_tokens()).await?;
        let token = setup.invite(invitation, call.access.user().unwrap_or_default()).await;
        let token = token.map_err(status_of)?.to_string();
        Ok(Response::new(pb::InviteResponse {
            header: Some(header::without_revision(&call)),
            token,
        }))
    }

    async fn enroll(
        &self,
        request: Request<pb::EnrollRequest>,
    ) -> Result<Response<pb::EnrollResponse>, Status> {
        let (call, request) = self.base.admit(request)?;
        let pb::EnrollRequest { secret, name, peer_url, client_host, public_key } = request;
        let request =
            Enrollment { secret, name, peer_url, client_host, public_key: public_key.into() };
        let enrolled = self.with_tokens()?.enroll(&request).await;
        let enrolled = enrolled.inspect_err(|it| call.access.log_refusal(it)).map_err(status_of)?;
        call.access.log_change(AuditResult::Done).await;
        Ok(Response::new(pb::EnrollResponse {
            header: Some(header::without_revision(&call)),
            client_certificate: enrolled.client_certificate,
            peer_certificate: enrolled.peer_certificate,
            client_authorities: enrolled.client_authorities,
            peer_authorities: enrolled.peer_authorities,
            settings: enrolled.settings,
            shared_settings: enrolled.shared_settings,
            files_keys: enrolled.files_keys.0,
        }))
    }
}

fn constraints(names: &[String]) -> Result<Option<NameConstraints>, Error> {
    let names = names.iter().map(|name| name.parse().map_err(Error::Refused));
    let names = names.collect::<Result<Vec<_>, _>>()?;
    (!names.is_empty()).then(|| NameConstraints::of(&names)).transpose()
}

fn response(
    call: &Call,
    outcome: Result<CaStatus, Error>,
) -> Result<Response<pb::StatusResponse>, Status> {
    let CaStatus { record, waiting_for } = outcome.map_err(status_of)?;
    let message = |(state, authority): (&str, &Authority)| pb::Authority {
        port: authority.port.name().to_owned(),
        state: state.to_owned(),
        fingerprint: authority.fingerprint(),
        expires_at: authority.expires_at,
        names: authority.names.subtrees().iter().cloned().map(String::from).collect(),
    };
    let (header, authorities) =
        (Some(header::without_revision(call)), record.authorities().map(message).collect());
    Ok(Response::new(pb::StatusResponse { header, authorities, waiting_for }))
}

pub(crate) fn status_of(error: Error) -> Status {
    match error {
        Error::Refused(text) => refused(&text),
        Error::Cluster(cause) => failure(cause),
    }
}

fn refused(text: &str) -> Status {
    status(Code::FailedPrecondition, &format!("synod: {text}"), true)
}
