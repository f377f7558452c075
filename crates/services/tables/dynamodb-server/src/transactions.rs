//! `TransactWriteItems`, and the error of a cancelled transaction.
//!
//! This module parses the request, and words the response. In between, [`Tables::run`](synod_table_server::Tables::run) checks the
//! user's rights, and [`Session::write`](synod_table_rules::Session::write) commits: read on in `commit.rs` of `synod-table-rules`.

use crate::contention;
use crate::error::{Error, Result};
use crate::limits::TOKEN_CHARS_MAX;
use crate::parameters::{CollectionMetrics, Few, Parameters, required, unsupported};
use crate::reply::{Detail, Reply, decode, without_nulls, write_units};
use crate::service::Call;
use crate::texts;
use crate::writes::{Kind, collection_metrics};
use serde::Deserialize;
use serde_json::{Value, json};
use synod_access::Access;
use synod_items::ensure;
use synod_table_rules::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_ITEMS_MAX};
use synod_table_rules::{Error as TableError, ItemWrite, Reason, Written};
use synod_table_server::needs_to_write;

/// DynamoDB charges each item of a transaction twice: for the prepare, and for the commit.
const TRANSACTION_COST_FACTOR: f64 = 2.0;

/// A list of objects, each with one member: the name of an operation, such as `Put`, and its parameters.
type TransactItems = Few<Few<Parameters, 1>, TRANSACTION_ITEMS_MAX>;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct TransactWriteItems {
    transact_items: TransactItems,
    client_request_token: Option<String>,
    return_consumed_capacity: Option<Detail>,
    return_item_collection_metrics: Option<CollectionMetrics>,
}

/// Makes all writes of the request, or none.
pub(crate) async fn write_items(call: &Call<'_>, request: TransactWriteItems) -> Result<Reply<()>> {
    let writes = parse_writes(request.transact_items)?;
    let user = call.user(writes.iter().map(|write| &write.table));
    let token =
        request.client_request_token.map(|token| token_of_user(&user, &token)).transpose()?;

    let needs = needs_to_write(&writes);
    let writing =
        call.tables.run(&user, &needs, |session| session.write(&writes, token.as_deref()));
    let written = writing.await;
    contention::report(call, &writes, written.as_ref().err());
    let written = written.map_err(|error| error_of_transaction(error, writes.len()))?;

    let detail = request.return_consumed_capacity.unwrap_or_default();
    let capacity = consumed_capacity(detail, &writes, &written);
    let metrics = collection_metrics(call, request.return_item_collection_metrics, &writes).await;
    Ok(Reply::empty().with("ConsumedCapacity", capacity).with("ItemCollectionMetrics", metrics))
}

fn parse_writes(items: TransactItems) -> Result<Vec<ItemWrite>> {
    let mut writes = Vec::new();
    let mut total_bytes = 0;
    for (operation, parameters) in items.0.into_iter().flat_map(|(_, item)| item.0) {
        let kind = kind_of(&operation, &parameters)?;
        // Transactions are newer than the legacy parameters.
        ensure!(parameters.expected.is_none(), "{}", unsupported("Expected"));
        let (write, bytes) = parameters.into_write(kind)?;
        total_bytes += bytes;
        ensure!(total_bytes <= TRANSACTION_BYTES_MAX, "{}", TableError::too_large());
        writes.push(write);
    }
    Ok(writes)
}

/// The kind of an operation in a transaction. Fails if it lacks the expression that this kind requires.
fn kind_of(operation: &str, parameters: &Parameters) -> Result<Kind> {
    match operation {
        "Put" => Ok(Kind::Put),
        "Delete" => Ok(Kind::Delete),
        "Update" => {
            required(&mut parameters.update_expression.as_ref(), "UpdateExpression")?;
            Ok(Kind::Update)
        }
        "ConditionCheck" => {
            required(&mut parameters.condition_expression.as_ref(), "ConditionExpression")?;
            Ok(Kind::Check)
        }
        other => Err(unsupported(other).into()),
    }
}

/// The name under which a `ClientRequestToken` is stored. It begins with the quoted name of the user, so each has tokens of its own.
fn token_of_user(user: &Access, token: &str) -> Result<String> {
    ensure!(
        (1..=TOKEN_CHARS_MAX).contains(&token.chars().count()),
        "ClientRequestToken must have 1 to {TOKEN_CHARS_MAX} characters"
    );
    Ok(format!("{:?}{token}", user.user().unwrap_or_default()))
}

/// The `ConsumedCapacity` of a transaction. `written` is empty if it had committed before, and such a retry counts as a read.
fn consumed_capacity(detail: Detail, writes: &[ItemWrite], written: &[Written]) -> Value {
    let kind = if written.is_empty() { "ReadCapacityUnits" } else { "WriteCapacityUnits" };
    let used = writes.iter().enumerate().map(|(position, write)| {
        let bytes = written.get(position).map_or(0, |written| written.size);
        (&write.table, TRANSACTION_COST_FACTOR * write_units(bytes))
    });
    detail.of_tables(used, Some(kind))
}

/// DynamoDB's error for a transaction with so many items. A failed condition or a conflict cancels it, with a reason for each item.
pub(crate) fn error_of_transaction(error: TableError, items: usize) -> Error {
    let message = error.to_string();
    let reasons: Vec<Value> = match error {
        TableError::Cancelled(reasons) => {
            reasons.into_iter().map(|reason| cancellation_reason(reason, &message)).collect()
        }
        TableError::Conflict => {
            vec![json!({ "Code": "TransactionConflict", "Message": message }); items]
        }
        other => return other.into(),
    };
    // Programs for SDKs that drop the reasons find them in this text.
    let codes: Vec<_> = reasons.iter().filter_map(|reason| reason["Code"].as_str()).collect();
    let text = format!(
        "Transaction cancelled, please refer cancellation reasons for specific reasons [{}]",
        codes.join(", ")
    );
    let mut error = Error::new("TransactionCanceledException", text);
    error.detail = Some(("CancellationReasons", reasons.into()));
    error
}

/// One element of `CancellationReasons`. `message` is the text for a failed condition.
fn cancellation_reason(reason: Option<Reason>, message: &str) -> Value {
    match reason {
        None => json!({ "Code": "None" }),
        Some(Reason::Invalid(text)) => {
            json!({ "Code": "ValidationError", "Message": texts::of_invalid_update(&text) })
        }
        Some(Reason::ConditionFailed(item)) => without_nulls(json!({
            "Code": "ConditionalCheckFailed",
            "Message": message,
            "Item": decode(item).ok(),
        })),
    }
}
