//! A minimal HTTP/1.1 client, like those in scripts.

use std::net::SocketAddr;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// An answer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Answer {
    pub status: u16,
    /// The head, in lower case.
    pub head: String,
    pub body: String,
}

/// Where an endpoint such as `http://127.0.0.1:1234` is.
fn address(endpoint: &str) -> SocketAddr {
    endpoint.strip_prefix("http://").unwrap().parse().unwrap()
}

/// The bytes of a request that closes its connection.
pub fn request(method: &str, path: &str, headers: &str, body: &str) -> Vec<u8> {
    let length = body.len();
    format!(
        "{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}\
         Content-Length: {length}\r\n\r\n{body}"
    )
    .into_bytes()
}

pub async fn post(endpoint: &str, path: &str, body: &str) -> Answer {
    ask(endpoint, &request("POST", path, "", body)).await
}

pub async fn get(endpoint: &str, path: &str) -> Answer {
    ask(endpoint, &request("GET", path, "", "")).await
}

/// Sends bytes, and reads until the server closes.
pub async fn ask(endpoint: &str, raw: &[u8]) -> Answer {
    let mut socket = TcpStream::connect(address(endpoint)).await.unwrap();
    // The server may answer and close before it has read everything.
    let _ = socket.write_all(raw).await;
    let mut answer = Vec::new();
    let _ = socket.read_to_end(&mut answer).await;
    parse(&String::from_utf8(answer).unwrap())
}

fn parse(text: &str) -> Answer {
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((text, ""));
    let status = head.split(' ').nth(1).map_or(0, |status| status.parse().unwrap());
    let head = head.to_lowercase();
    let chunked = head.contains("transfer-encoding: chunked");
    let body = if chunked { unchunk(body) } else { body.to_owned() };
    Answer { status, head, body }
}

fn unchunk(mut text: &str) -> String {
    let mut body = String::new();
    while let Some((length, rest)) = text.split_once("\r\n") {
        let length = usize::from_str_radix(length.trim(), 16).unwrap_or(0);
        body += &rest[..length];
        text = rest[length..].trim_start_matches("\r\n");
        if length == 0 {
            break;
        }
    }
    body
}

/// A stream of lines.
pub struct Lines(BufReader<TcpStream>);

impl Lines {
    /// Sends a request whose answer does not end by itself.
    pub async fn open(endpoint: &str, path: &str, body: &str) -> Self {
        let mut socket = TcpStream::connect(address(endpoint)).await.unwrap();
        socket.write_all(&request("POST", path, "", body)).await.unwrap();
        Self(BufReader::new(socket))
    }

    /// The next line of JSON.
    pub async fn next(&mut self) -> String {
        loop {
            let mut line = String::new();
            assert!(self.0.read_line(&mut line).await.unwrap() > 0, "the stream ended");
            if line.starts_with('{') {
                return line.trim_end().to_owned();
            }
        }
    }
}
