"""Calls an S3 library for `clients.py`: reads a call per line of JSON, and prints its result or error.

    python libraries.py boto3|minio|pyarrow|obstore|s3fs|duckdb

The `AWS_` variables configure it. Each class imports its library, because they are in different environments.
"""

import io
import json
import os
import pathlib
import shutil
import sys
import traceback
import urllib.parse
from typing import Any

URL = urllib.parse.urlsplit(os.environ["AWS_ENDPOINT_URL"])
KEY_ID, SECRET, REGION = (os.environ[f"AWS_{name}"] for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "REGION"))
HAS_TLS = URL.scheme == "https"
# Enough for several row groups, which readers fetch by ranges.
ROWS = 500_000


class Library:
    def has_empty_segments(self) -> bool:
        return True

    def delete(self, bucket: str, key: str) -> None:
        raise NotImplementedError

    def delete_all(self, bucket: str, keys: list[str]) -> None:
        for key in keys:
            self.delete(bucket, key)


class Boto3(Library):
    def __init__(self) -> None:
        self.s3 = self.client()

    def client(self, **options: Any) -> Any:
        import boto3
        from botocore.config import Config
        return boto3.client("s3", endpoint_url=URL.geturl(), config=Config(**options))

    def create_bucket(self, bucket: str) -> None:
        self.s3.create_bucket(Bucket=bucket)

    def put(self, bucket: str, key: str, path: str) -> None:
        self.s3.upload_file(path, bucket, key)

    def get(self, bucket: str, key: str, path: str) -> None:
        self.s3.download_file(bucket, key, path)

    def delete(self, bucket: str, key: str) -> None:
        self.s3.delete_object(Bucket=bucket, Key=key)

    def delete_all(self, bucket: str, keys: list[str]) -> None:
        deleted = self.s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in keys]})
        assert sorted(it["Key"] for it in deleted["Deleted"]) == sorted(keys), deleted

    def names(self, bucket: str) -> list[str]:
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, PaginationConfig={"PageSize": 5})
        return [it["Key"] for page in pages for it in page.get("Contents", [])]

    def presign(self, method: str, bucket: str, key: str, seconds: int, parameters: dict[str, str]) -> Any:
        operation = {"GET": "get_object", "PUT": "put_object"}[method]
        return self.s3.generate_presigned_url(operation, {"Bucket": bucket, "Key": key, **parameters}, seconds)

    def use_more(self, bucket: str, large: str) -> None:
        # After an empty put, boto3 1.26 can misread the next response and wait for its timeout. A retry would hide it.
        once = self.client(retries={"total_max_attempts": 1}, read_timeout=30)
        for body in (b"", b"after an empty one", b"", b"", b"again"):
            once.put_object(Bucket=bucket, Key="more", Body=io.BytesIO(body))
        for algorithm in ("CRC32", "SHA1", "SHA256"):
            once.put_object(Bucket=bucket, Key="more", Body=b"0123456789" * 1000, ChecksumAlgorithm=algorithm,
                            ContentType="text/plain", Metadata={"colour": "blue"})
            got = once.get_object(Bucket=bucket, Key="more", ChecksumMode="ENABLED")
            assert got["Body"].read() == b"0123456789" * 1000 and f"Checksum{algorithm}" in got, got
            assert (got["ContentType"], got["Metadata"]) == ("text/plain", {"colour": "blue"}), got
        assert once.get_object(Bucket=bucket, Key="more", Range="bytes=-3")["Body"].read() == b"789"
        self.s3.copy({"Bucket": bucket, "Key": large}, bucket, "more")
        self.s3.copy_object(CopySource={"Bucket": bucket, "Key": "more"}, Bucket=bucket, Key=large)
        self.delete(bucket, "more")


class Minio(Library):
    def __init__(self) -> None:
        import minio
        self.s3 = minio.Minio(URL.netloc, access_key=KEY_ID, secret_key=SECRET, secure=HAS_TLS)

    def create_bucket(self, bucket: str) -> None:
        self.s3.make_bucket(bucket)

    def put(self, bucket: str, key: str, path: str) -> None:
        self.s3.fput_object(bucket, key, path)

    def get(self, bucket: str, key: str, path: str) -> None:
        self.s3.fget_object(bucket, key, path)

    def delete(self, bucket: str, key: str) -> None:
        self.s3.remove_object(bucket, key)

    def delete_all(self, bucket: str, keys: list[str]) -> None:
        from minio.deleteobjects import DeleteObject
        errors = list(self.s3.remove_objects(bucket, map(DeleteObject, keys)))
        assert not errors, errors

    def names(self, bucket: str) -> list[str]:
        return [it.object_name for it in self.s3.list_objects(bucket, recursive=True)]

    def use_more(self, bucket: str, large: str) -> None:
        from minio.commonconfig import CopySource
        assert self.s3.bucket_exists(bucket) and bucket in [it.name for it in self.s3.list_buckets()]
        self.s3.copy_object(bucket, "more", CopySource(bucket, large))
        self.s3.copy_object(bucket, large, CopySource(bucket, "more"))
        self.delete(bucket, "more")


class PyArrow(Library):
    def __init__(self) -> None:
        from pyarrow import fs
        self.fs = fs
        self.s3 = fs.S3FileSystem(access_key=KEY_ID, secret_key=SECRET, region=REGION, endpoint_override=URL.netloc,
                                  scheme=URL.scheme, allow_bucket_creation=True)

    def has_empty_segments(self) -> bool:
        return False

    def create_bucket(self, bucket: str) -> None:
        self.s3.create_dir(bucket)

    def put(self, bucket: str, key: str, path: str) -> None:
        with open(path, "rb") as source, self.s3.open_output_stream(f"{bucket}/{key}") as target:
            shutil.copyfileobj(source, target)

    def get(self, bucket: str, key: str, path: str) -> None:
        with self.s3.open_input_stream(f"{bucket}/{key}") as source:
            pathlib.Path(path).write_bytes(source.readall())

    def delete(self, bucket: str, key: str) -> None:
        self.s3.delete_file(f"{bucket}/{key}")

    def delete_all(self, bucket: str, keys: list[str]) -> None:
        self.s3.delete_dir_contents(bucket)

    def names(self, bucket: str) -> list[str]:
        found = self.s3.get_file_info(self.fs.FileSelector(bucket, recursive=True))
        return [it.path.removeprefix(f"{bucket}/") for it in found if it.is_file]

    def use_more(self, bucket: str, large: str) -> None:
        import pyarrow.parquet
        table = pyarrow.table({"n": range(ROWS)})
        self.s3.create_dir(f"{bucket}/tables")
        pyarrow.parquet.write_table(table, f"{bucket}/tables/n.parquet", filesystem=self.s3, row_group_size=ROWS // 5)
        assert pyarrow.parquet.read_table(f"{bucket}/tables", filesystem=self.s3).equals(table)
        self.s3.delete_dir(f"{bucket}/tables")


class Obstore(Library):
    def has_empty_segments(self) -> bool:
        return False

    def store(self, bucket: str) -> Any:
        from obstore.store import S3Store
        return S3Store(bucket, endpoint=URL.geturl(), client_options={"allow_http": not HAS_TLS})

    def put(self, bucket: str, key: str, path: str) -> None:
        self.store(bucket).put(key, pathlib.Path(path))

    def get(self, bucket: str, key: str, path: str) -> None:
        pathlib.Path(path).write_bytes(self.store(bucket).get(key).bytes())

    def delete(self, bucket: str, key: str) -> None:
        self.store(bucket).delete(key)

    def delete_all(self, bucket: str, keys: list[str]) -> None:
        self.store(bucket).delete(keys)

    def names(self, bucket: str) -> list[str]:
        return [it["path"] for it in self.store(bucket).list().collect()]

    def use_more(self, bucket: str, large: str) -> None:
        from obstore.exceptions import AlreadyExistsError, PreconditionError
        store = self.store(bucket)
        first = store.put("more", b"first", mode="create")
        store.put("more", b"second", mode={"e_tag": first["e_tag"]})
        for mode, refusal in (("create", AlreadyExistsError), ({"e_tag": first["e_tag"]}, PreconditionError)):
            try:
                store.put("more", b"third", mode=mode)
            except refusal:
                continue
            raise AssertionError(f"a put with {mode} is not refused")
        assert store.get_range("more", start=1, end=4) == b"eco"
        store.rename(large, "more")
        store.rename("more", large)


class S3fs(Library):
    def __init__(self) -> None:
        import s3fs
        self.s3 = s3fs.S3FileSystem(endpoint_url=URL.geturl(), use_listings_cache=False)

    def create_bucket(self, bucket: str) -> None:
        self.s3.mkdir(bucket)

    def put(self, bucket: str, key: str, path: str) -> None:
        self.s3.put_file(path, f"{bucket}/{key}")

    def get(self, bucket: str, key: str, path: str) -> None:
        self.s3.get_file(f"{bucket}/{key}", path)

    def delete(self, bucket: str, key: str) -> None:
        self.s3.rm_file(f"{bucket}/{key}")

    def delete_all(self, bucket: str, keys: list[str]) -> None:
        self.s3.rm([f"{bucket}/{key}" for key in keys])

    def names(self, bucket: str) -> list[str]:
        return [it.removeprefix(f"{bucket}/") for it in self.s3.find(bucket)]

    def use_more(self, bucket: str, large: str) -> None:
        # An append to a large file copies it into the first part of an upload.
        self.s3.copy(f"{bucket}/{large}", f"{bucket}/more")
        with self.s3.open(f"{bucket}/more", "ab") as file:
            file.write(b"appended")
        end = self.s3.cat_file(f"{bucket}/{large}", start=-8)
        assert self.s3.cat_file(f"{bucket}/more", start=-16) == end + b"appended"
        self.delete(bucket, "more")


class DuckDb(Library):
    def __init__(self) -> None:
        import duckdb
        import duckdb_extension_httpfs
        extension = next(pathlib.Path(duckdb_extension_httpfs.__path__[0]).rglob("httpfs.duckdb_extension"))
        self.sql = duckdb.connect(config={"autoinstall_known_extensions": False}).execute
        self.sql(f"SET enable_progress_bar = false; LOAD '{extension}'")
        if HAS_TLS:
            self.sql(f"SET ca_cert_file = '{os.environ['AWS_CA_BUNDLE']}'")
        self.sql(f"CREATE SECRET (TYPE s3, KEY_ID '{KEY_ID}', SECRET '{SECRET}', REGION '{REGION}', "
                 f"ENDPOINT '{URL.netloc}', URL_STYLE 'path', USE_SSL {HAS_TLS})")

    def put(self, bucket: str, key: str, path: str) -> None:
        self.sql("COPY (SELECT content FROM read_blob($path)) TO $url (FORMAT blob)",
                 {"path": path, "url": f"s3://{bucket}/{key}"})

    def get(self, bucket: str, key: str, path: str) -> None:
        (content,) = self.sql("SELECT content FROM read_blob(?)", [f"s3://{bucket}/{key}"]).fetchone()
        pathlib.Path(path).write_bytes(content)

    def names(self, bucket: str) -> list[str]:
        found = self.sql("SELECT file FROM glob(?)", [f"s3://{bucket}/**"]).fetchall()
        return [file.removeprefix(f"s3://{bucket}/") for (file,) in found]

    def use_more(self, bucket: str, large: str) -> None:
        self.sql(f"COPY (SELECT range AS n FROM range({ROWS})) TO 's3://{bucket}/table.parquet'")
        (total,) = self.sql(f"SELECT sum(n) FROM 's3://{bucket}/*.parquet'").fetchone()
        assert total == sum(range(ROWS)), total


def main() -> None:
    kinds = {kind.__name__.lower(): kind for kind in Library.__subclasses__()}
    library = kinds[sys.argv[1]]()
    for line in sys.stdin:
        name, *arguments = json.loads(line)
        try:
            reply = {"result": getattr(library, name)(*arguments)}
        except Exception:
            reply = {"error": traceback.format_exc(limit=-3)}
        print(json.dumps(reply), flush=True)


main()
