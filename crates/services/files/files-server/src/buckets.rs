//! The calls on buckets and their settings.

use crate::limits::DAY_MS;
use crate::rights::allows;
use crate::shared::blocking;
use crate::{Error, Files, principals, usage};
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_access::{Access, AuditResult, Feature};
use synod_auth::Denied;
use synod_files_rules::{
    Action, Bucket, BucketChange, Document, NewBucket, Path, Refusal, Retention, State, Usage,
};

const NOT_UPGRADED: Error = Error::Unavailable(
    "the previous release cannot read this policy, setting or view, so it waits until all members are upgraded",
);

impl Files {
    /// The buckets in which the caller has a right, by name.
    pub async fn buckets(&self, access: &Access) -> Result<Vec<Bucket>, Error> {
        let state = self.request(access, &[Action::LOGIN.anywhere()])?.confirmed_state().await?;
        let access = access.clone();
        let is_seen =
            move |state: &_, it: &Bucket| allows(state, &access, &Action::SEE.in_bucket(&it.name));
        blocking(move || {
            Ok::<_, Error>(state.buckets()?.into_iter().filter(|it| is_seen(&state, it)).collect())
        })
        .await
    }

    /// The sizes of the buckets that are not empty, in this node's state; `None` until they are counted. It checks no rights.
    pub async fn usage(&self) -> Result<Option<BTreeMap<String, Usage>>, Error> {
        usage::read(&self.shared, |tally| tally.buckets.clone()).await
    }

    /// All buckets with the sizes that the leader has last saved, for metrics. Empty until it has.
    pub fn saved_usage(&self) -> Result<Vec<(Bucket, Usage)>, Error> {
        let state = self.shared.cluster.state()?;
        let Some(tally) = state.saved_tally()? else { return Ok(Vec::new()) };
        let with_usage =
            |it: Bucket| (tally.buckets.get(&it.name).copied().unwrap_or_default(), it);
        Ok(state.buckets()?.into_iter().map(with_usage).map(|(usage, it)| (it, usage)).collect())
    }

    /// Whether this node knows of any bucket. It checks no rights.
    pub fn has_buckets(&self) -> Result<bool, Error> {
        Ok(self.shared.cluster.state()?.has_buckets()?)
    }

    /// A bucket in which the caller has a right.
    pub async fn bucket(&self, access: &Access, name: &str) -> Result<Bucket, Error> {
        self.bucket_for(access, name, Action::SEE).await
    }

    /// A bucket, for a caller who may do this with it.
    pub async fn bucket_for(
        &self,
        access: &Access,
        name: &str,
        action: Action,
    ) -> Result<Bucket, Error> {
        Ok(self
            .request(access, &[action.in_bucket(name)])?
            .confirmed_state()
            .await?
            .bucket(name)?)
    }

    /// Creates a bucket, unless it exists.
    pub async fn create_bucket(&self, access: &Access, name: &str) -> Result<(), Error> {
        self.create_bucket_with(access, name, NewBucket::default()).await
    }

    /// Creates a bucket with all its settings, or changes nothing: see [`synod_files_rules::State::create_bucket_with`].
    pub async fn create_bucket_with(
        &self,
        access: &Access,
        name: &str,
        mut new: NewBucket,
    ) -> Result<(), Error> {
        if !self.stores_reported_settings() {
            new.location = None;
        }
        let mut rights = vec![Action::CREATE_BUCKET.in_bucket(name)];
        rights.extend(new.has_lock.then(|| Action::PUT_LOCK_CONFIGURATION.in_bucket(name)));
        rights.extend(new.tags.is_some().then(|| Action::PUT_BUCKET_TAGGING.in_bucket(name)));
        let request = self.request(access, &rights)?;
        let decide = |state: &State, now| state.create_bucket_with(name, new.clone(), now);
        if new.has_lock || new.tags.is_some() {
            return request.write_confirmed(decide).await;
        }
        // Tools do this before every upload, so any right in a bucket that exists is enough.
        if !self.allows(access, &rights[0]) && self.bucket(access, name).await.is_ok() {
            return Ok(());
        }
        request.write(decide).await
    }

    /// Deletes a bucket without objects and versions, and aborts its uploads. A missing right is reported before a bucket
    /// that is not empty, so that a client learns of it before it deletes the objects.
    pub async fn delete_bucket(&self, access: &Access, name: &str) -> Result<(), Error> {
        let rights = [Action::DELETE_BUCKET.in_bucket(name)];
        let request = self.request(access, &rights)?;
        let bucket = request.confirmed_state().await?.bucket(name)?;
        self.require_to_delete_settings(access, &bucket).await?;
        let mut has_begun = false;
        loop {
            let name = bucket.name.clone();
            let step =
                self.change(access, &rights, move |state, now| state.delete_bucket(&name, now));
            let is_gone = step.await.map_err(|error| error.of_step(has_begun))?;
            if is_gone {
                return Ok(());
            }
            has_begun = true;
        }
    }

    async fn require_to_delete_settings(
        &self,
        access: &Access,
        bucket: &Bucket,
    ) -> Result<(), Error> {
        let Some(action) = bucket.settings.action_to_delete() else { return Ok(()) };
        match self.require(access, &[action.in_bucket(&bucket.name)]).await {
            Err(Error::Refused(Refusal::NeedsManage)) => Err(Refusal::DeletionNeedsManage.into()),
            Err(Error::Denied(Denied::NotPermitted)) if action == Action::ROOT => {
                Err(Refusal::DeletionNeedsRoot.into())
            }
            checked => checked,
        }
    }

    /// Refuses a caller who may not delete every object of a bucket.
    pub async fn require_to_empty_bucket(&self, access: &Access, name: &str) -> Result<(), Error> {
        let rights = [Action::DELETE_BUCKET.in_bucket(name)];
        self.require_to_delete_all(access, &rights, &Path::new(name, "")?).await
    }

    /// A large setting of a bucket.
    pub async fn document(
        &self,
        access: &Access,
        bucket: &str,
        kind: Document,
    ) -> Result<Option<Bytes>, Error> {
        let action = match kind {
            Document::Cors => Action::GET_BUCKET_CORS,
            Document::Policy => Action::GET_BUCKET_POLICY,
            Document::Lifecycle => Action::GET_LIFECYCLE,
            Document::Tags => Action::GET_BUCKET_TAGGING,
            Document::Location => Action::GET_BUCKET_LOCATION,
        };
        Ok(self
            .request(access, &[action.in_bucket(bucket)])?
            .confirmed_state()
            .await?
            .document(bucket, kind)?)
    }

    /// The location of a bucket in this node's state, for a protocol that has just found the bucket. It checks no rights.
    pub fn location(&self, bucket: &str) -> Result<Option<Bytes>, Error> {
        Ok(self.shared.cluster.state()?.document(bucket, Document::Location)?)
    }

    /// The CORS rules for the protocol itself, which needs them for requests without a user.
    pub async fn cors_in_force(&self, bucket: &str) -> Result<Option<Bytes>, Error> {
        Ok(self.shared.cluster.confirmed_state().await?.document(bucket, Document::Cors)?)
    }

    /// Changes a setting of a bucket. The audit log gets the changes of those that protect its data.
    pub async fn change_bucket(
        &self,
        access: &Access,
        bucket: &str,
        change: &BucketChange,
    ) -> Result<(), Error> {
        let rights = [change.action().in_bucket(bucket)];
        let request = self.request(access, &rights)?;
        request.require_rights().await?;
        let change = &match self.stores_reported_settings() {
            true => change.clone(),
            false => change.clone().without_reported_settings(),
        };
        match change {
            BucketChange::Policy(Some(policy)) => {
                if policy.needs_version_6() {
                    self.require_policy_elements()?;
                }
                principals::check(&self.shared, policy).await?;
            }
            BucketChange::Encryption(true) | BucketChange::EncryptionWithBucketKey => {
                self.master_key().await?;
            }
            BucketChange::Lock(Some(default)) => {
                self.check_retention(|time_ms| Some(default.at(time_ms)))?
            }
            _ => {}
        }
        request.write_confirmed(|state, now| state.change_bucket(bucket, change, now)).await?;
        if !matches!(change, BucketChange::Cors(_) | BucketChange::Tags(_)) {
            access.log_change(AuditResult::Done).await;
        }
        Ok(())
    }

    fn stores_reported_settings(&self) -> bool {
        self.shared.cluster.meta.status().supports(Feature::ReportedSettings)
    }

    pub(crate) fn require_policy_elements(&self) -> Result<(), Error> {
        let is_supported = self.shared.cluster.meta.status().supports(Feature::PolicyElements);
        if is_supported { Ok(()) } else { Err(NOT_UPGRADED) }
    }

    /// Refuses a retention, which may depend on the time, if it has ended or is longer than the operator allows.
    pub(crate) fn check_retention(
        &self,
        at: impl FnOnce(u64) -> Option<Retention>,
    ) -> Result<(), Error> {
        let (time_ms, max) =
            (self.shared.cluster.clock().now_ms(), self.shared.options.retention_max.get());
        let max_ms = u64::try_from(max.as_millis()).unwrap_or(u64::MAX);
        match at(time_ms).map(|it| it.until_ms.saturating_sub(time_ms)) {
            Some(rest_ms) if !(1..=max_ms).contains(&rest_ms) => {
                Err(Refusal::InvalidRetention(max_ms / DAY_MS).into())
            }
            _ => Ok(()),
        }
    }
}
