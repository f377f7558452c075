//! Lets a key space continue above the revisions of a cluster whose data it imports.

use synod_access::Feature;
use synod_frontend::grpc::status;
use synod_mvcc::{Command, Revision, RevisionSkip};
use synod_service::Call;
use synod_service::errors::{failure, invalid, refusal};
use tonic::{Code, Status};

/// Half of all revisions stay for the writes after an import.
const ABOVE_MAX: i64 = i64::MAX / 2;

/// Returns the key space's revision afterwards.
pub(super) async fn raise(call: &Call, above: i64) -> Result<Revision, Status> {
    call.require_root().await?;
    if !(1..=ABOVE_MAX).contains(&above) {
        return Err(invalid(&format!("the revision must be between 1 and {ABOVE_MAX}")));
    }
    if !call.access.status().supports(Feature::RevisionFloor) {
        let text = "synod: an import needs cluster version 6, without which revisions and zxids would go back: \
                    upgrade all members, and run `synod cluster upgrade`";
        return Err(status(Code::FailedPrecondition, text, true));
    }
    let skip = RevisionSkip::ToTime { now_ms: call.access.environment().clock.now_ms() };
    let revision = skip.after(Revision(above)).expect("half of the numbers are left");
    let applied = call.access.propose(&Command::RaiseRevision(revision)).await.map_err(failure)?;
    applied.result.map_err(refusal)?;
    Ok(applied.revision)
}
