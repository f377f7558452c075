//! Programs that have a user keep running while logins begin and end.

use super::{ROOT_PASSWORD, as_root, password_file};
use crate::common::cluster::{Cluster, PROTOCOLS};
use crate::common::{TIMEOUT, within_timeout};
use synod_client::{Client, Options};

/// etcd's clients are known to lose their watches in both cases.
#[tokio::test(flavor = "multi_thread")]
async fn streams_log_in_when_authentication_is_enabled_and_when_their_token_has_ended() {
    let mut cluster = Cluster::plan(PROTOCOLS[0], &["n1"]);
    cluster.start_all();
    let file = password_file(&cluster, ROOT_PASSWORD);
    as_root(&cluster, &["user", "add", "root", "--new-password-file", &file]);
    as_root(&cluster, &["user", "grant-role", "root", "root"]);
    let options = Options { timeout: TIMEOUT, ..Options::default() };
    let client = || {
        Client::connect(cluster.endpoints(), options.clone())
            .unwrap()
            .with_user("root", ROOT_PASSWORD)
    };
    let (mut watcher, listening) = (client().watch("key").await.unwrap(), client());
    for change in
        [&["auth", "enable"][..], &["user", "passwd", "root", "--new-password-file", &file]]
    {
        as_root(&cluster, change);
        as_root(&cluster, &["put", "key", "value"]);
        let changes = within_timeout("for an event", watcher.next()).await.unwrap();
        assert_eq!(changes.events.len(), 1);
        listening.listen("topic").await.unwrap();
    }
}
