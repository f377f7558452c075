//! The operations that read items. Every read is consistent, whatever it asks for.

use crate::error::Result;
use crate::legacy;
use crate::limits::{BATCH_BYTES_MAX, BATCH_READS_MAX, ITEM_COPIES, SEGMENTS_MAX};
use crate::parameters::{Few, Parameters, TableName, required, unsupported};
use crate::reply::{Detail, Reply, decode, push, read_units, without_nulls};
use crate::service::Call;
use crate::transactions::error_of_transaction;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use synod_auth::TableUse;
use synod_items::limits::ITEM_BYTES_MAX;
use synod_items::{Item, Placeholders, Projection, ensure, invalid};
use synod_table_rules::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_ITEMS_MAX};
use synod_table_rules::{
    Error as TableError, Hashes, IndexKind, Query, Select, Selection, check_name,
};
use synod_table_server::{needs_for, needs_to_read};

/// How a client wants the items that it has named by their keys.
struct View {
    projection: Option<Projection>,
    is_consistent: bool,
}

impl View {
    /// Refuses all other parameters that are left.
    fn of(mut request: Parameters) -> Result<Self> {
        let mut placeholders = request.placeholders()?;
        let view = Self {
            projection: request.projection(&mut placeholders)?,
            is_consistent: request.consistent_read.take() == Some(true),
        };
        request.finish(placeholders).map(|_| view)
    }

    /// Returns the size of the whole item, too.
    fn show(&self, stored: Option<Bytes>) -> Result<(Option<Item>, usize)> {
        let Some(item) = decode(stored)? else { return Ok((None, 0)) };
        let bytes = item.size();
        Ok((Some(self.projection.as_ref().map(|it| it.apply(&item)).unwrap_or(item)), bytes))
    }
}

pub(crate) async fn get_item(call: &Call<'_>, mut request: Parameters) -> Result<Reply<Item>> {
    let keys = &[(request.table()?, required(&mut request.key, "Key")?)];
    let (table, detail, view) = (
        &keys[0].0,
        request.return_consumed_capacity.take().unwrap_or_default(),
        View::of(request)?,
    );
    let mut found =
        call.tables.run(&call.user([table]), &needs_to_read(keys), |it| it.get(keys)).await?;
    let (item, bytes) = view.show(found.pop().flatten())?;
    Ok(Reply::of("Item", item)
        .with("ConsumedCapacity", detail.of(table, read_units(bytes, view.is_consistent))))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct Batch {
    request_items: Few<Parameters, BATCH_READS_MAX>,
    return_consumed_capacity: Option<Detail>,
}

pub(crate) async fn batch(
    call: &Call<'_>,
    request: Batch,
) -> Result<Reply<BTreeMap<String, Vec<Item>>>> {
    let (mut keys, mut tables) = (Vec::new(), BTreeMap::new());
    for (given, mut wanted) in request.request_items.0 {
        let TableName(table) = given.clone().try_into()?;
        keys.extend(
            required(&mut wanted.keys, "Keys")?.0.into_iter().map(|(_, key)| (table.clone(), key)),
        );
        let again = json!({
            "Keys": [], "ConsistentRead": wanted.consistent_read, "AttributesToGet": wanted.attributes_to_get,
            "ProjectionExpression": wanted.projection_expression, "ExpressionAttributeNames": wanted.expression_attribute_names,
        });
        ensure!(
            tables.insert(table, (given, View::of(wanted)?, without_nulls(again))).is_none(),
            "The batch names a table twice"
        );
    }
    ensure!(
        keys.len() <= BATCH_READS_MAX,
        "Too many items requested for the BatchGetItem call: at most {BATCH_READS_MAX}"
    );
    call.memory.limit_to(keys.len() * ITEM_COPIES * ITEM_BYTES_MAX).await;
    let mut responses: BTreeMap<_, _> =
        tables.values().map(|it| (it.0.clone(), Vec::new())).collect();
    let (user, mut used, mut total) = (call.user(tables.keys()), Vec::new(), 0);
    'reading: while let rest @ [_, ..] = &keys[used.len()..] {
        call.memory.keep(total).await;
        for (stored, (table, _)) in call
            .tables
            .run(&user, &needs_to_read(rest), |it| it.get(rest))
            .await?
            .into_iter()
            .zip(rest)
        {
            let (given, view, _) = &tables[table];
            let (item, bytes) = view.show(stored)?;
            // The text of tiny values is up to 45 times their size.
            total += bytes.max(serde_json::to_vec(&item).map_or(0, |it| it.len() / 2));
            if total > BATCH_BYTES_MAX {
                break 'reading;
            }
            responses.entry(given.clone()).or_default().extend(item);
            used.push((table, read_units(bytes, view.is_consistent)));
        }
    }
    let mut unprocessed = serde_json::Map::new();
    for (table, key) in &keys[used.len()..] {
        let (given, _, again) = &tables[table];
        push(&mut unprocessed.entry(given).or_insert_with(|| again.clone())["Keys"], json!(key));
    }
    let capacity = request.return_consumed_capacity.unwrap_or_default().of_tables(used, None);
    Ok(Reply::of("Responses", Some(responses))
        .with("UnprocessedKeys", unprocessed)
        .with("ConsumedCapacity", capacity))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct Transaction {
    transact_items: Few<Few<Parameters, 1>, TRANSACTION_ITEMS_MAX>,
    return_consumed_capacity: Option<Detail>,
}

pub(crate) async fn transaction(
    call: &Call<'_>,
    request: Transaction,
) -> Result<Reply<Vec<Reply<Item>>>> {
    let (mut keys, mut views) = (Vec::new(), Vec::new());
    for (kind, mut wanted) in request.transact_items.0.into_iter().flat_map(|it| it.1.0) {
        ensure!(kind == "Get", "{}", unsupported(&kind));
        keys.push((wanted.table()?, required(&mut wanted.key, "Key")?));
        views.push(View::of(wanted)?);
    }
    call.memory.limit_to(keys.len() * ITEM_COPIES * ITEM_BYTES_MAX).await;
    let found = call
        .tables
        .run(&call.user(keys.iter().map(|it| &it.0)), &needs_to_read(&keys), |it| {
            it.get_together(&keys)
        })
        .await;
    let (mut responses, mut used, mut total) = (Vec::new(), Vec::new(), 0);
    for ((stored, view), (table, _)) in found
        .map_err(|error| error_of_transaction(error, keys.len()))?
        .into_iter()
        .zip(views)
        .zip(&keys)
    {
        let (item, bytes) = view.show(stored)?;
        total += bytes;
        ensure!(total <= TRANSACTION_BYTES_MAX, "{}", TableError::too_large());
        responses.push(Reply::of("Item", item));
        used.push((table, 2.0 * read_units(bytes, true)));
    }
    let capacity = request
        .return_consumed_capacity
        .unwrap_or_default()
        .of_tables(used, Some("ReadCapacityUnits"));
    Ok(Reply::of("Responses", Some(responses)).with("ConsumedCapacity", capacity))
}

pub(crate) async fn query(call: &Call<'_>, mut request: Parameters) -> Result<Reply<Vec<Item>>> {
    let mut placeholders = request.placeholders()?;
    let condition = match request.key_conditions.take() {
        Some(comparisons) => legacy::condition(comparisons, None)?,
        None => placeholders.condition(
            "KeyConditionExpression",
            &required(&mut request.key_condition_expression, "KeyConditionExpression")?,
        )?,
    };
    page(call, request, placeholders, Selection::Partition(condition)).await
}

pub(crate) async fn scan(call: &Call<'_>, mut request: Parameters) -> Result<Reply<Vec<Item>>> {
    let hashes = match (request.segment.take(), request.total_segments.take()) {
        (None, None) => Hashes::ALL,
        (Some(number), Some(total)) if number < total && total <= SEGMENTS_MAX => Hashes::ALL.segment(number, total),
        _ => return Err(invalid!("A parallel scan needs both TotalSegments, from 1 to {SEGMENTS_MAX}, and a Segment below that").into()),
    };
    let placeholders = request.placeholders()?;
    page(call, request, placeholders, Selection::Segment(hashes)).await
}

fn query_of(
    mut request: Parameters,
    mut placeholders: Placeholders,
    selection: Selection,
) -> Result<Query> {
    let (old_filter, is_descending) = match selection {
        Selection::Partition(_) => {
            (request.query_filter.take(), request.scan_index_forward.take() == Some(false))
        }
        Selection::Segment(_) => (request.scan_filter.take(), false),
    };
    let (text, index) = (request.filter_expression.take(), request.index_name.take());
    let filter = request.condition(&mut placeholders, ("FilterExpression", text), old_filter)?;
    index.iter().try_for_each(|it| check_name("IndexName", it))?;
    let select = match (request.select.take().as_deref(), request.projection(&mut placeholders)?) {
        (None | Some("SPECIFIC_ATTRIBUTES"), Some(parts)) => Select::Parts(parts),
        (None, None) => Select::Projected,
        (Some("ALL_PROJECTED_ATTRIBUTES"), None) if index.is_some() => Select::Projected,
        (Some("ALL_ATTRIBUTES"), None) => Select::All,
        (Some("COUNT"), None) => Select::Count,
        _ => return Err(invalid!("Select must be SPECIFIC_ATTRIBUTES with a projection. Without one it must be ALL_ATTRIBUTES, COUNT, or for an index ALL_PROJECTED_ATTRIBUTES").into()),
    };
    let limit = request.limit.take().map_or(usize::MAX, |it| it.try_into().unwrap_or(0));
    ensure!(limit > 0, "Limit must be greater than or equal to 1");
    let query = Query {
        table: request.table()?,
        index,
        selection,
        filter,
        select,
        after: request.exclusive_start_key.take(),
        limit,
        is_descending,
    };
    request.finish(placeholders).map(|_| query)
}

async fn page(
    call: &Call<'_>,
    mut request: Parameters,
    placeholders: Placeholders,
    selection: Selection,
) -> Result<Reply<Vec<Item>>> {
    let (detail, is_consistent) = (
        request.return_consumed_capacity.take().unwrap_or_default(),
        request.consistent_read.take() == Some(true),
    );
    let query = &query_of(request, placeholders, selection)?;
    let page = call
        .tables
        .run(&call.user([&query.table]), &needs_for(&query.table, TableUse::Read), |it| {
            it.query(query)
        })
        .await?;
    ensure!(
        !is_consistent || page.index != Some(IndexKind::Global),
        "Consistent reads are not supported on global secondary indexes in DynamoDB. Omit ConsistentRead: Synod's indexes never lag"
    );
    let mut capacity = detail.of(&query.table, read_units(page.bytes, is_consistent));
    if let Some((name, kind)) =
        query.index.as_ref().zip(page.index).filter(|_| detail == Detail::Indexes)
    {
        capacity[format!("{kind:?}SecondaryIndexes")][name] =
            std::mem::replace(&mut capacity["Table"], json!({ "CapacityUnits": 0.0 }));
    }
    let reply =
        Reply::of("Items", Some(page.items).filter(|_| !matches!(query.select, Select::Count)));
    let last_key: Value = json!(page.last_key);
    Ok(reply
        .with("Count", page.count)
        .with("ScannedCount", page.scanned)
        .with("LastEvaluatedKey", last_key)
        .with("ConsumedCapacity", capacity))
}
