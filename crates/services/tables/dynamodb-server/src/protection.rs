//! The settings of a table for encryption and point-in-time recovery.
//!
//! Neither changes how the table is stored. Each is a claim about the cluster, so a table accepts and reports it only while it is true.

use crate::error::{Error, Result};
use crate::limits::{KEY_ID_BYTES_MAX, RECOVERY_DAYS_MAX};
use crate::parameters::TableName;
use crate::reply::{seconds, without_nulls};
use crate::service::Call;
use crate::settings::{Settings, alter, entry};
use crate::tables::Named;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt;
use std::sync::Arc;
use synod_access::{Feature, Live};
use synod_items::{Invalid, ensure};
use synod_table_rules::{Entry, Table};

const DAY_MS: u64 = 24 * 3_600_000;

/// How the cluster protects its tables. A node puts it among the extensions of its frontend.
#[derive(Clone)]
pub struct Protection {
    /// Whether tables accept every setting, as a stand-in for DynamoDB in development.
    pub is_emulated: Live<bool>,
    /// Whether the operator says that the data directories are on encrypted volumes.
    pub has_encrypted_disks: Live<bool>,
    /// Returns the cluster's scheduled backups, if it has any.
    pub backups: Arc<dyn Fn() -> Option<Backups> + Send + Sync>,
}

/// The scheduled backups of a cluster.
#[derive(Clone, Copy, Debug)]
pub struct Backups {
    /// For how long every backup is kept.
    pub kept_ms: u64,
    /// The times of the oldest and of the newest backup; `None` before the first one.
    pub period_ms: Option<(u64, u64)>,
}

impl Default for Protection {
    fn default() -> Self {
        Self {
            is_emulated: false.into(),
            has_encrypted_disks: false.into(),
            backups: Arc::new(|| None),
        }
    }
}

impl fmt::Debug for Protection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Protection").finish_non_exhaustive()
    }
}

/// `SSESpecification`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct EncryptionSpecification {
    #[serde(rename = "Enabled")]
    is_enabled: Option<bool>,
    #[serde(rename = "SSEType")]
    kind: Option<String>,
    #[serde(rename = "KMSMasterKeyId")]
    key: Option<String>,
}

/// The stored setting.
#[derive(Serialize, Deserialize)]
pub(crate) struct Encryption {
    /// The id of a key in Amazon's KMS.
    key: Option<String>,
    /// The `SSEType` of the request, from cluster version 6 on.
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<String>,
}

impl EncryptionSpecification {
    /// The setting to store. Fails if it is not true.
    pub(crate) fn accept(&self, call: &Call<'_>) -> synod_table_rules::Result<Option<Encryption>> {
        if self.is_enabled != Some(true) {
            return Ok(None);
        }
        ensure!(
            matches!(self.kind.as_deref(), None | Some("KMS" | "AES256")),
            "The SSEType of SSESpecification must be KMS or AES256"
        );
        ensure!(
            self.key.iter().all(|key| (1..=KEY_ID_BYTES_MAX).contains(&key.len())),
            "The KMSMasterKeyId of SSESpecification must have 1 to {KEY_ID_BYTES_MAX} bytes"
        );
        let stores_kind = call.frontend.as_node().status().supports(Feature::ReportedSettings);
        let kind = self.kind.clone().filter(|_| stores_kind);
        let encryption = Encryption { key: self.key.clone(), kind };
        encryption.check(call.protection)?;
        Ok(Some(encryption))
    }
}

impl Encryption {
    fn check(&self, protection: &Protection) -> std::result::Result<(), Invalid> {
        if protection.is_emulated.get() {
            return Ok(());
        }
        ensure!(
            self.key.is_none(),
            "SSESpecification cannot have a KMSMasterKeyId, because Synod does not use Amazon's KMS: omit the key"
        );
        ensure!(
            protection.has_encrypted_disks.get(),
            "SSESpecification cannot be enabled, because Synod does not encrypt tables itself: put the data directories on \
             encrypted volumes, and start the members with --dynamodb-encrypted-disks"
        );
        Ok(())
    }

    /// `SSEDescription`; null if the setting is no longer true.
    pub(crate) fn description(&self, protection: &Protection) -> Value {
        if self.check(protection).is_err() {
            return Value::Null;
        }
        let kind = self.kind.as_deref().or(protection.is_emulated.get().then_some("KMS"));
        without_nulls(json!({ "Status": "ENABLED", "SSEType": kind, "KMSMasterKeyArn": self.key }))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct UpdateContinuousBackups {
    table_name: TableName,
    point_in_time_recovery_specification: RecoverySpecification,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct RecoverySpecification {
    point_in_time_recovery_enabled: bool,
    recovery_period_in_days: Option<u64>,
}

/// The cluster's backups, or those that it pretends to have.
fn backups(call: &Call<'_>) -> Option<Backups> {
    if !call.protection.is_emulated.get() {
        return (call.protection.backups)();
    }
    let now_ms = call.tables.as_node().cluster.now_ms();
    Some(Backups { kept_ms: RECOVERY_DAYS_MAX * DAY_MS, period_ms: Some((0, now_ms)) })
}

impl RecoverySpecification {
    /// The days to store. Without a number, they are as many as the backups cover.
    fn accept(&self, call: &Call<'_>) -> synod_table_rules::Result<Option<u64>> {
        if !self.point_in_time_recovery_enabled {
            return Ok(None);
        }
        let asked = self.recovery_period_in_days;
        ensure!(
            asked.is_none_or(|days| (1..=RECOVERY_DAYS_MAX).contains(&days)),
            "RecoveryPeriodInDays must be 1 to {RECOVERY_DAYS_MAX}"
        );
        let kept_days = backups(call).map_or(0, |backups| backups.kept_ms / DAY_MS);
        let days = asked.unwrap_or(kept_days.clamp(1, RECOVERY_DAYS_MAX));
        ensure!(
            days <= kept_days,
            "Point-in-time recovery cannot be enabled, because the cluster does not keep scheduled backups for that long: run \
             `synod backup schedule` with --keep-all {days}d or more"
        );
        Ok(Some(days))
    }
}

pub(crate) async fn update_backups(
    call: &Call<'_>,
    request: UpdateContinuousBackups,
) -> Result<Value> {
    let change = |_: &mut Table, settings: &mut Settings| {
        settings.recovery_days = request.point_in_time_recovery_specification.accept(call)?;
        Ok(())
    };
    let changed = alter(call, &request.table_name, &change).await;
    Ok(backups_description(call, &changed.map_err(Error::about_backups)?))
}

pub(crate) async fn describe_backups(call: &Call<'_>, request: Named) -> Result<Value> {
    let found = entry(call, &request.table_name).await;
    Ok(backups_description(call, &found.map_err(Error::about_backups)?))
}

fn backups_description(call: &Call<'_>, entry: &Entry) -> Value {
    let recovery = recovery_description(call, entry)
        .unwrap_or_else(|| json!({ "PointInTimeRecoveryStatus": "DISABLED" }));
    json!({ "ContinuousBackupsDescription": {
        "ContinuousBackupsStatus": "ENABLED", "PointInTimeRecoveryDescription": recovery,
    }})
}

/// `None` if the table lacks the setting, or if that is no longer true.
fn recovery_description(call: &Call<'_>, entry: &Entry) -> Option<Value> {
    let days = Settings::of(entry).recovery_days?;
    let wanted_ms = days.saturating_mul(DAY_MS);
    let backups = backups(call).filter(|backups| backups.kept_ms >= wanted_ms)?;
    let mut described =
        json!({ "PointInTimeRecoveryStatus": "ENABLED", "RecoveryPeriodInDays": days });
    let created_ms = entry.table.created_ms;
    if let Some((oldest_ms, newest_ms)) = backups.period_ms
        && newest_ms >= created_ms
    {
        let earliest_ms = oldest_ms.max(created_ms).max(newest_ms.saturating_sub(wanted_ms));
        described["EarliestRestorableDateTime"] = seconds(earliest_ms).into();
        described["LatestRestorableDateTime"] = seconds(newest_ms).into();
    }
    Some(described)
}
