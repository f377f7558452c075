//! `synod service`.

mod signals;

use crate::lease::leased_keys;
use crate::lock::seconds_or_zero;
use crate::lock_session::{Group, Watchdog, code_of, report_unstarted};
use clap::{Args, Subcommand};
use rustix::process::Signal;
use serde_json::json;
use signals::{Request, ServerSignals};
use std::ffi::OsString;
use std::io::Write;
use std::time::Duration;
use synod_cli::connection::{Cluster, connect};
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::{Global, text};
use synod_client::{Client, Error, Get, Instance, Registration, SessionOptions};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

const REGISTER_HELP: &str = "\
Runs COMMAND, and registers HOST:PORT once it accepts connections there. `synod proxy` and gRPC
clients with etcd's resolver find it by the name of the service. On SIGTERM or SIGINT, the command
first deregisters the server, so that it gets no new requests. It passes the signal on after --drain
seconds, in which the server can finish its requests. A second such signal is passed on at once.

SIGHUP, SIGQUIT, SIGUSR1 and SIGUSR2 go to COMMAND at once, and it stays registered for as long as
it runs. Without a terminal, so do SIGWINCH, SIGTTIN and SIGTTOU.

If this process is killed, the cluster removes the server after --ttl seconds. If the cluster is
unreachable for that long, COMMAND keeps running, and is registered again as soon as possible.

Examples:
  synod service register web 10.0.0.5:80 -- ./server --port 80
  synod service register web 10.0.0.5:80        for a server that runs already; until Ctrl-C

The exit code is that of COMMAND.";

/// How often to look whether the server accepts connections, or to try to register it again.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// How long one attempt to connect to it may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// After so many attempts, the user is told what is missing.
const ATTEMPTS_TOLD: u32 = 25;

/// Subcommands of `synod service`.
#[derive(Subcommand, Clone, Debug)]
pub enum Service {
    /// Register a server for as long as it runs
    #[command(after_help = REGISTER_HELP)]
    Register(Register),
    /// List the servers of a service
    List {
        /// Name of the service [default: all services whose servers have leases]
        service: Option<String>,
    },
}

/// `synod service register`.
#[derive(Args, Clone, Debug)]
pub struct Register {
    /// Name of the service
    service: String,
    /// Where clients reach the server
    #[arg(value_name = "HOST:PORT", value_parser = address)]
    address: String,
    /// Share of requests, relative to other servers; 0 makes it a standby
    #[arg(long, default_value_t = 1)]
    weight: u32,
    /// Seconds after which the cluster removes the server if this process does not renew it
    #[arg(long, default_value_t = 10, value_name = "SECONDS", value_parser = clap::value_parser!(i64).range(2..=86_400))]
    ttl: i64,
    /// Register it before it accepts connections
    #[arg(long)]
    at_once: bool,
    /// On SIGTERM or SIGINT: seconds between deregistering the server and passing the signal on
    #[arg(long, default_value = "5", value_name = "SECONDS", value_parser = seconds_or_zero)]
    drain: Duration,
    /// If this process is killed: seconds between SIGTERM and SIGKILL to the command
    #[arg(long, default_value = "10", value_name = "SECONDS", value_parser = seconds_or_zero)]
    kill_after: Duration,
    /// Command that runs the server
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

/// Checks that a port is given.
pub(crate) fn address(text: &str) -> Result<String, String> {
    let port = text.rsplit_once(':').filter(|(host, _)| !host.is_empty());
    match port.map(|(_, port)| port.parse::<u16>()) {
        Some(Ok(1..)) => Ok(text.to_owned()),
        _ => Err("write a host and a port, such as 10.0.0.5:80".into()),
    }
}

impl Service {
    pub(crate) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        match self {
            Self::Register(register) => register.run(global).await,
            Self::List { service: Some(service) } => list(cluster, &service).await,
            Self::List { service: None } => list_all(cluster).await,
        }
    }
}

async fn list(cluster: &Cluster, service: &str) -> Result<Report, Problem> {
    let servers = cluster.client().instances(service).await?.current();
    let row = |server: &Instance| vec![server.address.clone(), server.weight.to_string()];
    let object = |server: &Instance| json!({ "address": server.address, "weight": server.weight });
    let rows: Vec<Vec<String>> = servers.iter().map(row).collect();
    Ok(Report {
        plain: rows.iter().map(|row| row.join("\t") + "\n").collect::<String>().into_bytes(),
        columns: vec!["address", "weight"],
        json: servers.iter().map(object).collect(),
        negative: rows.is_empty(),
        rows,
        ..Report::default()
    })
}

async fn list_all(cluster: &Cluster) -> Result<Report, Problem> {
    let mut servers = Vec::new();
    for (_, key) in leased_keys(cluster).await?.into_iter().filter(|it| it.1.contains(&b'/')) {
        let found = cluster.client().get(Get::new(key)).await?.kvs;
        servers.extend(found.iter().filter_map(|it| Instance::of_key(&it.key, &it.value)));
    }
    servers.sort();
    let readable = |text: &String| text::readable(text.as_bytes());
    let rows = servers
        .iter()
        .map(|(service, it)| vec![readable(service), readable(&it.address), it.weight.to_string()]);
    let rows: Vec<Vec<String>> = rows.collect();
    let objects = servers.iter().map(
        |(service, it)| json!({ "service": service, "address": it.address, "weight": it.weight }),
    );
    Ok(Report {
        plain: rows.iter().map(|row| row.join("\t") + "\n").collect::<String>().into_bytes(),
        columns: vec!["service", "address", "weight"],
        json: objects.collect(),
        negative: rows.is_empty(),
        rows,
        ..Report::default()
    })
}

impl Register {
    async fn run(self, global: &Global) -> Result<Report, Problem> {
        let mut signals = ServerSignals::listen()
            .map_err(|error| Problem::Usage(format!("cannot listen for signals: {error}")))?;
        let client = connect(global)?;
        let exit_with = |code| Ok(Report { exit_code: Some(code), ..Report::default() });
        let mut child = match self.spawn() {
            Ok(child) => child,
            Err(error) => return exit_with(report_unstarted(&self.command[0], &error)),
        };
        let group = child.as_ref().map(|child| Group::of(child, false));
        // Ends the command only if this process is killed first.
        let _watchdog = group.as_ref().and_then(|group| Watchdog::start(group, self.kill_after));
        let mut registration = None;
        let mut told = String::new();
        loop {
            tokio::select! {
                code = ended(&mut child) => {
                    end(registration.take()).await;
                    return exit_with(code);
                }
                signal = next_stop(&mut signals, group.as_ref()) => {
                    end(registration.take()).await;
                    let Some(group) = &group else { return exit_with(0) };
                    tokio::select! {
                        code = ended(&mut child) => return exit_with(code),
                        _ = next_stop(&mut signals, Some(group)) => {}
                        () = sleep(self.drain) => {}
                    }
                    group.forward(signal);
                    // It decides what the signal means.
                    return exit_with(ended_after(&mut child, group, &mut signals).await);
                }
                changed = self.keep_registered(&client, &mut registration, &mut told) => changed?,
            }
        }
    }

    fn spawn(&self) -> std::io::Result<Option<Child>> {
        let Some((program, arguments)) = self.command.split_first() else { return Ok(None) };
        let mut command = Command::new(program);
        command.args(arguments).process_group(0).kill_on_drop(true).spawn().map(Some)
    }

    /// Registers the server, or waits until it is not registered any more. `told` is the last error that the user has seen.
    async fn keep_registered(
        &self,
        client: &Client,
        registration: &mut Option<Registration>,
        told: &mut String,
    ) -> Result<(), Problem> {
        if let Some(current) = registration {
            let loss = current.lost().await;
            tell(&format!("{} is not registered any more ({loss}); trying again", self.address));
            *registration = None;
        }
        self.wait_until_ready().await;
        let instance = Instance { address: self.address.clone(), weight: self.weight };
        let options = SessionOptions {
            ttl_seconds: self.ttl,
            grace: Duration::from_secs(self.ttl.unsigned_abs()),
            ..SessionOptions::default()
        };
        match client.register(&self.service, &instance, options).await {
            Ok(new) => {
                tell(&format!("{} is registered as a server of {}", self.address, self.service));
                *registration = Some(new);
                told.clear();
            }
            // A server that runs already is worth more than its registration.
            Err(error @ (Error::Refused(_) | Error::Invalid(_))) if self.command.is_empty() => {
                return Err(error.into());
            }
            Err(error) => {
                let text = format!("cannot register {} yet: {error}", self.address);
                if *told != text {
                    tell(&text);
                    *told = text;
                }
                sleep(RETRY_INTERVAL).await;
            }
        }
        Ok(())
    }

    async fn wait_until_ready(&self) {
        for attempt in 1.. {
            let connecting = timeout(CONNECT_TIMEOUT, synod_tls::dial(&self.address));
            if self.at_once || matches!(connecting.await, Ok(Ok(_))) {
                return;
            }
            if attempt == ATTEMPTS_TOLD {
                tell(&format!(
                    "waiting until {} accepts connections (--at-once registers it before)",
                    self.address
                ));
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Waits for the command's end, and returns its exit code. Without a command, it waits forever.
async fn ended(child: &mut Option<Child>) -> u8 {
    match child {
        Some(child) => code_of(child.wait().await),
        None => std::future::pending().await,
    }
}

/// Waits for a signal that stops the server, and passes all others on.
async fn next_stop(signals: &mut ServerSignals, group: Option<&Group>) -> Signal {
    loop {
        match (signals.next().await, group) {
            (Request::Stop(signal), _) | (Request::Control(signal @ Signal::QUIT), None) => {
                return signal;
            }
            (Request::Control(signal), Some(group)) => group.send_to_leader(signal),
            (Request::Control(_), None) => {}
        }
    }
}

/// Tells the user. `eprintln!` would panic, and so end the server, once the terminal is closed.
fn tell(text: &str) {
    let _ = writeln!(std::io::stderr(), "synod: {text}");
}

async fn ended_after(child: &mut Option<Child>, group: &Group, signals: &mut ServerSignals) -> u8 {
    loop {
        tokio::select! {
            code = ended(child) => return code,
            signal = next_stop(signals, Some(group)) => group.forward(signal),
        }
    }
}

async fn end(registration: Option<Registration>) {
    if let Some(registration) = registration
        && let Err(error) = registration.end().await
    {
        tell(&format!("the server stays registered until its lease expires: {error}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_port() {
        for right in ["10.0.0.5:80", "web-1.example:8080", "[::1]:80"] {
            assert_eq!(address(right), Ok(right.to_owned()));
        }
        for wrong in ["", "10.0.0.5", ":80", "a:0", "a:99999", "a:http"] {
            assert!(address(wrong).is_err(), "{wrong}");
        }
    }
}
