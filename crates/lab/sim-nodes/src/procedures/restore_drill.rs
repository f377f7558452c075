//! Makes a backup while clients write, and restores it on a spare machine. Its state must have existed.

use crate::chance::Chance;
use crate::checks::Moments;
use crate::clients::Client;
use crate::cluster::{CLIENT_PORT, DATA_DIRECTORY, Node, PEER_PORT};
use crate::failure::{Attempt, Failure, expect};
use crate::operator::Operator;
use crate::promise::Promise::{Backup, Progress};
use crate::workloads::backups::RECOVERY_KEY;
use clap::Parser;
use serde_json::Value as Json;
use std::time::Duration;
use synod_cli::Global;
use synod_server::services::{SERVICES, declarations};
use synod_sim_os::{Hardware, Machine, elapsed};
use tokio::time::sleep;

const BACKUPS: &str = "/backups";
const KEY_FILE: &str = "/recovery-key";

/// Without a fault, a backup has chosen its states within this time.
const PINNING: Duration = Duration::from_millis(30);

/// How soon the end of a command is noticed.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A command that takes this long hangs, whatever the faults are.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(10);

#[derive(Parser)]
struct CommandLine {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: synod_data_commands::Command,
}

/// Runs `synod backup` as a process, and returns what it prints with `--output json`.
async fn synod_backup(machine: Machine, arguments: &[&str]) -> Attempt<Json> {
    let words = [&["synod", "backup"], arguments].concat();
    let CommandLine { global, command } = CommandLine::parse_from(&words);
    let process = machine.spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let report = runtime.block_on(command.run(&global, &declarations(SERVICES)));
        runtime.shutdown_background();
        report.map_err(|problem| Failure::unknown(problem.reason()))
    });
    let deadline = elapsed() + COMMAND_TIMEOUT;
    while !process.has_ended() {
        require!(Progress, elapsed() < deadline, "`{}` hangs", words.join(" "));
        sleep(POLL_INTERVAL).await;
    }
    let report = process.take_result().expect("nothing kills it")?;
    expect(report.exit_code.is_none(), format!("it is incomplete: {}", report.json))?;
    Ok(report.json)
}

pub(super) async fn restore_drill(operator: &Operator, _: &Chance) {
    let world = &operator.world;
    let name = format!("d{}", world.new_value());
    let spare = Node::new(&name, Hardware::default(), Vec::new());
    let create = async |client: &Client| {
        world.burst_for(PINNING);
        let (begun, endpoint) = (elapsed(), client.node().address(CLIENT_PORT));
        let created =
            synod_backup(spare.machine, &["create", BACKUPS, "--endpoints", &endpoint]).await?;
        Ok((created, (begun, elapsed())))
    };
    let (created, period) = operator.until(Progress, "make a backup", create).await;

    let succeeded =
        |result: Attempt<Json>| result.unwrap_or_else(|failure| panic!("{Backup:?}: {failure}"));
    let listed = succeeded(synod_backup(spare.machine, &["list", BACKUPS]).await);
    let listed = listed
        .as_array()
        .into_iter()
        .flatten()
        .find(|listed| listed["backup"] == created["backup"]);
    let is_one_moment = listed.and_then(|listed| listed["one_moment"].as_bool());
    let mut moments =
        Moments::new(period, is_one_moment.expect("a backup is listed with its kind"));

    let urls = format!("--initial-advertise-peer-urls={}", spare.url(PEER_PORT));
    let mut restore =
        vec!["restore", BACKUPS, "--name", &name, "--data-dir", DATA_DIRECTORY, &urls];
    // A cluster with scheduled backups encrypts this one, too.
    if !created["recovery_key_id"].is_null() {
        let key: String = RECOVERY_KEY.iter().map(|byte| format!("{byte:02x}")).collect();
        spare.machine.visit(|| std::fs::write(KEY_FILE, key)).expect("its disk works");
        restore.extend(["--recovery-key-file", KEY_FILE]);
    }
    succeeded(synod_backup(spare.machine, &restore).await);
    spare.start();
    let (client, workloads) = (Client::at(world, &spare), world.workloads.borrow().clone());
    for (kind, workload) in workloads {
        let Some(history) = workload.history() else { continue };
        let read = async || {
            // The backup may be older than its bucket, table or topic.
            workload.prepare(&client).await?;
            workload.state(&client).await
        };
        let state = world.until(Backup, &format!("read the restored {kind}"), read).await;
        history.check_existed(&state, &mut moments);
    }
    require!(Backup, spare.is_running(), "the restored node has stopped");
    spare.kill();
}
