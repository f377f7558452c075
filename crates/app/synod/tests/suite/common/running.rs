//! Commands that run for a while, on one real node.

use super::cluster::Cluster;
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStdout, Command, Output, Stdio};
use synod_testkit::synod_binary;

/// One node, and commands that talk to it.
pub struct TestNode {
    pub cluster: Cluster,
}

impl TestNode {
    /// Starts the node.
    pub fn start() -> Self {
        let mut cluster = Cluster::plan("raft", &["n1"]);
        cluster.start_all();
        Self { cluster }
    }

    /// A command that is not started yet.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(synod_binary());
        command.args(["--endpoints", &self.cluster.endpoints()[0], "--timeout", "60"]);
        command.args(arguments);
        command
    }

    /// Runs a command to its end.
    pub fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().unwrap()
    }

    /// Starts a command.
    pub fn start_command(&self, arguments: &[&str]) -> Running {
        let mut command = self.command(arguments);
        command.env("SYNOD", synod_binary()).env("SYNOD_ENDPOINTS", &self.cluster.endpoints()[0]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap());
        Running { child, lines }
    }
}

/// A command that runs; killed with this value.
pub struct Running {
    pub child: Child,
    pub lines: BufReader<ChildStdout>,
}

impl Running {
    /// The next line of its output; empty at its end.
    pub fn line(&mut self) -> String {
        let mut line = String::new();
        self.lines.read_line(&mut line).unwrap();
        line.trim_end().to_owned()
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) {
        send(i32::try_from(self.child.id()).unwrap(), signal);
    }

    /// Waits for its end, and returns its exit code.
    pub fn code(&mut self) -> Option<i32> {
        self.child.wait().unwrap().code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It has ended already, unless the test failed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Sends a signal to a process.
pub fn send(process: i32, signal: Signal) {
    kill_process(Pid::from_raw(process).unwrap(), signal).unwrap();
}

/// What a command has printed.
pub fn text(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap().trim_end().to_owned()
}
