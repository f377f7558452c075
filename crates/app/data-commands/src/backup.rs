//! `synod backup`.

mod create;
mod location;
mod master_secret;
mod restore;
mod schedule;

use clap::Subcommand;
use create::Create;
use location::{Location, StoreFlags};
use restore::{Rehearse, Restore};
use serde_json::{Value, json};
use std::num::NonZero;
use std::path::PathBuf;
use synod_backup::repository::{RecoveryKey, Store};
use synod_backup::{BackupDirectory, BackupError, FilesPart, Manifest, Part, Removed, Verifier};
use synod_catalog::{Service, Skipped};
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;

/// Notes for the help of `synod backup remove`.
const REMOVE_HELP: &str = "\
Backups of each cluster and of each single key space are counted separately. The last intact backup
of a cluster, of its files, of a key space, or with a recovery key always stays; to remove it,
delete its .backup file.

Example:
  synod backup remove /mnt/backups --keep 30";

/// Notes for the help of `synod backup verify`.
const VERIFY_HELP: &str = "\
Exit code 1 if anything is damaged or missing, also a key space or an object that a backup lacks.
A directory needs no recovery key; if you give one, it must open each encrypted backup. There,
`sha256sum --check NAME.backup` also checks a backup without Synod.";

/// Subcommands of `synod backup`.
#[derive(Subcommand, Clone, Debug)]
pub enum Backup {
    /// Have the cluster back itself up to an S3-compatible store, every 30 s
    #[command(after_help = schedule::HELP)]
    Schedule(Box<schedule::Schedule>),
    /// Show the scheduled backups; exit code 1 unless a recent one exists and nothing fails
    Status,
    /// Make the next scheduled backup now, and wait for it
    Run,
    /// End the scheduled backups; the store keeps those that it has
    Unschedule,
    /// Print a new recovery key, for --recovery-key-file of `schedule` and `create`; needs no cluster
    NewKey,
    /// Back up everything that the cluster stores to a directory, once
    #[command(after_help = create::HELP)]
    Create(Create),
    /// List the backups, the oldest first; those in a directory with revision, size, origin and key spaces
    List {
        /// The directory of `synod backup create`, or s3://BUCKET/PREFIX
        #[arg(value_parser = Location::parser())]
        location: Location,
        #[command(flatten)]
        store: StoreFlags,
    },
    /// Read every byte of the backups, and name the files that are damaged
    #[command(after_help = VERIFY_HELP)]
    Verify {
        /// The directory of `synod backup create`, or s3://BUCKET/PREFIX
        #[arg(value_parser = Location::parser())]
        location: Location,
        /// Only this backup [default: all]
        #[arg(long, value_name = "NAME")]
        backup: Option<String>,
        #[command(flatten)]
        store: StoreFlags,
    },
    /// Remove old backups from a directory, and the data that no other backup has
    #[command(after_help = REMOVE_HELP)]
    Remove {
        /// The directory of `synod backup create`
        directory: PathBuf,
        /// Number of backups to keep of each origin, newest first
        #[arg(long, value_name = "COUNT")]
        keep: NonZero<usize>,
    },
    /// Create the data directory of a new cluster from a backup, or restore a part into a running cluster
    #[command(after_help = restore::HELP)]
    Restore(Box<Restore>),
    /// Restore a new scheduled backup into a directory, compare it with the cluster, and delete it again
    #[command(after_help = restore::REHEARSE_HELP)]
    Rehearse(Box<Rehearse>),
    /// Say that a restored cluster is the live one, so that it sends alerts and its sagas call their services
    ConfirmLive,
}

impl Backup {
    pub(crate) async fn run(
        self,
        global: &Global,
        services: &[&'static Service],
    ) -> Result<Report, Problem> {
        if matches!(self, Self::Restore(_) | Self::Rehearse(_)) {
            // Otherwise the memory that they have freed is most of their peak.
            synod_allocator::return_freed_memory();
        }
        match self {
            Self::Create(create) => create.run(global, services).await,
            Self::Schedule(schedule) => schedule.run(global).await,
            Self::Status => schedule::status(&Cluster::new(global)?).await,
            Self::Run => schedule::run_now(&Cluster::new(global)?).await,
            Self::Unschedule => schedule::unschedule(&Cluster::new(global)?).await,
            Self::NewKey => Ok(schedule::new_key()),
            Self::List { location: Location::Local(path), .. } => list(&BackupDirectory::at(path)),
            Self::List { location: Location::Store(bucket), store } => {
                list_points(&store.open(&bucket)?)
            }
            Self::Verify { location: Location::Local(path), backup, store } => {
                verify(&store.directory(&path)?, backup)
            }
            Self::Verify { location: Location::Store(bucket), backup, store } => {
                verify_points(&store.open(&bucket)?, &store.needed_key()?, backup)
            }
            Self::Remove { directory, keep } => remove(&BackupDirectory::at(directory), keep),
            Self::Restore(restore) => restore.run(global, services).await,
            Self::Rehearse(rehearse) => rehearse.run(global, services).await,
            Self::ConfirmLive => schedule::confirm_live(&Cluster::new(global)?).await,
        }
    }
}

/// Nothing was added or changed that counts.
fn refused(error: BackupError) -> Problem {
    Problem::Refused(error.to_string())
}

fn list(directory: &BackupDirectory) -> Result<Report, Problem> {
    let names = directory.list().map_err(refused)?;
    let opened = |name: &String| directory.manifest(name);
    let found: Vec<_> = names.iter().map(|name| (name, opened(name))).collect();
    let mut rows: Vec<Vec<String>> =
        found.iter().map(|(name, manifest)| row(name, manifest)).collect();
    let mut columns =
        vec!["backup", "revision", "bytes", "cluster", "origin", "key spaces", "missing"];
    let files: Vec<_> = found.iter().map(|(_, it)| it.as_ref().ok().and_then(files_cell)).collect();
    if files.iter().any(Option::is_some) {
        columns.push("files");
        rows.iter_mut().zip(files).for_each(|(row, cell)| row.push(cell.unwrap_or("-".to_owned())));
    }
    let object = |(name, manifest): &(&String, Result<Manifest, BackupError>)| match manifest {
        Ok(manifest) => with_services(
            manifest,
            json!({
                "backup": name,
                "revision": manifest.first().source.revision,
                "bytes": manifest.bytes(),
                "cluster": format!("{:x}", manifest.origin().id_for_clients()),
                "origin": origin(manifest),
                "consensus": manifest.cluster.consensus,
                "key_spaces": saved(manifest),
                "missing": missing(manifest),
                "files": files_json(manifest),
                "one_moment": manifest.is_one_moment,
                "recovery_key_id": key_id(manifest),
                "skipped_buckets": manifest.skipped_buckets(),
                "skipped_topics": manifest.skipped_topics,
            }),
        ),
        Err(error) => json!({ "backup": name, "problem": error.to_string() }),
    };
    Ok(Report {
        plain: lines(&rows),
        columns,
        json: found.iter().map(object).collect(),
        rows,
        ..Report::default()
    })
}

fn row(name: &str, manifest: &Result<Manifest, BackupError>) -> Vec<String> {
    let list = |names: Vec<&str>| if names.is_empty() { "-".to_owned() } else { names.join(",") };
    let cells = match manifest {
        Ok(manifest) => [
            manifest.first().source.revision.to_string(),
            manifest.bytes().to_string(),
            format!("{:x}", manifest.origin().id_for_clients()),
            origin(manifest),
            list(saved(manifest)),
            list(missing(manifest).iter().map(String::as_str).collect()),
        ],
        Err(error) => ["-", "-", &error.to_string(), "-", "-", "-"].map(str::to_owned),
    };
    std::iter::once(name.to_owned()).chain(cells).collect()
}

/// The number of objects, if a backup says anything of files.
fn files_cell(manifest: &Manifest) -> Option<String> {
    let saved = manifest.files.as_ref().map(|files| files.objects.to_string());
    if manifest.is_restore_pending {
        return Some(format!("{}, incomplete", saved.as_deref().unwrap_or("0")));
    }
    saved.or(manifest.leaves_out_files.then(|| "left out".to_owned()))
}

/// Adds a field for each service that a backup has. Scripts expect those for sagas and streams in any case.
fn with_services(manifest: &Manifest, mut json: Value) -> Value {
    let saved = manifest.services.iter().map(|service| service.name.as_str());
    for name in ["sagas", "streams"].into_iter().chain(saved) {
        json[name] = manifest.service(name).is_some().into();
    }
    json
}

fn files_json(manifest: &Manifest) -> Value {
    let mut json = match &manifest.files {
        Some(FilesPart { buckets, objects, bytes, lost, definitions, .. }) => {
            let mut json =
                json!({ "buckets": buckets, "objects": objects, "bytes": bytes, "lost": lost });
            if *definitions > 0 {
                json["definitions"] = (*definitions).into();
            }
            json
        }
        None if manifest.leaves_out_files => json!({ "left_out": true }),
        None => Value::Null,
    };
    if manifest.is_restore_pending {
        json["restore_pending"] = true.into();
    }
    json
}

/// What a backup is of, for people.
fn origin(manifest: &Manifest) -> String {
    match manifest.origin() {
        origin if origin.is_cluster() => "cluster".to_owned(),
        origin => format!("{} in cluster {:x}", manifest.first(), origin.cluster),
    }
}

/// The names of the key spaces that a backup has.
fn saved(manifest: &Manifest) -> Vec<&str> {
    manifest.parts.iter().filter_map(Part::name).collect()
}

/// The short form of [`lacks`]: the names of key spaces, and other kinds of data in parentheses.
fn missing(manifest: &Manifest) -> Vec<String> {
    let key_spaces = manifest.missing.iter().map(|missing| missing.key_space.clone());
    let data = manifest.services.iter().filter(|it| !it.missing.is_empty()).map(|it| it.nouns().1);
    let files = manifest.is_restore_pending || manifest.files.iter().any(|files| files.lost > 0);
    key_spaces.chain(data.chain(files.then_some("files")).map(|it| format!("({it})"))).collect()
}

/// One sentence for each key space that a backup lacks, and then those about its data groups and files.
fn lacks(manifest: &Manifest) -> impl Iterator<Item = String> {
    let lost = manifest.files.iter().map(|files| files.lost).filter(|lost| *lost > 0);
    let key_spaces = manifest
        .missing
        .iter()
        .map(|it| format!("lacks the key space {}: {}", it.key_space, it.reason));
    let lost = lost.map(|lost| format!("lacks objects that the cluster had lost: {lost}"));
    let pending = "lacks files: their restore from an earlier backup was still pending";
    let data = manifest.services.iter().flat_map(|service| {
        let content = service.nouns().1;
        service
            .missing
            .iter()
            .map(move |(group, why)| format!("lacks the {content} of group {group}: {why}"))
    });
    key_spaces
        .chain(data)
        .chain(lost)
        .chain(manifest.is_restore_pending.then(|| pending.to_owned()))
}

fn verify(directory: &BackupDirectory, only: Option<String>) -> Result<Report, Problem> {
    let names = match only {
        Some(name) => vec![name],
        None => directory.list().map_err(refused)?,
    };
    if names.is_empty() {
        // Says that there is none.
        directory.newest_cluster().map_err(refused)?;
    }
    let mut verifier = Verifier::default();
    let mut problems_of = |name: &str| {
        let mut damage = verifier.verify(directory, name);
        // If there is a key, it must open the backup.
        if damage.is_empty() {
            let error = directory.open(name).err();
            damage.extend(error.filter(|error| !matches!(error, BackupError::NeedsKey { .. })));
        }
        let mut problems: Vec<_> = damage.iter().map(ToString::to_string).collect();
        problems.extend(directory.manifest(name).iter().flat_map(lacks));
        problems
    };
    let report = verified(names.iter().map(|name| (name.clone(), problems_of(name))));
    let manifests = names.iter().filter_map(|name| Some((name, directory.manifest(name).ok()?)));
    // The newest one of the cluster, or else the newest.
    if let Some((name, manifest)) = manifests.max_by_key(|(_, it)| it.origin().is_cluster()) {
        describe_skipped(name, &manifest);
        describe_encryption(name, &manifest);
    }
    Ok(report)
}

/// Tells the operator which contents a backup leaves out on request.
fn describe_skipped(name: &str, manifest: &Manifest) {
    for (what, names, setting) in [
        ("objects of these buckets", manifest.skipped_buckets(), Skipped::BUCKETS),
        ("messages of these topics", &manifest.skipped_topics, Skipped::TOPICS),
    ] {
        if !names.is_empty() {
            eprintln!(
                "by the setting {setting}, {name} leaves out the {what}: {}",
                names.join(", ")
            );
        }
    }
}

fn key_id(manifest: &Manifest) -> Option<String> {
    manifest.key_id().map(|id| format!("{id:016x}"))
}

/// Tells the operator what a restore needs besides a backup in a directory.
fn describe_encryption(name: &str, manifest: &Manifest) {
    match key_id(manifest) {
        Some(id) => eprintln!(
            "{name} is encrypted, and its restore needs the recovery key with the id {id}. Keep that key outside the cluster"
        ),
        None if manifest.origin().is_cluster() => eprintln!(
            "{name} is not encrypted, so it leaves out the cluster's secrets: those of access keys, encrypted objects, \
             alerts and CAs. To include them, give `synod backup create` a key of `synod backup new-key` with \
             --recovery-key-file"
        ),
        None => eprintln!(
            "{name} is not encrypted. To encrypt backups, give `synod backup create` a key of `synod backup new-key` with \
             --recovery-key-file"
        ),
    }
}

fn list_points(store: &Store) -> Result<Report, Problem> {
    let mut points = store.points().map_err(refused)?;
    points.sort_by_key(|it| it.time_ms);
    if points.is_empty() {
        eprintln!("{}", BackupError::NoPoint { path: store.location().into(), oldest: None });
    }
    let rows: Vec<_> =
        points.iter().map(|it| vec![it.to_string(), format!("{:016x}", it.cluster)]).collect();
    let json = rows
        .iter()
        .zip(&points)
        .map(|(row, it)| json!({ "backup": row[0], "cluster": row[1], "time_ms": it.time_ms }))
        .collect();
    Ok(Report {
        plain: lines(&rows),
        columns: vec!["backup", "cluster"],
        json,
        rows,
        ..Report::default()
    })
}

fn verify_points(
    store: &Store,
    key: &RecoveryKey,
    only: Option<String>,
) -> Result<Report, Problem> {
    let mut points = store.points().map_err(refused)?;
    let oldest = points.first().map(ToString::to_string);
    points.retain(|it| only.as_ref().is_none_or(|name| it.to_string() == *name));
    if points.is_empty() {
        return Err(refused(BackupError::NoPoint { path: store.location().into(), oldest }));
    }
    let results = store.verify(key, &points).map_err(refused)?;
    Ok(verified(results.into_iter().map(|(name, problems)| (name.to_string(), problems))))
}

/// The report of backups, each with its problems.
fn verified(results: impl Iterator<Item = (String, Vec<String>)>) -> Report {
    let (mut rows, mut objects, mut negative) = (Vec::new(), Vec::<Value>::new(), false);
    for (name, problems) in results {
        negative |= !problems.is_empty();
        if problems.is_empty() {
            rows.push(vec![name.clone(), "good".to_owned()]);
        }
        rows.extend(problems.iter().map(|problem| vec![name.clone(), problem.clone()]));
        objects.push(json!({ "backup": name, "problems": problems }));
    }
    Report {
        plain: lines(&rows),
        columns: vec!["backup", "result"],
        json: objects.into(),
        rows,
        negative,
        ..Report::default()
    }
}

fn remove(directory: &BackupDirectory, keep: NonZero<usize>) -> Result<Report, Problem> {
    let Removed { backups, bytes, spared } = directory.remove_old(keep).map_err(refused)?;
    for (name, origins) in &spared {
        eprintln!("{name} stays: no later backup can replace it for: {origins}");
    }
    let spared: Vec<&String> = spared.iter().map(|(name, _)| name).collect();
    let row = vec![backups.len().to_string(), bytes.to_string()];
    Ok(Report {
        plain: lines(std::slice::from_ref(&row)),
        columns: vec!["removed", "bytes"],
        json: json!({ "removed": backups, "bytes": bytes, "spared": spared }),
        rows: vec![row],
        ..Report::default()
    })
}

fn lines(rows: &[Vec<String>]) -> Vec<u8> {
    rows.iter().map(|row| row.join("\t") + "\n").collect::<String>().into_bytes()
}
