//! An HTTP/2 connection for gRPC calls.
//!
//! Each call uses a stream of `h2` directly. The queues, tasks and layers of `tonic` would double
//! the generator's CPU cost.

use super::calls::Call;
use super::connection::Login;
use super::failure::Failure;
use super::response_stream::{PREFIX_BYTES, ResponseStream};
use super::socket::Unvectored;
use bytes::{BufMut, Bytes, BytesMut};
use h2::client::SendRequest;
use http::uri::{Authority, Uri};
use http::{HeaderValue, Request, header};
use prost::Message;
use std::future::Future;
use synod_api::etcdserverpb as pb;
use tokio::io::{AsyncRead, AsyncWrite};

/// The flow-control windows of a stream and of the connection, large enough never to limit a
/// measurement.
const STREAM_WINDOW_BYTES: u32 = 16 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 1 << 30;

/// An HTTP/2 connection. Clones share it.
#[derive(Clone)]
pub(crate) struct GrpcChannel {
    sender: SendRequest<Bytes>,
    authority: Authority,
    /// Of the user, if requests need one.
    token: Option<HeaderValue>,
}

impl GrpcChannel {
    /// Opens a connection over a socket. The returned future drives the connection and ends with
    /// it.
    pub(super) async fn open(
        socket: impl AsyncRead + AsyncWrite + Unpin,
        authority: Authority,
    ) -> Result<(Self, impl Future<Output = Result<(), h2::Error>>), h2::Error> {
        let mut builder = h2::client::Builder::new();
        builder
            .enable_push(false)
            .initial_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        let (sender, connection) = builder.handshake(Unvectored(socket)).await?;
        Ok((Self { sender, authority, token: None }, connection))
    }

    /// Sends all further requests as this user. Without authentication, none is needed.
    pub(super) async fn log_in(&mut self, login: &Login) -> Result<(), Failure> {
        let Login { user, password } = login.clone();
        match self.call(&pb::AuthenticateRequest { name: user, password }).await {
            Ok(answer) => {
                let token = HeaderValue::from_str(&answer.token);
                let token = token.map_err(|error| Failure::InvalidResponse(error.to_string()))?;
                self.token = Some(token);
                Ok(())
            }
            Err(Failure::Refused(text)) if text.ends_with("authentication is not enabled") => {
                Ok(())
            }
            Err(failure) => Err(failure),
        }
    }

    /// Sends a unary call.
    pub(crate) async fn call<C: Call>(&self, request: &C) -> Result<C::Answer, Failure> {
        let mut answers = self.ask(request).await?;
        let answer = answers.next().await?;
        // The status after the last message tells whether the call succeeded.
        while answers.next().await?.is_some() {}
        answer.ok_or_else(|| Failure::InvalidResponse("the answer is empty".into()))
    }

    /// Sends a single request, and closes the request stream.
    pub(crate) async fn ask<C: Call>(
        &self,
        request: &C,
    ) -> Result<ResponseStream<C::Answer>, Failure> {
        self.send(request, true).await
    }

    /// Sends a request, and keeps the request stream open until the returned value is dropped.
    pub(crate) async fn stream<C: Call>(
        &self,
        request: &C,
    ) -> Result<ResponseStream<C::Answer>, Failure> {
        self.send(request, false).await
    }

    async fn send<C: Call>(
        &self,
        request: &C,
        last: bool,
    ) -> Result<ResponseStream<C::Answer>, Failure> {
        let mut sender = self.sender.clone().ready().await?;
        let (response, mut body) = sender.send_request(self.head(C::PATH), false)?;
        body.send_data(frame(request), last)?;
        Ok(ResponseStream::new(response.await?, body))
    }

    fn head(&self, path: &'static str) -> Request<()> {
        let uri = Uri::builder().scheme("http").authority(self.authority.clone());
        let uri = uri.path_and_query(path).build().expect("the parts are valid");
        let mut request = Request::new(());
        *request.method_mut() = http::Method::POST;
        *request.uri_mut() = uri;
        let headers = request.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        headers.insert(header::TE, HeaderValue::from_static("trailers"));
        if let Some(token) = &self.token {
            headers.insert("token", token.clone());
        }
        request
    }
}

fn frame(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut frame = BytesMut::with_capacity(PREFIX_BYTES + length);
    frame.put_u8(0);
    frame.put_u32(u32::try_from(length).expect("a workload's messages are small"));
    message.encode(&mut frame).expect("the buffer has the encoded length");
    frame.freeze()
}
