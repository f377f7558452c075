//! What `synod spark` gives to Spark. A script stands in for spark-submit; `tests/spark/` runs the real one.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use crate::common::cluster::Cluster;
use crate::common::command::{json, synod};
use crate::common::running::{Running, text};
use crate::common::until_some;
use rustix::process::Signal;
use std::fs::{self, Permissions};
use std::io::BufReader;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use synod_testkit::address;
use synod_testkit::synod_binary;

/// Saves its arguments, its token and its properties file with the mode, and runs `THEN`.
const SPARK_SUBMIT: &str = r#"#!/bin/sh
cd "$SPARK_HOME"
echo "$@" > arguments
echo "$HADOOP_TOKEN" > token
while [ $# -gt 0 ]; do
    [ "$1" = --properties-file ] && file=$2
    shift
done
cp -p "$file" properties
eval "$THEN"
"#;

/// A cluster, and a directory that is Spark's and Java's home.
struct Setup {
    cluster: Cluster,
    webhdfs: Vec<SocketAddr>,
}

impl Setup {
    /// The first `with_webhdfs` nodes get the port.
    fn start(names: &[&str], with_webhdfs: usize) -> Self {
        let mut cluster = Cluster::plan("raft", names);
        let webhdfs: Vec<_> = (0..with_webhdfs).map(|_| address::free()).collect();
        for number in 0..names.len() {
            let flag = webhdfs.get(number).map(|it| format!("--listen-webhdfs-urls=http://{it}"));
            cluster
                .launch_with(number, &[cluster.arguments(number), Vec::from_iter(flag)].concat());
        }
        cluster.nodes.iter_mut().for_each(|node| drop(node.process().wait_for("ready ")));
        let setup = Self { cluster, webhdfs };
        ["bin", "conf", "tmp"].iter().for_each(|name| fs::create_dir(setup.path(name)).unwrap());
        fs::write(setup.path("bin/java"), "").unwrap();
        // No child of another test may hold the script open for writing when it runs.
        address::starting(|| fs::write(setup.path("bin/spark-submit"), SPARK_SUBMIT)).unwrap();
        fs::set_permissions(setup.path("bin/spark-submit"), Permissions::from_mode(0o755)).unwrap();
        setup
    }

    fn path(&self, name: &str) -> PathBuf {
        self.cluster.directory.path().join(name)
    }

    fn saved(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap().trim_end().to_owned()
    }

    /// A command whose only endpoint is the first node.
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(synod_binary());
        command.args(["--endpoints", &self.cluster.endpoints()[0], "--timeout", "60"]);
        command.args(line.split(' ')).env_clear().env("PATH", "/usr/bin:/bin");
        command.env("SPARK_HOME", self.path("")).env("JAVA_HOME", self.path(""));
        command.env("TMPDIR", self.path("tmp"));
        command
    }

    fn wait_for_cleanup(&self) {
        let is_empty = || fs::read_dir(self.path("tmp")).unwrap().next().is_none();
        until_some("for the removal of the job's files", || is_empty().then_some(()));
    }
}

fn exits_with(code: i32, command: &mut Command) -> Output {
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{}", String::from_utf8_lossy(&output.stderr));
    output
}

fn is_refused(command: &mut Command, words: &[&str]) {
    let said = String::from_utf8(exits_with(2, command).stderr).unwrap();
    assert!(words.iter().all(|word| said.contains(word)), "{said}");
}

#[test]
fn spark_gets_the_members_that_respond_and_the_users_arguments_and_settings() {
    let mut setup = Setup::start(&["n1", "n2", "n3"], 3);
    until_some("for the settings of all members", || {
        let printed = json(&exits_with(0, &mut setup.command("spark settings -o json")));
        (printed["spark.hadoop.dfs.ha.namenodes.synod"] == "m1,m2,m3").then_some(())
    });
    setup.cluster.nodes[1].kill();
    fs::write(setup.path("conf/spark-defaults.conf"), "spark.hadoop.fs.defaultFS=file:///")
        .unwrap();
    let mut submit = setup.command("spark submit --hex --name x job.py --user u -o -- --help");
    assert_eq!(text(&exits_with(7, submit.env("THEN", "echo result; exit 7"))), "result");

    let arguments = setup.saved("arguments");
    assert!(arguments.starts_with("--name x --properties-file /"), "{arguments}");
    assert!(arguments.ends_with(" job.py --user u -o -- --help"), "{arguments}");
    let properties = setup.saved("properties");
    let values = |name| -> Vec<_> {
        properties.lines().filter_map(|it| Some(it.split_once(name)?.1)).collect()
    };
    let addresses = [format!("1 {}", setup.webhdfs[0]), format!("2 {}", setup.webhdfs[2])];
    assert_eq!(values("http-address.synod.m"), addresses);
    assert_eq!(values("fs.defaultFS"), ["=file:///"]);
    assert_eq!(values("spark.master "), ["local[*,4]"]);
    setup.wait_for_cleanup();
}

#[test]
fn signals_reach_spark_and_no_end_leaves_its_settings_behind() {
    let setup = Setup::start(&["n1"], 1);
    for (signal, code) in [(Signal::TERM, Some(9)), (Signal::KILL, None)] {
        let mut submit = setup.command("spark submit job.py");
        submit.env("THEN", "trap 'exit 9' TERM; echo started; while :; do sleep 0.1; done");
        let mut child = submit.stdout(Stdio::piped()).spawn().unwrap();
        let mut spark = Running { lines: BufReader::new(child.stdout.take().unwrap()), child };
        assert_eq!(spark.line(), "started");
        spark.signal(signal);
        assert_eq!(spark.code(), code);
        setup.wait_for_cleanup();
    }
}

#[test]
fn what_is_missing_is_named_with_what_provides_it() {
    let setup = Setup::start(&["n1"], 0);
    let submit = || setup.command("spark submit job.py");
    is_refused(&mut submit(), &["--listen-webhdfs-urls"]);
    is_refused(submit().env("SPARK_HOME", "/absent"), &["/absent/bin/spark-submit"]);
    let empty = setup.path("tmp");
    is_refused(
        submit().env_remove("SPARK_HOME").env("PATH", &empty),
        &["python3", "pip install pyspark"],
    );
    is_refused(submit().env("JAVA_HOME", "/absent"), &["/absent/bin/java"]);
    is_refused(submit().env_remove("JAVA_HOME").env("PATH", &empty), &["JAVA_HOME", "PATH"]);
    is_refused(&mut setup.command("spark submit --properties-file /absent job.py"), &["/absent"]);
    is_refused(&mut setup.command("spark settings --hdfs-host hdfs://a:1"), &["only the host"]);
}

#[test]
fn a_job_gets_the_access_key_of_its_user_and_no_command_line_shows_it() {
    let setup = Setup::start(&["n1"], 1);
    let endpoints = setup.cluster.endpoints();
    for user in ["root", "ann"] {
        fs::write(setup.path("password"), "secret").unwrap();
        let mut add = setup.command(&format!("user add {user} --new-password-file"));
        exits_with(0, add.arg(setup.path("password")));
    }
    let [of_root, of_ann] = ["root", "ann"].map(|user| {
        let key = json(&synod(&endpoints, &["user", "key", "create", user]));
        ["access_key_id", "secret_access_key"].map(|field| {
            (format!("AWS_{}", field.to_uppercase()), key[field].as_str().unwrap().to_owned())
        })
    });
    exits_with(0, &mut setup.command("user grant-role root root"));
    exits_with(0, &mut setup.command("auth enable"));

    let submit = |line: &str| setup.command(&format!("spark submit --user ann:secret {line}"));
    is_refused(&mut submit("job.py"), &["synod user key create ann"]);
    is_refused(submit("job.py").envs(of_root), &["not one of user `ann`"]);
    let mut of_aws = submit("job.py");
    is_refused(of_aws.envs(of_ann.clone()).env("AWS_ACCESS_KEY_ID", "AKIA"), &["Synod's keys"]);
    is_refused(
        submit("--deploy-mode cluster a.jar").envs(of_ann.clone()),
        &["--deploy-mode client"],
    );

    exits_with(0, submit("job.py").envs(of_ann.clone()));
    let printed = exits_with(0, setup.command("user key token webhdfs://synod").envs(of_ann));
    let token = setup.saved("token");
    assert_eq!(text(&printed), format!("export HADOOP_TOKEN={token}"));
    assert!(setup.saved("properties").contains(&format!("spark.executorEnv.HADOOP_TOKEN {token}")));
    assert_eq!(setup.path("properties").metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert!(!setup.saved("arguments").contains(&token));
}
