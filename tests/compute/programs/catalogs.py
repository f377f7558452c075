"""Reads the catalog of the cluster of `test_postgres.py` as ADBC, Metabase and Grafana do. Takes its URL."""

import sys
from typing import Any

import adbc_driver_postgresql.dbapi
import psycopg

CUSTOMERS = ["id", "name", "credit"]
# Whether the schema of a table is in the search path.
IS_ON_PATH = """quote_ident(table_schema) IN (
    SELECT CASE WHEN trim(entries[place]) = '"$user"' THEN user ELSE trim(entries[place]) END
    FROM string_to_array(current_setting('search_path'), ',') entries,
        generate_series(array_lower(string_to_array(current_setting('search_path'), ','), 1),
                        array_upper(string_to_array(current_setting('search_path'), ','), 1)) AS place)"""


def column_names(table: dict[str, Any]) -> list[str]:
    ordered = sorted(table["table_columns"], key=lambda column: column["ordinal_position"])
    return [column["column_name"] for column in ordered]


def adbc(url: str) -> None:
    with adbc_driver_postgresql.dbapi.connect(url) as connection:
        [database] = connection.adbc_get_objects(depth="all").read_all().to_pylist()
        [schema] = database["catalog_db_schemas"]
        tables = {table["table_name"]: (table["table_type"], column_names(table))
                  for table in schema["db_schema_tables"]}
        assert tables == {"customers": ("table", CUSTOMERS), "orders": ("view", ["time", "customer", "total"]),
                          "salaries": ("view", [])}, tables
        described = connection.adbc_get_table_schema("customers")
        assert (described.names, str(described.field("id").type)) == (CUSTOMERS, "int64"), described
        with connection.cursor() as cursor:
            rows = cursor.execute("SELECT id, name, credit, ARRAY[id] AS ids FROM customers ORDER BY id").fetchall()
            assert rows == [(1, "Ann", "10.50", [1]), (2, "Bob", None, [2])], rows


def grafana(url: str) -> None:
    """It drops the schema from names on the search path, and takes a table's name with or without one."""
    with psycopg.connect(url) as connection:
        tables = connection.execute(f"""
            SELECT CASE WHEN {IS_ON_PATH} THEN table_name ELSE 'elsewhere' END FROM information_schema.tables
            ORDER BY CASE WHEN {IS_ON_PATH} THEN 0 ELSE 1 END, 1""").fetchall()
        assert tables == [("customers",), ("orders",), ("salaries",)], tables
        for name, expected in (("customers", CUSTOMERS), ("public.customers", CUSTOMERS), ("other.customers", [])):
            columns = connection.execute(f"""
                SELECT column_name FROM information_schema.columns
                WHERE CASE WHEN array_length(parse_ident('{name}'), 1) = 1 THEN table_name = '{name}' AND {IS_ON_PATH}
                    ELSE table_schema = (parse_ident('{name}'))[1] AND table_name = (parse_ident('{name}'))[2] END
                ORDER BY ordinal_position""").fetchall()
            assert [column for column, in columns] == expected, (name, columns)


def metabase(url: str) -> None:
    """It joins tables with their comments and statistics, and columns with their comments and primary keys."""
    with psycopg.connect(url) as connection:
        tables = connection.execute("""
            SELECT relation.relname, comment.description, nullif(statistics.n_live_tup, 0),
                has_any_column_privilege(current_user, relation.relname, 'select')
            FROM pg_class relation
            LEFT JOIN pg_description comment ON comment.objoid = relation.oid
                AND comment.classoid = 'pg_class'::regclass
            LEFT JOIN pg_stat_user_tables statistics ON statistics.relname = relation.relname
            WHERE relation.relkind IN ('r', 'v') ORDER BY 1""").fetchall()
        assert tables == [(name, None, None, True) for name in ("customers", "orders", "salaries")], tables
        columns = connection.execute("""
            SELECT column_name, format('"%s"."%s"', udt_schema, udt_name), keyed.name IS NOT NULL,
                col_description(format('%I.%I', table_schema, table_name)::regclass::oid, ordinal_position)
            FROM information_schema.columns
            LEFT JOIN (SELECT column_name AS name FROM information_schema.key_column_usage) keyed
                ON keyed.name = column_name
            WHERE table_name IN ('customers') ORDER BY ordinal_position""").fetchall()
        assert columns == [(name, f'"pg_catalog"."{kind}"', False, None)
                           for name, kind in zip(CUSTOMERS, ["int8", "text", "numeric"], strict=True)], columns


for tool in (adbc, grafana, metabase):
    tool(sys.argv[1])
