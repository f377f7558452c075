//! The table function `items(table)`.
//!
//! # Invariants
//! All calls of a request read one snapshot, which stays readable until the request ends.

mod key_ranges;

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::array::{
    ArrayRef, BinaryArray, Decimal128Array, RecordBatch, RecordBatchOptions, StringArray,
};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::sql::sqlparser::ast::FunctionArg;
use futures::{Stream, StreamExt, stream};
use serde::{Deserialize, Serialize};
use synod_auth::{Need, TableUse};
use synod_consensus::GroupId;
use synod_items::codec::Field as _;
use synod_items::{Item, Plain, Scalar, Value};
use synod_mvcc::Revision;
use synod_table_rules::{Error as TableError, Hashes, RowRange, Rows, Table};
use synod_table_server::Tables;

use super::keys::Arguments;
use super::operator::Operator;
use crate::error::Error;
use crate::scope::Scope;

/// The column with the whole item.
const ITEM: &str = "item";

/// Number keys have so many digits behind the point, and 29 before it: enough for ids, and for times in nanoseconds.
const SCALE: usize = 9;
const NUMBER: DataType = DataType::Decimal128(38, SCALE as i8);

/// Keys as a table group stores them.
type KeyRange = Range<Vec<u8>>;

/// A table in the snapshot of a request.
#[derive(Debug)]
struct ItemsTable {
    table: Table,
    whole: ItemScan,
}

/// What the tasks of a query read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ItemScan {
    pub(super) name: String,
    id: u64,
    /// The name of each column, and its attribute unless it is [`ITEM`].
    columns: Vec<(String, Option<(String, Scalar)>)>,
    /// Group, revision, first and last hash.
    pub(super) shards: Vec<(u64, i64, u64, u64)>,
    /// Each reads its share of every shard.
    pub(super) tasks: u32,
    /// The only keys that can meet the query's conditions; `None` for all. A node that does not know this field reads its whole
    /// share, and the query's filter leaves the same rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) key_ranges: Option<Vec<KeyRange>>,
}

fn column_name(attribute: &str) -> String {
    if attribute == ITEM { format!("{ITEM}_key") } else { attribute.to_owned() }
}

fn error_of(error: impl Into<TableError>) -> Error {
    match error.into() {
        TableError::NotFound(text) => {
            Error::invalid(format!("{text}: `synod table list` shows all"))
        }
        other => Error::unavailable(other.to_string()),
    }
}

pub(super) async fn table(
    scope: &Scope,
    tables: &Tables,
    arguments: &[FunctionArg],
) -> Result<Arc<dyn TableProvider>, Error> {
    let arguments = Arguments::of(arguments).filter(|it| it.key_space.is_empty() && !it.is_binary);
    let name = arguments.ok_or_else(|| Error::invalid("write items('TABLE')"))?.prefix;
    let advice = format!(
        "the user may not read the table {name:.255}; `synod role get ROLE` shows the rights of a role"
    );
    scope
        .storage
        .require(Need::Table(name.clone(), TableUse::Read), &format!("table={name:.255}"), &advice)
        .await?;
    let snapshot =
        scope.items.get_or_try_init(|| tables.snapshot(&name)).await.map_err(error_of)?;
    let table = snapshot.table(&name).map_err(error_of)?;
    let keys =
        table.key.0.iter().map(|it| (column_name(&it.name), Some((it.name.clone(), it.kind))));
    let shards = table
        .shards
        .iter()
        .map(|it| (it.group.0, snapshot.revisions[&it.group].0, it.hashes.first, it.hashes.last));
    let whole = ItemScan {
        name,
        id: table.id,
        columns: keys.chain([(ITEM.into(), None)]).collect(),
        shards: shards.collect(),
        tasks: 1,
        key_ranges: None,
    };
    Ok(Arc::new(ItemsTable { table, whole }))
}

#[async_trait]
impl TableProvider for ItemsTable {
    fn schema(&self) -> SchemaRef {
        self.whole.schema()
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> datafusion::error::Result<Vec<TableProviderFilterPushDown>> {
        Ok(vec![TableProviderFilterPushDown::Inexact; filters.len()])
    }

    async fn scan(
        &self,
        session: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        _: Option<usize>,
    ) -> datafusion::error::Result<Arc<dyn ExecutionPlan>> {
        let mut scan = self.whole.clone();
        if let Some(projection) = projection {
            scan.columns = projection.iter().map(|at| self.whole.columns[*at].clone()).collect();
        }
        scan.tasks = session.config().target_partitions().max(1) as u32;
        if let Some(ranges) = key_ranges::of(&self.table, filters) {
            scan.narrow(ranges);
        }
        Operator::items(scan)
    }
}

impl ItemScan {
    pub(super) fn schema(&self) -> SchemaRef {
        let kind = |attribute: &Option<(String, Scalar)>| match attribute {
            Some((_, Scalar::N)) => NUMBER,
            Some((_, Scalar::B)) => DataType::Binary,
            Some((_, Scalar::S)) | None => DataType::Utf8,
        };
        Arc::new(Schema::new(Vec::from_iter(
            self.columns.iter().map(|(name, it)| Field::new(name, kind(it), false)),
        )))
    }

    /// Keeps only the shards and the tasks that these ranges need.
    fn narrow(&mut self, ranges: Vec<KeyRange>) {
        self.shards.retain(|&(_, revision, first, last)| {
            let shard = RowRange::of_snapshot(self.id, Hashes { first, last }, Revision(revision));
            ranges.iter().any(|keys| shard.within(&keys.start, &keys.end).is_some())
        });
        self.tasks = self.tasks.min(ranges.len().max(1) as u32);
        self.key_ranges = Some(ranges);
    }

    /// What one task reads, and in which groups.
    fn share(&self, task: usize) -> Vec<(GroupId, RowRange)> {
        // So that the tasks begin in different groups.
        let shards = self.shards.iter().cycle().skip(task).take(self.shards.len());
        let mut share = Vec::new();
        for &(group, revision, first, last) in shards {
            let hashes = Hashes { first, last }.segment(task as u32, self.tasks);
            let segment = RowRange::of_snapshot(self.id, hashes, Revision(revision));
            let parts = match &self.key_ranges {
                Some(ranges) => ranges
                    .iter()
                    .filter_map(|keys| segment.within(&keys.start, &keys.end))
                    .collect(),
                None => vec![segment],
            };
            share.extend(parts.into_iter().map(|part| (GroupId(group), part)));
        }
        share
    }

    /// Acts as its node: the leader has checked the user's right.
    pub(super) fn read(
        self: Arc<Self>,
        tables: Arc<Tables>,
        task: usize,
    ) -> impl Stream<Item = Result<RecordBatch, Error>> + Send {
        stream::iter(self.share(task)).flat_map(move |(group, range)| {
            stream::try_unfold(
                (self.clone(), tables.clone(), Some(range)),
                move |(scan, tables, range)| async move {
                    let Some(range) = range else { return Ok(None) };
                    let (rows, rest) =
                        range.next(tables.as_node(), group).await.map_err(error_of)?;
                    Ok(Some((scan.batch(rows)?, (scan, tables, rest))))
                },
            )
        })
    }

    fn batch(&self, found: Rows) -> Result<RecordBatch, Error> {
        let items: Vec<_> = found
            .rows
            .into_iter()
            .map(|it| Item::decode(it.1).map(Value::Map))
            .collect::<Result<_, _>>()
            .map_err(error_of)?;
        let column =
            |(_, attribute): &(String, Option<(String, Scalar)>)| -> Result<ArrayRef, Error> {
                let Some((name, kind)) = attribute else {
                    return Ok(Arc::new(StringArray::from_iter_values(
                        items.iter().map(|it| Plain(it).to_string()),
                    )));
                };
                let values = items
                    .iter()
                    .filter_map(|it| if let Value::Map(item) = it { item.get(name) } else { None });
                Ok(match kind {
                    Scalar::S => Arc::new(StringArray::from_iter(
                        values.map(|it| it.bytes().map(String::from_utf8_lossy)),
                    )),
                    Scalar::B => Arc::new(BinaryArray::from_iter(values.map(Value::bytes))),
                    Scalar::N => Arc::new(
                        Decimal128Array::from(
                            values.map(|it| decimal(name, it)).collect::<Result<Vec<_>, _>>()?,
                        )
                        .with_data_type(NUMBER),
                    ),
                })
            };
        let columns = self.columns.iter().map(column).collect::<Result<_, _>>()?;
        RecordBatch::try_new_with_options(
            self.schema(),
            columns,
            &RecordBatchOptions::new().with_row_count(Some(items.len())),
        )
        .map_err(|it| Error::invalid(it.to_string()))
    }
}

fn decimal(name: &str, number: &Value) -> Result<i128, Error> {
    let text = Plain(number).to_string();
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let scaled = format!("{whole}{fraction:0<SCALE$}")
        .parse::<i128>()
        .ok()
        .filter(|it| fraction.len() <= SCALE && it.unsigned_abs() < 10u128.pow(38));
    scaled.ok_or_else(|| Error::invalid(format!("the key {name:?} has the value {text}, which does not fit DECIMAL(38, {SCALE}): take it from the column {ITEM}")))
}
