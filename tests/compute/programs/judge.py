"""Runs the statements on standard input in DuckDB, and prints the rows of the last one as JSON.

With `AWS_ENDPOINT_URL` and the other `AWS_` variables, it can read `s3://` URLs.
"""

import json
import os
import pathlib
import sys
import urllib.parse

import duckdb
import duckdb_extension_httpfs
import duckdb_extension_tpch

connection = duckdb.connect(config={"autoinstall_known_extensions": False})
connection.execute("SET enable_progress_bar = false")
for package in (duckdb_extension_httpfs, duckdb_extension_tpch):
    connection.execute(f"LOAD '{next(pathlib.Path(package.__path__[0]).rglob('*.duckdb_extension'))}'")
if endpoint := os.environ.get("AWS_ENDPOINT_URL"):
    url = urllib.parse.urlsplit(endpoint)
    if url.scheme == "https":
        connection.execute(f"SET ca_cert_file = '{os.environ['AWS_CA_BUNDLE']}'")
    connection.execute(f"CREATE SECRET (TYPE s3, KEY_ID '{os.environ['AWS_ACCESS_KEY_ID']}', "
                       f"SECRET '{os.environ['AWS_SECRET_ACCESS_KEY']}', REGION '{os.environ['AWS_REGION']}', "
                       f"ENDPOINT '{url.netloc}', URL_STYLE 'path', USE_SSL {url.scheme == 'https'})")
json.dump(connection.execute(sys.stdin.read()).fetchall(), sys.stdout, default=str)
