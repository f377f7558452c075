//! HTTP/1.1 without retries, over one connection for each port.

use super::{Client, TIMEOUT};
use crate::failure::{Attempt, Failure};
use bytes::Bytes;
use http::header::HOST;
use http::{HeaderValue, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use std::cell::RefCell;
use std::collections::BTreeMap;
use tokio::net::TcpStream;
use tokio::time::timeout;

type Connection = SendRequest<Full<Bytes>>;

/// The idle connections, by port.
#[derive(Default)]
pub(super) struct Connections(RefCell<BTreeMap<u16, Connection>>);

impl Connections {
    pub(super) fn close(&self) {
        self.0.borrow_mut().clear();
    }
}

pub(crate) async fn connect(address: &str) -> Attempt<Connection> {
    let socket = timeout(TIMEOUT, TcpStream::connect(address)).await??;
    let (sender, connection) = handshake(TokioIo::new(socket)).await.map_err(Failure::unknown)?;
    tokio::spawn(connection);
    Ok(sender)
}

pub(crate) async fn exchange(
    connection: &mut Connection,
    address: &str,
    request: Request<Bytes>,
) -> Attempt<Response<Bytes>> {
    let mut request = request.map(Full::new);
    request.headers_mut().insert(HOST, HeaderValue::from_str(address).expect("it is ASCII"));
    let exchange = async {
        connection.ready().await?;
        let (head, body) = connection.send_request(request).await?.into_parts();
        Ok::<_, hyper::Error>(Response::from_parts(head, body.collect().await?.to_bytes()))
    };
    timeout(TIMEOUT, exchange).await?.map_err(Failure::unknown)
}

impl Client {
    pub(crate) async fn http(
        &self,
        port: u16,
        request: Request<Bytes>,
    ) -> Attempt<Response<Bytes>> {
        let address = self.node().address(port);
        let idle = self.http.0.borrow_mut().remove(&port).filter(|idle| !idle.is_closed());
        let mut connection = match idle {
            Some(idle) => idle,
            None => connect(&address).await.map_err(|error| Failure::NotDone(error.to_string()))?,
        };
        let response = exchange(&mut connection, &address, request).await?;
        self.http.0.borrow_mut().insert(port, connection);
        Ok(response)
    }
}
