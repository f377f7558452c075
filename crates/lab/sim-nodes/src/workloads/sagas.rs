//! Sagas of two steps, of which the service refuses some. Each ends, with all steps done or undone.

use super::Workload;
use crate::clients::Client;
use crate::cluster::CLIENT_PORT;
use crate::failure::{Attempt, Failure, expect};
use crate::world::World;
use async_trait::async_trait;
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value as Json, json};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::spawn_local;
use tokio::time::sleep;

const SERVICE_PORT: u16 = 9001;
const POLL_INTERVAL: Duration = Duration::from_millis(300);

#[derive(Default, Debug)]
struct Saga {
    /// Whether the service refuses its second step.
    is_refused: bool,
    is_acknowledged: bool,
    /// The last parts of the paths that the service was called with, such as `do-1` and `undo-1`.
    calls: Vec<String>,
    end: Option<String>,
}

/// By gid.
type Book = Rc<RefCell<BTreeMap<String, Saga>>>;

pub(super) struct Sagas(Book);

pub(crate) fn service_url(world: &World) -> String {
    format!("http://{}:{SERVICE_PORT}", world.clients.address())
}

/// Responds to a call of `/GID/STEP`. The first call of every third saga fails.
fn respond(book: &Book, path: &str) -> Response<Full<Bytes>> {
    let (gid, step) = path[1..].split_once('/').expect("the path is one of ours");
    let mut book = book.borrow_mut();
    let is_flaky = book.len().is_multiple_of(3);
    let saga = book.get_mut(gid).expect("it was submitted");
    saga.calls.push(step.to_owned());
    let status = match step {
        "do-2" if saga.is_refused => StatusCode::CONFLICT,
        _ if is_flaky && saga.calls.len() == 1 => StatusCode::INTERNAL_SERVER_ERROR,
        _ => StatusCode::OK,
    };
    Response::builder().status(status).body(Full::default()).expect("it is valid")
}

async fn serve(book: Book) {
    let listener = TcpListener::bind(("0.0.0.0", SERVICE_PORT)).await.expect("the port is free");
    while let Ok((socket, _)) = listener.accept().await {
        let book = Rc::clone(&book);
        let service = service_fn(move |request: Request<_>| {
            std::future::ready(Ok::<_, Infallible>(respond(&book, request.uri().path())))
        });
        let server = hyper::server::conn::http1::Builder::new();
        spawn_local(async move { server.serve_connection(TokioIo::new(socket), service).await });
    }
}

async fn send(client: &Client, request: http::Result<Request<Bytes>>) -> Attempt<Json> {
    let response = client.http(CLIENT_PORT, request.expect("it is valid")).await?;
    expect(response.status().is_success(), String::from_utf8_lossy(response.body()))?;
    serde_json::from_slice(response.body()).map_err(Failure::unknown)
}

impl Sagas {
    pub(super) fn start() -> Self {
        let book = Book::default();
        spawn_local(serve(Rc::clone(&book)));
        Self(book)
    }

    /// Asks for the status of a saga, and checks it against the calls. Returns whether the saga is under way.
    async fn is_running(&self, client: &Client, gid: &str) -> Attempt<bool> {
        let has_begun = |saga: &Saga| saga.is_acknowledged || !saga.calls.is_empty();
        let must_exist = has_begun(&self.0.borrow()[gid]);
        let request = Request::get(format!("/api/dtmsvr/query?gid={gid}")).body(Bytes::new());
        let found = send(client, request).await?;
        let status = found["transaction"]["status"].as_str();
        let mut book = self.0.borrow_mut();
        let saga = book.get_mut(gid).expect("it was submitted");
        let has = |step: &str| saga.calls.iter().any(|call| call == step);
        let is_right = match status {
            None => !must_exist,
            Some("succeed") => {
                !saga.is_refused && has("do-1") && has("do-2") && !has("undo-1") && !has("undo-2")
            }
            Some("failed") => saga.is_refused && has("undo-1"),
            Some(_) => saga.end.is_none(),
        };
        require!(History, is_right, "{gid} has the status {status:?}: {saga:?}");
        saga.end =
            status.filter(|status| ["succeed", "failed"].contains(status)).map(str::to_owned);
        Ok(status.is_some() && saga.end.is_none())
    }
}

#[async_trait(?Send)]
impl Workload for Sagas {
    fn roles(&self) -> &'static [&'static str] {
        &["submitter", "submitter", "submitter"]
    }

    async fn work(&self, _: &str, client: &Client) -> Attempt {
        let gid = format!("saga-{}", client.world.new_value());
        let saga = Saga { is_refused: client.chance.one_in(3), ..Saga::default() };
        self.0.borrow_mut().insert(gid.clone(), saga);
        let url = format!("{}/{gid}", service_url(&client.world));
        let step = |number| json!({"action": format!("{url}/do-{number}"), "compensate": format!("{url}/undo-{number}")});
        let body = json!({
            "gid": gid, "trans_type": "saga", "steps": [step(1), step(2)], "payloads": ["{}", "{}"], "retry_interval": 1,
        });
        let request =
            Request::post("/api/dtmsvr/submit").header("content-type", "application/json");
        send(client, request.body(body.to_string().into())).await?;
        self.0.borrow_mut().entry(gid.clone()).and_modify(|saga| saga.is_acknowledged = true);
        client.world.acknowledged_writes.update(|writes| writes + 1);
        while self.is_running(client, &gid).await? {
            sleep(POLL_INTERVAL).await;
        }
        client.succeeded().await;
        Ok(())
    }

    async fn check(&self, client: &Client) -> Attempt {
        let gids = Vec::from_iter(self.0.borrow().keys().cloned());
        for gid in gids {
            expect(!self.is_running(client, &gid).await?, format!("{gid} has not ended"))?;
        }
        Ok(())
    }
}
