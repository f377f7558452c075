//! The operations that write single items, and batches of them.

use crate::contention;
use crate::error::{Error, Result};
use crate::legacy;
use crate::limits::BATCH_WRITES_MAX;
use crate::parameters::{
    CollectionMetrics, Few, Parameters, ReturnValues, TableName, required, unsupported,
};
use crate::reply::{Detail, Reply, decode, push, write_units};
use crate::service::Call;
use crate::texts;
use futures::future::join_all;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use synod_items::{Invalid, Item, ensure};
use synod_table_rules::{
    Action, Change, Error as TableError, IndexKind, ItemWrite, Reason, Survey,
};
use synod_table_server::needs_to_write;

/// What a request asks to do to its item.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Put,
    Update,
    Delete,
    Check,
}

impl Parameters {
    /// Parses a write with its expressions, and refuses all other parameters that are left. Also returns the size of its item and of
    /// the values in its expressions.
    pub(crate) fn into_write(mut self, kind: Kind) -> Result<(ItemWrite, usize)> {
        let table = self.table()?;
        let mut placeholders = self.placeholders()?;
        let item = match kind {
            Kind::Put => required(&mut self.item, "Item")?,
            Kind::Update | Kind::Delete | Kind::Check => required(&mut self.key, "Key")?,
        };
        let action = match kind {
            Kind::Put => Action::Put,
            Kind::Delete => Action::Delete,
            Kind::Check => Action::Check,
            Kind::Update => match self.update_expression.take() {
                Some(text) => Action::Update(placeholders.update(&text)?),
                None => legacy::update(self.attribute_updates.take().unwrap_or_default())?,
            },
        };
        let expression = ("ConditionExpression", self.condition_expression.take());
        let legacy_condition = self.expected.take();
        let condition = self.condition(&mut placeholders, expression, legacy_condition)?;
        let on_failure = self.return_values_on_condition_check_failure.take().unwrap_or_default();
        ensure!(
            matches!(on_failure, ReturnValues::None | ReturnValues::AllOld),
            "ReturnValuesOnConditionCheckFailure must be NONE or ALL_OLD"
        );
        let change = Change {
            action,
            condition,
            version: None,
            returns_items: on_failure == ReturnValues::AllOld,
        };
        let bytes = item.size() + self.finish(placeholders)?;
        Ok((ItemWrite { table, item, change }, bytes))
    }
}

pub(crate) async fn put_item(call: &Call<'_>, request: Parameters) -> Result<Reply<Item>> {
    single(call, request, Kind::Put).await
}

pub(crate) async fn update_item(call: &Call<'_>, request: Parameters) -> Result<Reply<Item>> {
    single(call, request, Kind::Update).await
}

pub(crate) async fn delete_item(call: &Call<'_>, request: Parameters) -> Result<Reply<Item>> {
    single(call, request, Kind::Delete).await
}

async fn single(call: &Call<'_>, mut request: Parameters, kind: Kind) -> Result<Reply<Item>> {
    let (returned, metrics) = (
        request.return_values.take().unwrap_or_default(),
        request.return_item_collection_metrics.take(),
    );
    ensure!(
        kind == Kind::Update || matches!(returned, ReturnValues::None | ReturnValues::AllOld),
        "ReturnValues can only be ALL_OLD or NONE"
    );
    let (detail, (mut write, _)) =
        (request.return_consumed_capacity.take().unwrap_or_default(), request.into_write(kind)?);
    let returns_on_failure = write.change.returns_items;
    write.change.returns_items |= returned != ReturnValues::None;
    let writes = std::slice::from_ref(&write);
    let (user, needs) = (call.user([&write.table]), needs_to_write(writes));
    let written = call.tables.run(&user, &needs, |it| it.write(writes, None)).await;
    contention::report(call, writes, written.as_ref().err());
    let written = match written {
        Err(TableError::Cancelled(mut reasons)) => {
            let item = match reasons.pop().flatten() {
                Some(Reason::Invalid(text)) => {
                    return Err(Invalid(texts::of_invalid_update(&text).to_owned()).into());
                }
                Some(Reason::ConditionFailed(item)) if returns_on_failure => decode(item)?,
                _ => None,
            };
            let mut error = Error::from(TableError::Cancelled(reasons));
            error.detail = item.map(|it| ("Item", json!(it)));
            return Err(error);
        }
        written => written?.pop().unwrap_or_default(),
    };
    let attributes = match (returned, &write.change.action) {
        (ReturnValues::AllOld, _) => decode(written.old)?,
        (ReturnValues::AllNew, _) => decode(written.new)?,
        (ReturnValues::UpdatedOld, Action::Update(update)) => {
            decode(written.old)?.map(|it| update.paths().apply(&it))
        }
        (ReturnValues::UpdatedNew, Action::Update(update)) => {
            decode(written.new)?.map(|it| update.paths().apply(&it))
        }
        _ => None,
    };
    let reply = Reply::of("Attributes", attributes.filter(|it| !it.is_empty()))
        .with("ConsumedCapacity", detail.of(&write.table, write_units(written.size)));
    Ok(reply.with(
        "ItemCollectionMetrics",
        collection_metrics(call, metrics, writes).await[&write.table][0].clone(),
    ))
}

/// The `ItemCollectionMetrics` of a response, by table: the partitions that were written in tables with a local index. Null unless
/// they are wanted.
pub(crate) async fn collection_metrics(
    call: &Call<'_>,
    wanted: Option<CollectionMetrics>,
    writes: &[ItemWrite],
) -> Value {
    let mut metrics = Value::Null;
    if wanted != Some(CollectionMetrics::Size) {
        return metrics;
    }
    let session = call.tables.as_node();
    let names: BTreeSet<_> = writes.iter().map(|write| &write.table).collect();
    for name in names {
        let Ok(table) = session.entry(name).map(|entry| entry.table) else { continue };
        if table.indexes_of(IndexKind::Local).next().is_none() {
            continue;
        }
        // Boxed, so that the future of every write stays small.
        let survey = Box::pin(Survey::take(session, Some(&table))).await.unwrap_or_default();
        // A partition is at most as large as the table's largest part.
        let gigabytes_max = (survey.largest_part(&table) >> 30) as f64 + 1.0;
        let partition_key = &table.key.0[0].name;
        let partitions: BTreeSet<_> = writes
            .iter()
            .filter(|write| write.table == *name)
            .map(|write| write.item.only(|attribute| attribute == partition_key))
            .collect();
        let described = |key: &Item| json!({ "ItemCollectionKey": key, "SizeEstimateRangeGB": [0.0, gigabytes_max] });
        metrics[name] = partitions.iter().map(described).collect();
    }
    metrics
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct Batch {
    request_items: Few<Few<Few<Parameters, 1>, BATCH_WRITES_MAX>, BATCH_WRITES_MAX>,
    return_consumed_capacity: Option<Detail>,
    return_item_collection_metrics: Option<CollectionMetrics>,
}

pub(crate) async fn batch(
    call: &Call<'_>,
    request: Batch,
) -> Result<Reply<BTreeMap<String, Value>>> {
    let mut writes = Vec::new();
    for (table, requests) in request.request_items.0 {
        for (kind, mut write) in requests.0.into_iter().flat_map(|it| it.1.0) {
            ensure!(matches!(&*kind, "PutRequest" | "DeleteRequest"), "{}", unsupported(&kind));
            write.allow_only(&["item", "key"])?;
            write.table_name = Some(TableName::try_from(table.clone())?);
            writes.push(
                write.into_write(if kind == "PutRequest" { Kind::Put } else { Kind::Delete })?.0,
            );
        }
    }
    ensure!(
        writes.len() <= BATCH_WRITES_MAX,
        "Too many items requested for the BatchWriteItem call: at most {BATCH_WRITES_MAX}"
    );
    let (user, needs) = (&call.user(writes.iter().map(|it| &it.table)), needs_to_write(&writes));
    call.tables.run(user, &needs, |it| it.validate(&writes)).await?;
    let mut running = Vec::new();
    for (write, needs) in writes.chunks(1).zip(needs.chunks(1)) {
        running.push(call.tables.run(user, needs, |it| it.write(write, None)));
    }
    let (mut used, mut unprocessed, mut failure) = (Vec::new(), BTreeMap::new(), None);
    for (result, ItemWrite { table, item, change }) in
        join_all(running).await.into_iter().zip(&writes)
    {
        match result {
            Ok(written) => used.extend(written.iter().map(|it| (table, write_units(it.size)))),
            Err(error) => {
                let again = if change.action == Action::Put {
                    json!({ "PutRequest": { "Item": item } })
                } else {
                    json!({ "DeleteRequest": { "Key": item } })
                };
                push(unprocessed.entry(table.clone()).or_default(), again);
                failure = failure.filter(|it| *it == TableError::Unknown).or(Some(error));
            }
        }
    }
    failure.filter(|_| used.is_empty()).map_or(Ok(()), Err)?;
    let reply = Reply::of("UnprocessedItems", Some(unprocessed)).with(
        "ConsumedCapacity",
        request.return_consumed_capacity.unwrap_or_default().of_tables(used, None),
    );
    Ok(reply.with(
        "ItemCollectionMetrics",
        collection_metrics(call, request.return_item_collection_metrics, &writes).await,
    ))
}
