//! `synod backup restore` into a running cluster: selects the part, and prints what was restored.

use super::{INCOMPLETE, REPORTER, Restore, problem};
use crate::backup::{describe_skipped, lines};
use serde_json::json;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::{Global, text};
use synod_client_commands::keyspace;
use synod_restore::{Counts, Only, PartRestore, RestoredFiles};

/// A part, with its name in the backup.
#[derive(Clone, Copy)]
pub(super) enum Part<'a> {
    Keys(&'a str),
    Topic(&'a str),
    Table(&'a str),
    Znodes(&'a str),
    Group(&'a str),
    KeySpace(&'a str),
    Files,
}

impl Restore {
    /// `None` if the flags ask for a new cluster.
    pub(super) fn part(&self) -> Option<Part<'_>> {
        Some(match self {
            Self { prefix: Some(prefix), .. } => Part::Keys(prefix),
            Self { topic: Some(name), .. } => Part::Topic(name),
            Self { table: Some(name), .. } => Part::Table(name),
            Self { znodes: Some(path), .. } => Part::Znodes(path),
            Self { group: Some(name), .. } => Part::Group(name),
            Self { keyspace: Some(name), .. } => Part::KeySpace(name),
            Self { files: true, .. } => Part::Files,
            _ => return None,
        })
    }

    pub(super) async fn restore_part(
        &self,
        part: Part<'_>,
        global: &Global,
    ) -> Result<Report, Problem> {
        let cluster = Cluster::new(global)?;
        let backups = self.backups()?;
        let restore = PartRestore {
            cluster: cluster.client(),
            backups: &backups,
            reporter: REPORTER,
            overwrites: self.overwrite,
        };
        let counts = match part {
            Part::Keys(prefix) => {
                let old = text::bytes(prefix, global.hex)?;
                let new = text::bytes(self.renamed(prefix), global.hex)?;
                restore.restore_keys(&old, &new, self.from_keyspace.as_deref()).await
            }
            Part::Topic(name) => {
                let brokers = self.brokers.client(&cluster, global).await?;
                restore.restore_topic(name, self.renamed(name), &brokers).await
            }
            Part::Table(name) => restore.restore_table(name, self.renamed(name)).await,
            Part::Znodes(path) => restore.restore_znodes(path, self.renamed(path)).await,
            Part::Group(name) => restore.restore_group(name, self.renamed(name)).await,
            Part::KeySpace(name) => return self.restore_key_space(&restore, name, &cluster).await,
            Part::Files => return self.restore_files(&restore).await,
        };
        counts.map(counts_report).map_err(problem)
    }

    fn renamed<'a>(&'a self, name: &'a str) -> &'a str {
        self.new_name.as_deref().unwrap_or(name)
    }

    async fn restore_key_space(
        &self,
        restore: &PartRestore<'_>,
        name: &str,
        cluster: &Cluster,
    ) -> Result<Report, Problem> {
        let new_name = self.renamed(name);
        let restored = restore.restore_key_space(name, new_name, self.port, self.policy()).await;
        let backup = restored.map_err(problem)?.name().to_owned();
        // The key space exists, whether or not the list can be read now.
        let list = keyspace::fetch(cluster).await.unwrap_or_default();
        let urls =
            list.into_iter().find(|listed| listed.name == new_name).unwrap_or_default().client_urls;
        keyspace::await_ports(&urls).await;
        let row = vec![backup.clone(), new_name.to_owned(), urls.join(",")];
        Ok(Report {
            plain: lines(std::slice::from_ref(&row)),
            columns: vec!["backup", "key space", "client urls"],
            rows: vec![row],
            json: json!({ "backup": backup, "name": new_name, "client_urls": urls }),
            ..Report::default()
        })
    }

    async fn restore_files(&self, restore: &PartRestore<'_>) -> Result<Report, Problem> {
        let target = self.new_name.as_deref().map(Only::parse).transpose();
        let target = target.map_err(|why| Problem::Usage(format!("--as: {why}")))?;
        let restored = restore.restore_files(self.only.as_ref(), target, self.skips()).await;
        let RestoredFiles { backup, objects, bytes, skipped, is_complete } =
            restored.map_err(problem)?;
        let name = backup.name();
        describe_skipped(name, backup.manifest());
        Ok(Report {
            plain: format!("backup: {name}, restored objects: {objects}, bytes: {bytes}, skipped objects: {skipped}\n").into_bytes(),
            columns: vec!["backup", "restored", "skipped", "bytes"],
            rows: vec![vec![name.to_owned(), objects.to_string(), skipped.to_string(), bytes.to_string()]],
            json: json!({ "backup": name, "restored": objects, "skipped": skipped, "bytes": bytes }),
            exit_code: (!is_complete).then_some(INCOMPLETE),
            ..Report::default()
        })
    }
}

fn counts_report(Counts { backup, counts, is_complete }: Counts) -> Report {
    let [(first, first_count), (second, second_count)] = counts;
    Report {
        plain: format!("backup: {backup}, {first}: {first_count}, {second}: {second_count}\n")
            .into(),
        columns: vec!["backup", first, second],
        json: json!({ "backup": backup, first: first_count, second: second_count }),
        rows: vec![vec![backup, first_count.to_string(), second_count.to_string()]],
        exit_code: (!is_complete).then_some(INCOMPLETE),
        ..Report::default()
    }
}
