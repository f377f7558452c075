//! A server of the etcd API on loopback, over one real node.

use bytes::Bytes;
use futures::{StreamExt, future, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use synod_access::{AccessControl, Audit, AuditEvents, LoginOptions};
use synod_auth::HashCost;
use synod_frontend::{Frontend, ShutdownSignal};
use synod_server::client_port::serve_with;
use synod_service::Limits;
use synod_test_node::TestNode;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::server::NamedService;
use tonic::service::Routes;

/// Stands for the service that `synod-compute` adds to the port. A job sends one empty message, and never ends.
#[derive(Clone)]
struct Jobs;

impl NamedService for Jobs {
    const NAME: &'static str = "synod.compute.v1.Compute";
}

impl tower::Service<Request<Body>> for Jobs {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = future::Ready<Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Request<Body>) -> Self::Future {
        let message = Ok::<_, Status>(Frame::data(Bytes::from_static(&[0; 5])));
        let body = Body::new(StreamBody::new(stream::iter([message]).chain(stream::pending())));
        future::ok(
            Response::builder().header("content-type", "application/grpc").body(body).unwrap(),
        )
    }
}

pub struct Server {
    pub backend: TestNode,
    pub endpoint: String,
    /// What the audit log gets.
    pub events: AuditEvents,
    stop: oneshot::Sender<()>,
    serving: JoinHandle<()>,
}

impl Server {
    pub async fn start() -> Self {
        Self::start_with(Limits::default()).await
    }

    pub async fn start_with(limits: Limits) -> Self {
        let options =
            LoginOptions { hash_cost: HashCost { bcrypt: 4 }.into(), ..LoginOptions::default() };
        Self::start_for(limits, options).await
    }

    /// The same with other logins.
    pub async fn start_for(limits: Limits, logins: LoginOptions) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let backend = TestNode::start();
        let (stop, stopped) = oneshot::channel::<()>();
        let shutdown = async {
            // Dropping the sender stops the server as well.
            let _ = stopped.await;
        };
        let (audit, events) = Audit::channel();
        let access_control = AccessControl::new(Arc::new(backend.handle()), logins, audit);
        let add_jobs = |routes: Routes| routes.add_service(Jobs);
        let node = backend.clone();
        let server = move |closing| {
            serve_with(listener.into(), Frontend::new(access_control, closing), limits, add_jobs)
        };
        let serving = tokio::spawn(async move {
            ShutdownSignal::run(shutdown, server).await;
            drop(node);
        });
        Self { backend, endpoint, events, stop, serving }
    }

    /// Asks it to stop, and waits until it has.
    pub async fn stop(self) {
        // It may have ended by itself; then joining tells why.
        let _ = self.stop.send(());
        self.serving.await.unwrap();
    }
}
