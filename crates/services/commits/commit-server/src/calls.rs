//! The calls of Synod's own Transactions service, and who sends them.

use crate::errors::in_key_space;
use crate::limits::{TRANSACTION_PARTS_OF_FULL_SIZE, ZNODE_DIGESTS_MAX};
use crate::{IdLifetime, Participants};
use synod_access::{Access, Live};
use synod_api::synod::transactions::v1 as pb;
use synod_api::synod::transactions::v1::transactions_server::TransactionsServer;
use synod_frontend::Peer;
use synod_service::errors::{failure, invalid};
use synod_service::{Call, ServiceBase, header, limited};
use synod_znodes::Identity;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

/// Adds the Transactions service. Without `participants`, it has only key spaces and znodes.
pub fn add_calls(
    routes: Routes,
    base: &ServiceBase,
    participants: Participants,
    id_lifetime: Live<IdLifetime>,
) -> Routes {
    let request_bytes_max = base.limits().message_bytes_max() * TRANSACTION_PARTS_OF_FULL_SIZE;
    let service = Transactions { base: base.clone(), participants, id_lifetime };
    let server = limited!(base, TransactionsServer, service);
    routes.add_service(server.max_decoding_message_size(request_bytes_max))
}

struct Transactions {
    base: ServiceBase,
    participants: Participants,
    id_lifetime: Live<IdLifetime>,
}

/// A request, and who has sent it.
pub(crate) struct Client {
    pub(crate) call: Call,
    /// That of an id whose request names none.
    pub(crate) id_lifetime: IdLifetime,
    peer: Option<Peer>,
}

impl Transactions {
    fn admit<T>(&self, request: Request<T>) -> Result<(Client, T), Status> {
        let peer = request.extensions().get().cloned();
        let (call, message) = self.base.admit(request)?;
        call.access.require_transactions().map_err(failure)?;
        Ok((Client { call, id_lifetime: self.id_lifetime.get(), peer }, message))
    }
}

/// Lets a request that does not need the default key space go on while that has no leader.
fn without_default_leader<T>(request: &mut Request<T>) {
    request.metadata_mut().remove("hasleader");
}

impl Client {
    /// The client's access to a key space; the default one has no name.
    pub(crate) async fn access(
        &self,
        name: &str,
        credentials: &[pb::Credentials],
    ) -> Result<Access, Status> {
        if name.is_empty() {
            return Ok(self.call.access.clone());
        }
        let token = credentials.iter().find(|it| it.key_space == name).map(|it| it.token.as_str());
        let access = self.call.access.in_key_space(name, token.filter(|it| !it.is_empty())).await;
        access.map_err(|failure| in_key_space(name, failure))
    }

    /// Who the client is for the ACLs of znodes.
    pub(crate) fn identities(&self, digests: &[String]) -> Result<Vec<Identity>, Status> {
        let (count, bytes) = ZNODE_DIGESTS_MAX;
        if digests.len() > count || digests.iter().any(|it| it.len() > bytes || !it.contains(':')) {
            let why = format!(
                "give at most {count} digests, each as USER:PASSWORD of at most {bytes} bytes"
            );
            return Err(invalid(&why));
        }
        let address = self.peer.as_ref().and_then(|peer| peer.address).map(Identity::Address);
        let subject = self.peer.as_ref().and_then(|peer| peer.certified_subject.as_deref());
        let certificate = subject.map(|subject| Identity::Certificate(subject.to_owned()));
        let digests =
            digests.iter().map(|it| Identity::Digest(synod_zookeeper_rules::digest(it.as_bytes())));
        Ok(address.into_iter().chain(certificate).chain(digests).collect())
    }
}

#[tonic::async_trait]
impl pb::transactions_server::Transactions for Transactions {
    async fn commit(
        &self,
        mut request: Request<pb::CommitRequest>,
    ) -> Result<Response<pb::CommitResponse>, Status> {
        if request.get_ref().protocol() == pb::Protocol::ThreePhase {
            without_default_leader(&mut request);
        }
        let (client, request) = self.admit(request)?;
        client.commit(&self.participants, request).await.map(Response::new)
    }

    async fn read(
        &self,
        mut request: Request<pb::ReadRequest>,
    ) -> Result<Response<pb::ReadResponse>, Status> {
        if request.get_ref().keys.iter().all(|key| !key.key_space.is_empty()) {
            without_default_leader(&mut request);
        }
        let (client, request) = self.admit(request)?;
        client.read(&self.participants, request).await.map(Response::new)
    }

    async fn outcome(
        &self,
        request: Request<pb::OutcomeRequest>,
    ) -> Result<Response<pb::OutcomeResponse>, Status> {
        let (client, request) = self.admit(request)?;
        client.outcome(request).await.map(Response::new)
    }

    async fn authenticate(
        &self,
        request: Request<pb::AuthenticateRequest>,
    ) -> Result<Response<pb::AuthenticateResponse>, Status> {
        let (client, pb::AuthenticateRequest { key_space, name, password }) =
            self.admit(request)?;
        let token = client.access(&key_space, &[]).await?.log_in(&name, &password).await;
        let token = token.map_err(|failure| in_key_space(&key_space, failure))?;
        let header = Some(header::without_revision(&client.call));
        Ok(Response::new(pb::AuthenticateResponse { header, token }))
    }
}
