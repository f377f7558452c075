//! The members that have a port from which only logins keep strangers. While there is one, authentication stays enabled.

use crate::handle::NodeHandle;
use crate::limits::MEMBERS_CHECK_INTERVAL;
use crate::members::unreadable;
use crate::roster::store_key;
use bytes::Bytes;
use synod_access::{Backend, Context, Failure, Refused};
use synod_auth::ChangeRefusal;
use synod_catalog::{PutIfUnchanged, Settings};
use synod_consensus::{GroupId, StoreId};
use synod_group_host::{publish, read_key};
use synod_mvcc::Reader;
use tokio::time::sleep;

const META: Context = Context::new(GroupId::META);

/// The setting that opens ports to clients without a certificate, also on members that start later.
const WAIVER: &str = "without-client-certs";

fn key(store: StoreId) -> Bytes {
    store_key("needs-logins/", store)
}

fn needs_logins(meta: &Reader, store: StoreId) -> Result<bool, Failure> {
    Ok(read_key(meta, key(store)).map_err(unreadable)?.is_some())
}

impl NodeHandle {
    /// Makes every member refuse to disable the cluster's authentication. Retries until that is recorded.
    pub async fn keep_authentication(&self) {
        publish(self.host().clone(), key(self.store()), Bytes::new()).await;
    }

    /// Whether the local state of group 0 has the record of [`NodeHandle::keep_authentication`].
    #[must_use]
    pub fn keeps_authentication(&self) -> bool {
        needs_logins(&self.host().status().meta().reader(), self.store()).unwrap_or(false)
    }

    /// Undoes the [`NodeHandle::keep_authentication`] of an earlier start. Retries until that is recorded.
    pub async fn release_authentication(&self) {
        while self.release_once().await.is_err() {
            sleep(MEMBERS_CHECK_INTERVAL).await;
        }
    }

    async fn release_once(&self) -> Result<(), Failure> {
        self.linearize(&META).await?;
        if self.keeps_authentication() {
            let deletion = PutIfUnchanged::default().and_delete(key(self.store()));
            self.host().change_meta(&deletion.command()).await?;
        }
        Ok(())
    }

    /// Refuses to disable authentication if a member needs it, even one that is down.
    pub(super) fn check_ports(&self, meta: &Reader) -> Result<(), Failure> {
        let is_waived = Settings::read(meta).map_err(unreadable)?.get(WAIVER).is_some();
        for store in self.roster().map_err(unreadable)?.members.into_keys() {
            if is_waived || needs_logins(meta, store)? {
                return Err(Failure::Refused(Refused::Accounts(ChangeRefusal::PortNeedsLogins)));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_keep_their_format() {
        assert_eq!(key(StoreId(0xa1)), "needs-logins/00000000000000a1");
    }
}
