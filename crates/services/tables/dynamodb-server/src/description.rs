//! DynamoDB's `TableDescription`.

use crate::reply::{push, seconds, without_nulls};
use crate::service::Call;
use crate::settings::{Settings, Throughput};
use crate::streams::specification;
use serde_json::{Value, json};
use synod_table_rules::{Entry, IndexKind, KeySchema, Stream, Survey};

pub(crate) fn table_arn(region: &str, table: &str) -> String {
    format!("arn:aws:dynamodb:{region}:000000000000:table/{table}")
}

/// `stream` is the table's newest one.
pub(crate) fn description(
    call: &Call<'_>,
    entry: &Entry,
    stream: Option<&Stream>,
    survey: &Survey,
    status: &str,
) -> Value {
    let (table, mut settings, size) =
        (&entry.table, Settings::of(entry), survey.size(&entry.table));
    let arn = table_arn(&call.region, &table.name);
    let attributes: Value = table
        .attributes()
        .iter()
        .map(|it| json!({ "AttributeName": it.name, "AttributeType": it.kind }))
        .collect();
    let mut described = json!({
        "TableName": table.name, "TableArn": arn, "TableStatus": status, "CreationDateTime": seconds(table.created_ms),
        "TableId": format!("{:08x}-0000-4000-8000-{:012x}", table.id >> 32, table.id as u32),
        "KeySchema": key_schema(&table.key), "AttributeDefinitions": attributes,
        "ItemCount": size.items, "TableSizeBytes": size.bytes, "DeletionProtectionEnabled": settings.is_protected,
        "BillingModeSummary": { "BillingMode": settings.billing_mode },
        "TableClassSummary": settings.class.map(|it| json!({ "TableClass": it })),
        "SSEDescription": settings.encryption.as_ref().map(|it| it.description(call.protection)),
    });
    if let Some(stream) = stream {
        specification::describe(&mut described, stream, &call.region);
    }
    add_throughput(&mut described, settings.throughput.remove("").unwrap_or_default());
    for index in table.named_indexes() {
        let projection = match index.included.as_deref() {
            None => json!({ "ProjectionType": "ALL" }),
            Some([]) => json!({ "ProjectionType": "KEYS_ONLY" }),
            Some(names) => json!({ "ProjectionType": "INCLUDE", "NonKeyAttributes": names }),
        };
        let entries = survey.entries(table, index.id).min(size.items);
        let mut element = json!({
            "IndexName": index.name, "IndexArn": format!("{arn}/index/{}", index.name), "KeySchema": key_schema(&index.key),
            "Projection": projection, "ItemCount": entries, "IndexSizeBytes": size.bytes / size.items.max(1) * entries,
        });
        if index.kind == IndexKind::Global {
            (element["IndexStatus"], element["Backfilling"]) = if index.backfilling.is_empty() {
                (status.into(), Value::Null)
            } else {
                ("CREATING".into(), true.into())
            };
            add_throughput(
                &mut element,
                settings.throughput.remove(&index.name).unwrap_or_default(),
            );
        }
        push(&mut described[format!("{:?}SecondaryIndexes", index.kind)], without_nulls(element));
    }
    without_nulls(described)
}

pub(crate) fn key_schema(key: &KeySchema) -> Value {
    key.0
        .iter()
        .zip(["HASH", "RANGE"])
        .map(|(it, kind)| json!({ "AttributeName": it.name, "KeyType": kind }))
        .collect()
}

fn add_throughput(described: &mut Value, Throughput { provisioned, on_demand, warm }: Throughput) {
    described["ProvisionedThroughput"] = provisioned
        .map_or_else(|| json!({ "ReadCapacityUnits": 0, "WriteCapacityUnits": 0 }), |it| json!(it));
    described["ProvisionedThroughput"]["NumberOfDecreasesToday"] = 0.into();
    described["OnDemandThroughput"] = json!(on_demand);
    described["WarmThroughput"] = json!(warm);
    // Terraform's provider waits for this after it has created a table.
    described["WarmThroughput"]["Status"] = "ACTIVE".into();
}
