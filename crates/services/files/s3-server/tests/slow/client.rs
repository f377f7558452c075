//! An HTTP/1.1 client that sends exactly what a test says.

use base64::Engine;
use base64::prelude::BASE64_STANDARD as BASE64;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use synod_files_server::{Algorithm, Checksum};

/// The CRC-32 of `hello world`.
pub(crate) const HELLO_CRC32: &str = "DUoRhQ==";

/// The ETag of `hello world`.
pub(crate) const HELLO_ETAG: &str = "\"5eb63bbbe01eeed093cb22bb8f5acdc3\"";

pub(crate) fn sha256(bytes: impl AsRef<[u8]>) -> String {
    hex::encode(Checksum::of(Algorithm::Sha256, bytes.as_ref()).value)
}

pub(crate) fn checksum(algorithm: Algorithm, bytes: &[u8]) -> String {
    BASE64.encode(Checksum::of(algorithm, bytes).value)
}

/// Bytes in which a shifted range differs.
pub(crate) fn pattern(length: usize) -> Vec<u8> {
    let mut bytes = (0..251).collect::<Vec<u8>>().repeat(length / 251 + 1);
    bytes.truncate(length);
    bytes
}

#[derive(Clone, Debug)]
pub(crate) struct Request {
    /// Such as `GET /bucket`.
    pub(crate) line: String,
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: Vec<u8>,
}

pub(crate) fn request(line: impl Into<String>) -> Request {
    Request { line: line.into(), headers: BTreeMap::new(), body: Vec::new() }
        .header("host", "localhost")
}

impl Request {
    pub(crate) fn header(mut self, name: &str, value: impl ToString) -> Self {
        self.headers.insert(name.into(), value.to_string());
        self
    }

    pub(crate) fn body(self, body: impl AsRef<[u8]>) -> Self {
        let body = body.as_ref();
        Self { body: body.into(), ..self }.header("content-length", body.len())
    }

    pub(crate) fn head(&self) -> String {
        let headers: String =
            self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        format!("{} HTTP/1.1\r\n{headers}\r\n", self.line)
    }
}

#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    headers: BTreeMap<String, String>,
    pub(crate) body: Vec<u8>,
}

impl Response {
    /// Empty if it is absent.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    pub(crate) fn text(&self) -> &str {
        str::from_utf8(&self.body).unwrap()
    }

    /// The content of all elements with this name, still escaped.
    pub(crate) fn all(&self, name: &str) -> Vec<&str> {
        let (start, end) = (format!("<{name}>"), format!("</{name}>"));
        self.text().split(&start).skip(1).map(|rest| rest.split_once(&end).unwrap().0).collect()
    }

    /// The status and the error code, such as `404 NoSuchKey`, or only the status.
    pub(crate) fn outcome(&self) -> String {
        match self.header("content-type") {
            "application/xml" => {
                format!("{} {}", self.status, self.all("Code").join(" ")).trim().into()
            }
            _ => self.status.to_string(),
        }
    }
}

pub(crate) struct Connection(BufReader<TcpStream>);

impl Connection {
    pub(crate) fn open(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_nodelay(true).unwrap();
        Self(BufReader::new(stream))
    }

    pub(crate) fn write(&mut self, bytes: impl AsRef<[u8]>) {
        self.0.get_mut().write_all(bytes.as_ref()).unwrap();
    }

    pub(crate) fn end_writing(&mut self) {
        self.0.get_mut().shutdown(Shutdown::Write).unwrap();
    }

    pub(crate) fn send(&mut self, request: &Request) -> Response {
        self.write(request.head());
        self.write(&request.body);
        if request.line.starts_with("HEAD") { self.response_head() } else { self.response() }
    }

    pub(crate) fn response(&mut self) -> Response {
        let mut response = self.response_head();
        if response.header("transfer-encoding") == "chunked" {
            while let length @ 1.. = usize::from_str_radix(&self.line(), 16).unwrap() {
                response.body.extend(self.bytes(length));
                self.line();
            }
            self.line();
        } else {
            response.body = self.bytes(response.header("content-length").parse().unwrap_or(0));
        }
        response
    }

    /// Waits for the end of the connection, and fails if more bytes come first.
    pub(crate) fn assert_closed(&mut self) {
        assert_eq!(self.0.read(&mut [0]).unwrap(), 0);
    }

    fn response_head(&mut self) -> Response {
        let status = self.line().split(' ').nth(1).unwrap().parse().unwrap();
        let header =
            || self.line().split_once(": ").map(|(name, value)| (name.into(), value.into()));
        Response { status, headers: std::iter::from_fn(header).collect(), body: Vec::new() }
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        assert!(self.0.read_line(&mut line).unwrap() > 0, "the server closed the connection");
        line.trim_end_matches("\r\n").into()
    }

    fn bytes(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        self.0.read_exact(&mut bytes).unwrap();
        bytes
    }
}
