//! What an [`synod_access::Access`] decides while its node lags behind.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

mod files;

use bytes::Bytes;
use std::sync::Arc;
use synod_access::{AccessControl, Backend, Credentials, Failure, MemoryBackend, Refused};
use synod_auth::{Caller, Change, Denied, Grant, HashCost, Password, Permission, Resource};
use synod_mvcc::{Command, LeaseId, Put};

const LEASE: LeaseId = LeaseId(7);

/// A user who may write the keys that begin with the name.
async fn add_user(backend: &MemoryBackend, name: &str) {
    let role = name.to_owned();
    let resource =
        Resource::Keys { key: Bytes::copy_from_slice(name.as_bytes()), range_end: Bytes::new() };
    for change in [
        Change::AddRole { name: role.clone() },
        Change::GrantRight {
            role: role.clone(),
            grant: Grant { resource, permission: Permission::Write },
        },
        Change::AddUser { name: name.to_owned(), password: None },
        Change::GrantRole { user: name.to_owned(), role },
    ] {
        backend.change_accounts(change, Caller::Node).await.unwrap();
    }
}

/// Otherwise the lease would take the other's key with it.
#[tokio::test]
async fn a_key_joins_no_lease_that_has_keys_of_others() {
    let backend = MemoryBackend::start();
    let password = Password::hash("secret", HashCost { bcrypt: 4 }, [[1; 16], [2; 16]]).unwrap();
    backend.change_accounts(Change::Found { password }, Caller::Node).await.unwrap();
    add_user(&backend, "ann").await;
    add_user(&backend, "bob").await;
    let access_control = AccessControl::from(backend.clone());
    let propose = async |name: &str, command: Command| {
        let credentials = Credentials { certificate: Some(&Arc::from(name)), token: None };
        access_control.admit(MemoryBackend::CONTEXT, credentials).propose(&command).await
    };
    let attach = |name: &str| {
        let key = Bytes::copy_from_slice(name.as_bytes());
        Command::Put(Put { key, lease: LEASE, ..Put::default() })
    };
    let grant = Command::LeaseGrant { lease: LEASE, ttl_seconds: 60, linger_seconds: 0 };
    propose("ann", grant).await.unwrap().result.unwrap();

    backend.lag();
    backend.propose(&MemoryBackend::CONTEXT, &attach("ann")).await.unwrap().result.unwrap();
    let refused = propose("bob", attach("bob")).await.unwrap_err();
    assert_eq!(refused, Failure::Refused(Refused::Denied(Denied::NotPermitted)));
}

/// Programs get their users before authentication is enabled, and must work on afterwards.
#[tokio::test]
async fn a_connection_that_has_logged_in_early_stays_its_user() {
    let backend = MemoryBackend::start();
    let password = Password::hash("secret", HashCost { bcrypt: 4 }, [[1; 16], [2; 16]]).unwrap();
    for change in [Change::Found { password }, Change::Disable] {
        backend.change_accounts(change, Caller::Node).await.unwrap();
    }
    let access_control = AccessControl::from(backend.clone());
    let log_in =
        |name, password| access_control.log_in_as(MemoryBackend::CONTEXT, name, password, None);
    let not_enabled = Failure::Refused(Refused::Denied(Denied::NotEnabled));
    assert_eq!(log_in("root", "wrong").await.unwrap_err(), not_enabled);
    assert_eq!(log_in("nobody", "secret").await.unwrap_err(), not_enabled);
    assert_eq!(access_control.log_in("root", "secret", None).await, Err(not_enabled));
    let early = log_in("root", "secret").await.unwrap();
    backend.change_accounts(Change::Enable, Caller::Node).await.unwrap();
    assert_eq!(early.require_root().await, Ok(()));
}
