//! Access keys and rights to files in backups.

use super::{REFUSED, ROOT, add_ann, as_root, exit_code, start_with_root};
use crate::common::cluster::{Cluster, PROTOCOLS};
use crate::common::command::{json, restore, synod};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;

fn printed(cluster: &Cluster, user: &str, arguments: &[&str]) -> Value {
    json(&synod(&cluster.endpoints(), &[&["--user", user], arguments].concat()))
}

#[test]
fn a_restore_keeps_rights_to_files_and_with_the_master_secret_access_keys() {
    let mut cluster = Cluster::plan(PROTOCOLS[0], &["n1"]);
    start_with_root(&mut cluster);
    add_ann(&cluster);
    as_root(&cluster, &["role", "grant-permission", "reader", "read", "--files", "photos/ann/"]);
    assert_eq!(exit_code(&cluster, "ann:secret", &["user", "key", "create", "ann"]), REFUSED);
    let key = printed(&cluster, ROOT, &["user", "key", "create", "ann"]);
    let keys = |cluster: &Cluster| printed(cluster, "ann:secret", &["user", "key", "list", "ann"]);
    let rights = |cluster: &Cluster| printed(cluster, "ann:secret", &["role", "get", "reader"]);
    assert_eq!(keys(&cluster)[0]["access_key_id"], key["access_key_id"]);
    assert_eq!(rights(&cluster)[1]["bucket"], "photos");
    let path = |name| cluster.directory.path().join(name).to_str().unwrap().to_owned();
    let (backups, secret) = (path("backups"), path("secret"));
    as_root(&cluster, &["backup", "create", &backups]);
    as_root(&cluster, &["user", "key", "export-secret", &secret]);
    assert_eq!(fs::metadata(&secret).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(exit_code(&cluster, ROOT, &["user", "key", "export-secret", &secret]), 2);

    let (wrong, unused) = (path("wrong"), path("unused"));
    let offline =
        ["backup", "restore", &backups, "--data-dir", &unused, "--key-secret-file", &wrong];
    for (content, code) in [("0".repeat(64), REFUSED), ("no digits".to_owned(), 2)] {
        fs::write(&wrong, &content).unwrap();
        let refused = synod(&[], &offline);
        assert_eq!(refused.status.code(), Some(code));
        assert!(!String::from_utf8_lossy(&refused.stderr).contains(&content));
    }
    let warned = synod(&[], &offline[..5]).stderr;
    assert!(String::from_utf8_lossy(&warned).contains("lacks the access keys"));

    let mut without = Cluster::plan(PROTOCOLS[0], &["n1"]);
    restore(&without, &backups, &[]);
    without.start_all();
    assert_eq!((keys(&without), rights(&without)), (json!([]), rights(&cluster)));

    let mut with = Cluster::plan(PROTOCOLS[1], &["n1"]);
    restore(&with, &backups, &["--key-secret-file", &secret]);
    with.start_all();
    assert_eq!(keys(&with), keys(&cluster));
    as_root(&with, &["user", "key", "export-secret", &path("again")]);
    assert_eq!(fs::read(path("again")).unwrap(), fs::read(&secret).unwrap());
}
