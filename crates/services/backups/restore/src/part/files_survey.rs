//! Asks the cluster what it refuses of a restore, and what it cannot take as it was saved.

use crate::calls::try_send;
use crate::files::Verified;
use crate::{Error, Reporter};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use synod_api::synod::backup::v1::file_restore_client::FileRestoreClient;
use synod_api::synod::backup::v1::survey_files_request::Scope;
use synod_api::synod::backup::v1::{FileRecord, SurveyFilesRequest, SurveyFilesResponse};
use synod_client::{Client, Kind, UserChannel};
use synod_files_server::{Blob, Saved};

/// The bytes of the records of one request: less than any member accepts.
const PAGE_BYTES: usize = 64 << 10;

/// The bytes of the records that wait for the others of their blobs. Beyond that, a blob may count more than once.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// The result of a survey.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Finding {
    AsSaved,
    /// The survey has reported what differs.
    Differences,
}

/// Reports a warning for each difference.
pub(super) async fn survey(
    cluster: &Client,
    files: &Verified,
    scope: Scope,
    reporter: Reporter,
) -> Result<Finding, Error> {
    let shared_blobs = match scope {
        Scope::Whole => BTreeSet::new(),
        _ => shared_blobs(files).await,
    };
    let mut records = files.records();
    let mut versioned_buckets = BTreeSet::new();
    let mut survey = Survey {
        cluster,
        scope,
        reporter,
        page: Records::default(),
        added_bytes: 0,
        finding: Finding::AsSaved,
    };
    // The cluster counts a blob once within a page, so the versions that share one are sent together.
    let mut waiting = BTreeMap::<Blob, Records>::new();
    let mut waiting_bytes = 0;
    while let Some((key, value)) = records.recv().await {
        let mut shared_blob = None;
        let is_compared = match Saved::decode(&key, value.clone()) {
            Ok(Saved::Bucket(bucket, _)) => {
                versioned_buckets.extend(bucket.settings.is_versioned().then_some(bucket.name));
                scope != Scope::Copies
            }
            Ok(Saved::Object(name, object)) => {
                shared_blob = shared_blobs.get(&object.blob);
                // Without versions, a client's newer object rightly takes the place of the saved one.
                scope != Scope::Whole || versioned_buckets.contains(name.bucket())
            }
            Ok(Saved::Definition(_)) | Err(_) => false,
        };
        let bytes = key.len() + value.len();
        let record = FileRecord { key, value };
        if let Some(blob) = shared_blob {
            waiting.entry(*blob).or_default().push(record);
            waiting_bytes += bytes;
        } else if is_compared {
            survey.add([Records { list: vec![record], bytes }]).await?;
        }
        if waiting_bytes >= WAITING_BYTES_MAX {
            survey.add(take(&mut waiting).into_values()).await?;
            waiting_bytes = 0;
        }
    }
    survey.add(waiting.into_values()).await?;
    survey.compare(survey.added_bytes).await?;
    Ok(survey.finding)
}

/// The blobs of which several versions have bytes.
async fn shared_blobs(files: &Verified) -> BTreeSet<Blob> {
    let mut records = files.records();
    let mut seen = BTreeSet::new();
    let mut shared = BTreeSet::new();
    while let Some((key, value)) = records.recv().await {
        if let Ok(Saved::Object(_, object)) = Saved::decode(&key, value)
            && object.size > 0
            && !seen.insert(object.blob)
        {
            shared.insert(object.blob);
        }
    }
    shared
}

#[derive(Default)]
struct Records {
    list: Vec<FileRecord>,
    bytes: usize,
}

impl Records {
    fn push(&mut self, record: FileRecord) {
        self.bytes += record.key.len() + record.value.len();
        self.list.push(record);
    }
}

struct Survey<'a> {
    cluster: &'a Client,
    scope: Scope,
    reporter: Reporter,
    /// The records of the next request.
    page: Records,
    /// What the restore adds with the records before those.
    added_bytes: u64,
    finding: Finding,
}

impl Survey<'_> {
    /// Puts the records of each blob into one page. Those that need several get their own, of which only the largest counts.
    async fn add(&mut self, blobs: impl IntoIterator<Item = Records>) -> Result<(), Error> {
        for records in blobs {
            if self.page.bytes + records.bytes > PAGE_BYTES {
                self.compare(self.added_bytes).await?;
            }
            let earlier_bytes = self.added_bytes;
            for record in records.list {
                if self.page.bytes >= PAGE_BYTES {
                    self.compare(earlier_bytes).await?;
                }
                self.page.push(record);
            }
            if records.bytes > PAGE_BYTES {
                self.compare(earlier_bytes).await?;
            }
        }
        Ok(())
    }

    /// Sends the page. The restore adds `added_bytes` beside it.
    async fn compare(&mut self, added_bytes: u64) -> Result<(), Error> {
        let records = take(&mut self.page).list;
        let request = SurveyFilesRequest { scope: self.scope.into(), records, added_bytes };
        let response = ask(self.cluster, &request).await?;
        for difference in &response.differences {
            self.reporter.warn(difference);
            self.finding = Finding::Differences;
        }
        for version in &response.left_out {
            self.reporter.warn(format!("{version} is missing: its bucket has kept no versions, another one has its place, or it was deleted again. --only and --as restore it into a new bucket"));
            self.finding = Finding::Differences;
        }
        self.added_bytes = self.added_bytes.max(response.added_bytes);
        Ok(())
    }
}

async fn ask(cluster: &Client, request: &SurveyFilesRequest) -> Result<SurveyFilesResponse, Error> {
    let call = |channel: UserChannel| async move {
        FileRestoreClient::new(channel).survey_files(request.clone()).await
    };
    try_send(cluster, Kind::Read, call).await
}
