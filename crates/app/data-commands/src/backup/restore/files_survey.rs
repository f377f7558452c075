//! Asks the cluster what it refuses of a restore, and what it cannot take as it was saved.

use super::files::Verified;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use synod_api::synod::backup::v1::file_restore_client::FileRestoreClient;
use synod_api::synod::backup::v1::survey_files_request::Scope;
use synod_api::synod::backup::v1::{FileRecord, SurveyFilesRequest, SurveyFilesResponse};
use synod_cli::connection::Cluster;
use synod_cli::problem::Problem;
use synod_client::{Kind, UserChannel};
use synod_files_server::Saved;

/// The bytes of the records of one request: less than any member accepts.
const PAGE_BYTES: usize = 64 << 10;

/// The result of a survey.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Finding {
    AsSaved,
    /// The survey has printed what differs.
    Differences,
}

/// Prints a warning for each difference.
pub(super) async fn survey(
    cluster: &Cluster,
    files: &Verified,
    scope: Scope,
) -> Result<Finding, Problem> {
    let mut records = files.records();
    let mut versioned_buckets = BTreeSet::new();
    let mut longest = BTreeMap::new();
    let mut survey = Survey { cluster, scope, finding: Finding::AsSaved };
    // The cluster counts a blob once within a page. So the versions that add no bytes are in pages of their own, which are not summed.
    let mut summed = Page::default();
    let mut repeated = Page::default();
    let mut added_bytes = 0;
    while let Some((key, value)) = records.recv().await {
        let mut is_repeated = false;
        let is_compared = match Saved::decode(&key, value.clone()) {
            Ok(Saved::Bucket(bucket, _)) => {
                versioned_buckets.extend(bucket.settings.is_versioned().then_some(bucket.name));
                scope != Scope::Copies
            }
            Ok(Saved::Object(name, object)) => {
                let is_versioned = versioned_buckets.contains(name.bucket());
                if is_versioned && scope != Scope::Whole && object.size > 0 {
                    let known_bytes: &mut u64 = longest.entry(object.blob).or_default();
                    is_repeated = object.size <= *known_bytes;
                    *known_bytes = object.size.max(*known_bytes);
                }
                // Without versions, a client's newer object rightly takes the place of the saved one.
                scope != Scope::Whole || is_versioned
            }
            Ok(Saved::Definition(_)) | Err(_) => false,
        };
        if is_compared {
            let page = if is_repeated { &mut repeated } else { &mut summed };
            page.bytes += key.len() + value.len();
            page.records.push(FileRecord { key, value });
        }
        if summed.bytes >= PAGE_BYTES {
            added_bytes = survey.compare(take(&mut summed), added_bytes).await?;
        }
        if repeated.bytes >= PAGE_BYTES {
            survey.compare(take(&mut repeated), 0).await?;
        }
    }
    survey.compare(summed, added_bytes).await?;
    if repeated.bytes > 0 {
        survey.compare(repeated, 0).await?;
    }
    Ok(survey.finding)
}

/// The records of one request.
#[derive(Default)]
struct Page {
    records: Vec<FileRecord>,
    bytes: usize,
}

struct Survey<'a> {
    cluster: &'a Cluster,
    scope: Scope,
    finding: Finding,
}

impl Survey<'_> {
    /// Returns what the restore adds with a page, if the pages before it add `added_bytes`.
    async fn compare(&mut self, page: Page, added_bytes: u64) -> Result<u64, Problem> {
        let request =
            SurveyFilesRequest { scope: self.scope.into(), records: page.records, added_bytes };
        let response = ask(self.cluster, &request).await?;
        for difference in &response.differences {
            eprintln!("WARNING: {difference}");
            self.finding = Finding::Differences;
        }
        for version in &response.left_out {
            eprintln!(
                "WARNING: {version} is missing: its bucket has kept no versions, another one has its place, or it was deleted again. --only and --as restore it into a new bucket"
            );
            self.finding = Finding::Differences;
        }
        Ok(response.added_bytes)
    }
}

async fn ask(
    cluster: &Cluster,
    request: &SurveyFilesRequest,
) -> Result<SurveyFilesResponse, Problem> {
    let call = |channel: UserChannel| async move {
        FileRestoreClient::new(channel).survey_files(request.clone()).await
    };
    cluster.call(Kind::Read, call).await
}
