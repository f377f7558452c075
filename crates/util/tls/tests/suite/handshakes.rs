//! Which handshakes succeed, and what each side reports when one fails.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use crate::common::{
    Both, Place, TIMEOUT, accept_from, client, handshake, handshake_as, server, shown,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use synod_testkit::authority::{Authority, ended};
use synod_tls::{ClientFiles, HandshakeError, Stream, Trust};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// More than the buffers of both sockets hold.
const MUCH_BYTES: usize = 8 << 20;

fn pattern() -> Vec<u8> {
    (0..MUCH_BYTES).map(|at| (at % 251) as u8).collect()
}

fn streams(both: Both) -> (Stream, Stream) {
    (both.0.unwrap(), both.1.unwrap())
}

/// What the side that refuses says.
fn refused(result: Result<Stream, HandshakeError>) -> String {
    match result.expect_err("it should not get through") {
        HandshakeError::Refused(why) => why,
        other => panic!("not refused by this side: {other}"),
    }
}

/// What the other side of a refusal hears, in the handshake or with the first read.
async fn heard(result: Result<Stream, HandshakeError>) -> String {
    match result {
        Err(HandshakeError::RefusedBy(why)) => why,
        Err(other) => panic!("it was not told: {other}"),
        Ok(mut stream) => {
            let mut byte = [0];
            stream.read_exact(&mut byte).await.unwrap_err().to_string()
        }
    }
}

#[tokio::test]
async fn what_one_end_writes_the_other_one_reads() {
    let place = Place::new();
    let both = handshake(&server(place.server_files()), &client(place.client_files())).await;
    let (mut accepted, dialled) = streams(both);
    assert!(accepted.is_encrypted() && dialled.is_encrypted());
    let (mut read, mut write) = dialled.into_split();
    let echo = async {
        let (mut read, mut write) = tokio::io::split(&mut accepted);
        tokio::io::copy(&mut read, &mut write).await.unwrap();
        write.shutdown().await.unwrap();
    };
    let writing = async {
        write.write_all(&pattern()).await.unwrap();
        write.shutdown().await.unwrap();
    };
    let mut answer = Vec::new();
    let all = async { tokio::join!(echo, writing, read.read_to_end(&mut answer)) };
    tokio::time::timeout(TIMEOUT, all).await.unwrap().2.unwrap();
    assert!(answer == pattern(), "it came back as it went");
    assert!(Stream::reunite(read, write).is_encrypted());
}

#[tokio::test]
async fn who_shows_a_certificate_of_the_authority_gets_through() {
    let place = Place::new();
    let server = server(place.demanding(&place.authority.file));
    let (mut accepted, mut dialled) =
        streams(handshake(&server, &client(place.showing(&place.pair))).await);
    accepted.write_all(b"x").await.unwrap();
    accepted.flush().await.unwrap();
    assert_eq!(dialled.read_u8().await.unwrap(), b'x');
}

#[tokio::test]
async fn who_shows_no_certificate_is_refused_and_told() {
    let place = Place::new();
    let server = server(place.demanding(&place.authority.file));
    let (accepted, dialled) = handshake(&server, &client(place.client_files())).await;
    assert!(refused(accepted).contains("shows no certificate"));
    let told = heard(dialled).await;
    assert!(told.contains("demands a certificate"), "{told}");
}

#[tokio::test]
async fn who_shows_another_authoritys_certificate_is_refused_and_told() {
    let place = Place::new();
    let other = Authority::new(place.directory.path(), "other");
    let pair = other.issue(place.directory.path(), "stranger");
    let server = server(place.demanding(&place.authority.file));
    let (accepted, dialled) = handshake(&server, &client(place.showing(&pair))).await;
    assert!(refused(accepted).contains("none of the authorities"));
    let told = heard(dialled).await;
    assert!(told.contains("does not trust the authority"), "{told}");
}

#[tokio::test]
async fn a_server_of_another_authority_is_refused_and_told() {
    let place = Place::new();
    let other = Authority::new(place.directory.path(), "other");
    let files = ClientFiles { trust: Trust::Authorities(other.file), ..place.client_files() };
    let (accepted, dialled) = handshake(&server(place.server_files()), &client(files)).await;
    assert!(refused(dialled).contains("none of the authorities"));
    assert!(heard(accepted).await.contains("does not trust the authority"));
}

#[tokio::test]
async fn a_certificate_for_another_host_is_refused_by_name() {
    let place = Place::new();
    let (server, client) = (server(place.server_files()), client(place.client_files()));
    for host in ["127.0.0.1", "[::1]"] {
        handshake_as(&server, &client, host).await.1.unwrap();
    }
    let why = refused(handshake_as(&server, &client, "elsewhere.example").await.1);
    assert!(why.contains("not for elsewhere.example, but for localhost, 127.0.0.1, ::1;"), "{why}");
}

/// A certificate that ended is not even loaded here, so somebody else shows it.
#[tokio::test]
async fn a_certificate_that_ended_is_refused_by_the_other_side() {
    let place = Place::new();
    let old = place.authority.issue_for(place.directory.path(), "old", &["localhost"], ended);
    let server = server(place.demanding(&place.authority.file));
    let certificate = CertificateDer::from_pem_file(&old.certificate).unwrap();
    let why = refused(accept_from(&place, &server, shown(certificate, &old.key)).await);
    assert!(why.contains("has ended"), "{why}");
}

#[tokio::test]
async fn who_asks_for_no_proof_gets_through_to_anybody() {
    let place = Place::new();
    let files = ClientFiles { trust: Trust::AnyCertificate, ..place.client_files() };
    let (_, dialled) =
        handshake_as(&server(place.server_files()), &client(files), "elsewhere.example").await;
    assert!(dialled.unwrap().is_encrypted());
}

#[tokio::test]
async fn plain_text_is_told_from_tls_and_not_taken() {
    let place = Place::new();
    let server = server(place.server_files());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut dialled = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    dialled.write_all(b"GET / HTTP/1.1\r\n").await.unwrap();
    let (socket, _) = listener.accept().await.unwrap();
    let Err(HandshakeError::NotTls(Some(mut socket))) = server.accept(socket).await else {
        panic!("this is not TLS");
    };
    let mut first = [0; 3];
    socket.read_exact(&mut first).await.unwrap();
    assert_eq!(&first, b"GET", "nothing was taken");
}

#[tokio::test]
async fn a_server_that_answers_in_plain_text_is_named_so() {
    let place = Place::new();
    let client = client(place.client_files());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let answering = async {
        let (mut socket, _) = listener.accept().await.unwrap();
        socket.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
        socket
    };
    let dialling = async {
        let socket = TcpStream::connect(address).await.unwrap();
        client.connect("localhost:1", socket).await
    };
    let (_socket, dialled) = tokio::join!(answering, dialling);
    assert!(matches!(dialled, Err(HandshakeError::NotTls(_))), "{dialled:?}");
}
