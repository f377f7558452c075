//! What only this protocol knows of a table, such as its tags, and the operations for tags and time to live.

use crate::error::Result;
use crate::limits::{TAG_CHARS_MAX, TAGS_MAX};
use crate::parameters::TableName;
use crate::protection::Encryption;
use crate::service::Call;
use crate::tables::{Named, check_attribute};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use synod_access::Access;
use synod_items::{Invalid, Scalar, ensure};
use synod_table_rules::{Attribute, Entry, IndexKind, KeySchema, Table};

#[derive(Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum BillingMode {
    Provisioned,
    #[default]
    PayPerRequest,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum TableClass {
    Standard,
    StandardInfrequentAccess,
}

/// The numbers of one of the throughput parameters.
pub(crate) type Units = BTreeMap<String, i64>;

/// The throughput of a table or a global index. It is stored, and not enforced.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Throughput {
    pub(crate) provisioned: Option<Units>,
    pub(crate) on_demand: Option<Units>,
    pub(crate) warm: Option<Units>,
}

impl Throughput {
    pub(crate) fn set(
        &mut self,
        mode: BillingMode,
        [provisioned, on_demand, warm]: [&Option<Units>; 3],
    ) -> std::result::Result<(), Invalid> {
        // Programs that copy a description send zeros.
        let provisioned = provisioned
            .clone()
            .filter(|it| mode == BillingMode::Provisioned || it.values().any(|units| *units != 0));
        ensure!(
            mode == BillingMode::Provisioned || provisioned.is_none(),
            "ProvisionedThroughput cannot be specified when BillingMode is PAY_PER_REQUEST"
        );
        ensure!(
            provisioned.iter().all(|it| it.len() == 2 && it.values().all(|units| *units > 0)),
            "ReadCapacityUnits and WriteCapacityUnits must both be at least 1"
        );
        for (stored, given, names) in [
            (&mut self.provisioned, &provisioned, ["ReadCapacityUnits", "WriteCapacityUnits"]),
            (&mut self.on_demand, on_demand, ["MaxReadRequestUnits", "MaxWriteRequestUnits"]),
            (&mut self.warm, warm, ["ReadUnitsPerSecond", "WriteUnitsPerSecond"]),
        ] {
            for (name, units) in given.iter().flatten() {
                ensure!(names.contains(&name.as_str()), "{}", crate::parameters::unsupported(name));
                stored.get_or_insert_default().insert(name.clone(), *units);
            }
        }
        Ok(())
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct Tag {
    key: String,
    value: String,
}

/// Stored as JSON in [`Entry::settings`].
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Settings {
    pub(crate) billing_mode: BillingMode,
    /// By index. The table has the empty name.
    pub(crate) throughput: BTreeMap<String, Throughput>,
    pub(crate) class: Option<TableClass>,
    pub(crate) is_protected: bool,
    tags: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) encryption: Option<Encryption>,
    /// The period of point-in-time recovery.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) recovery_days: Option<u64>,
}

impl Settings {
    /// A table that a recovery has found without an entry has the defaults.
    pub(crate) fn of(entry: &Entry) -> Self {
        serde_json::from_slice(&entry.settings).unwrap_or_default()
    }

    pub(crate) fn encode(&self) -> Bytes {
        json!(self).to_string().into()
    }

    /// The limits of on-demand throughput end with their mode: no request would remove them afterwards.
    pub(crate) fn set_billing_mode(&mut self, mode: BillingMode) {
        if (self.billing_mode, mode) == (BillingMode::PayPerRequest, BillingMode::Provisioned) {
            self.throughput.values_mut().for_each(|throughput| throughput.on_demand = None);
        }
        self.billing_mode = mode;
    }

    pub(crate) fn add_tags(&mut self, tags: &[Tag]) -> synod_table_rules::Result<()> {
        let (key_max, value_max) = TAG_CHARS_MAX;
        for Tag { key, value } in tags {
            ensure!(
                (1..=key_max).contains(&key.chars().count()) && value.chars().count() <= value_max,
                "A tag has a key of 1 to {key_max} characters, and a value of at most {value_max}"
            );
            ensure!(!key.starts_with("aws:"), "The key of a tag must not begin with aws:");
            self.tags.insert(key.clone(), value.clone());
        }
        ensure!(self.tags.len() <= TAGS_MAX, "A table has at most {TAGS_MAX} tags");
        Ok(())
    }
}

type Change<'a> = dyn Fn(&mut Table, &mut Settings) -> synod_table_rules::Result<()> + Sync + 'a;

pub(crate) async fn alter(
    call: &Call<'_>,
    TableName(name): &TableName,
    change: &Change<'_>,
) -> Result<Entry> {
    call.manage(name, |user| async move { alter_as(call, &user, name, change).await }).await
}

/// Like [`alter`], within [`Call::manage`].
pub(crate) async fn alter_as(
    call: &Call<'_>,
    user: &Access,
    name: &str,
    change: &Change<'_>,
) -> synod_table_rules::Result<Entry> {
    let change = |entry: &mut Entry| {
        let mut settings = Settings::of(entry);
        change(&mut entry.table, &mut settings).map(|()| entry.settings = settings.encode())
    };
    call.tables.alter(user, name, &change).await
}

pub(crate) async fn entry(call: &Call<'_>, TableName(name): &TableName) -> Result<Entry> {
    Ok(call.tables.describe(&call.user([name]), name).await?)
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct TagResource {
    resource_arn: TableName,
    tags: Vec<Tag>,
}

pub(crate) async fn tag(call: &Call<'_>, request: TagResource) -> Result<Value> {
    alter(call, &request.resource_arn, &|_, settings| settings.add_tags(&request.tags))
        .await
        .map(|_| json!({}))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct UntagResource {
    resource_arn: TableName,
    tag_keys: Vec<String>,
}

pub(crate) async fn untag(call: &Call<'_>, request: UntagResource) -> Result<Value> {
    let remove = |_: &mut Table, settings: &mut Settings| {
        settings.tags.retain(|key, _| !request.tag_keys.contains(key));
        Ok(())
    };
    alter(call, &request.resource_arn, &remove).await.map(|_| json!({}))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct ListTags {
    resource_arn: TableName,
}

pub(crate) async fn list_tags(call: &Call<'_>, request: ListTags) -> Result<Value> {
    let tags = Settings::of(&entry(call, &request.resource_arn).await?).tags;
    Ok(
        json!({ "Tags": tags.into_iter().map(|(key, value)| Tag { key, value }).collect::<Vec<_>>() }),
    )
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct UpdateTimeToLive {
    table_name: TableName,
    time_to_live_specification: TimeToLive,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct TimeToLive {
    enabled: bool,
    attribute_name: String,
}

pub(crate) async fn update_time_to_live(
    call: &Call<'_>,
    request: UpdateTimeToLive,
) -> Result<Value> {
    let wanted @ TimeToLive { enabled, attribute_name: name } = &request.time_to_live_specification;
    check_attribute(name)?;
    let change = |table: &mut Table, _: &mut Settings| {
        let now = table.time_to_live();
        ensure!(
            now.is_none_or(|it| it == name),
            "TimeToLive is active on a different AttributeName: {}",
            now.unwrap_or_default()
        );
        ensure!(
            now.is_some() != *enabled,
            "TimeToLive is already {}",
            if *enabled { "enabled" } else { "disabled" }
        );
        table.indexes.retain(|it| it.kind != IndexKind::Expiry);
        let key = KeySchema(vec![Attribute { name: name.clone(), kind: Scalar::N }]);
        if *enabled { table.add_index(String::new(), IndexKind::Expiry, key, None) } else { Ok(()) }
    };
    alter(call, &request.table_name, &change)
        .await
        .map(|_| json!({ "TimeToLiveSpecification": wanted }))
}

pub(crate) async fn describe_time_to_live(call: &Call<'_>, request: Named) -> Result<Value> {
    let description = match entry(call, &request.table_name).await?.table.time_to_live() {
        Some(name) => json!({ "TimeToLiveStatus": "ENABLED", "AttributeName": name }),
        None => json!({ "TimeToLiveStatus": "DISABLED" }),
    };
    Ok(json!({ "TimeToLiveDescription": description }))
}
