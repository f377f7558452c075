//! Makes a backup while clients write, in a directory or in the store of the schedule, and restores it on a spare machine. Its state must have existed.

use crate::chance::Chance;
use crate::checks::Moments;
use crate::clients::Client;
use crate::cluster::{CLIENT_PORT, DATA_DIRECTORY, Node, PEER_PORT};
use crate::failure::{Attempt, Failure, expect};
use crate::operator::Operator;
use crate::promise::Promise::{Backup, Progress};
use crate::workloads::backups::{ACCESS_KEY, BUCKET, RECOVERY_KEY};
use crate::world::World;
use clap::Parser;
use serde_json::Value as Json;
use std::time::Duration;
use synod_api::synod::backup::v1::scheduled_backups_client::ScheduledBackupsClient;
use synod_api::synod::backup::v1::{BackupStore, RunScheduleRequest, ShowScheduleRequest};
use synod_cli::Global;
use synod_server::services::{SERVICES, declarations};
use synod_sim_os::{Hardware, Machine, elapsed};
use tokio::time::sleep;

const BACKUPS: &str = "/backups";
const KEY_FILE: &str = "/recovery-key";
const SECRET_FILE: &str = "/store-secret";

/// Without a fault, a backup has chosen its states within this time: on idle machines, and on busy ones.
const PINNING: Duration = Duration::from_millis(30);
const PINNING_WITH_STALLS: Duration = Duration::from_millis(300);

/// How soon the end of a command is noticed.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The same for a scheduled backup, and how often the drill asks before it orders another one.
const SCHEDULE_POLL_INTERVAL: Duration = Duration::from_millis(200);
const SCHEDULE_POLLS_MAX: usize = 50;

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

/// A backup that is ready to be restored.
struct Source {
    /// Those of `synod backup restore` that name it.
    arguments: Vec<String>,
    moments: Moments,
}

fn succeeded(result: Attempt<Json>) -> Json {
    result.unwrap_or_else(|failure| panic!("{Backup:?}: {failure}"))
}

/// Writes a file on the spare machine, and returns a flag with its path.
fn file_flag(spare: &Node, (flag, path): (&str, &str), text: &str) -> String {
    spare.machine.visit(|| std::fs::write(path, text)).expect("its disk works");
    format!("{flag}={path}")
}

fn recovery_key_flag(spare: &Node) -> String {
    let key: String = RECOVERY_KEY.iter().map(|byte| format!("{byte:02x}")).collect();
    file_flag(spare, ("--recovery-key-file", KEY_FILE), &key)
}

fn write_during_pinning(world: &World) {
    let has_long_stalls = world.shape.stalls.is_some_and(|stalls| stalls.longest > PINNING);
    world.burst_for(if has_long_stalls { PINNING_WITH_STALLS } else { PINNING });
}

async fn back_up_to_directory(client: &Client, spare: &Node) -> Attempt<Source> {
    write_during_pinning(&client.world);
    let (begun, endpoint) = (elapsed(), client.node().address(CLIENT_PORT));
    let created =
        synod_backup(spare.machine, &["create", BACKUPS, "--endpoints", &endpoint]).await?;
    let period = (begun, elapsed());

    let listed = succeeded(synod_backup(spare.machine, &["list", BACKUPS]).await);
    let listed =
        listed.as_array().into_iter().flatten().find(|it| it["backup"] == created["backup"]);
    let is_one_moment = listed.and_then(|listed| listed["one_moment"].as_bool());
    let moments = Moments::new(period, is_one_moment.expect("a backup is listed with its kind"));
    let mut arguments = vec![BACKUPS.to_owned()];
    // A cluster with scheduled backups encrypts this one, too.
    if !created["recovery_key_id"].is_null() {
        arguments.push(recovery_key_flag(spare));
    }
    Ok(Source { arguments, moments })
}

async fn back_up_to_store(client: &Client, spare: &Node, store: BackupStore) -> Attempt<Source> {
    write_during_pinning(&client.world);
    let begun = elapsed();
    let asked = call!(client, ScheduledBackupsClient::run, RunScheduleRequest::default())?;
    for _ in 0..SCHEDULE_POLLS_MAX {
        sleep(SCHEDULE_POLL_INTERVAL).await;
        let status = call!(client, ScheduledBackupsClient::show, ShowScheduleRequest::default())?;
        let progress = status.progress.unwrap_or_default();
        if progress.served_revision < asked.revision {
            continue;
        }
        expect(progress.failures == 0, &progress.error)?;
        let arguments = vec![
            format!("s3://{}", BUCKET.0),
            format!("--backup={}", progress.point),
            format!("--store-endpoint={}", store.endpoint),
            format!("--store-access-key-id={ACCESS_KEY}"),
            file_flag(spare, ("--store-secret-file", SECRET_FILE), ACCESS_KEY),
            recovery_key_flag(spare),
        ];
        let moments = Moments::new((begun, elapsed()), progress.not_one_moment_since_ms == 0);
        return Ok(Source { arguments, moments });
    }
    Err(Failure::unknown("the scheduled backup has not ended"))
}

pub(super) async fn restore_drill(operator: &Operator, chance: &Chance) {
    let world = &operator.world;
    let name = format!("d{}", world.new_value());
    let spare = Node::new(&name, Hardware::default(), Vec::new());
    let back_up = async |client: &Client| {
        let status = call!(client, ScheduledBackupsClient::show, ShowScheduleRequest::default())?;
        match status.schedule.and_then(|schedule| schedule.store) {
            Some(store) if !chance.one_in(4) => back_up_to_store(client, &spare, store).await,
            _ => back_up_to_directory(client, &spare).await,
        }
    };
    let Source { arguments, mut moments } =
        operator.until(Progress, "make a backup", back_up).await;

    let urls = format!("--initial-advertise-peer-urls={}", spare.url(PEER_PORT));
    let mut restore = vec!["restore", "--name", &name, "--data-dir", DATA_DIRECTORY, &urls];
    restore.extend(arguments.iter().map(String::as_str));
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
