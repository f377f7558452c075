//! Compares declared tables with those that exist.

use crate::task::Task;
use crate::{Attempt, Error};
use bytes::Bytes;
use std::collections::BTreeSet;
use synod_declaration::{self as declared, KeyAttribute, KeyType};
use synod_items::{Scalar, ensure};
use synod_table_rules::limits::NAME_BYTES_MAX;
use synod_table_rules::{Attribute, Entry, Index, IndexKind, KeySchema, Table, check_name};

type Checked<T = ()> = synod_table_rules::Result<T>;

pub(crate) async fn plan(attempt: Attempt<'_>) -> Result<Vec<Task<'_>>, Error> {
    let Attempt { services, caller, declaration } = attempt;
    if declaration.resources.tables.is_empty() {
        return Ok(Vec::new());
    }
    let existing = services.tables.list(caller).await?;
    let mut tasks = Vec::new();
    for table in &declaration.resources.tables {
        let found = existing.iter().find(|entry| entry.table.name == *table.name.get_ref());
        let task = plan_table(attempt, table, found.map(|entry| &entry.table));
        tasks.push(task.map_err(|error| Error::from(error).at(declaration, &table.name))?);
    }
    Ok(tasks)
}

fn plan_table<'a>(
    Attempt { services, caller, .. }: Attempt<'a>,
    declared: &declared::Table,
    found: Option<&Table>,
) -> Checked<Task<'a>> {
    let mut task = Task::of("table", &declared.name);
    let wanted = table_of(declared)?;
    let Some(found) = found else {
        // Without settings, it has the defaults of DynamoDB's API: PAY_PER_REQUEST.
        task.create(async move {
            services.tables.create(caller, &wanted, &Bytes::new()).await?;
            Ok(())
        });
        return Ok(task);
    };
    let added = complete(&mut found.clone(), &wanted)?;
    if !added.is_empty() {
        task.change(added, async move {
            let change = |entry: &mut Entry| complete(&mut entry.table, &wanted).map(drop);
            services.tables.alter(caller, &wanted.name, &change).await?;
            Ok(())
        });
    }
    Ok(task)
}

fn table_of(declared: &declared::Table) -> Checked<Table> {
    let name = declared.name.get_ref();
    check_name("the name of a table", name)?;
    let key = key_of(&declared.partition_key, declared.sort_key.as_ref())?;
    let mut table = Table::new(name.clone(), key);
    for index in &declared.indexes {
        let name = index.name.get_ref();
        check_name("the name of an index", name)?;
        index.include.iter().flatten().try_for_each(|name| check_attribute(name))?;
        let kind = if index.local { IndexKind::Local } else { IndexKind::Global };
        let key = key_of(&index.partition_key, index.sort_key.as_ref())?;
        table.add_index(name.clone(), kind, key, index.include.clone())?;
    }
    if let Some(name) = &declared.time_to_live {
        check_attribute(name)?;
        let key = KeySchema(vec![Attribute { name: name.clone(), kind: Scalar::N }]);
        table.add_index(String::new(), IndexKind::Expiry, key, None)?;
    }
    Ok(table)
}

fn key_of(partition: &KeyAttribute, sort: Option<&KeyAttribute>) -> Checked<KeySchema> {
    let mut key = KeySchema(Vec::new());
    for KeyAttribute { name, kind } in [partition].into_iter().chain(sort) {
        check_attribute(name)?;
        ensure!(!key.has(name), "`partition-key` and `sort-key` are both {name}");
        let kind = match kind {
            KeyType::String => Scalar::S,
            KeyType::Number => Scalar::N,
            KeyType::Binary => Scalar::B,
        };
        key.0.push(Attribute { name: name.clone(), kind });
    }
    Ok(key)
}

fn check_attribute(name: &str) -> Checked {
    let is_valid = (1..=NAME_BYTES_MAX).contains(&name.len());
    ensure!(is_valid, "the name of an attribute has 1 to {NAME_BYTES_MAX} bytes");
    Ok(())
}

/// Adds the indexes that `table` lacks, and returns their descriptions. Fails if the two tables contradict each other.
fn complete(table: &mut Table, wanted: &Table) -> Checked<Vec<String>> {
    ensure!(
        table.key == wanted.key,
        "the table {} exists with the key ({}), and a key cannot change: declare that key, or another name",
        table.name,
        shown_key(&table.key)
    );
    let mut added = Vec::new();
    for index in &wanted.indexes {
        if let Some(found) = table.indexes.iter().find(|found| found.name == index.name) {
            ensure!(
                is_same(found, index),
                "the table {} has another {}, on ({}): declare it as it is, or remove it with a client of DynamoDB",
                table.name,
                shown_index(found),
                shown_key(&found.key)
            );
            continue;
        }
        ensure!(
            index.kind != IndexKind::Local,
            "the table {} exists without the local index {}, which only a new table can get: make it a global one",
            table.name,
            index.name
        );
        table.add_index(
            index.name.clone(),
            index.kind,
            index.key.clone(),
            index.included.clone(),
        )?;
        added.push(shown_index(index));
    }
    Ok(added)
}

fn is_same(one: &Index, other: &Index) -> bool {
    let included = |index: &Index| index.included.clone().map(BTreeSet::from_iter);
    one.kind == other.kind && one.key == other.key && included(one) == included(other)
}

fn shown_index(index: &Index) -> String {
    match index.kind {
        IndexKind::Expiry => "time to live".to_owned(),
        IndexKind::Local | IndexKind::Global => format!("index {}", index.name),
    }
}

fn shown_key(key: &KeySchema) -> String {
    let shown = |Attribute { name, kind }: &Attribute| format!("{name}:{kind:?}");
    key.0.iter().map(shown).collect::<Vec<_>>().join(", ")
}
