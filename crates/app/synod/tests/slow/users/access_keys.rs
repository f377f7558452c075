//! Access keys and rights to files in backups.

use super::{REFUSED, ROOT, add_ann, as_root, exit_code, start_with_root};
use crate::common::cluster::{Cluster, PROTOCOLS};
use crate::common::command::{json, restore, synod};
use crate::common::teams::assert_ends;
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

#[test]
fn only_an_encrypted_backup_has_the_access_keys_and_both_kinds_say_so() {
    let mut cluster = Cluster::plan(PROTOCOLS[0], &["n1"]);
    start_with_root(&mut cluster);
    printed(&cluster, ROOT, &["user", "key", "create", "root"]);
    let keys = |cluster: &Cluster| printed(cluster, ROOT, &["user", "key", "list", "root"]);
    let path = |name| cluster.directory.path().join(name).to_str().unwrap().to_owned();
    let (backups, key, other, unused) =
        (path("backups"), path("key"), path("other"), path("unused"));
    fs::write(&key, "ab".repeat(32)).unwrap();
    fs::write(&other, "cd".repeat(32)).unwrap();
    let run = |words: &[&str]| {
        synod(&cluster.endpoints(), &[&["--user", ROOT, "backup"], words].concat())
    };
    for words in [["create", &backups], ["verify", &backups]] {
        assert_ends(&run(&words), 0, "leaves out the cluster's secrets: those of access keys");
    }
    assert_ends(
        &run(&["create", &backups, "--recovery-key-file", &key]),
        0,
        "needs the recovery key",
    );
    assert_ends(&run(&["verify", &backups]), 0, "needs the recovery key");
    assert_ends(
        &run(&["verify", &backups, "--recovery-key-file", &other]),
        1,
        "this key has the id",
    );
    assert_eq!(
        json(&run(&["remove", &backups, "--keep", "1"]))["removed"].as_array().unwrap().len(),
        1
    );
    assert_ends(
        &run(&["restore", &backups, "--data-dir", &unused]),
        REFUSED,
        "--recovery-key-file",
    );

    let mut new = Cluster::plan(PROTOCOLS[0], &["n1"]);
    restore(&new, &backups, &["--recovery-key-file", &key]);
    new.start_all();
    assert_eq!(keys(&new), keys(&cluster));
    // The restored cluster has the key, and uses it by default, also while it is stopped.
    let id = &json(&run(&["list", &backups]))[0]["recovery_key_id"];
    let again = ["backup", "create", &backups, "--no-encryption"];
    assert!(id.is_string() && printed(&new, ROOT, &again[..3])["recovery_key_id"] == *id);
    assert!(printed(&new, ROOT, &again)["recovery_key_id"].is_null());
    new.nodes[0].kill();
    let stopped = run(&["create", &backups, "--data-dir", new.nodes[0].data.to_str().unwrap()]);
    assert_eq!(json(&stopped)["recovery_key_id"], *id);
    let mut third = Cluster::plan(PROTOCOLS[0], &["n1"]);
    restore(&third, &backups, &["--recovery-key-file", &key]);
    third.start_all();
    assert_eq!(keys(&third), keys(&cluster));
}
