//! `synod backup schedule`, `unschedule`, `run`, `status` and `new-key`.

mod durations;

use self::durations::DurationFlags;
use super::location::{Bucket, StoreFlags, open};
use clap::Args;
use serde_json::json;
use std::time::Duration;
use synod_api::synod::backup::v1::scheduled_backups_client::ScheduledBackupsClient as Client;
use synod_api::synod::backup::v1::{self as pb, BackupSchedule, ScheduleStatus};
use synod_backup::repository::RecoveryKey;
use synod_backup_server::defaults::continued;
use synod_backup_server::store_address;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::{Global, text};
use synod_client::Kind;

/// Notes for the help.
pub(super) const HELP: &str = "\
The cluster then saves what has changed at each interval, deletes old backups, and verifies the rest.
The durations that you omit stay as they are. The store remembers the interval and the retention,
also after `unschedule` and for a restored cluster.
The bucket must exist, and every member must reach it.

Backups are encrypted with the cluster's recovery key. If it has none, the command prints a new one.
Keep it away from the cluster: no backup can be restored without it.

Example:
  export AWS_ENDPOINT_URL=https://s3.example.com AWS_ACCESS_KEY_ID=... AWS_SECRET_ACCESS_KEY=...
  synod backup schedule s3://offsite/synod";

/// How long the member may take to try the store, with its retries.
const PROBE_TIMEOUT: Duration = Duration::from_secs(90);

/// How often `run` asks whether its backup has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Arguments of `synod backup schedule`.
#[derive(Args, Clone, Debug)]
pub struct Schedule {
    /// Where the backups go
    #[arg(value_name = "s3://BUCKET/PREFIX", value_parser = Bucket::parse)]
    location: Bucket,
    #[command(flatten)]
    durations: DurationFlags,
    #[command(flatten)]
    store: StoreFlags,
}

impl Schedule {
    pub(super) async fn run(self, global: &Global) -> Result<Report, Problem> {
        let (store, given) = (self.store.address(&self.location)?, self.store.key()?);
        open(&store)?;
        warn_of_session_token(&store);
        let cluster =
            Cluster::new(&Global { timeout: global.timeout.max(PROBE_TIMEOUT), ..global.clone() })?;
        let current = confirmed_status(&cluster).await?;
        let drawn = (given.is_none() && current.recovery_key_id == 0).then(RecoveryKey::generate);
        let earlier = self.earlier_schedule(&cluster, current.schedule, &store).await?;
        let schedule = BackupSchedule { store: Some(store), ..self.durations.apply(earlier) };
        let set = set(&cluster, Some(schedule), given.as_ref().or(drawn.as_ref())).await;
        if let (Some(key), Err(Problem::Unknown(_) | Problem::Unavailable(_))) = (&drawn, &set) {
            eprintln!(
                "if `synod backup status` shows the key id {:016x}, the recovery key is {}",
                key.id(),
                key.reveal()
            );
        }
        let report = report(set?, drawn.as_ref());
        if drawn.is_some() {
            eprintln!(
                "keep the recovery key away from the cluster: it is not shown again, and no backup can be restored without it"
            );
        }
        Ok(Report { negative: false, ..report })
    }

    /// The schedule that has the durations which the operator has omitted.
    async fn earlier_schedule(
        &self,
        cluster: &Cluster,
        current: Option<BackupSchedule>,
        store: &pb::BackupStore,
    ) -> Result<Option<BackupSchedule>, Problem> {
        let place =
            |store: &pb::BackupStore| (store.endpoint.clone(), store_address(store).location());
        let current_store = current.as_ref().and_then(|schedule| schedule.store.as_ref());
        if current_store.map(place) == Some(place(store)) {
            return Ok(current);
        }
        let stored = show_with(cluster, Some(store)).await?.stored_retention.unwrap_or_default();
        if stored.is_unknown && !self.durations.has_retention() {
            return Err(Problem::Refused(format!(
                "{} has backups whose retention is missing or damaged, so a default could shorten it: give --keep and --keep-all",
                store_address(store).location()
            )));
        }
        Ok(continued(current, stored))
    }
}

pub(super) fn warn_of_session_token(store: &pb::BackupStore) {
    if !store.session_token.is_empty() {
        eprintln!(
            "WARNING: AWS_SESSION_TOKEN is set, so the backups fail once these credentials expire. Use an access key that lasts"
        );
    }
}

async fn set(
    cluster: &Cluster,
    schedule: Option<BackupSchedule>,
    key: Option<&RecoveryKey>,
) -> Result<ScheduleStatus, Problem> {
    let request = &pb::SetScheduleRequest {
        schedule,
        recovery_key: key.map(|it| it.0.to_vec().into()).unwrap_or_default(),
    };
    cluster
        .call(Kind::Repeatable, |channel| async { Client::new(channel).set(request.clone()).await })
        .await
}

async fn show(cluster: &Cluster) -> Result<ScheduleStatus, Problem> {
    show_with(cluster, None).await
}

/// The status, and the retention that a store has.
async fn show_with(
    cluster: &Cluster,
    store: Option<&pb::BackupStore>,
) -> Result<ScheduleStatus, Problem> {
    let request = &pb::ShowScheduleRequest { store: store.cloned() };
    let show = |channel| async { Client::new(channel).show(request.clone()).await };
    cluster.call(Kind::Read, show).await
}

/// The status as a majority confirms it. `Show` alone may answer with an older, shorter retention.
async fn confirmed_status(cluster: &Cluster) -> Result<ScheduleStatus, Problem> {
    // Without a schedule and a key, `Set` changes nothing.
    match set(cluster, None, None).await {
        // A cluster without a recovery key refuses it, and has no schedule either.
        Err(Problem::Refused(_)) => show(cluster).await,
        confirmed => confirmed,
    }
}

pub(super) async fn status(cluster: &Cluster) -> Result<Report, Problem> {
    let status = show(cluster).await?;
    let may_be_stale = status.may_be_stale;
    if may_be_stale {
        eprintln!(
            "WARNING: this may be outdated, because the member lags or reaches no majority: ask another one, or see `synod status`"
        );
    }
    let mut report = report(status, None);
    report.json["may_be_stale"] = may_be_stale.into();
    report.negative |= may_be_stale;
    Ok(report)
}

pub(super) async fn unschedule(cluster: &Cluster) -> Result<Report, Problem> {
    cluster
        .call(Kind::Repeatable, |channel| async {
            Client::new(channel).stop(pb::StopScheduleRequest {}).await
        })
        .await?;
    eprintln!("no more backups are made. Those in the store stay until you delete them");
    Ok(Report::default())
}

pub(super) async fn confirm_live(cluster: &Cluster) -> Result<Report, Problem> {
    let confirm =
        |channel| async { Client::new(channel).confirm_live(pb::ConfirmLiveRequest {}).await };
    cluster.call(Kind::Repeatable, confirm).await?;
    eprintln!("this cluster is the live one: its sagas call their services, and it sends alerts");
    Ok(Report::default())
}

pub(super) async fn run_now(cluster: &Cluster) -> Result<Report, Problem> {
    Ok(Report { negative: false, ..report(back_up(cluster, false).await?, None) })
}

/// Has a cluster whose backups go to `location` make one, and take an inventory of the same states.
pub(super) async fn back_up_with_inventory(
    cluster: &Cluster,
    location: &str,
) -> Result<pb::BackupProgress, Problem> {
    let store = show(cluster).await?.schedule.and_then(|schedule| schedule.store);
    if let Some(own) =
        store.map(|store| store_address(&store).location()).filter(|own| own != location)
    {
        return Err(Problem::Refused(format!(
            "the cluster's backups go to {own}, not to {location}"
        )));
    }
    eprintln!("the cluster makes a backup, and reads all its keys and messages");
    Ok(back_up(cluster, true).await?.progress.unwrap_or_default())
}

pub(super) async fn record_rehearsal(
    cluster: &Cluster,
    rehearsal: &pb::Rehearsal,
) -> Result<(), Problem> {
    let record = |channel| async { Client::new(channel).record_rehearsal(rehearsal.clone()).await };
    cluster.call(Kind::Repeatable, record).await.map(drop)
}

/// Asks for a backup, and returns the status once that has ended.
async fn back_up(cluster: &Cluster, takes_inventory: bool) -> Result<ScheduleStatus, Problem> {
    let run = |channel| async move {
        Client::new(channel).run(pb::RunScheduleRequest { takes_inventory }).await
    };
    let asked = cluster.call(Kind::Repeatable, run).await?;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let status = show(cluster).await?;
        match status.progress.as_ref().filter(|it| it.served_revision >= asked.revision) {
            Some(progress) if progress.failures > 0 => {
                return Err(Problem::Incomplete(format!(
                    "the backup has failed: {}. The cluster keeps trying",
                    progress.error
                )));
            }
            Some(_) => return Ok(status),
            None if status.schedule.is_none() && status.revision >= asked.revision => {
                return Err(Problem::Refused("the backups were unscheduled meanwhile".to_owned()));
            }
            None => {}
        }
    }
}

pub(super) fn new_key() -> Report {
    let key = RecoveryKey::generate().reveal();
    Report {
        plain: format!("{key}\n").into(),
        columns: vec!["recovery key"],
        json: json!({ "recovery_key": key }),
        rows: vec![vec![key]],
        ..Report::default()
    }
}

/// A duration in the largest unit that it is a multiple of.
fn duration(milliseconds: u64) -> String {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000)];
    let (unit, size) =
        units.into_iter().find(|(_, size)| milliseconds.is_multiple_of(*size)).unwrap_or(("ms", 1));
    format!("{}{unit}", milliseconds / size)
}

fn describe(rehearsal: &pb::Rehearsal) -> String {
    let ended = text::time(rehearsal.ended_ms);
    if !rehearsal.error.is_empty() {
        return format!("{ended}, failed: {}", rehearsal.error);
    }
    let seconds = rehearsal.duration_ms.div_ceil(1000);
    format!("{ended}, restored about {} MB in {seconds} s", rehearsal.bytes.div_ceil(1_000_000))
}

fn rehearsal_json(rehearsal: &pb::Rehearsal) -> serde_json::Value {
    json!({
        "time": text::time(rehearsal.ended_ms), "backup": rehearsal.point, "duration_ms": rehearsal.duration_ms,
        "bytes": rehearsal.bytes, "error": Some(&rehearsal.error).filter(|error| !error.is_empty()),
    })
}

/// It is negative unless a recent backup exists and nothing fails.
fn report(status: ScheduleStatus, drawn: Option<&RecoveryKey>) -> Report {
    let (schedule, progress) =
        (status.schedule.unwrap_or_default(), status.progress.unwrap_or_default());
    let key_id = (status.recovery_key_id != 0).then(|| format!("{:016x}", status.recovery_key_id));
    let Some(store) = &schedule.store else {
        eprintln!("no backups are scheduled: run `synod backup schedule s3://BUCKET/PREFIX`");
        return Report {
            json: json!({ "location": null, "recovery_key_id": key_id }),
            negative: true,
            ..Report::default()
        };
    };
    let (location, age_ms) =
        (store_address(store).location(), status.now_ms.saturating_sub(progress.point_ms));
    let pb::BackupProgress {
        duration_ms,
        read_bytes,
        written_bytes,
        points,
        stored_bytes,
        damaged_objects,
        failures,
        ..
    } = progress;
    let [point, runner, error, maintenance_error] =
        [&progress.point, &status.runner_name, &progress.error, &progress.maintenance_error]
            .map(|it| Some(it).filter(|it| !it.is_empty()));
    let [every, keep_all, keep] =
        [schedule.every_ms, schedule.keep_all_ms, schedule.keep_ms].map(duration);
    let maintained = (progress.maintained_ms > 0).then(|| text::time(progress.maintained_ms));
    let oldest = point.filter(|_| progress.oldest_ms > 0).map(|_| text::time(progress.oldest_ms));
    let is_one_moment = point.map(|_| progress.not_one_moment_since_ms == 0);
    let none_yet = match progress.is_provisional {
        true => {
            "none is complete yet: the files are being copied. Everything else can be restored with --keys-first"
        }
        false => "none yet; `synod backup run` waits for one",
    };
    let mark = if is_one_moment == Some(false) { ", not one moment" } else { "" };
    let rehearsal = progress.rehearsal.as_ref();
    let list = |names: &[String]| (!names.is_empty()).then(|| names.join(", "));
    let lines = [
        ("location", Some(format!("{location} at {}", store.endpoint))),
        (
            "schedule",
            Some(format!("every {every}; all stay for {keep_all}, and one a day for {keep}")),
        ),
        ("skipped buckets", list(&status.skipped_buckets)),
        ("skipped topics", list(&status.skipped_topics)),
        ("recovery key", drawn.map(RecoveryKey::reveal)),
        ("key id", key_id.clone()),
        ("member", runner.cloned()),
        (
            "newest backup",
            Some(
                point.map_or(none_yet.to_owned(), |it| {
                    format!("{it}, {} s old{mark}", age_ms / 1000)
                }),
            ),
        ),
        (
            "restorable",
            oldest.as_ref().map(|oldest| format!("{oldest} to {}", text::time(progress.point_ms))),
        ),
        (
            "last rehearsal",
            Some(rehearsal.map_or("none; `synod backup rehearse` makes one".to_owned(), describe)),
        ),
        (
            "cost",
            point.map(|_| {
                format!("{duration_ms} ms, {read_bytes} bytes read, {written_bytes} bytes written")
            }),
        ),
        (
            "pruned and verified",
            maintained.as_ref().map(|it| format!("{it}: {points} backups, {stored_bytes} bytes")),
        ),
        ("damaged objects", (damaged_objects > 0).then(|| damaged_objects.to_string())),
        ("failure", error.map(|it| format!("{it} (attempts: {failures})"))),
        ("failure of pruning", maintenance_error.cloned()),
    ];
    let rows: Vec<_> =
        lines.into_iter().filter_map(|(name, value)| Some(vec![name.to_owned(), value?])).collect();
    Report {
        plain: rows.iter().map(|row| row.join(": ") + "\n").collect::<String>().into(),
        columns: vec!["name", "value"],
        rows,
        json: json!({
            "location": location, "endpoint": store.endpoint, "every": every, "keep_all": keep_all, "keep": keep,
            "recovery_key": drawn.map(RecoveryKey::reveal), "recovery_key_id": key_id, "member": runner,
            "backup": point, "age_ms": point.map(|_| age_ms), "duration_ms": duration_ms,
            "read_bytes": read_bytes, "written_bytes": written_bytes, "failures": failures, "error": error,
            "pruned": maintained, "backups": points, "stored_bytes": stored_bytes,
            "damaged_objects": damaged_objects, "pruning_error": maintenance_error,
            "one_moment": is_one_moment, "oldest": oldest, "rehearsal": rehearsal.map(rehearsal_json),
            "skipped_buckets": status.skipped_buckets, "skipped_topics": status.skipped_topics,
        }),
        negative: point.is_none()
            || age_ms > schedule.warn_after_ms
            || error.or(maintenance_error).is_some()
            || rehearsal.is_some_and(|rehearsal| !rehearsal.error.is_empty())
            || damaged_objects > 0,
        exit_code: None,
    }
}
