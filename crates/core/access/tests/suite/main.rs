//! What an [`synod_access::Access`] decides, on one real node.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

mod files;

use synod_access::{Backend, Failure, Refused};
use synod_auth::{Caller, Change, Denied, HashCost, Password};
use synod_test_node::TestNode;

/// Programs get their users before authentication is enabled, and must work on afterwards.
#[tokio::test]
async fn a_connection_that_has_logged_in_early_stays_its_user() {
    let backend = TestNode::start();
    let password = Password::hash("secret", HashCost { bcrypt: 4 }, [[1; 16], [2; 16]]).unwrap();
    for change in [Change::Found { password }, Change::Disable] {
        backend.change_accounts(change, Caller::Node).await.unwrap();
    }
    let access_control = backend.access_control();
    let log_in = |name, password| access_control.log_in_as(TestNode::CONTEXT, name, password, None);
    let not_enabled = Failure::Refused(Refused::Denied(Denied::NotEnabled));
    assert_eq!(log_in("root", "wrong").await.unwrap_err(), not_enabled);
    assert_eq!(log_in("nobody", "secret").await.unwrap_err(), not_enabled);
    assert_eq!(access_control.log_in("root", "secret", None).await, Err(not_enabled));
    let early = log_in("root", "secret").await.unwrap();
    backend.change_accounts(Change::Enable, Caller::Node).await.unwrap();
    assert_eq!(early.require_root().await, Ok(()));
}
