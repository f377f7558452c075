//! The operations that create, change, delete and list tables.

use crate::description::description;
use crate::error::Result;
use crate::limits::LISTED_MAX;
use crate::parameters::{TableName, unsupported};
use crate::protection::EncryptionSpecification;
use crate::reply::without_nulls;
use crate::service::Call;
use crate::settings::{BillingMode, Settings, TableClass, Tag, Units, alter_as, entry};
use crate::streams::specification::{self, Specification};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use synod_access::Access;
use synod_items::{Invalid, Scalar, ensure, invalid};
use synod_table_rules::limits::NAME_BYTES_MAX;
use synod_table_rules::{
    Attribute, Entry, Error as TableError, IndexKind, KeySchema, Stream, StreamView, Survey, Table,
    check_name,
};

type Checked<T = ()> = synod_table_rules::Result<T>;

/// The parameters of `CreateTable` and `UpdateTable`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct Definition {
    table_name: TableName,
    attribute_definitions: Option<Vec<AttributeDefinition>>,
    key_schema: Option<Vec<KeyElement>>,
    local_secondary_indexes: Option<Vec<IndexDefinition>>,
    global_secondary_indexes: Option<Vec<IndexDefinition>>,
    global_secondary_index_updates: Option<Vec<IndexUpdate>>,
    billing_mode: Option<BillingMode>,
    provisioned_throughput: Option<Units>,
    on_demand_throughput: Option<Units>,
    warm_throughput: Option<Units>,
    table_class: Option<TableClass>,
    deletion_protection_enabled: Option<bool>,
    tags: Option<Vec<Tag>>,
    stream_specification: Option<Specification>,
    #[serde(rename = "SSESpecification")]
    encryption: Option<EncryptionSpecification>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct AttributeDefinition {
    attribute_name: String,
    attribute_type: Scalar,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct KeyElement {
    attribute_name: String,
    key_type: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct IndexDefinition {
    index_name: String,
    key_schema: Option<Vec<KeyElement>>,
    projection: Option<Projection>,
    provisioned_throughput: Option<Units>,
    on_demand_throughput: Option<Units>,
    warm_throughput: Option<Units>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Projection {
    projection_type: String,
    non_key_attributes: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct IndexUpdate {
    create: Option<Box<IndexDefinition>>,
    update: Option<Box<IndexDefinition>>,
    delete: Option<Box<IndexDefinition>>,
}

pub(crate) fn check_attribute(name: &str) -> std::result::Result<(), Invalid> {
    ensure!(
        (1..=NAME_BYTES_MAX).contains(&name.len()),
        "An AttributeName in a table's definition must have 1 to {NAME_BYTES_MAX} bytes"
    );
    Ok(())
}

impl IndexDefinition {
    fn set_throughput(&self, settings: &mut Settings) -> Checked {
        let given =
            [&self.provisioned_throughput, &self.on_demand_throughput, &self.warm_throughput];
        Ok(settings
            .throughput
            .entry(self.index_name.clone())
            .or_default()
            .set(settings.billing_mode, given)?)
    }
}

impl Definition {
    fn attributes(&self) -> impl Iterator<Item = Attribute> {
        self.attribute_definitions
            .iter()
            .flatten()
            .map(|it| Attribute { name: it.attribute_name.clone(), kind: it.attribute_type })
    }

    fn key(&self, elements: Option<&Vec<KeyElement>>) -> Checked<KeySchema> {
        let elements = elements.ok_or_else(|| invalid!("The parameter KeySchema is required"))?;
        let kinds: Vec<_> = elements.iter().map(|it| it.key_type.as_str()).collect();
        ensure!(
            matches!(kinds[..], ["HASH"] | ["HASH", "RANGE"]),
            "A KeySchema must have one HASH key, and then at most one RANGE key. Keys of several attributes are not supported"
        );
        let mut key = KeySchema(Vec::new());
        for KeyElement { attribute_name: name, .. } in elements {
            check_attribute(name)?;
            ensure!(
                !key.has(name),
                "The HASH key and the RANGE key of a KeySchema have the same name: {name}"
            );
            key.0.push(self.attributes().find(|it| it.name == *name).ok_or_else(|| {
                invalid!("The key attribute {name} is not defined in AttributeDefinitions")
            })?);
        }
        Ok(key)
    }

    fn add_index(
        &self,
        table: &mut Table,
        settings: &mut Settings,
        kind: IndexKind,
        index: &IndexDefinition,
    ) -> Checked {
        check_name("IndexName", &index.index_name)?;
        let included = match index.projection.as_ref().map(|it| (it.projection_type.as_str(), it.non_key_attributes.as_deref())) {
            Some(("ALL", None)) => None,
            Some(("KEYS_ONLY", None)) => Some(Vec::new()),
            Some(("INCLUDE", Some(names @ [_, ..]))) => Some(names.to_vec()),
            _ => return Err(invalid!("The Projection of {} needs the ProjectionType ALL or KEYS_ONLY, or INCLUDE with NonKeyAttributes", index.index_name).into()),
        };
        included.iter().flatten().try_for_each(|it| check_attribute(it))?;
        table.add_index(
            index.index_name.clone(),
            kind,
            self.key(index.key_schema.as_ref())?,
            included,
        )?;
        if kind == IndexKind::Global { index.set_throughput(settings) } else { Ok(()) }
    }

    fn update_index(
        &self,
        table: &mut Table,
        settings: &mut Settings,
        update: &IndexUpdate,
    ) -> Checked {
        match (&update.create, &update.update, &update.delete) {
            (Some(index), None, None) => self.add_index(table, settings, IndexKind::Global, index),
            (None, Some(index), None) | (None, None, Some(index)) => {
                let name = &index.index_name;
                ensure!(index.key_schema.is_none() && index.projection.is_none(), "The KeySchema and the Projection of an index cannot change");
                if table.indexes_of(IndexKind::Global).all(|it| it.name != *name) {
                    return Err(TableError::NotFound(format!("Requested resource not found: the table has no global index {name:.255}")));
                }
                if update.update.is_some() {
                    return index.set_throughput(settings);
                }
                table.indexes.retain(|it| it.name != *name);
                settings.throughput.remove(name);
                Ok(())
            }
            _ => Err(invalid!("Each of the GlobalSecondaryIndexUpdates must have exactly one of Create, Update and Delete").into()),
        }
    }

    /// Makes all changes but that of the stream.
    fn apply(&self, call: &Call<'_>, table: &mut Table, settings: &mut Settings) -> Checked {
        if let Some(encryption) = &self.encryption {
            settings.encryption = encryption.accept(call)?;
        }
        let names: BTreeSet<_> = self.attributes().map(|it| it.name).collect();
        ensure!(
            names.len() == self.attributes().count(),
            "AttributeDefinitions has a duplicate AttributeName"
        );
        if let Some(mode) = self.billing_mode {
            settings.set_billing_mode(mode);
        }
        settings.class = self.table_class.or(settings.class);
        settings.is_protected = self.deletion_protection_enabled.unwrap_or(settings.is_protected);
        settings.add_tags(self.tags.as_deref().unwrap_or_default())?;
        settings.throughput.entry(String::new()).or_default().set(
            settings.billing_mode,
            [&self.provisioned_throughput, &self.on_demand_throughput, &self.warm_throughput],
        )?;
        for (kind, indexes) in [
            (IndexKind::Local, &self.local_secondary_indexes),
            (IndexKind::Global, &self.global_secondary_indexes),
        ] {
            ensure!(
                !indexes.as_ref().is_some_and(Vec::is_empty),
                "The list of {kind:?}SecondaryIndexes is empty: omit it"
            );
            indexes
                .iter()
                .flatten()
                .try_for_each(|it| self.add_index(table, settings, kind, it))?;
        }
        self.global_secondary_index_updates
            .iter()
            .flatten()
            .try_for_each(|it| self.update_index(table, settings, it))?;
        let is_provisioned = settings.billing_mode == BillingMode::Provisioned;
        for throughput in settings.throughput.values_mut() {
            throughput.provisioned.take_if(|_| !is_provisioned);
            ensure!(
                throughput.provisioned.is_some() == is_provisioned,
                "The table and each global index need ProvisionedThroughput, unless BillingMode is PAY_PER_REQUEST"
            );
        }
        Ok(())
    }

    async fn create(
        &self,
        call: &Call<'_>,
        user: Access,
        table: &Table,
        settings: &Settings,
    ) -> Checked<(Entry, Option<Stream>)> {
        let settings = settings.encode();
        let view = self.stream_specification.as_ref().map_or(Ok(None), Specification::view)?;
        let Some(view) = view else {
            return Ok((call.tables.create(&user, table, &settings).await?, None));
        };
        let creating =
            call.tables.create_with_stream(&user, (table, &settings), call.streams()?, view);
        let (entry, stream) = creating.await?;
        Ok((entry, Some(stream)))
    }

    fn creates_or_deletes_index(&self) -> bool {
        self.global_secondary_index_updates.iter().flatten().any(|update| update.update.is_none())
    }

    /// Changes the table's settings or indexes, but not its stream.
    async fn update_table(&self, call: &Call<'_>, user: &Access) -> Checked<Entry> {
        let change = |table: &mut Table, settings: &mut Settings| self.apply(call, table, settings);
        alter_as(call, user, &self.table_name.0, &change).await
    }

    /// A table and its stream change in separate steps, and both are checked before the first. The stream comes last, because its
    /// end cannot be undone. A retry after a failure in between sets the same settings again, and then changes the stream.
    async fn update(&self, call: &Call<'_>, user: Access, changes_table: bool) -> Checked<Entry> {
        let Some(stream) = &self.stream_specification else {
            return self.update_table(call, &user).await;
        };
        let view = stream.view()?;
        let rehearse = |entry: &mut Entry| {
            self.apply(call, &mut entry.table.clone(), &mut Settings::of(entry))
        };
        let before = call.tables.alter(&user, &self.table_name.0, &rehearse).await?;
        if !changes_table {
            return switch_stream(call, before, view).await;
        }

        let is_enabled = match view {
            Some(_) => call.streams()?.check_enable(&before.table).await.map(|()| false)?,
            None => specification::latest(call, &before.table)
                .await?
                .is_some_and(|latest| latest.is_enabled),
        };
        // A retry could not repeat that step. DynamoDB refuses this, too.
        ensure!(
            view.is_some() == is_enabled || !self.creates_or_deletes_index(),
            "You cannot create or delete index while changing stream status: send a request for each"
        );
        let changed = self.update_table(call, &user).await?;
        switch_stream(call, changed, view).await.map_err(after_change)
    }
}

/// Enables a table's stream with a view, or disables it.
async fn switch_stream(
    call: &Call<'_>,
    mut entry: Entry,
    view: Option<StreamView>,
) -> Checked<Entry> {
    match view {
        Some(view) => {
            call.streams()?.enable(&entry.table, view).await?;
            entry.table.is_followed = true;
        }
        None if entry.table.is_followed => call.streams()?.disable(&entry.table).await?,
        None => {}
    }
    Ok(entry)
}

/// A request that has changed something is no longer refused. The client retries it, and then learns of a reason that lasts.
fn after_change(_: TableError) -> TableError {
    TableError::Unknown
}

pub(crate) async fn create(call: &Call<'_>, request: Definition) -> Result<Value> {
    ensure!(
        request.global_secondary_index_updates.is_none(),
        "{}",
        unsupported("GlobalSecondaryIndexUpdates")
    );
    let (mut table, mut settings) = (
        Table::new(request.table_name.0.clone(), request.key(request.key_schema.as_ref())?),
        Settings::default(),
    );
    settings.billing_mode = BillingMode::Provisioned;
    request.apply(call, &mut table, &mut settings)?;
    for attribute in request.attributes() {
        ensure!(
            table.attributes().contains(&attribute),
            "AttributeDefinitions has {:.255}, which is in no KeySchema: define only key attributes",
            attribute.name
        );
    }
    let (entry, stream) =
        call.manage(&table.name, |user| request.create(call, user, &table, &settings)).await?;
    let described = description(call, &entry, stream.as_ref(), &Survey::default(), "ACTIVE");
    Ok(json!({ "TableDescription": described }))
}

pub(crate) async fn update(
    call: &Call<'_>,
    given: serde_json::Map<String, Value>,
) -> Result<Value> {
    for name in ["KeySchema", "LocalSecondaryIndexes", "GlobalSecondaryIndexes", "Tags"] {
        ensure!(!given.contains_key(name), "{}", unsupported(name));
    }
    let request: Definition = crate::parameters::parse(json!(given).to_string().as_bytes())?;
    let changes_table = given.keys().any(|name| {
        !matches!(&**name, "TableName" | "AttributeDefinitions" | "StreamSpecification")
    });
    ensure!(
        changes_table || given.contains_key("StreamSpecification"),
        "At least one change is required, such as GlobalSecondaryIndexUpdates or BillingMode"
    );
    let update = |user| request.update(call, user, changes_table);
    let entry = call.manage(&request.table_name.0, update).await?;
    Ok(json!({ "TableDescription": measured(call, &entry).await.map_err(after_change)? }))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct Named {
    pub(crate) table_name: TableName,
}

async fn measured(call: &Call<'_>, entry: &Entry) -> Checked<Value> {
    let stream = specification::latest(call, &entry.table).await?;
    let survey = Survey::take(call.tables.as_node(), Some(&entry.table)).await?;
    Ok(description(call, entry, stream.as_ref(), &survey, "ACTIVE"))
}

pub(crate) async fn describe(call: &Call<'_>, request: Named) -> Result<Value> {
    Ok(json!({ "Table": measured(call, &entry(call, &request.table_name).await?).await? }))
}

pub(crate) async fn delete(call: &Call<'_>, request: Named) -> Result<Value> {
    let (name, check) = (&request.table_name.0, |entry: &Entry| {
        ensure!(
            !Settings::of(entry).is_protected,
            "The table is protected against deletion: disable its deletion protection first"
        );
        Ok(())
    });
    let entry = call
        .manage(name, |user| async move { call.tables.delete(&user, name, check).await })
        .await?;
    // The table is gone, so the request has succeeded even if its stream cannot be found now.
    let stream = specification::latest(call, &entry.table).await.unwrap_or_default();
    let described = description(call, &entry, stream.as_ref(), &Survey::default(), "DELETING");
    Ok(json!({ "TableDescription": described }))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct List {
    exclusive_start_table_name: Option<TableName>,
    limit: Option<usize>,
}

pub(crate) async fn list(call: &Call<'_>, request: List) -> Result<Value> {
    let (after, limit) = (
        request.exclusive_start_table_name.map(|it| it.0).unwrap_or_default(),
        request.limit.unwrap_or(LISTED_MAX),
    );
    ensure!((1..=LISTED_MAX).contains(&limit), "Limit must be 1 to {LISTED_MAX}");
    let mut names = call
        .tables
        .list(&call.user([]))
        .await?
        .into_iter()
        .map(|it| it.table.name)
        .filter(|it| *it > after);
    let page: Vec<_> = names.by_ref().take(limit).collect();
    Ok(without_nulls(
        json!({ "TableNames": page, "LastEvaluatedTableName": names.next().and(page.last()) }),
    ))
}
