-- The views of the catalog, as NAME: QUERY. `catalog.rs` fills the tables whose names begin with synod_.
-- 11 is the OID of pg_catalog, 2200 that of public, and 10 that of root. 1259 is pg_class, and 2618 pg_rewrite: a view's rule has its OID.

pg_namespace: SELECT oid::int AS oid, nspname, 10::int AS nspowner, NULL::text[] AS nspacl
  FROM (VALUES (11, 'pg_catalog'), (2200, 'public'), (13283, 'information_schema')) AS v (oid, nspname)

pg_class: SELECT oid, name AS relname, 2200::int AS relnamespace, 0::int AS reltype, 0::int AS reloftype, owner_oid AS relowner,
  0::int AS relam, 0::int AS relfilenode, 0::int AS reltablespace, 0::int AS relpages, -1::real AS reltuples, 0::int AS relallvisible,
  0::int AS reltoastrelid, false AS relhasindex, false AS relisshared, 'p' AS relpersistence, kind AS relkind, NULL::smallint AS relnatts,
  0::smallint AS relchecks, false AS relhasrules, false AS relhastriggers, false AS relhassubclass, false AS relrowsecurity,
  false AS relforcerowsecurity, true AS relispopulated, 'd' AS relreplident, false AS relispartition, NULL::text[] AS relacl,
  NULL::text[] AS reloptions, NULL::text AS relpartbound
  FROM pg_catalog.synod_relations

pg_attribute: SELECT relation_oid AS attrelid, name AS attname, type_oid AS atttypid, -1::int AS attstattarget, size::smallint AS attlen,
  number::smallint AS attnum, 0::int AS attndims, modifier AS atttypmod, 'p' AS attstorage, '' AS attcompression, false AS attnotnull,
  false AS atthasdef, false AS atthasmissing, '' AS attidentity, '' AS attgenerated, false AS attisdropped, true AS attislocal,
  0::int AS attinhcount, 0::int AS attcollation, NULL::text[] AS attacl, NULL::text[] AS attoptions, NULL::text[] AS attfdwoptions
  FROM pg_catalog.synod_columns

pg_depend: SELECT 2618::int AS classid, oid AS objid, 0::int AS objsubid, 1259::int AS refclassid, oid AS refobjid, 0::int AS refobjsubid,
  'i' AS deptype FROM pg_catalog.synod_relations WHERE kind = 'v'
  UNION ALL SELECT 2618::int, view_oid, 0::int AS objsubid, 1259::int, used_oid, 0::int AS refobjsubid, 'n' FROM pg_catalog.synod_dependencies

pg_database: SELECT 5::int AS oid, pg_lookup('setting', 'database') AS datname, 10::int AS datdba, 6::int AS encoding, 'c' AS datlocprovider,
  false AS datistemplate, true AS datallowconn, -1::int AS datconnlimit, 1663::int AS dattablespace, 'C' AS datcollate, 'C' AS datctype,
  NULL::text AS daticulocale, NULL::text[] AS datacl

pg_roles: SELECT oid, name AS rolname, false AS rolsuper, true AS rolinherit, false AS rolcreaterole, false AS rolcreatedb, true AS rolcanlogin,
  false AS rolreplication, -1::int AS rolconnlimit, NULL::timestamptz AS rolvaliduntil, false AS rolbypassrls
  FROM pg_catalog.synod_roles

pg_user: SELECT name AS usename, oid AS usesysid, false AS usecreatedb, false AS usesuper FROM pg_catalog.synod_roles

pg_settings: SELECT name, setting, NULL::text AS unit, NULL::text AS short_desc FROM pg_catalog.synod_settings

pg_tables: SELECT 'public' AS schemaname, name AS tablename, owner AS tableowner, NULL::text AS tablespace, false AS hasindexes,
  false AS hasrules, false AS hastriggers, false AS rowsecurity
  FROM pg_catalog.synod_relations WHERE kind = 'r'

pg_views: SELECT 'public' AS schemaname, name AS viewname, owner AS viewowner, pg_lookup('view', oid::text) AS definition
  FROM pg_catalog.synod_relations WHERE kind = 'v'

information_schema.schemata: SELECT pg_lookup('setting', 'database') AS catalog_name, schema_name, 'root' AS schema_owner
  FROM (VALUES ('pg_catalog'), ('public'), ('information_schema')) AS v (schema_name)

information_schema.tables: SELECT pg_lookup('setting', 'database') AS table_catalog, 'public' AS table_schema, name AS table_name,
  CASE kind WHEN 'v' THEN 'VIEW' ELSE 'BASE TABLE' END AS table_type, 'NO' AS is_insertable_into
  FROM pg_catalog.synod_relations

information_schema.views: SELECT pg_lookup('setting', 'database') AS table_catalog, 'public' AS table_schema, name AS table_name,
  pg_lookup('view', oid::text) AS view_definition, 'NO' AS is_updatable
  FROM pg_catalog.synod_relations WHERE kind = 'v'

information_schema.columns: SELECT pg_lookup('setting', 'database') AS table_catalog, 'public' AS table_schema, relation AS table_name,
  name AS column_name, number AS ordinal_position, NULL::text AS column_default, 'YES' AS is_nullable,
  CASE WHEN starts_with(type_name, '_') THEN 'ARRAY' ELSE format_type(type_oid, -1::int) END AS data_type,
  NULL::int AS character_maximum_length, (nullif(modifier, -1) / 65536)::int AS numeric_precision,
  (nullif(modifier, -1) % 65536 - 4)::int AS numeric_scale, NULL::int AS datetime_precision, NULL::text AS collation_name,
  'pg_catalog' AS udt_schema, type_name AS udt_name, 'NO' AS is_identity, 'NEVER' AS is_generated, 'NO' AS is_updatable
  FROM pg_catalog.synod_columns
