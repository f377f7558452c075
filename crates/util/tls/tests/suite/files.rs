//! Invalid files are reported with their reason; changed files are reloaded.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use crate::common::{Place, client, handshake, identity, server};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use synod_testkit::authority::{Authority, Pair, ended, not_yet};
use synod_tls::{
    ClientFiles, FileCheck, FileRole, Problem, SelfSigned, ServerFiles, ServerTls, TlsError, Trust,
};

fn error_of(files: ServerFiles) -> TlsError {
    ServerTls::for_clients(files).expect_err("these files are wrong")
}

fn with(place: &Place, certificate: &Path, key: &Path) -> ServerFiles {
    let pair = Pair { certificate: certificate.to_owned(), key: key.to_owned() };
    ServerFiles { identity: identity(&pair), ..place.server_files() }
}

#[test]
fn each_wrong_file_is_named_with_what_is_wrong() {
    let place = Place::new();
    let at = |name: &str| place.directory.path().join(name);
    let Pair { certificate, key } = place.pair.clone();
    let other = place.authority.issue(place.directory.path(), "other");
    let old = place.authority.issue_for(place.directory.path(), "old", &["a"], ended);
    let early = place.authority.issue_for(place.directory.path(), "early", &["a"], not_yet);
    fs::write(at("empty"), "").unwrap();
    fs::write(at("locked"), "-----BEGIN ENCRYPTED PRIVATE KEY-----\n").unwrap();
    fs::write(at("cut"), "-----BEGIN CERTIFICATE-----\nMIIB\n").unwrap();
    fs::write(at("odd"), "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n").unwrap();
    fs::write(at("large"), vec![b' '; (1 << 20) + 1]).unwrap();
    let cases = [
        (at("none"), key.clone(), FileRole::Certificate, "does not exist"),
        (certificate.clone(), at("none"), FileRole::Key, "does not exist"),
        (key.clone(), key.clone(), FileRole::Certificate, "looks like the key file"),
        (
            certificate.clone(),
            certificate.clone(),
            FileRole::Key,
            "looks like the certificate file",
        ),
        (certificate.clone(), at("empty"), FileRole::Key, "must be PEM"),
        (certificate.clone(), at("locked"), FileRole::Key, "needs a password"),
        (at("cut"), key.clone(), FileRole::Certificate, "not PEM"),
        (at("odd"), key.clone(), FileRole::Certificate, "no X.509"),
        (at("large"), key.clone(), FileRole::Certificate, "too large"),
        (certificate.clone(), other.key, FileRole::Key, "another certificate"),
        (old.certificate, old.key, FileRole::Certificate, "ended on 2002-02-02"),
        (early.certificate, early.key, FileRole::Certificate, "before 2090-01-01"),
    ];
    for (certificate, key, role, text) in cases {
        let error = error_of(with(&place, &certificate, &key));
        let said = error.to_string();
        let file = if role == FileRole::Key { &key } else { &certificate };
        assert!(error.role == role && error.file == *file, "{said}");
        assert!(said.contains(text) && said.contains(file.to_str().unwrap()), "{said}");
    }
    let error = error_of(place.demanding(&at("empty")));
    assert_eq!(error.role, FileRole::Authority, "{error}");
}

/// The certificate that the server shows, as far as a client of `authority` can tell.
async fn believes(tls: &ServerTls, authority: &Authority) -> bool {
    let trust = Trust::Authorities(authority.file.clone());
    let client = client(ClientFiles { trust, identity: None, self_signed: None });
    handshake(tls, &client).await.1.is_ok()
}

#[tokio::test]
async fn a_pair_that_was_replaced_is_used_by_the_next_connection() {
    let place = Place::new();
    let tls = server(place.server_files());
    let newer = Authority::new(place.directory.path(), "newer");
    assert!(matches!(tls.check_files(), FileCheck::Unchanged));
    newer.issue(place.directory.path(), "node");
    assert!(matches!(tls.check_files(), FileCheck::Settling));
    assert!(
        believes(&tls, &place.authority).await,
        "the old ones, until the new ones have settled"
    );
    assert!(matches!(tls.check_files(), FileCheck::Replaced));
    assert!(believes(&tls, &newer).await && !believes(&tls, &place.authority).await);
    assert!(matches!(tls.check_files(), FileCheck::Unchanged));
}

#[tokio::test]
async fn a_broken_new_file_is_said_once_and_the_old_one_stays() {
    let place = Place::new();
    let tls = server(place.server_files());
    let whole = fs::read(&place.pair.certificate).unwrap();
    for broken in [None, Some("not a certificate")] {
        match broken {
            None => fs::remove_file(&place.pair.certificate).unwrap(),
            Some(text) => fs::write(&place.pair.certificate, text).unwrap(),
        }
        assert!(matches!(tls.check_files(), FileCheck::Settling));
        assert!(matches!(tls.check_files(), FileCheck::Broken(_)));
        assert!(matches!(tls.check_files(), FileCheck::Unchanged), "it was said");
        assert!(believes(&tls, &place.authority).await);
    }
    fs::write(&place.pair.certificate, whole).unwrap();
    assert!(matches!(tls.check_files(), FileCheck::Unchanged), "all is as it was");
    // Whoever has forgotten the key replaces it later.
    let newer = place.authority.issue(place.directory.path(), "newer");
    fs::copy(&newer.certificate, &place.pair.certificate).unwrap();
    assert!(matches!(tls.check_files(), FileCheck::Settling));
    let FileCheck::Broken(error) = tls.check_files() else { panic!("the key is another one's") };
    assert!(matches!(error.problem, Problem::KeyMismatch), "{error}");
    assert!(believes(&tls, &place.authority).await);
    fs::copy(&newer.key, &place.pair.key).unwrap();
    assert!(matches!(tls.check_files(), FileCheck::Settling));
    assert!(matches!(tls.check_files(), FileCheck::Replaced));
    assert!(believes(&tls, &place.authority).await);
}

/// A file that is written in pieces is not used before it is whole.
#[test]
fn files_that_still_change_are_left_alone() {
    let place = Place::new();
    let tls = server(place.server_files());
    for turn in 0..5 {
        fs::write(&place.pair.certificate, format!("piece {turn}")).unwrap();
        assert!(matches!(tls.check_files(), FileCheck::Settling));
    }
}

#[tokio::test]
async fn a_certificate_made_here_is_kept_and_made_anew_for_other_hosts() {
    let directory = tempfile::tempdir().unwrap();
    let made = SelfSigned {
        directory: directory.path().join("tls"),
        hosts: vec!["localhost".to_owned(), "127.0.0.1".to_owned()],
    };
    let files = ServerFiles {
        identity: made.identity(),
        self_signed: Some(made.clone()),
        client_authorities: None,
    };
    let tls = server(files.clone());
    let certificate = fs::read(made.identity().certificate).unwrap();
    for file in [made.identity().key, made.identity().certificate] {
        assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
    }
    let trust = Trust::Authorities(made.identity().certificate);
    let client = client(ClientFiles { trust, identity: None, self_signed: None });
    handshake(&tls, &client).await.1.expect("who has a copy of it can check it");
    made.ensure().unwrap();
    assert_eq!(fs::read(made.identity().certificate).unwrap(), certificate, "it was kept");
    let moved = SelfSigned { hosts: vec!["elsewhere.example".to_owned()], ..made.clone() };
    moved.ensure().unwrap();
    assert_ne!(fs::read(made.identity().certificate).unwrap(), certificate);
}

/// The two looks of a renewal, driven by what is on the disk.
#[test]
fn a_certificate_made_here_that_is_lost_is_made_anew_and_used() {
    let directory = tempfile::tempdir().unwrap();
    let made = SelfSigned { directory: directory.path().into(), hosts: vec!["localhost".into()] };
    let files = ServerFiles {
        identity: made.identity(),
        self_signed: Some(made.clone()),
        client_authorities: None,
    };
    let tls = server(files);
    fs::remove_file(made.identity().key).unwrap();
    assert!(matches!(tls.check_files(), FileCheck::Settling));
    assert!(matches!(tls.check_files(), FileCheck::Replaced));
}

#[tokio::test]
async fn files_are_read_however_an_editor_saved_them() {
    let place = Place::new();
    let files = [&place.pair.certificate, &place.pair.key, &place.authority.file];
    let forms = files.map(|file| {
        let text = fs::read_to_string(file).unwrap();
        let indented: String = text.lines().map(|line| format!("    {line} \n")).collect();
        let commented = [b"friendlyName: caf\xe9\n", text.as_bytes()].concat();
        let others = vec![indented.into(), commented, text.trim_end().into()];
        [synod_text::saved_forms(&text), others].concat()
    });
    for form in 0..forms[0].len() {
        files.iter().zip(&forms).for_each(|(file, all)| fs::write(file, &all[form]).unwrap());
        let (server, client) =
            (server(place.demanding(files[2])), client(place.showing(&place.pair)));
        handshake(&server, &client).await.0.unwrap_or_else(|error| panic!("{form}: {error}"));
    }
}

/// As `cat` joins them: without a line end between them, and each with its byte order mark.
#[tokio::test]
async fn a_chain_and_its_key_may_share_a_file() {
    let place = Place::new();
    let directory = place.directory.path();
    let intermediate = place.authority.delegate(directory, "intermediate");
    let pair = intermediate.issue(directory, "leaf");
    let all = directory.join("all.pem");
    let join = |files: [&Path; 3]| {
        let texts =
            files.map(|file| format!("\u{feff}{}", fs::read_to_string(file).unwrap().trim()));
        fs::write(&all, texts.concat()).unwrap();
    };
    join([&pair.key, &pair.certificate, &intermediate.file]);
    let tls = server(with(&place, &all, &all));
    assert!(believes(&tls, &place.authority).await && believes(&tls, &intermediate).await);
    join([&intermediate.file, &pair.certificate, &pair.key]);
    assert!(error_of(with(&place, &all, &all)).to_string().contains("number 2: put it first"));
}

#[test]
fn a_key_is_recognized_by_its_content_whatever_its_label() {
    let place = Place::new();
    let text = fs::read_to_string(&place.pair.key).unwrap();
    fs::write(&place.pair.key, text.replace("PRIVATE KEY", "RSA PRIVATE KEY")).unwrap();
    server(place.server_files());
}
