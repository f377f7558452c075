//! Certificates that etcd accepts and the rules of the web do not: they are accepted, and checked as
//! strictly as others.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use crate::common::{
    Place, accept_from, accept_in, client, handshake, handshake_as, identity, server, shown,
};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use rcgen::{
    CertificateParams, CustomExtension, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa,
    NameConstraints, SigningKey,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::version::{TLS12, TLS13};
use std::fs;
use std::path::Path;
use synod_testkit::authority::{
    Authority, Pair, ended, for_clients, for_servers, marked_as_authority, not_yet,
};
use synod_tls::{ClientFiles, ServerFiles, ServerTls, Trust};
use x509_parser::asn1_rs::{Any, BitString, Class, FromDer, Sequence, ToDer};

type Change = fn(&mut CertificateParams);

fn issue(
    place: &Place,
    authority: &Authority,
    change: impl FnOnce(&mut CertificateParams),
) -> Pair {
    authority.issue_for(place.directory.path(), "unusual", &["localhost"], |params| {
        marked_as_authority(params);
        change(params);
    })
}

fn der(pair: &Pair) -> CertificateDer<'static> {
    CertificateDer::from_pem_file(&pair.certificate).unwrap()
}

/// Both sides show `pair` and trust `trusted`.
fn both_sides(pair: &Pair, trusted: &Path) -> (ServerTls, synod_tls::ClientTls) {
    let (identity, trusted) = (identity(pair), trusted.to_owned());
    let trust = Trust::Authorities(trusted.clone());
    let dialling =
        client(ClientFiles { trust, identity: Some(identity.clone()), self_signed: None });
    (
        server(ServerFiles { identity, self_signed: None, client_authorities: Some(trusted) }),
        dialling,
    )
}

/// Why a server that trusts `trusted` refuses the client that shows `pair`.
async fn refusal(place: &Place, trusted: &Path, pair: &Pair) -> String {
    let server = server(place.demanding(trusted));
    accept_from(place, &server, shown(der(pair), &pair.key)).await.unwrap_err().to_string()
}

#[tokio::test]
async fn a_certificate_is_accepted_if_it_or_its_issuer_is_trusted() {
    let place = Place::new();
    let for_any_use: Change = |params| {
        params.is_ca = IsCa::NoCa;
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::Any];
    };
    for change in [|_| {}, for_any_use, |params| params.is_ca = IsCa::NoCa] as [Change; 3] {
        let pair = issue(&place, &place.authority, change);
        for trusted in [&pair.certificate, &place.authority.file] {
            let (server, client) = both_sides(&pair, trusted);
            let (accepted, dialled) = handshake(&server, &client).await;
            assert_eq!(accepted.unwrap().certified_name().as_deref(), Some("unusual"));
            dialled.unwrap();
            let elsewhere = handshake_as(&server, &client, "elsewhere.example").await.1;
            assert!(elsewhere.unwrap_err().to_string().contains("not for elsewhere.example"));
        }
    }
}

#[tokio::test]
async fn dates_uses_and_critical_extensions_are_still_checked() {
    let place = Place::new();
    let unknown: Change = |params| {
        let mut extension = CustomExtension::from_oid_content(&[1, 2, 3], vec![5, 0]);
        extension.set_criticality(true);
        params.custom_extensions.push(extension);
    };
    let cases: [(Change, &str); 4] = [
        (ended, "has ended"),
        (not_yet, "not valid yet"),
        (for_servers, "extendedKeyUsage"),
        (unknown, "CriticalExtension"),
    ];
    for (change, text) in cases {
        let pair = issue(&place, &place.authority, change);
        for trusted in [&pair.certificate, &place.authority.file] {
            let why = refusal(&place, trusted, &pair).await;
            assert!(why.contains(text), "{why}");
        }
    }
    let (server, client) =
        both_sides(&issue(&place, &place.authority, for_clients), &place.authority.file);
    assert!(
        handshake(&server, &client).await.1.unwrap_err().to_string().contains("extendedKeyUsage")
    );
}

#[tokio::test]
async fn only_a_trusted_authority_without_constraints_can_issue_it() {
    let place = Place::new();
    let other = tempfile::tempdir().unwrap();
    let namesake = Authority::new(other.path(), "ca");
    let no_authority =
        Authority::new_with(other.path(), "leaf", |params| params.is_ca = IsCa::NoCa);
    let constrained = Authority::new_with(other.path(), "constrained", |params| {
        let permitted_subtrees = vec![GeneralSubtree::DnsName("example.org".into())];
        params.name_constraints =
            Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    });
    for (issuer, trusted) in [
        (&namesake, &place.authority),
        (&no_authority, &no_authority),
        (&constrained, &constrained),
    ] {
        let why = refusal(&place, &trusted.file, &issue(&place, issuer, |_| {})).await;
        assert!(why.contains("none of the authorities"), "{why}");
    }
}

/// Removes the version and the extensions from a certificate, and lets `authority` sign the rest.
fn version_1(pair: &Pair, authority: &Authority) -> CertificateDer<'static> {
    let sequence = |content: Vec<u8>| Sequence::new(content.into()).to_der_vec().unwrap();
    let original = der(pair);
    let (_, parts) = Vec::<Any<'_>>::from_der(&original).unwrap();
    let signed = parts[0].to_der_vec().unwrap();
    let (_, fields) = Vec::<Any<'_>>::from_der(&signed).unwrap();
    let kept = fields.iter().filter(|field| field.class() == Class::Universal);
    let signed = sequence(kept.flat_map(|field| field.to_der_vec().unwrap()).collect());
    let signature = authority.key().sign(&signed).unwrap();
    let signature = BitString::new(0, &signature).to_der_vec().unwrap();
    sequence([signed, parts[1].to_der_vec().unwrap(), signature].concat()).into()
}

#[tokio::test]
async fn a_client_of_version_1_needs_the_authority_and_its_own_key() {
    let place = Place::new();
    let server = server(place.demanding(&place.authority.file));
    let stranger = Authority::new(place.directory.path(), "stranger");
    let other_key = stranger.issue(place.directory.path(), "other").key;
    for version in [&TLS12, &TLS13] {
        let accept = |signer, key| {
            accept_in(version, &place, &server, shown(version_1(&place.pair, signer), key))
        };
        let accepted = accept(&place.authority, &place.pair.key).await.unwrap();
        assert_eq!(accepted.certified_name().as_deref(), Some("node"));
        assert!(accept(&stranger, &place.pair.key).await.is_err());
        assert!(accept(&place.authority, &other_key).await.is_err());
    }
}

#[test]
fn a_file_of_version_1_serves_a_client_but_no_server() {
    let place = Place::new();
    let body = BASE64_STANDARD.encode(version_1(&place.pair, &place.authority));
    let pem = format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n");
    fs::write(&place.pair.certificate, pem).unwrap();
    client(place.showing(&place.pair));
    let error = ServerTls::for_clients(place.server_files()).unwrap_err().to_string();
    assert!(error.contains("X.509 version 1, which has no extensions: create it again"), "{error}");
}
