//! Adds the files of a running cluster to a backup.

use super::cluster::ClusterExport;
use super::without_origin;
use crate::backup::export::NotStored;
use crate::backup::{file_name, refused};
use std::collections::BTreeMap;
use std::time::Duration;
use synod_api::synod::backup::v1::export_cluster_response::Kind as Part;
use synod_api::synod::backup::v1::export_files_response::Kind as Sent;
use synod_api::synod::backup::v1::{ExportClusterRequest, FilePage, FileRecord};
use synod_backup::{BackupWriter, FilesWriter, Record};
use synod_cli::problem::Problem;
use synod_files_server::{Object, Saved};

/// How long the command waits for the member at least. That may itself wait for a member that has failed.
const TIMEOUT_MIN: Duration = Duration::from_secs(60);

/// The objects whose bytes were read from the cluster, because no earlier backup or object had them.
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
        let has_versions = |saved: &Saved| matches!(saved, Saved::Bucket(bucket, _) if bucket.settings.is_versioned());
        if saved.iter().any(has_versions) {
            files.note_versions();
        }
        let wanted = wanted_places(files, &saved);
        let request = ExportClusterRequest { wanted: wanted.clone(), ..Default::default() };
        self.call.send(request).await;
        for ((at, FileRecord { key, value }), saved) in (0..).zip(page.records).zip(saved) {
            if saved.needs_version_4() {
                files.note_version_4(saved.master_key_id());
            }
            match saved {
                Saved::Bucket(..) => files.add_bucket((key, value)).map_err(refused)?,
                Saved::Definition(_) => files.add_definition((key, value)).map_err(refused)?,
                Saved::Object(_, object) if wanted.binary_search(&at).is_ok() => {
                    self.store_object(files, (key, value), &object).await?
                }
                Saved::Object(_, object) if files.knows(object.blob.0, object.stored_size()) => {
                    files
                        .add_known((key, value), object.blob.0, object.stored_size())
                        .map_err(refused)?
                }
                // A newer version has broken off within the bytes that it shares with this one.
                Saved::Object(..) => self.go_on_without(files, (key, value))?,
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
        let mut writer = files.object(object.blob.0);
        let mut crc64 =
            synod_files_server::ChecksumHasher::new(synod_files_server::Algorithm::Crc64Nvme);
        let size = object.stored_size();
        while writer.size() < size {
            match self.next().await? {
                Sent::Data(data) => {
                    crc64.update(&data);
                    writer.write(&data).map_err(refused)?;
                }
                Sent::Lost(_) => {
                    writer.break_off().map_err(refused)?;
                    return self.go_on_without(files, record);
                }
                Sent::Page(_) | Sent::End(_) => return Err(out_of_order()),
            }
        }
        // Later backups rely on these bytes without reading them again.
        if crc64.finish().crc() != object.stored_crc64 {
            return Err(incomplete(&format!("{} was damaged on its way", file_name(&record.0))));
        }
        self.read = Read { objects: self.read.objects + 1, bytes: self.read.bytes + size };
        writer.finish(record).map_err(refused)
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

/// The places of the objects in a page whose bytes the backup lacks, and does not get with an earlier object of the page.
fn wanted_places(files: &FilesWriter<'_>, page: &[Saved]) -> Vec<u32> {
    let mut wanted = Vec::new();
    let mut longest = BTreeMap::new();
    for (at, saved) in (0..).zip(page) {
        let Saved::Object(_, object) = saved else { continue };
        let size = object.stored_size();
        let coming_bytes: &mut u64 = longest.entry(object.blob).or_default();
        let is_coming = files.shares_blobs() && (1..=*coming_bytes).contains(&size);
        if !is_coming && !files.knows(object.blob.0, size) {
            wanted.push(at);
        }
        *coming_bytes = size.max(*coming_bytes);
    }
    wanted
}

fn incomplete(cause: &str) -> Problem {
    without_origin(NotStored::Incomplete(format!("the files cannot be saved: {cause}")))
}

fn out_of_order() -> Problem {
    incomplete("a part of the data is missing")
}
