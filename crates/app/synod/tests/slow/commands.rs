//! Runs every command against the etcd API on loopback, from its arguments to its exit code.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use clap::{Parser, Subcommand};
use serde_json::{Value, json};
use std::io::Write;
use std::time::Duration;
use synod_access::{Failure, HandOverRefusal, MemberRefusal, Refused, Unknown};
use synod_api::mvccpb::KeyValue;
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::output::{Format, Report};
use synod_cli::problem::Problem;
use synod_client_commands::member::hand_over_progress;
use synod_data_commands::LocalDirectories;
use synod_etcd_file::{Accounts, Lease, Moment, SnapshotWriter};
use synod_server::client_port::serve;
use synod_server::services::{SERVICES, declarations};
use synod_service::Limits;
use synod_test_node::TestNode;
use tempfile::NamedTempFile;
use tokio::net::TcpListener;

#[derive(Parser)]
struct CommandLine {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    Client(synod_client_commands::Command),
    #[command(flatten)]
    Data(synod_data_commands::Command),
}

/// A server of the etcd API on loopback, and its address.
struct Shell {
    backend: TestNode,
    endpoint: String,
}

impl Shell {
    async fn start() -> Self {
        Self::serve(TestNode::start()).await
    }

    async fn serve(backend: TestNode) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = listener.local_addr().unwrap().to_string();
        let serving = serve(listener, backend.handle(), Limits::default(), std::future::pending());
        tokio::spawn(serving);
        Self { backend, endpoint }
    }

    async fn run(&self, arguments: &[&str]) -> Result<Report, Problem> {
        run_at(&self.endpoint, arguments).await
    }

    /// Returns the output in the format `plain`, and the exit code.
    async fn plain(&self, arguments: &[&str]) -> (String, u8) {
        outcome(self.run(arguments).await)
    }

    async fn json(&self, arguments: &[&str]) -> Value {
        serde_json::from_slice(&self.run(arguments).await.unwrap().render(Format::Json)).unwrap()
    }
}

async fn run_at(endpoints: &str, arguments: &[&str]) -> Result<Report, Problem> {
    let line = [&["synod", "--endpoints", endpoints], arguments].concat();
    let line = CommandLine::try_parse_from(line).unwrap();
    match line.command {
        Command::Client(command) => command.run(&line.global, &LocalDirectories).await,
        Command::Data(command) => command.run(&line.global, &declarations(SERVICES)).await,
    }
}

fn outcome(result: Result<Report, Problem>) -> (String, u8) {
    match result {
        Ok(report) => {
            let text = String::from_utf8(report.render(Format::Plain)).unwrap();
            (text, report.exit_code.unwrap_or(u8::from(report.negative)))
        }
        Err(problem) => (problem.to_string(), problem.exit_code()),
    }
}

fn said(text: &str, code: u8) -> (String, u8) {
    (text.to_owned(), code)
}

#[tokio::test]
async fn keys_are_put_got_and_deleted() {
    let shell = Shell::start().await;
    assert_eq!(shell.plain(&["put", "a", "1"]).await, said("", 0));
    assert_eq!(shell.plain(&["put", "a/b", "2"]).await, said("", 0));
    assert_eq!(shell.plain(&["get", "a"]).await, said("1\n", 0));
    assert_eq!(shell.plain(&["get", "--prefix", "a"]).await, said("a\t1\na/b\t2\n", 0));
    assert_eq!(shell.plain(&["get", "a", "a0", "--keys-only"]).await, said("a\na/b\n", 0));
    assert_eq!(shell.plain(&["get", "--all", "--count"]).await, said("2\n", 0));
    assert_eq!(shell.plain(&["get", "missing"]).await, said("", 1));
    assert_eq!(shell.plain(&["get", "a", "--revision", "1"]).await, said("", 1));
    assert_eq!(shell.plain(&["get", "a", "--revision", "99"]).await.1, 5);
    assert_eq!(shell.plain(&["--hex", "put", "ff00", "fe"]).await, said("", 0));
    let json = shell.json(&["--hex", "get", "ff00"]).await;
    assert_eq!(
        (&json["keys"][0]["key_hex"], &json["keys"][0]["value_hex"]),
        (&"ff00".into(), &"fe".into())
    );
    assert_eq!(shell.plain(&["del", "--prefix", "a"]).await, said("2\n", 0));
    assert_eq!(shell.plain(&["del", "--prefix", "a"]).await, said("0\n", 1));
}

#[tokio::test]
async fn an_order_and_a_limit_are_obeyed() {
    let shell = Shell::start().await;
    for (key, value) in [("a", "3"), ("b", "1"), ("c", "2")] {
        shell.run(&["put", key, value]).await.unwrap();
    }
    let sorted = shell.plain(&["get", "--all", "--sort", "value", "--limit", "2"]).await;
    assert_eq!(sorted, said("b\t1\nc\t2\n", 0));
    let reversed = shell.plain(&["get", "--all", "--descending", "--keys-only"]).await;
    assert_eq!(reversed, said("c\nb\na\n", 0));
}

#[tokio::test]
async fn a_transaction_takes_one_branch_and_says_which() {
    let shell = Shell::start().await;
    let lock = ["txn", "--if", "version(lock) = 0", "--then", "put lock me", "--else", "get lock"];
    assert_eq!(shell.plain(&lock).await, said("", 0));
    assert_eq!(shell.plain(&lock).await, said("lock\tme\n", 1));
    let json = shell.json(&lock).await;
    assert_eq!(json["succeeded"], false);
    assert_eq!(json["answers"][0]["get"]["keys"][0]["value"], "me");
    assert_eq!(shell.plain(&["txn", "--if", "lock = 0"]).await.1, 2);
}

#[tokio::test]
async fn a_lease_is_granted_renewed_and_ended() {
    let shell = Shell::start().await;
    assert_eq!(shell.plain(&["lease", "grant", "60", "--id", "4d"]).await, said("4d\n", 0));
    assert_eq!(shell.plain(&["lease", "grant", "60", "--id", "4d"]).await.1, 5);
    assert_eq!(shell.plain(&["put", "a", "1", "--lease", "4d"]).await, said("", 0));
    assert_eq!(shell.plain(&["lease", "keep-alive", "4d", "--once"]).await, said("60\n", 0));
    let json = shell.json(&["lease", "ttl", "4d", "--keys"]).await;
    assert_eq!((&json["granted_seconds"], &json["keys"][0]), (&60.into(), &"a".into()));
    assert_eq!(shell.plain(&["lease", "list"]).await, said("4d\n", 0));
    assert_eq!(shell.plain(&["lease", "revoke", "4d"]).await, said("", 0));
    assert_eq!(shell.plain(&["get", "a"]).await, said("", 1));
    assert_eq!(shell.plain(&["lease", "ttl", "4d"]).await, said("", 1));
    assert_eq!(shell.plain(&["lease", "keep-alive", "4d"]).await, said("0\n", 1));
}

#[tokio::test]
async fn a_watch_ends_after_the_events_that_were_asked_for() {
    let shell = Shell::start().await;
    shell.run(&["put", "a", "1"]).await.unwrap();
    shell.run(&["del", "a"]).await.unwrap();
    assert_eq!(shell.plain(&["watch", "a", "--from", "1", "--events", "2"]).await, said("", 0));
    assert_eq!(shell.plain(&["watch", "b", "a", "--events", "1"]).await.1, 5);
}

#[tokio::test]
async fn a_cluster_whose_members_are_ready_is_upgraded() {
    let shell = Shell::serve(TestNode::start_at_version(5)).await;
    let id = shell.backend.store().0;
    assert_eq!(shell.json(&["cluster", "status"]).await["can_be_upgraded"], true);
    let status = ["cluster", "status"];
    assert_eq!(shell.plain(&status).await, said(&format!("{id:x}\tn1\t5\t6\tready\n"), 0));
    assert_eq!(shell.plain(&["cluster", "upgrade"]).await, said("6\n", 0));
    assert_eq!(shell.plain(&["cluster", "upgrade"]).await, said("6\n", 0));
    assert_eq!(shell.plain(&status).await, said(&format!("{id:x}\tn1\t6\t6\tdone\n"), 0));
}

/// Writes a snapshot of 250 keys, one of them large, and three more that are attached to a lease.
fn etcd_snapshot(leases: &[Lease]) -> NamedTempFile {
    let mut writer = SnapshotWriter::new(&std::env::temp_dir()).unwrap();
    for number in 0..253 {
        let value_bytes = if number == 0 { 1 << 20 } else { number };
        let kv = KeyValue {
            key: format!("key/{number:03}").into(),
            value: vec![b'v'; value_bytes].into(),
            create_revision: 1000,
            mod_revision: 2000 - number as i64,
            version: 7,
            lease: if number < 250 { 0 } else { 0x4d },
        };
        writer.add_key(&kv).unwrap();
    }
    leases.iter().for_each(|lease| writer.add_lease(lease).unwrap());
    let moment = Moment { revision: 2000, applied_index: 9, term: 1 };
    let mut file = NamedTempFile::new().unwrap();
    for blob in writer.finish(moment, &Accounts::default(), &|| true).unwrap() {
        file.write_all(&blob.unwrap().bytes).unwrap();
    }
    file
}

const LEASE: Lease = Lease { id: 0x4d, ttl_seconds: 600, remaining_seconds: 0 };

#[tokio::test]
async fn an_etcd_is_imported_into_an_empty_cluster() {
    let shell = Shell::start().await;
    let file = etcd_snapshot(&[LEASE]);
    let import = ["import", "etcd", file.path().to_str().unwrap()];
    assert_eq!(shell.plain(&import).await, said("253\t1\n", 0));
    assert_eq!(shell.plain(&["get", "--all", "--count"]).await, said("253\n", 0));
    assert_eq!(shell.plain(&["get", "key/003"]).await, said("vvv\n", 0));
    assert_eq!(shell.plain(&["get", "key/000"]).await.0.len(), (1 << 20) + 1);
    let lease = shell.json(&["lease", "ttl", "4d", "--keys"]).await;
    assert_eq!(lease["granted_seconds"], 600);
    assert_eq!(lease["keys"], json!(["key/250", "key/251", "key/252"]));

    shell.run(&["put", "key/003", "new"]).await.unwrap();
    shell.run(&["put", "other", "stays"]).await.unwrap();
    let (text, code) = shell.plain(&import).await;
    assert!(text.contains("keys: 254, leases: 1") && code == 5, "{text}");
    let overwrite = [&import[..], &["--overwrite"]].concat();
    assert_eq!(shell.plain(&overwrite).await, said("253\t0\n", 0));
    assert_eq!(shell.plain(&["get", "key/003"]).await, said("vvv\n", 0));
    assert_eq!(shell.plain(&["get", "other"]).await, said("stays\n", 0));
}

#[tokio::test]
async fn a_running_member_is_imported_by_its_url() {
    let (old, new) = (Shell::start().await, Shell::start().await);
    for number in ["1", "2", "3"] {
        old.run(&["put", &format!("key/{number}"), number]).await.unwrap();
    }
    old.run(&["del", "key/2"]).await.unwrap();
    let url = format!("http://{}", old.endpoint);
    assert_eq!(new.plain(&["import", "etcd", &url]).await, said("2\t0\n", 0));
    assert_eq!(new.plain(&["get", "--all"]).await, said("key/1\t1\nkey/3\t3\n", 0));
}

#[tokio::test]
async fn an_import_that_ends_early_tells_what_was_written() {
    let shell = Shell::start().await;
    let without_lease = etcd_snapshot(&[]);
    let import = ["import", "etcd", without_lease.path().to_str().unwrap()];
    let (text, code) = shell.plain(&import).await;
    assert!(text.contains("250 of 253 keys") && text.contains("--overwrite"), "{text}");
    assert!(text.contains("lease not found") && code == 4, "{text}");

    let (text, code) = shell.plain(&["import", "etcd", "/dev/null"]).await;
    assert!(text.starts_with("/dev/null: this is not a snapshot") && code == 2, "{text}");
    let (text, code) = shell.plain(&["import", "etcd", "/dev"]).await;
    assert!(text.contains("/dev/member/snap/db does not exist") && code == 2, "{text}");
}

#[tokio::test]
async fn status_and_members_are_shown() {
    let shell = Shell::start().await;
    let id = format!("{:x}", shell.backend.store().0);
    let (status, code) = shell.plain(&["status"]).await;
    assert!(status.starts_with(&format!("{}\tok\t{id}\t3.7.", shell.endpoint)) && code == 0);
    assert!(shell.plain(&["member", "list"]).await.0.starts_with(&format!("{id}\tn1\tvoter\t")));
    assert_eq!(shell.json(&["status"]).await[0]["consensus"], "raft");
    let leads = said(&format!("{id}\tn1\n"), 0);
    assert_eq!(shell.plain(&["member", "lead", "n1"]).await, leads);
    assert_eq!(shell.plain(&["member", "lead", &id]).await, leads);
    assert_eq!(shell.plain(&["member", "lead", "nobody"]).await.1, 5);
    shell.backend.fail_with(Some(Failure::Refused(Refused::NoLeader)));
    let (status, code) = shell.plain(&["status"]).await;
    assert!(status.contains("etcdserver: no leader") && code == 3);
}

#[tokio::test]
async fn exit_codes_tell_refused_unavailable_and_unknown_apart() {
    let shell = Shell::start().await;
    let cases = [
        (Failure::Refused(Refused::NoLeader), 3, 3),
        (Failure::Refused(Refused::DiskFull), 5, 5),
        (Failure::Unknown(Unknown::Timeout), 4, 3),
        (Failure::Fatal("the disk is gone".into()), 4, 3),
    ];
    for (failure, write, read) in cases {
        shell.backend.fail_with(Some(failure.clone()));
        assert_eq!(shell.plain(&["put", "a", "1"]).await.1, write, "{failure:?}");
        assert_eq!(shell.plain(&["get", "a"]).await.1, read, "{failure:?}");
    }
}

#[tokio::test]
async fn a_write_goes_on_only_from_a_member_that_was_never_reached() {
    let (first, second) = (Shell::start().await, Shell::start().await);
    let nobody = "127.0.0.1:1";
    let elsewhere = format!("{nobody},{}", second.endpoint);
    assert_eq!(outcome(run_at(&elsewhere, &["put", "a", "1"]).await), said("", 0));
    assert_eq!(outcome(run_at(nobody, &["put", "a", "1"]).await).1, 3);
    let both = format!("{},{}", first.endpoint, second.endpoint);
    first.backend.fail_with(Some(Failure::Unknown(Unknown::LeaderLost)));
    assert_eq!(outcome(run_at(&both, &["put", "b", "1"]).await).1, 4);
    assert_eq!(second.plain(&["get", "b"]).await, said("", 1), "the write was not sent again");
    assert_eq!(outcome(run_at(&both, &["get", "a"]).await), said("1\n", 0), "the read was");
}

#[tokio::test]
async fn a_member_that_never_answers_leaves_a_write_unknown() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    // It takes the connection and says nothing: the write may be on its way to a log.
    let silent = tokio::spawn(async move { listener.accept().await.unwrap() });
    let result = run_at(&endpoint, &["--timeout", "0.2", "put", "a", "1"]).await;
    let connected = silent.await.unwrap();
    assert_eq!(outcome(result).1, 4);
    drop(connected);
}

#[tokio::test]
async fn wrong_arguments_are_found_before_anything_is_connected() {
    let parse = |line: &[&str]| CommandLine::try_parse_from([&["synod"], line].concat()).is_ok();
    assert!(!parse(&["get"]));
    assert!(!parse(&["get", "a", "--prefix", "--all"]));
    assert!(!parse(&["--timeout", "0", "get", "a"]));
    assert!(!parse(&["lease", "revoke", "xyz"]));
    assert!(parse(&["-o", "json", "get", "--all"]));
    let global = |endpoints: &str| {
        CommandLine::try_parse_from(["synod", "--endpoints", endpoints, "status"]).unwrap().global
    };
    assert!(Cluster::new(&global("https://a:1")).is_ok());
    assert!(Cluster::new(&global("http://a:1,b:2")).is_ok());
    assert_eq!(global("a:1").timeout, Duration::from_secs(5));
}

#[tokio::test]
async fn rights_to_topics_and_consumer_groups_are_granted_shown_and_revoked() {
    let shell = Shell::start().await;
    let role = async |line: &str| shell.plain(&line.split(' ').collect::<Vec<_>>()).await;
    for line in [
        "role add r",
        "role grant-permission r manage --topic a*",
        "role grant-permission r readwrite --consumer-group a*",
    ] {
        assert_eq!(role(line).await, said("", 0), "{line}");
    }
    let group = "readwrite\ta*\t(consumer group)\n";
    assert_eq!(role("role get r").await, said(&format!("manage\ta*\t(topic)\n{group}"), 0));
    let expected = json!({ "allowed": "manage", "topic": "a*" });
    assert_eq!(shell.json(&["role", "get", "r"]).await[0], expected);
    assert_eq!(role("role revoke-permission r --topic a").await.1, 5);
    assert_eq!(role("role revoke-permission r --topic a*").await, said("", 0));
    assert_eq!(role("role get r").await, said(group, 0));
    for wrong in ["manage key", "manage --consumer-group g"] {
        let (text, _) = role(&format!("role grant-permission r {wrong}")).await;
        assert!(text.contains("a right to topics, tables and files only"), "{text}");
    }
}

#[tokio::test]
async fn rights_to_files_stand_beside_those_to_keys() {
    let shell = Shell::start().await;
    let role = async |line: &str| shell.plain(&line.split(' ').collect::<Vec<_>>()).await;
    for line in [
        "role add r",
        "role grant-permission r read --files *",
        "role grant-permission r write --files photos/a/b",
        "role grant-permission r readwrite --files s3://photos/a/b",
        "role grant-permission r write photos",
    ] {
        assert_eq!(role(line).await, said("", 0), "{line}");
    }
    let files = "read\t*\t(files)\nreadwrite\tphotos/a/b\t(files)\n";
    assert_eq!(role("role get r").await, said(&format!("write\tphotos\t\n{files}"), 0));
    let expected = json!({ "allowed": "readwrite", "bucket": "photos", "prefix": "a/b" });
    assert_eq!(shell.json(&["role", "get", "r"]).await[2], expected);
    assert_eq!(role("role revoke-permission r photos").await, said("", 0));
    assert_eq!(role("role revoke-permission r --files photos").await.1, 5);
    assert_eq!(role("role get r").await, said(files, 0));
    assert_eq!(role("role revoke-permission r --files photos/a/b").await, said("", 0));
    assert_eq!(role("role get r").await, said("read\t*\t(files)\n", 0));
    let (text, code) = role("role grant-permission r read --files photos*").await;
    assert!(code == 5 && text.contains("ASCII letters"), "{text}");
    for wrong in [&[][..], &["key", "--files", "abc"], &["--all", "--files", "abc"]] {
        let line = [&["synod", "role", "revoke-permission", "r"], wrong].concat();
        assert!(CommandLine::try_parse_from(line).is_err(), "{wrong:?}");
    }
}

#[tokio::test]
async fn access_keys_are_created_listed_and_deleted() {
    use synod_access::Backend;
    let shell = Shell::start().await;
    assert_eq!(shell.plain(&["user", "key", "create", "ann"]).await.1, 5);
    for user in ["ann", "bob"] {
        shell.run(&["user", "add", user, "--no-password"]).await.unwrap();
    }
    let (printed, _) = shell.plain(&["user", "key", "create", "ann"]).await;
    shell.run(&["user", "key", "create", "bob"]).await.unwrap();
    let listed = shell.json(&["user", "key", "list", "ann"]).await;
    let id = listed[0]["access_key_id"].as_str().unwrap();
    let secret = shell.backend.accounts().read().secret_of(id).unwrap();
    let secret = secret.reveal();
    assert_eq!(
        printed,
        format!("export AWS_ACCESS_KEY_ID={id}\nexport AWS_SECRET_ACCESS_KEY={secret}\n")
    );
    assert_eq!((id.len(), secret.len(), listed.as_array().unwrap().len()), (20, 40, 1));
    let (all, _) = shell.plain(&["user", "key", "list"]).await;
    assert!(all.lines().count() == 2 && !all.contains(secret), "{all}");

    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("secret");
    let (text, code) = shell.plain(&["user", "key", "export-secret", file.to_str().unwrap()]).await;
    assert!(code == 5 && text.contains("synod auth enable") && !file.exists(), "{text}");

    assert_eq!(shell.plain(&["user", "key", "delete", secret]).await.1, 2);
    assert_eq!(shell.plain(&["user", "key", "delete", id]).await, said("", 0));
    assert_eq!(shell.plain(&["user", "key", "delete", id]).await.1, 5);
    shell.run(&["user", "delete", "bob"]).await.unwrap();
    assert_eq!(shell.plain(&["user", "key", "list"]).await, said("", 0));
    assert_eq!(shell.plain(&["user", "key", "list", "bob"]).await.1, 5);
}

fn refusal(reason: MemberRefusal) -> Problem {
    let status = synod_service::errors::failure(Failure::Refused(Refused::Members(reason)));
    Problem::refused_with(status.message())
}

#[test]
fn a_removal_is_repeated_only_while_a_hand_over_goes_on() {
    let lacking = refusal(MemberRefusal::HandOver(HandOverRefusal::Unconfirmed(7)));
    assert!(hand_over_progress(&lacking).unwrap().ends_with("lack 7 of its chunks"));
    let comparing = refusal(MemberRefusal::HandOver(HandOverRefusal::Comparing));
    assert!(hand_over_progress(&comparing).is_some());
    let interrupted = MemberRefusal::HandOver(HandOverRefusal::Interrupted);
    for reason in [interrupted, MemberRefusal::QuorumAtRisk] {
        assert_eq!(hand_over_progress(&refusal(reason)), None);
    }
}
