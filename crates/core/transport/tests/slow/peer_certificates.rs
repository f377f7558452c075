//! Which certificates of the trusted authority let their owner act as a node.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use super::common::{Seen, Started, TIMEOUT, at, framed, next, start, start_with, talk};
use std::io::ErrorKind;
use synod_consensus::StoreId;
use synod_testkit::authority::{Authority, Pair, for_clients, for_servers};
use synod_tls::{AllowedNames, Identity, PeerFiles};
use synod_transport::{FrameKind, Hello, PeerTls, RefusalCode, Service};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// One authority for nodes and clients.
struct Site {
    directory: TempDir,
    authority: Authority,
}

impl Site {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::new(directory.path(), "ca");
        Self { directory, authority }
    }

    fn client_certificate(&self, name: &str, hosts: &[&str]) -> Pair {
        self.authority.issue_for(self.directory.path(), name, hosts, for_clients)
    }

    /// Starts a node on loopback that dials with `dialling`.
    async fn start(
        &self,
        (name, store): (&str, u64),
        dialling: Pair,
        allowed: Option<AllowedNames>,
    ) -> Started {
        let identity = |pair: Pair| Identity { certificate: pair.certificate, key: pair.key };
        let hosts = ["127.0.0.1", "localhost"];
        let files = PeerFiles::Signed {
            identity: identity(self.authority.issue_for(
                self.directory.path(),
                "server",
                &hosts,
                for_servers,
            )),
            dialling: Some(identity(dialling)),
            authorities: self.authority.file.clone(),
            allowed,
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        start_with(listener, name, store, Some(PeerTls::load(files).unwrap()))
    }

    /// Starts `a`, whose certificate for dialling has these names, and `b`, which knows nothing of `a`.
    async fn pair(
        &self,
        name: &str,
        hosts: &[&str],
        allowed: Option<AllowedNames>,
    ) -> (Started, Started) {
        let a = self.start(("a", 1), self.client_certificate(name, hosts), None).await;
        (a, self.start(("b", 2), self.client_certificate("b", &["127.0.0.1"]), allowed).await)
    }
}

fn change_hello(node: &Started, change: impl FnOnce(&mut Hello)) {
    change(&mut node.node.0.hello.lock());
}

/// Whether `b` admits `a`, which dials it. If not, `a` gets the reason, and `b`'s node no event.
async fn is_admitted(a: &mut Started, b: &Started) -> bool {
    a.transport.set_peers(&[at("b", b.address)]);
    let transport = a.transport.clone();
    let connected = async {
        while !transport.is_connected(StoreId(2)) {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        () = connected => true,
        seen = next(a) => {
            assert_eq!(seen, Seen::RefusedBy("b".to_owned(), RefusalCode::Encryption));
            assert!(!b.node.0.known.lock().contains_key("a"));
            false
        }
    }
}

#[tokio::test]
async fn a_certificate_must_name_the_host_of_the_peer_url() {
    let site = Site::new();
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    for (hosts, admitted) in
        [(&["127.0.0.1"][..], true), (&["billing.example"], false), (&[], false)]
    {
        for is_known in [false, true] {
            let (mut a, b) = site.pair("a", hosts, None).await;
            if is_known {
                b.transport.set_peers(&[at("a", silent.local_addr().unwrap())]);
            }
            assert_eq!(is_admitted(&mut a, &b).await, admitted, "{hosts:?} {is_known}");
        }
    }
}

/// The certificate does not have the address that the connection comes from, as behind NAT.
#[tokio::test]
async fn a_node_that_has_moved_is_admitted_at_its_new_url() {
    let (mut a, b) = Site::new().pair("a", &["localhost"], None).await;
    let old = TcpListener::bind("127.0.0.1:0").await.unwrap();
    b.transport.set_peers(&[at("a", old.local_addr().unwrap())]);
    change_hello(&a, |hello| {
        hello.peer_urls = vec![format!("https://localhost:{}", a.address.port())]
    });
    assert!(is_admitted(&mut a, &b).await);
}

#[tokio::test]
async fn announcing_the_host_of_ones_own_certificate_is_not_enough() {
    let site = Site::new();
    let other = site.start(("c", 3), site.client_certificate("c", &["127.0.0.1"]), None).await;
    // It has no certificate of the authority for a server.
    let stranger = start("a", 1).await;
    for port in [other.address.port(), stranger.address.port()] {
        let (mut a, b) = site.pair("billing", &["localhost"], None).await;
        change_hello(&a, |hello| hello.peer_urls = vec![format!("https://localhost:{port}")]);
        assert!(!is_admitted(&mut a, &b).await);
    }
}

#[tokio::test]
async fn allowed_names_replace_the_host() {
    let site = Site::new();
    let names = AllowedNames::CommonNames(vec!["other".into(), "node".into()]);
    let hosts = AllowedNames::Hosts(vec!["a.nodes.example".into()]);
    for (allowed, name, certified, admitted) in [
        (&names, "node", &[][..], true),
        (&names, "billing", &["127.0.0.1", "node"], false),
        (&hosts, "a", &["*.nodes.example"], true),
        (&hosts, "a.nodes.example", &["127.0.0.1"], false),
    ] {
        let (mut a, b) = site.pair(name, certified, Some(allowed.clone())).await;
        assert_eq!(is_admitted(&mut a, &b).await, admitted, "{name}");
    }
}

#[tokio::test]
async fn a_node_that_wants_to_join_gets_only_that_service_which_learns_its_hosts() {
    let site = Site::new();
    let (mut nameless, b) = site.pair("billing", &[], None).await;
    change_hello(&nameless, |hello| hello.joining = true);
    assert!(!is_admitted(&mut nameless, &b).await);

    let (mut a, b) = site.pair("a", &["*.nodes.example"], None).await;
    change_hello(&a, |hello| hello.joining = true);
    let (sender, mut streams) = mpsc::unbounded_channel();
    let offered = [Service::JOIN, Service::GROUP].map(|service| (service, sender.clone()));
    b.node.0.services.lock().extend(offered);
    assert!(is_admitted(&mut a, &b).await);
    let refused = a.transport.open_stream(StoreId(2), Service::GROUP).await.unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::Unsupported);
    let _open = a.transport.open_stream(StoreId(2), Service::JOIN).await.unwrap();
    let (_, stream) = timeout(TIMEOUT, streams.recv()).await.unwrap().unwrap();
    assert!(stream.is_certified_for("https://a.nodes.example:2380"));
    assert!(!stream.is_certified_for("https://127.0.0.1:2380"));
}

/// Its store id is not checked, so it could be that of a member.
#[tokio::test]
async fn a_node_that_wants_to_join_cannot_send_messages() {
    let (a, mut b) = (start("a", 1).await, start("b", 2).await);
    let hello = Hello { joining: true, ..a.node.0.hello.lock().clone() };
    let frames = [framed(FrameKind::Hello, &hello.encode()), framed(FrameKind::Group, b"vote")];
    talk(b.address, &frames.concat()).await;
    assert!(b.seen.try_recv().is_err());
}
