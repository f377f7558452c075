//! A protocol that exists only here is added to a real node as any other would be: by one [`Offer`]. It has no code for TLS,
//! limits, rights, the audit log or metrics, and gets them all.

mod lines;

use super::Offer;
use crate::flags::StartFlags;
use crate::open_files::OpenFiles;
use crate::plan::Plan;
use crate::serve::serve_until;
use clap::Parser;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};
use synod_cli::process::raise_open_files;
use synod_cli::signals::StopRequests;
use synod_testkit::address;
use synod_testkit::authority::{Authority, Pair};
use synod_tls::{ClientFiles, ClientTls, Identity, Stream, Trust};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufStream};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

const FLAG: &str = "listen-lines-urls";
/// The node believes that it may open so many files.
const OPEN_FILES: usize = 1024;
/// Only against a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Parser)]
struct Start {
    #[command(flatten)]
    flags: StartFlags,
}

fn plan(flags: &[String], urls: &[String]) -> Result<Plan, String> {
    let flags = Start::parse_from([&["start".to_owned()], flags].concat()).flags;
    Plan::with_protocols(flags, |_| Ok(vec![Offer::new(FLAG, urls, lines::PROTOCOL)]))
}

struct Client(BufStream<Stream>);

impl Client {
    /// Waits until the node listens.
    async fn socket(address: SocketAddr) -> TcpStream {
        loop {
            match TcpStream::connect(address).await {
                Ok(socket) => return socket,
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    async fn plain(address: SocketAddr) -> Self {
        Self(BufStream::new(Self::socket(address).await.into()))
    }

    async fn encrypted(
        address: SocketAddr,
        trusted: &Authority,
        Pair { certificate, key }: Pair,
    ) -> Self {
        let (trust, identity) =
            (Trust::Authorities(trusted.file.clone()), Some(Identity { certificate, key }));
        let tls =
            ClientTls::for_clients(ClientFiles { trust, identity, self_signed: None }).unwrap();
        Self(BufStream::new(
            tls.connect(&address.to_string(), Self::socket(address).await).await.unwrap(),
        ))
    }

    /// An error means that the connection was closed.
    async fn ask(&mut self, line: &str) -> io::Result<String> {
        self.0.write_all(format!("{line}\n").as_bytes()).await?;
        self.0.flush().await?;
        let mut response = String::new();
        self.0.read_line(&mut response).await?;
        Ok(response.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?.to_owned())
    }
}

async fn metrics(address: SocketAddr) -> String {
    let mut socket = Client::socket(address).await;
    socket.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.unwrap();
    let mut page = String::new();
    socket.read_to_string(&mut page).await.unwrap();
    page
}

/// Waits until the audit log has `count` lines of the protocol, and returns their users, requests, resources and results.
async fn audited(data: &Path, count: usize) -> Vec<String> {
    loop {
        let log = fs::read_to_string(data.join("audit.log")).unwrap_or_default();
        let events = log
            .lines()
            .filter(|line| line.contains("lines/"))
            .filter_map(|line| serde_json::from_str(line).ok());
        let text = |it: serde_json::Value| {
            ["user", "request", "resource", "result"]
                .map(|name| it[name].as_str().unwrap_or("-").to_owned())
                .join(" ")
        };
        let lines: Vec<String> = events.map(text).collect();
        if lines.len() >= count {
            return lines;
        }
        sleep(POLL_INTERVAL).await;
    }
}

#[test]
fn the_urls_of_a_new_protocol_are_checked() {
    for (url, advice) in [
        ("http://192.0.2.1:1", "--insecure"),
        ("https://127.0.0.1:1", "--cert-file"),
        ("127.0.0.1:1", "scheme"),
    ] {
        let error = plan(&[], &[url.to_owned()]).unwrap_err();
        assert!(error.contains(FLAG) && error.contains(advice), "{error}");
    }
    assert!(plan(&[], &[]).unwrap().protocols.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_protocol_has_tls_limits_rights_audit_and_metrics() {
    assert!(raise_open_files() >= OPEN_FILES, "this test needs more file descriptors");
    let directory = tempfile::tempdir().unwrap();
    let (path, data) = (directory.path(), directory.path().join("data"));
    let [client, peer, pages, encrypted, plain] = [(); 5].map(|()| address::free());
    let ca = Authority::new(path, "ca");
    let hosts = [client, encrypted].map(|address| address.ip().to_string());
    let pair = ca.issue_for(path, "node", &[&hosts[0], &hosts[1]], |_| {});
    fs::write(path.join("password"), "a password for root").unwrap();
    let flags = [
        format!("--data-dir={}", data.display()),
        format!("--listen-client-urls=https://{client}"),
        format!("--listen-peer-urls=http://{peer}"),
        format!("--listen-metrics-urls=http://{pages}"),
        format!("--cert-file={}", pair.certificate.display()),
        format!("--key-file={}", pair.key.display()),
        format!("--trusted-ca-file={}", ca.file.display()),
        format!("--root-password-file={}", path.join("password").display()),
    ];
    let plan = plan(&flags, &[format!("https://{encrypted}"), format!("http://{plain}")]).unwrap();
    let (stop, stopped) = oneshot::channel::<()>();
    let requests = StopRequests::listen(false).unwrap().or(stopped);
    let node = serve_until(plan, OpenFiles::of_limit(OPEN_FILES).unwrap(), requests);

    let clients = async {
        // TLS: the certificate names the user, and one of another CA gets no connection.
        let mut root = Client::encrypted(encrypted, &ca, ca.issue(path, "root")).await;
        assert_eq!(root.ask("colour=blue").await.unwrap(), "stored");
        assert_eq!(root.ask("colour").await.unwrap(), "blue");
        let other_ca = Authority::new(path, "other");
        let mut stranger =
            Client::encrypted(encrypted, &ca, other_ca.issue(path, "stranger")).await;
        assert!(stranger.ask("colour").await.is_err());

        // Rights.
        let mut eve = Client::encrypted(encrypted, &ca, ca.issue(path, "eve")).await;
        let mut anonymous = Client::plain(plain).await;
        for (client, line) in [(&mut eve, "colour=red"), (&mut anonymous, "colour")] {
            let response = client.ask(line).await.unwrap();
            let denials = ["refused: permission denied", "refused: no login"];
            assert!(denials.contains(&response.as_str()), "{line}: {response}");
        }
        assert_eq!(root.ask("colour").await.unwrap(), "blue");
        assert_eq!(root.ask("!defragment").await.unwrap(), "done");

        let expected = [
            "eve lines/put colour refused",
            "- lines/get colour refused",
            "root lines/defragment  done",
        ];
        assert_eq!(audited(&data, expected.len()).await, expected);

        // Limits: clients never get the descriptors that the node needs, and those that have one go on.
        let mut idle = Vec::new();
        loop {
            let mut client = Client::plain(plain).await;
            if client.ask("").await.is_err() {
                break;
            }
            idle.push(client);
            assert!(idle.len() < OPEN_FILES / 2, "no client was refused");
        }
        assert_eq!(root.ask("colour=green").await.unwrap(), "stored");

        let page = metrics(pages).await;
        for line in [
            &format!(r#"synod_protocol_connections{{protocol="lines"}} {}"#, idle.len() + 3),
            r#"synod_protocol_requests_total{outcome="done",protocol="lines",request="get"} 2"#,
            r#"synod_protocol_requests_total{outcome="refused",protocol="lines",request="put"} 1"#,
            r#"synod_protocol_request_seconds_count{protocol="lines",request="put"} 3"#,
        ] {
            assert!(page.lines().any(|found| found == line), "{line} is not in\n{page}");
        }
        drop(stop);
        root
    };
    let both = async { tokio::join!(async { node.await.unwrap() }, clients) };
    let ((), mut root) = timeout(TIMEOUT, both).await.unwrap();
    assert!(root.ask("colour").await.is_err(), "the protocol stops with its node");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_port_of_s3_waives_certificates_and_only_if_told() {
    for is_waived in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let (path, [client, peer, s3]) = (directory.path(), [(); 3].map(|()| address::free()));
        let (ca, hosts) = (Authority::new(path, "ca"), [client, s3].map(|it| it.ip().to_string()));
        let pair = ca.issue_for(path, "node", &[&hosts[0], &hosts[1]], |_| {});
        let flags = [
            "start".to_owned(),
            format!("--data-dir={}", path.join("data").display()),
            format!("--listen-client-urls=https://{client}"),
            format!("--listen-peer-urls=http://{peer}"),
            format!("--listen-s3-urls=https://{s3}"),
            format!("--cert-file={}", pair.certificate.display()),
            format!("--key-file={}", pair.key.display()),
            format!("--trusted-ca-file={}", ca.file.display()),
        ];
        let waiver = is_waived.then(|| "--without-client-certs=s3".to_owned());
        let plan =
            Plan::of_flags(Start::parse_from(flags.into_iter().chain(waiver)).flags).unwrap();
        let (stop, stopped) = oneshot::channel::<()>();
        let requests = StopRequests::listen(false).unwrap().or(stopped);
        let node = serve_until(plan, OpenFiles::of_limit(1 << 20).unwrap(), requests);
        let responds = async |address: SocketAddr| {
            let files = ClientFiles {
                trust: Trust::Authorities(ca.file.clone()),
                identity: None,
                self_signed: None,
            };
            let (tls, socket) = (
                ClientTls::for_clients(files).unwrap().without_http2(),
                Client::socket(address).await,
            );
            let Ok(stream) = tls.connect(&address.to_string(), socket).await else { return false };
            let response = Client(BufStream::new(stream)).ask("GET / HTTP/1.0\r\n\r").await;
            response.is_ok_and(|line| line.starts_with("HTTP/1."))
        };
        let clients = async {
            let responses = (responds(s3).await, responds(client).await);
            stop.send(()).unwrap();
            responses
        };
        let (served, responses) =
            timeout(TIMEOUT, async { tokio::join!(node, clients) }).await.unwrap();
        served.unwrap();
        assert_eq!(responses, (is_waived, false));
    }
}
