//! `pg_catalog` and `information_schema`, with the stored tables and views. A statement gets only the parts that it names.
//!
//! `catalog.sql` defines the tables with Synod's content. `datafusion-pg-catalog` has the columns of the others, and the rows of
//! those that are the same in every PostgreSQL.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::{ArrayRef, AsArray, Int32Array, RecordBatch, StringArray};
use datafusion::arrow::compute::{filter_record_batch, like};
use datafusion::arrow::datatypes::{DataType, Int32Type};
use datafusion::catalog::{
    CatalogProviderList, MemoryCatalogProviderList, MemorySchemaProvider, SchemaProvider,
    TableProvider,
};
use datafusion::datasource::empty::EmptyTable;
use datafusion::datasource::{MemTable, ViewTable};
use datafusion::error::Result;
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use datafusion::sql::sqlparser::ast::ObjectName;
use datafusion_pg_catalog::pg_catalog::context::EmptyContextProvider;
use datafusion_pg_catalog::pg_catalog::{
    PG_CATALOG_TABLES, PgCatalogSchemaProvider, PgCatalogStaticTables, format_type, quote_ident_udf,
};
use pgwire::api::Type;
use synod_files_server::{Definition, DefinitionKind};

use super::types::{postgres_type, type_modifier, type_size};
use super::{POSTGRES_VERSION, recursion};
use crate::error::Error;
use crate::sql::define::dependents::{Dependents, follows};
use crate::sql::session::Session;
use crate::sql::syntax::parts_of;
use crate::wire::PostgresSetting;

pub(super) const SCHEMA: &str = "pg_catalog";

/// The functions that statements can call. All but the last are the library's.
pub(super) const FUNCTIONS: [&str; 3] = ["format_type", "parse_ident", "set_config"];

/// The tables with a row for each column.
pub(super) const WITH_COLUMNS: [&str; 2] = ["pg_attribute", "information_schema.columns"];

/// The tables with the library's rows.
const FIXED: [&str; 5] = ["pg_am", "pg_get_keywords", "pg_range", "pg_tablespace", "pg_type"];

/// Empty tables whose columns the library does not know.
const ALSO_EMPTY: [&str; 6] = [
    "information_schema.constraint_column_usage",
    "information_schema.key_column_usage",
    "information_schema.referential_constraints",
    "information_schema.routines",
    "information_schema.table_constraints",
    "pg_indexes",
];

/// PostgreSQL's own objects have lower OIDs.
const FIRST_OID: i32 = 16_384;

static LIBRARY: LazyLock<Arc<PgCatalogStaticTables>> =
    LazyLock::new(|| PgCatalogStaticTables::try_new().expect("its tables are valid").into());

/// What a statement uses of the catalog.
#[derive(Default)]
pub(in crate::sql) struct Needs {
    pub(super) tables: BTreeSet<String>,
    /// The definitions whose columns it reads.
    pub(super) described: Vec<Described>,
    pub(super) has_functions: bool,
    pub(super) has_relations: bool,
    /// Whether it reads the texts of views.
    pub(super) has_views: bool,
}

pub(super) enum Described {
    All,
    /// By its name or its OID.
    Named(String),
    Like(String),
}

fn view(name: &str) -> Option<&'static str> {
    include_str!("catalog.sql")
        .split("\n\n")
        .find_map(|it| it.strip_prefix(name)?.strip_prefix(':'))
}

/// The table of the catalog that a name stands for.
pub(in crate::sql) fn table_named(name: &ObjectName) -> Option<String> {
    let name = parts_of(name).join(".");
    let name = name.strip_prefix("pg_catalog.").unwrap_or(&name);
    ([PG_CATALOG_TABLES, &FIXED, &ALSO_EMPTY].iter().any(|it| it.contains(&name))
        || view(name).is_some())
    .then(|| name.to_owned())
}

pub(super) fn is_empty(table: &str) -> bool {
    view(table).is_none() && !FIXED.contains(&table)
}

/// Adds what a statement needs to its session.
pub(in crate::sql) async fn provide(session: &mut Session, needs: Needs) -> Result<(), Error> {
    if !needs.has_functions && !needs.has_relations && needs.tables.is_empty() {
        return Ok(());
    }
    let settings = &settings_of(session)?;
    let mut lookup = Lookup::default();
    settings.iter().for_each(|it| lookup.add("setting", it.name.to_lowercase(), &it.value));
    let schema = Arc::new(MemorySchemaProvider::new());
    if needs.has_relations || !needs.tables.is_empty() {
        let settings = vec![
            ("name", texts(settings, |it| &it.name)),
            ("setting", texts(settings, |it| &it.value)),
        ];
        for (name, columns) in content(session, &needs, &mut lookup)
            .await?
            .into_iter()
            .chain([("synod_settings", settings)])
        {
            let rows = RecordBatch::try_from_iter(columns).expect("the columns have one length");
            schema.register_table(
                name.to_owned(),
                Arc::new(MemTable::try_new(rows.schema(), vec![vec![rows]])?),
            )?;
        }
        session
            .context
            .catalog("datafusion")
            .expect("every session has it")
            .register_schema(SCHEMA, schema.clone())?;
    }
    for function in [
        format_type::create_format_type_udf(),
        quote_ident_udf::create_parse_ident_udf(),
        recursion::counter(),
        set_config(settings),
        lookup.function(),
    ] {
        session.context.register_udf(function);
    }
    for name in needs.tables {
        let table = match view(&name) {
            Some(query) => Some(Arc::new(ViewTable::new(
                session.context.state().create_logical_plan(query).await?,
                None,
            )) as _),
            None => of_library(&name).await?,
        };
        table.map(|it| schema.register_table(name, it)).transpose()?;
    }
    Ok(())
}

/// Those of the connection. Other clients have the few that functions such as `current_user` read.
fn settings_of(session: &Session) -> Result<Vec<PostgresSetting>, Error> {
    if let Some(settings) = &session.connection {
        return Ok(settings.clone());
    }
    let zone = session.zone()?.name();
    let settings = [
        ("backend_pid", "0"),
        ("database", "synod"),
        ("search_path", "public"),
        ("server_version", POSTGRES_VERSION),
        ("session_authorization", session.scope.access.user().unwrap_or("root")),
        ("TimeZone", &zone),
    ];
    let setting =
        |(name, value): (&str, &str)| PostgresSetting { name: name.into(), value: value.into() };
    Ok(settings.map(setting).into())
}

/// `set_config(name, value, is_local)`. A query cannot change the settings of its connection, so this only confirms a value.
fn set_config(settings: &[PostgresSetting]) -> ScalarUDF {
    let settings = settings.to_vec();
    let is_current = move |name: &str, value: &str| {
        settings.iter().any(|set| set.name.eq_ignore_ascii_case(name) && set.value == value)
    };
    let confirm = move |arguments: &[ColumnarValue]| {
        let arrays = ColumnarValue::values_to_arrays(arguments)?;
        let mut pairs = arrays[0].as_string::<i32>().iter().zip(arrays[1].as_string::<i32>());
        if !pairs.all(|(name, value)| name.zip(value).is_some_and(|set| is_current(set.0, set.1))) {
            let text = "changing a setting with set_config() is not supported: use SET";
            return Err(Error::invalid(text).into());
        }
        Ok(arguments[1].clone())
    };
    let types = vec![DataType::Utf8, DataType::Utf8, DataType::Boolean];
    create_udf("set_config", types, DataType::Utf8, Volatility::Stable, Arc::new(confirm))
}

/// The library's types, without the rows and domains of PostgreSQL's own tables, which do not exist here.
fn built_in_types() -> Result<Arc<dyn TableProvider>> {
    let is_built_in = |oid: Option<i32>| Some(Type::from_oid(oid?.cast_unsigned()).is_some());
    let mut kept = Vec::new();
    for rows in LIBRARY.pg_type.data() {
        let oids = rows["oid"].as_primitive::<Int32Type>();
        kept.push(filter_record_batch(rows, &oids.iter().map(is_built_in).collect())?);
    }
    Ok(Arc::new(MemTable::try_new(LIBRARY.pg_type.schema(), vec![kept])?))
}

async fn of_library(name: &str) -> Result<Option<Arc<dyn TableProvider>>> {
    if name == "pg_type" {
        return built_in_types().map(Some);
    }
    if name == "pg_get_keywords" {
        return Ok(Some(LIBRARY.pg_get_keywords.try_into_memtable()?));
    }
    let nothing: Arc<dyn CatalogProviderList> = Arc::new(MemoryCatalogProviderList::new());
    let table = PgCatalogSchemaProvider::try_new(nothing, LIBRARY.clone(), EmptyContextProvider)?
        .table(name)
        .await?;
    Ok(table.map(|it| if is_empty(name) { Arc::new(EmptyTable::new(it.schema())) } else { it }))
}

type Columns = Vec<(&'static str, ArrayRef)>;

/// The tables that `catalog.sql` reads.
async fn content(
    session: &mut Session,
    needs: &Needs,
    lookup: &mut Lookup,
) -> Result<[(&'static str, Columns); 4], Error> {
    let mut all = session.definitions().await?;
    let dependencies = if needs.tables.contains("pg_depend") {
        dependencies(session, &all).await?
    } else {
        Vec::new()
    };
    all.retain(|stored| !session.temporary.contains_key(&stored.name));
    all.extend(session.temporary.iter().map(|(name, create)| Definition {
        name: name.clone(),
        kind: create.kind,
        dialect: create.dialect,
        owner: session.user().to_owned(),
        text: String::new(),
    }));
    all.iter_mut().filter(|it| it.owner.is_empty()).for_each(|it| "root".clone_into(&mut it.owner));
    let oids = oids_of(all.iter().map(|it| &*it.name));
    // Other users stay unknown, as in SHOW TABLES.
    let mut roles = oids_of(all.iter().map(|it| &*it.owner).chain(session.scope.access.user()));
    roles.insert("root".to_owned(), 10);
    lookup.add_objects(&oids, &roles);
    let has_views = needs.has_views
        || needs.tables.iter().any(|it| view(it).is_some_and(|it| it.contains("'view'")));
    let mut columns = Vec::new();
    for Definition { name, kind, .. } in &all {
        if has_views
            && *kind == DefinitionKind::View
            && let Some(query) = session.find(name).await?.and_then(|view| view.query_text())
        {
            lookup.add("view", name, &query);
            lookup.add("view", oids[name], &query);
        }
        if needs.describes(name, lookup) {
            columns.extend(
                session
                    .fields_of(name)
                    .await?
                    .into_iter()
                    .zip(1..)
                    .map(|(field, number)| (name, number, postgres_type(field.data_type()), field)),
            );
        }
    }
    let relations = vec![
        ("oid", numbers(&all, |it| oids[&it.name])),
        ("name", texts(&all, |it| &it.name)),
        ("kind", texts(&all, |it| if it.kind == DefinitionKind::View { "v" } else { "r" })),
        ("owner", texts(&all, |it| &it.owner)),
        ("owner_oid", numbers(&all, |it| roles[&it.owner])),
    ];
    let columns = vec![
        ("relation", texts(&columns, |(relation, ..)| relation)),
        ("relation_oid", numbers(&columns, |(relation, ..)| oids[*relation])),
        ("number", numbers(&columns, |(_, number, ..)| *number)),
        ("type_oid", numbers(&columns, |(.., of, _)| of.oid().cast_signed())),
        ("type_name", texts(&columns, |(.., of, _)| of.name())),
        ("size", numbers(&columns, |(.., of, _)| type_size(of).into())),
        ("name", texts(&columns, |(.., field)| field.name())),
        ("modifier", numbers(&columns, |(.., field)| type_modifier(field.data_type()))),
    ];
    let roles = Vec::from_iter(roles);
    let roles = vec![("name", texts(&roles, |it| &it.0)), ("oid", numbers(&roles, |it| it.1))];
    let dependencies = vec![
        ("view_oid", numbers(&dependencies, |(view, _)| oids[view])),
        ("used_oid", numbers(&dependencies, |(_, used)| oids[used])),
    ];
    Ok([
        ("synod_relations", relations),
        ("synod_columns", columns),
        ("synod_roles", roles),
        ("synod_dependencies", dependencies),
    ])
}

/// Each view with a definition that it uses, if this user's `CASCADE` would drop it. dbt infers from them what a drop has removed.
async fn dependencies(
    session: &Session,
    all: &[Definition],
) -> Result<Vec<(String, String)>, Error> {
    let Some(draft) = session.draft().await? else { return Ok(Vec::new()) };
    let dependents = Dependents::of(draft, None).map_err(synod_files_server::Error::from)?;
    let mut pairs = Vec::new();
    for used in all {
        let views = dependents.on(&used.name).iter();
        let following = views.filter(|view| follows(view, used, session.user()));
        pairs.extend(following.map(|view| (view.name.clone(), used.name.clone())));
    }
    Ok(pairs)
}

impl Needs {
    fn describes(&self, name: &str, lookup: &Lookup) -> bool {
        let is_selected = |described: &Described| match described {
            Described::All => true,
            Described::Named(key) => lookup.get("regclass", key) == lookup.get("regclass", name),
            Described::Like(pattern) => {
                like(&StringArray::new_scalar(name), &StringArray::new_scalar(pattern))
                    .is_ok_and(|it| it.value(0))
            }
        };
        WITH_COLUMNS.iter().any(|it| self.tables.contains(*it))
            && (self.described.is_empty() || self.described.iter().any(is_selected))
    }
}

/// Tools keep OIDs between their queries, so they follow from the names.
fn oids_of<'a>(names: impl Iterator<Item = &'a str>) -> BTreeMap<String, i32> {
    let mut taken = BTreeSet::new();
    let with_oid = |name: &str| {
        let first = FIRST_OID + (synod_codec::checksum(name.as_bytes()) >> 2).cast_signed();
        (
            name.to_owned(),
            (first..i32::MAX).find(|it| taken.insert(*it)).expect("there are few names"),
        )
    };
    BTreeSet::from_iter(names).into_iter().map(with_oid).collect()
}

fn texts<T>(rows: &[T], of: impl Fn(&T) -> &str) -> ArrayRef {
    Arc::new(StringArray::from_iter_values(rows.iter().map(of)))
}

fn numbers<T>(rows: &[T], of: impl Fn(&T) -> i32) -> ArrayRef {
    Arc::new(Int32Array::from_iter_values(rows.iter().map(of)))
}

/// The values of `pg_lookup(kind, key)`.
#[derive(Default)]
struct Lookup(HashMap<(String, String), String>);

impl Lookup {
    fn add(&mut self, kind: &str, key: impl ToString, value: impl ToString) {
        self.0.insert((kind.to_owned(), key.to_string()), value.to_string());
    }

    fn get(&self, kind: &str, key: &str) -> Option<&String> {
        let plain = key.replace('"', "");
        let plain = plain.trim_start_matches("public.").trim_start_matches("pg_catalog.");
        [key, plain].into_iter().find_map(|key| self.0.get(&(kind.to_owned(), key.to_owned())))
    }

    fn add_objects(&mut self, relations: &BTreeMap<String, i32>, roles: &BTreeMap<String, i32>) {
        let mut add = |kind: &str, name: &str, oid: i32| {
            self.add(kind, name, oid);
            self.add(kind, oid, oid);
            self.add(&format!("{kind} name"), oid, name);
        };
        relations.iter().for_each(|(name, oid)| add("regclass", name, *oid));
        roles.iter().for_each(|(name, oid)| add("role", name, *oid));
        (0..FIRST_OID.cast_unsigned())
            .filter_map(Type::from_oid)
            .for_each(|it| add("regtype", it.name(), it.oid().cast_signed()));
        add("regclass", "pg_class", 1259);
        add("regclass", "pg_rewrite", 2618);
        add("regnamespace", SCHEMA, 11);
        add("regnamespace", "public", 2200);
    }

    fn function(self) -> ScalarUDF {
        let look_up = move |arguments: &[ColumnarValue]| {
            let arguments = ColumnarValue::values_to_arrays(arguments)?;
            let pairs = arguments[0].as_string::<i32>().iter().zip(arguments[1].as_string::<i32>());
            Ok(ColumnarValue::Array(Arc::new(StringArray::from_iter(
                pairs.map(|(kind, key)| self.get(kind?, key?)),
            ))))
        };
        create_udf(
            "pg_lookup",
            vec![DataType::Utf8; 2],
            DataType::Utf8,
            Volatility::Stable,
            Arc::new(look_up),
        )
    }
}
