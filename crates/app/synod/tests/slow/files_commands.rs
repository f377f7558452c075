//! `synod files` on real nodes.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::running::{Running, text};
use crate::common::teams::{Team, assert_ends};
use crate::common::until_some;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::fs;
use std::io::{BufReader, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use synod_api::synod::files::v1::files_client::FilesClient;
use synod_api::synod::files::v1::put_request::{End, Start, Step};
use synod_api::synod::files::v1::{GetRequest, Name, PutRequest};
use synod_testkit::synod_binary;
use tonic::Code;
use tonic::transport::Endpoint;

const MIB: usize = 1 << 20;

/// A cluster with the bucket `box`, and a working directory.
struct Shell {
    cluster: Cluster,
}

impl Shell {
    fn start(names: &[&str]) -> Self {
        let mut cluster = Cluster::plan("raft", names);
        for node in 0..names.len() {
            let reserve = vec!["--files-reserve-bytes=1048576".to_owned()];
            cluster.launch_with(node, &[cluster.arguments(node), reserve].concat());
        }
        cluster.nodes.iter_mut().for_each(|node| drop(node.process().wait_for("ready ")));
        let shell = Self { cluster };
        fs::create_dir_all(shell.path("empty")).unwrap();
        shell.ok("files put -r empty box --create-bucket");
        shell
    }

    fn path(&self, name: &str) -> PathBuf {
        self.cluster.directory.path().join("work").join(name)
    }

    fn write(&self, name: &str, bytes: &[u8]) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), bytes).unwrap();
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(synod_binary());
        command.args(["--endpoints", &self.cluster.endpoints().join(","), "--timeout", "60"]);
        command.args(line.split(' ')).current_dir(self.path(""));
        command
    }

    fn run(&self, line: &str) -> Output {
        self.command(line).output().unwrap()
    }

    /// The output of a command that succeeds, and shows no progress without a terminal.
    #[track_caller]
    fn ok(&self, line: &str) -> Vec<u8> {
        let output = self.run(line);
        assert_ends(&output, 0, "");
        assert!(!line.starts_with("files") || output.stderr.is_empty(), "{output:?}");
        output.stdout
    }

    /// The JSON documents of a command.
    fn json(&self, line: &str) -> Vec<Value> {
        let output = text(&self.run(&format!("-o json {line}")));
        output.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// The last column of a listing.
    fn names(&self, line: &str) -> Vec<String> {
        let listing = String::from_utf8(self.ok(line)).unwrap();
        listing.lines().map(|line| line.rsplit('\t').next().unwrap().to_owned()).collect()
    }

    fn spawn(&self, line: &str) -> Running {
        let mut command = self.command(line);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap());
        Running { child, lines }
    }

    /// Starts an upload from a pipe, and returns once it has a multipart upload.
    fn begin_upload(&self, name: &str, first: &[u8]) -> Running {
        let mut put = self.spawn(&format!("files put - {name} --part-size 5MiB"));
        put.child.stdin.as_mut().unwrap().write_all(first).unwrap();
        until_some("the upload", || self.json(&format!("files uploads {name}")).pop());
        put
    }
}

/// Bytes that differ from place to place.
fn pattern(size: usize) -> Vec<u8> {
    let period: Vec<u8> = (0..65_521_u32).map(|at| (at.wrapping_mul(at) >> 7) as u8).collect();
    period.repeat(size / period.len() + 1)[..size].to_vec()
}

#[test]
fn files_and_directories_are_stored_listed_renamed_and_deleted() {
    let shell = Shell::start(&["n1"]);
    let files =
        [("a", 0), ("d/b", 100), ("d/e/c", 5 * MIB + 1), ("dd", 300_000), ("x\x1b[2J\n", 1)];
    files.iter().for_each(|(name, size)| shell.write(&format!("in/{name}"), &pattern(*size)));
    assert_ends(&shell.run("files put in/a none/"), 5, "--create-bucket");
    assert_ends(&shell.run("files put in box/"), 2, "--recursive");
    assert_ends(&shell.run("files put in/a box/ --content-type ä"), 5, "ASCII");
    let stored = shell.json("files put -r in s3://box/t --part-size 5MiB");
    assert_eq!(stored, [json!({ "objects": 5, "bytes": 5 * MIB + 300_102 })]);

    assert_eq!(shell.names("files ls"), ["box/"]);
    assert_eq!(
        shell.names("files ls box/t/"),
        ["box/t/a", "box/t/d/", "box/t/dd", r"box/t/x\u{1b}[2J\n"]
    );
    assert_eq!(shell.names("files ls -r box/t/d/"), ["box/t/d/b", "box/t/d/e/c"]);
    assert!(shell.json("files ls box/t/d/e/c")[0]["etag"].as_str().unwrap().ends_with("-2"));
    assert_ends(&shell.run("files ls box/z"), 1, "");

    shell.ok("files get -r box/t out");
    for (name, size) in files {
        assert!(fs::read(shell.path(&format!("out/{name}"))).unwrap() == pattern(size), "{name}");
    }
    assert_eq!(shell.ok("-o json files get box/t/d/b -"), pattern(100));
    assert_ends(&shell.run("files get box/none out/dd"), 1, "does not exist");
    assert_eq!(fs::read_dir(shell.path("out")).unwrap().count(), 4, "no temporary file is left");
    assert_eq!(fs::metadata(shell.path("out/dd")).unwrap().len(), 300_000);

    shell.ok("files put in/d/b box/t/../escaped");
    assert_ends(&shell.run("files get -r box/t again"), 4, "skipped box/t/../escaped");
    assert!(!shell.path("escaped").exists() && shell.path("again/d/b").exists());

    assert_ends(&shell.run("files mv -r box/t box/t/inner"), 2, "within");
    shell.ok("files mv box/t/a box/u/");
    assert_ends(&shell.run("files mv -r box/t/d box/u"), 5, "--one-by-one");
    assert_ends(&shell.run("files mv -r box/none box/v"), 1, "does not exist");
    shell.ok("files mv -r box/t/d box/v");
    assert_eq!(shell.names("files ls -r box/v"), ["box/v/b", "box/v/e/c"]);
    shell.ok("files mv -r --one-by-one box/v box/u");
    assert_eq!(shell.names("files ls -r box/u"), ["box/u/a", "box/u/b", "box/u/e/c"]);
    shell.ok("files get box/u/b");
    assert_eq!(fs::read(shell.path("b")).unwrap(), pattern(100));

    shell.ok("files rm box/u/a");
    assert_ends(&shell.run("files rm box/u/a"), 1, "does not exist");
    assert_ends(&shell.run("files rm -r box/t/d"), 1, "no object");
    assert_ends(&shell.run("files rm box"), 2, "--bucket");
    assert_ends(&shell.run("files rm --bucket box"), 5, "has objects");
    assert_eq!(shell.json("files rm -r --bucket box"), [json!({ "objects": 5 })]);
    assert!(shell.names("files ls").is_empty());
}

#[test]
fn a_directory_may_have_more_objects_than_a_page() {
    let shell = Shell::start(&["n1"]);
    (0..1001).for_each(|number| shell.write(&format!("in/{number}"), b""));
    shell.ok("files put -r in box");
    assert_eq!(shell.names("files ls box").len(), 1001);
    assert_eq!(shell.json("files rm -r box"), [json!({ "objects": 1001 })]);
}

#[test]
fn an_interrupted_upload_is_aborted_and_an_abandoned_one_can_be() {
    let (shell, first) = (Shell::start(&["n1"]), pattern(11 * MIB));
    let mut interrupted = shell.begin_upload("box/interrupted", &first);
    interrupted.signal(Signal::INT);
    let _open = interrupted.child.stdin.take();
    assert_eq!(interrupted.code(), Some(4));
    let mut killed = shell.begin_upload("box/killed", &first);
    killed.signal(Signal::KILL);
    assert_eq!(killed.code(), None);
    assert!(shell.names("files uploads --older-than 1h --abort").is_empty());
    assert_eq!(shell.names("files uploads"), ["box/killed"]);
    assert_eq!(shell.names("files uploads --older-than 0s --abort"), ["box/killed"]);
    assert!(shell.names("files uploads").is_empty() && shell.names("files ls box").is_empty());
}

#[test]
fn transfers_continue_through_another_member() {
    let (mut shell, bytes) = (Shell::start(&["n1", "n2", "n3"]), pattern(20 * MIB));
    let mut put = shell.begin_upload("box/large", &bytes[..6 * MIB]);
    shell.cluster.nodes[0].kill();
    put.child.stdin.take().unwrap().write_all(&bytes[6 * MIB..]).unwrap();
    assert_eq!(put.code(), Some(0));
    assert_ends(&shell.run("files status"), 1, "no response from n1");
    assert_ends(&shell.run("files check"), 1, "no response from n1");
    assert_ends(&shell.run("files lost"), 1, "may be incomplete: no response from n1");

    let reserve = vec!["--files-reserve-bytes=1048576".to_owned()];
    shell.cluster.launch_with(0, &[shell.cluster.arguments(0), reserve].concat());
    until_some("all copies", || shell.run("files check").status.success().then_some(()));

    // The first endpoint serves both, and has sent only what fits into the buffers.
    shell.write("small", &bytes[..100]);
    shell.write("large", &bytes);
    shell.ok("files put large box/replaced");
    let mut gets = ["large", "replaced"].map(|key| shell.spawn(&format!("files get box/{key} -")));
    gets.iter_mut().for_each(|get| get.lines.read_exact(&mut [0]).unwrap());
    shell.ok("files put small box/replaced");
    shell.cluster.nodes[0].kill();
    let [(rest, code), (of_replaced, code_of_replaced)] = gets.map(|mut get| {
        let mut rest = Vec::new();
        get.lines.read_to_end(&mut rest).unwrap();
        (rest, get.code())
    });
    assert!(code == Some(0) && rest == bytes[1..], "{code:?}");
    assert!(code_of_replaced == Some(5) && bytes[1..].starts_with(&of_replaced));
}

#[test]
fn a_check_finds_an_object_without_an_intact_copy() {
    let (shell, bytes) = (Shell::start(&["n1"]), pattern(60_000));
    shell.write("a", &bytes);
    shell.ok("files put a box");
    assert_ends(&shell.run("files check --verify"), 0, "clean");
    let status = shell.json("files status").remove(0);
    assert_eq!((&status["objects"], &status["members"][0]["chunks"]), (&json!(1), &json!(1)));
    assert!(shell.cluster.metrics(0).contains("\nsynod_files_chunks 1\n"));
    assert!(shell.names("files lost").is_empty());
    shell.ok("backup create backups");
    let restored = shell.run("backup restore backups --files --only box");
    assert_ends(&restored, 0, "restored objects: 0, bytes: 0, skipped objects: 1");

    for entry in walkdir::WalkDir::new(shell.cluster.nodes[0].data.join("chunks")) {
        let Ok(file) = fs::File::options().read(true).write(true).open(entry.unwrap().path())
        else {
            continue;
        };
        let mut head = Vec::new();
        (&file).take(MIB as u64).read_to_end(&mut head).unwrap();
        if let Some(at) = head.windows(64).position(|window| window == &bytes[1000..1064]) {
            file.write_all_at(&[!bytes[1000]], at as u64).unwrap();
        }
    }
    assert_ends(&shell.run("files check --verify"), 1, "lost: box/a");
    assert_ends(&shell.run("files status"), 1, "synod files lost");
    assert_ends(&shell.run("files lost"), 1, "box/a");
    assert_ends(&shell.run("status"), 0, "found chunks without an intact copy");
    assert_ends(&shell.run("files get box/a b"), 5, "intact copy");
    assert!(!shell.path("b").exists());
    assert!(shell.cluster.metrics(0).contains("\nsynod_files_lost_chunks 1\n"));
}

#[test]
fn users_have_only_their_rights_and_teams_have_no_files() {
    let shell = Shell::start(&["n1"]);
    shell.write("a", &pattern(3 * MIB));
    shell.write("password", b"secret");
    shell.ok("files put a box/other/");
    let team = Team::create(&shell.cluster, "team", &[]);
    assert_ends(&team.at(&shell.cluster, 0, &["files", "ls"]), 5, "a client port of the cluster");
    for line in [
        "user add root --new-password-file password",
        "user grant-role root root",
        "user add ann --new-password-file password",
        "role add own",
        "role grant-permission own readwrite --files box/ann/",
        "user grant-role ann own",
        "auth enable",
    ] {
        shell.ok(line);
    }
    assert_ends(&shell.run("files ls"), 5, "--user");
    let as_ann = |line: &str| shell.run(&format!("--user ann:secret files {line}"));
    for line in ["put a box/ann/ --create-bucket", "get box/ann/a b", "ls box/ann/", "rm box/ann/a"]
    {
        assert_ends(&as_ann(line), 0, "");
    }
    for line in ["ls -r box/ann", "uploads box/ann"] {
        assert_ends(&as_ann(line), 5, "A right to box/ann/ does not cover box/ann,");
    }
    let others =
        ["put a box/", "get box/other/a", "ls box", "rm box/other/a", "mv box/other/a box/ann/"];
    for line in
        others.into_iter().chain(["rm --bucket box", "uploads box", "status", "check", "lost"])
    {
        assert_ends(&as_ann(line), 5, "permission denied");
    }
}

#[tokio::test]
async fn a_put_without_its_checksum_has_no_effect() {
    let shell = Shell::start(&["n1"]);
    let endpoint = format!("http://{}", shell.cluster.nodes[0].client);
    let mut client =
        FilesClient::new(Endpoint::from_shared(endpoint).unwrap().connect().await.unwrap());
    let name = Some(Name { bucket: "box".into(), key: "a".into() });
    let start = Step::Start(Start { name: name.clone(), size: 9, ..Start::default() });
    let data = Step::Data("123456789".into());
    let end = |crc64| Step::End(End { crc64 });
    let requests = |steps: Vec<Step>| {
        tokio_stream::iter(steps.into_iter().map(|step| PutRequest { step: Some(step) }))
    };
    for steps in [
        vec![start.clone(), data.clone()],
        vec![start.clone(), data.clone(), end(1)],
        vec![start.clone(), end(0)],
        vec![data.clone()],
    ] {
        assert_eq!(client.put(requests(steps)).await.unwrap_err().code(), Code::InvalidArgument);
    }
    let get = GetRequest { name, ..GetRequest::default() };
    assert_eq!(client.get(get).await.unwrap_err().code(), Code::NotFound);
    client.put(requests(vec![start, data, end(0xae8b_1486_0a79_9888)])).await.unwrap();
    assert_eq!(shell.ok("files get box/a -"), b"123456789");
}
