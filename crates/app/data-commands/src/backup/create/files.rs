//! Adds the files of a running cluster to a backup.

use super::cluster::ClusterExport;
use super::without_origin;
use crate::backup::export::NotStored;
use crate::backup::{file_name, refused};
use std::time::Duration;
use synod_api::synod::backup::v1::export_cluster_response::Kind as Part;
use synod_api::synod::backup::v1::export_files_response::Kind as Sent;
use synod_api::synod::backup::v1::{ExportClusterRequest, FilePage, FileRecord};
use synod_backup::{BackupWriter, FilesWriter, Record};
use synod_cli::problem::Problem;
use synod_files_server::{Object, Saved};

/// How long the command waits for the member at least. That may itself wait for a member that has failed.
const TIMEOUT_MIN: Duration = Duration::from_secs(60);

/// The objects whose bytes were read from the cluster, because no earlier backup had them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Read {
    pub(super) objects: u64,
    pub(super) bytes: u64,
}

struct Export {
    call: ClusterExport,
    time_limit: Duration,
    skips_lost: bool,
    read: Read,
}

/// Saves the files of the cluster with this id, if it has a bucket or a definition.
pub(super) async fn save(
    backup: &mut BackupWriter,
    (call, id): (ClusterExport, u64),
    skips_lost: bool,
) -> Result<Read, Problem> {
    // It reads the last index first: once it sends files, the member would not wait that long.
    let mut files = backup.files(id);
    call.send(ExportClusterRequest::default()).await;
    let time_limit = call.time_limit.max(TIMEOUT_MIN);
    let mut export = Export { call, time_limit, skips_lost, read: Read::default() };
    loop {
        match export.next().await? {
            Sent::Page(page) => export.store_page(&mut files, page).await?,
            Sent::End(revision) => {
                return files.finish(revision).map(|()| export.read).map_err(refused);
            }
            Sent::Data(_) | Sent::Lost(_) => return Err(out_of_order()),
        }
    }
}

impl Export {
    async fn next(&mut self) -> Result<Sent, Problem> {
        match self.call.next(self.time_limit).await.map_err(|cause| incomplete(&cause))? {
            Part::Files(response) => response.kind.ok_or_else(out_of_order),
            Part::State(_) | Part::EndOfState(_) => Err(out_of_order()),
        }
    }

    async fn store_page(
        &mut self,
        files: &mut FilesWriter<'_>,
        page: FilePage,
    ) -> Result<(), Problem> {
        let decode = |it: &FileRecord| Saved::decode(&it.key, it.value.clone());
        let saved = page.records.iter().map(decode).collect::<Result<Vec<_>, _>>();
        let saved =
            saved.map_err(|error| incomplete(&format!("use the member's release: {error}")))?;
        let is_new = |files: &FilesWriter<'_>, object: &Object| {
            !files.knows(object.blob.0, object.stored_size())
        };
        let wanted = (0..).zip(&saved).filter_map(|(at, saved)| {
            matches!(saved, Saved::Object(_, object) if is_new(files, object)).then_some(at)
        });
        self.call
            .send(ExportClusterRequest {
                wanted: wanted.collect(),
                ..ExportClusterRequest::default()
            })
            .await;
        for (FileRecord { key, value }, saved) in page.records.into_iter().zip(saved) {
            if saved.needs_version_4() {
                files.note_version_4(saved.master_key_id());
            }
            match saved {
                Saved::Bucket(..) => files.add_bucket((key, value)).map_err(refused)?,
                Saved::Definition(_) => files.add_definition((key, value)).map_err(refused)?,
                Saved::Object(_, object) if is_new(files, &object) => {
                    self.store_object(files, (key, value), &object).await?
                }
                Saved::Object(_, object) => files
                    .add_known((key, value), object.blob.0, object.stored_size())
                    .map_err(refused)?,
            }
        }
        Ok(())
    }

    async fn store_object(
        &mut self,
        files: &mut FilesWriter<'_>,
        record: Record,
        object: &Object,
    ) -> Result<(), Problem> {
        let mut writer = files.object();
        let mut crc64 =
            synod_files_server::ChecksumHasher::new(synod_files_server::Algorithm::Crc64Nvme);
        let size = object.stored_size();
        while writer.size() < size {
            match self.next().await? {
                Sent::Data(data) => {
                    crc64.update(&data);
                    writer.write(&data).map_err(refused)?;
                }
                Sent::Lost(_) => return self.go_on_without(files, record),
                Sent::Page(_) | Sent::End(_) => return Err(out_of_order()),
            }
        }
        // Later backups rely on these bytes without reading them again.
        if crc64.finish().crc() != object.stored_crc64 {
            return Err(incomplete(&format!("{} was damaged on its way", file_name(&record.0))));
        }
        self.read = Read { objects: self.read.objects + 1, bytes: self.read.bytes + size };
        writer.finish(record, object.blob.0).map_err(refused)
    }

    fn go_on_without(&self, files: &mut FilesWriter<'_>, record: Record) -> Result<(), Problem> {
        let name = file_name(&record.0);
        if !self.skips_lost {
            return Err(Problem::Refused(format!(
                "no member has an intact copy of {name}, and the last backup does not have it. `synod files \
                 lost` lists all such objects: delete them, or go on without them with --skip-lost-files"
            )));
        }
        eprintln!("synod: the backup lacks {name}: no member has an intact copy");
        files.add_lost(record).map_err(refused)
    }
}

fn incomplete(cause: &str) -> Problem {
    without_origin(NotStored::Incomplete(format!("the files cannot be saved: {cause}")))
}

fn out_of_order() -> Problem {
    incomplete("a part of the data is missing")
}
