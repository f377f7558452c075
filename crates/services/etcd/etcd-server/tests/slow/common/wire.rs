//! An HTTP/2 client that sends exactly the given bytes.

use bytes::{BufMut, Bytes, BytesMut};
use h2::client::{Builder, ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use prost::Message;
use synod_etcd_server::proto::etcdserverpb as pb;
use tokio::net::TcpStream;
use tonic::codegen::http::{HeaderMap, Request, Response};

/// Many times the window of one call, which is 64 KiB.
const CONNECTION_WINDOW_BYTES: u32 = 1 << 20;

/// One connection.
pub struct Wire(SendRequest<Bytes>);

/// What came back: the status, gRPC's headers or trailers, and the bytes between.
#[derive(Clone, PartialEq, Debug)]
pub struct Answer {
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Answer {
    pub fn text(&self, header: &str) -> &str {
        self.headers.get(header).map_or("", |value| value.to_str().unwrap())
    }
}

/// A message with gRPC's head.
pub fn framed(compressed: u8, length: usize, message: &[u8]) -> Bytes {
    let mut framed = BytesMut::new();
    framed.put_u8(compressed);
    framed.put_u32(u32::try_from(length).unwrap());
    framed.put_slice(message);
    framed.freeze()
}

/// The same, as everybody frames it.
pub fn whole(message: &impl Message) -> Bytes {
    let bytes = message.encode_to_vec();
    framed(0, bytes.len(), &bytes)
}

pub fn put(key: &str) -> Bytes {
    whole(&pb::PutRequest { key: key.to_owned().into(), value: "v".into(), ..Default::default() })
}

impl Wire {
    pub async fn connect(endpoint: &str) -> Self {
        // An answer that nobody reads must not take the room of the others.
        let mut settings = Builder::new();
        settings.initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        Self::connect_with(endpoint, &settings).await
    }

    pub async fn connect_with(endpoint: &str, settings: &Builder) -> Self {
        let address = endpoint.strip_prefix("http://").unwrap();
        let socket = TcpStream::connect(address).await.unwrap();
        let (client, connection) = settings.handshake(socket).await.unwrap();
        tokio::spawn(connection);
        Self(client)
    }

    /// Begins a call of the key-value service.
    pub async fn begin(
        &self,
        call: &str,
        headers: &[(&'static str, &str)],
    ) -> (ResponseFuture, SendStream<Bytes>) {
        self.begin_at(&format!("etcdserverpb.KV/{call}"), headers).await
    }

    /// Begins a call of any service.
    pub async fn begin_at(
        &self,
        path: &str,
        headers: &[(&'static str, &str)],
    ) -> (ResponseFuture, SendStream<Bytes>) {
        let mut client = self.0.clone().ready().await.unwrap();
        let request = Request::post(format!("http://localhost/{path}"));
        let request = request.header("content-type", "application/grpc").header("te", "trailers");
        let request =
            headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        client.send_request(request.body(()).unwrap(), false).unwrap()
    }

    /// A call whose body comes in these pieces.
    pub async fn ask(
        &self,
        call: &str,
        headers: &[(&'static str, &str)],
        pieces: impl IntoIterator<Item = Bytes>,
    ) -> Answer {
        let (answer, mut body) = self.begin(call, headers).await;
        for piece in pieces {
            // The server may have refused already.
            let _ = body.send_data(piece, false);
        }
        let _ = body.send_data(Bytes::new(), true);
        read(answer.await.unwrap()).await
    }
}

pub async fn read(response: Response<RecvStream>) -> Answer {
    let (head, mut stream) = response.into_parts();
    let mut headers = head.headers;
    let mut body = BytesMut::new();
    while let Some(piece) = stream.data().await {
        body.extend_from_slice(&piece.unwrap());
    }
    if let Some(trailers) = stream.trailers().await.unwrap() {
        headers.extend(trailers);
    }
    Answer { headers, body: body.freeze() }
}
