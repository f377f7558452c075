//! Deletes the transactions that have ended long ago.

use crate::Error;
use crate::limits::{BATCH_MAX, EXPIRY_INTERVAL_MAX, EXPIRY_INTERVAL_MIN};
use std::convert::Infallible;
use std::time::Duration;
use synod_access::Live;
use synod_saga_rules::store::Expiry;
use synod_service::Leader;

/// Deletes each transaction once it has been finished for `keep`. It deletes nothing while the time is in doubt.
pub(super) async fn run(leader: &Leader, keep: &Live<Duration>) -> Result<Infallible, Error> {
    let clock = &leader.access().environment().clock;
    loop {
        clock.confirmation().await;
        let keep = keep.get();
        let keep_ms = u64::try_from(keep.as_millis()).unwrap_or(u64::MAX);
        if let Some(time) = clock.confirmed() {
            delete_ended_before(leader, time.cutoff_ms(keep_ms).try_into().unwrap_or(0)).await?;
        }
        clock.sleep(keep.clamp(EXPIRY_INTERVAL_MIN, EXPIRY_INTERVAL_MAX)).await;
    }
}

async fn delete_ended_before(leader: &Leader, time_ms: u64) -> Result<(), Error> {
    let access = leader.access();
    let mut expiry = Expiry::before(time_ms);
    while let Some(command) = expiry.next(&access.reader_now()?, BATCH_MAX)? {
        if access.propose(&command).await.is_err() {
            // The next run tries again.
            break;
        }
    }
    Ok(())
}
