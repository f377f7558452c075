"""What applications do with a bucket, with the settings of docs/guides/web-applications.md.

    python applications.py FUNCTION BUCKET

The `AWS_` variables configure it. It prints the function's result as JSON.
"""

import base64
import datetime
import hashlib
import json
import os
import sys
import zlib
from typing import Any


def django_media(bucket: str) -> dict[str, str]:
    """Returns the URLs of a public and a private file."""
    import django
    from django.conf import settings
    from django.core.files.base import ContentFile
    from django.core.files.storage import storages

    common = {"bucket_name": bucket, "endpoint_url": os.environ["AWS_ENDPOINT_URL"]}
    options = {"default": {"location": "public", "default_acl": "public-read", "querystring_auth": False},
               "private": {"location": "private", "default_acl": "private", "file_overwrite": False}}
    settings.configure(STORAGES={name: {"BACKEND": "storages.backends.s3.S3Storage", "OPTIONS": common | it}
                                 for name, it in options.items()})
    django.setup()
    urls = {}
    for name in options:
        storage = storages[name]
        gone, kept = (storage.save(f"users/{it} ä+.txt", ContentFile(name.encode())) for it in ("gone", "kept"))
        storage.delete(gone)
        assert storage.listdir("users")[1] == [kept.removeprefix("users/")] and not storage.exists(gone)
        assert storage.open(kept).read() == name.encode() and storage.size(kept) == len(name)
        urls[name] = storage.url(kept)
    return urls


def form(bucket: str) -> Any:
    import boto3
    conditions = [["content-length-range", 1, 1 << 20], ["starts-with", "$Content-Type", ""], {"acl": "public-read"}]
    return boto3.client("s3").generate_presigned_post(
        bucket, "uploads/${filename}", {"acl": "public-read", "Content-Type": "text/html"}, conditions)


def presigned_url(bucket: str) -> Any:
    import boto3
    return boto3.client("s3").generate_presigned_url("get_object", {"Bucket": bucket, "Key": "file"})


def refusal(call: Any, **arguments: Any) -> str:
    """The code of the error with which a call of boto3 fails."""
    from botocore.exceptions import ClientError
    try:
        call(**arguments)
    except ClientError as error:
        return str(error.response["Error"]["Code"])
    return "none"


def storage_classes(bucket: str) -> None:
    import boto3
    s3, at, reduced = boto3.client("s3"), {"Bucket": bucket}, "REDUCED_REDUNDANCY"
    s3.put_object(**at, Key="put", Body=b"text", StorageClass=reduced)
    upload = {**at, "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, StorageClass=reduced)["UploadId"]
    etag = s3.upload_part(**upload, PartNumber=1, Body=b"text")["ETag"]
    for shown in (s3.list_parts(**upload), *s3.list_multipart_uploads(**at)["Uploads"]):
        assert shown["StorageClass"] == reduced, shown
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    for key in ("copy", "changed"):
        s3.copy_object(**at, Key=key, CopySource=f"{bucket}/put")
    s3.copy_object(**at, Key="changed", CopySource=f"{bucket}/changed", StorageClass=reduced)
    expected = {"put": reduced, "parts": reduced, "copy": "STANDARD", "changed": reduced}
    for listed in (s3.list_objects_v2(**at)["Contents"], s3.list_object_versions(**at)["Versions"]):
        assert {it["Key"]: it["StorageClass"] for it in listed} == expected, listed
    for key, name in expected.items():
        assert s3.head_object(**at, Key=key).get("StorageClass") == (name if name == reduced else None), key
        assert s3.get_object_attributes(**at, Key=key, ObjectAttributes=["StorageClass"])["StorageClass"] == name
    assert refusal(s3.put_object, **at, Key="cold", StorageClass="GLACIER") == "NotImplemented"


def expiration(bucket: str) -> None:
    import boto3
    s3, at = boto3.client("s3"), {"Bucket": bucket}
    file = {**at, "Key": "tmp/file"}
    s3.put_bucket_versioning(**at, VersioningConfiguration={"Status": "Enabled"})
    old = s3.put_object(**file)
    assert "Expiration" not in old
    s3.put_bucket_lifecycle_configuration(**at, LifecycleConfiguration={"Rules": [
        {"ID": "by date", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Date": "2100-01-01"},
         "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 2}},
        {"ID": "drafts", "Status": "Enabled", "Filter": {"Tag": {"Key": "k", "Value": "v"}},
         "Expiration": {"Days": 3}}]})
    begun = s3.create_multipart_upload(**file)
    upload = {**file, "UploadId": begun["UploadId"]}
    wait = begun["AbortDate"] - s3.list_multipart_uploads(**at)["Uploads"][0]["Initiated"]
    assert (wait.days, begun["AbortRuleId"]) == (2, "by%20date"), begun
    assert s3.list_parts(**upload)["AbortDate"] == begun["AbortDate"]
    parts = [{"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"text")["ETag"]}]
    for response in (s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts}), s3.put_object(**file),
                     s3.copy_object(**at, Key="tmp/copy", CopySource=file), s3.get_object(**file)):
        assert response["Expiration"] == 'expiry-date="Fri, 01 Jan 2100 00:00:00 GMT", rule-id="by%20date"', response
    s3.put_object(**file, Tagging="k=v")
    head = s3.head_object(**file)
    day = head["LastModified"] + datetime.timedelta(days=4)
    assert head["Expiration"] == f'expiry-date="{day:%a, %d %b %Y} 00:00:00 GMT", rule-id="drafts"', head
    assert "Expiration" not in s3.head_object(**file, VersionId=old["VersionId"])
    assert "Expiration" not in s3.put_object(**at, Key="kept")
    s3.delete_bucket_lifecycle(**at)
    assert "Expiration" not in s3.head_object(**file)


def checksum(algorithm: str, data: bytes) -> bytes:
    return zlib.crc32(data).to_bytes(4) if algorithm == "CRC32" else hashlib.new(algorithm, data).digest()


def upload_with_checksum(s3: Any, file: dict[str, str], bodies: list[bytes], algorithm: str, kind: str) -> Any:
    """Returns the response to the completion."""
    upload = {**file, "UploadId": s3.create_multipart_upload(**file, ChecksumAlgorithm=algorithm,
                                                             ChecksumType=kind)["UploadId"]}
    other = "SHA1" if algorithm == "CRC32" else "CRC32"
    assert refusal(s3.upload_part, **upload, PartNumber=1, Body=b"text", ChecksumAlgorithm=other) == "InvalidRequest"
    sent = [s3.upload_part(**upload, PartNumber=number, Body=body, ChecksumAlgorithm=algorithm)
            for number, body in enumerate(bodies, 1)]
    parts = [{"PartNumber": number, "ETag": it["ETag"]} for number, it in enumerate(sent, 1)]
    if kind == "COMPOSITE":
        assert refusal(s3.complete_multipart_upload, **upload, MultipartUpload={"Parts": parts}) == "InvalidRequest"
        for part, response in zip(parts, sent, strict=True):
            part[f"Checksum{algorithm}"] = response[f"Checksum{algorithm}"]
    return s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def multipart_checksums(bucket: str) -> None:
    """boto3 also verifies each checksum of a download that has no number of parts."""
    import boto3
    s3, file, bodies = boto3.client("s3"), {"Bucket": bucket, "Key": "file"}, [os.urandom(5 << 20), b"last"]
    data = b"".join(bodies)
    for algorithm, kind in (("SHA256", "COMPOSITE"), ("SHA1", "COMPOSITE"), ("CRC32", "COMPOSITE"),
                            ("CRC32", "FULL_OBJECT")):
        field, is_composite = f"Checksum{algorithm}", kind == "COMPOSITE"
        digests = [checksum(algorithm, body) for body in bodies]
        of_parts = [base64.b64encode(it).decode() for it in digests]
        whole = base64.b64encode(checksum(algorithm, b"".join(digests) if is_composite else data)).decode()
        shown = f"{whole}-2" if is_composite else whole
        for response in (upload_with_checksum(s3, file, bodies, algorithm, kind),
                         s3.head_object(**file, ChecksumMode="ENABLED"),
                         s3.head_object(**file, ChecksumMode="ENABLED", Range=f"bytes=0-{len(data) - 1}")):
            assert (response[field], response["ChecksumType"]) == (shown, kind), response
        assert field not in s3.head_object(**file, ChecksumMode="ENABLED", Range="bytes=1-")
        for number, (body, own) in enumerate(zip(bodies, of_parts, strict=True), 1):
            part = s3.get_object(**file, PartNumber=number, ChecksumMode="ENABLED")
            assert (part["Body"].read() == body, part.get(field)) == (True, own if is_composite else None), part
        (listed,) = s3.list_objects_v2(Bucket=bucket)["Contents"]
        assert (listed["ChecksumAlgorithm"], listed["ChecksumType"]) == ([algorithm], kind), listed
        found = s3.get_object_attributes(**file, ObjectAttributes=["Checksum", "ObjectParts"], PartNumberMarker=1)
        assert found["Checksum"] == {field: whole, "ChecksumType": kind}, found
        last = [{"PartNumber": 2, "Size": 4, field: of_parts[1]}] if is_composite else None
        assert (found["ObjectParts"]["TotalPartsCount"], found["ObjectParts"].get("Parts")) == (2, last), found


def whole_bucket(bucket: str) -> None:
    """Creates, configures, fills, empties and deletes it."""
    import boto3
    s3, at = boto3.client("s3"), {"Bucket": bucket}
    s3.create_bucket(**at, ObjectLockEnabledForBucket=True)
    rule = {"ID": "drafts", "Status": "Enabled", "Expiration": {"Days": 3},
            "Filter": {"And": {"Prefix": "a/", "Tags": [{"Key": "k", "Value": "v <&>"}]}},
            "NoncurrentVersionExpiration": {"NoncurrentDays": 2, "NewerNoncurrentVersions": 3}}
    block = dict.fromkeys(("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"), False)
    encryption = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}, "BucketKeyEnabled": False}
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
    for setting, field, value in (
        ("bucket_versioning", "VersioningConfiguration", {"Status": "Enabled"}),
        ("bucket_tagging", "Tagging", {"TagSet": [{"Key": "team", "Value": "Zürich"}]}),
        ("bucket_lifecycle_configuration", "LifecycleConfiguration", {"Rules": [rule]}),
        ("public_access_block", "PublicAccessBlockConfiguration", block),
        ("bucket_encryption", "ServerSideEncryptionConfiguration", {"Rules": [encryption]}),
        ("object_lock_configuration", "ObjectLockConfiguration", lock),
    ):
        getattr(s3, f"put_{setting}")(**at, **{field: value})
        found = getattr(s3, f"get_{setting}")(**at)
        assert {name: found.get(field, found).get(name) for name in value} == value, found
    first, second = (s3.put_object(**at, Key="key", Body=it, Tagging="k=v") for it in (b"one", b"second"))
    s3.delete_object(**at, Key="key")
    s3.copy_object(**at, Key="key", CopySource={**at, "Key": "key", "VersionId": first["VersionId"]})
    assert s3.get_object(**at, Key="key")["Body"].read() == b"one"
    assert s3.get_object_tagging(**at, Key="key")["TagSet"] == [{"Key": "k", "Value": "v"}]
    found = s3.get_object_attributes(**at, Key="key", VersionId=second["VersionId"], ObjectAttributes=["ObjectSize"])
    assert (found["ObjectSize"], second["ServerSideEncryption"]) == (6, "AES256"), found
    own = {**at, "Key": "own", "SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    s3.put_object(**own, Body=b"own")
    assert s3.get_object(**own)["Body"].read() == b"own"
    boto3.resource("s3").Bucket(bucket).object_versions.delete(BypassGovernanceRetention=True)
    s3.delete_bucket(**at)


def s3fs_versions(bucket: str) -> None:
    import s3fs
    files, path = s3fs.S3FileSystem(version_aware=True), f"{bucket}/directory/file"
    files.mkdir(bucket)
    files.make_bucket_versioned(bucket)
    for text in (b"first", b"second"):
        files.pipe(path, text)
    with files.open(path, "ab") as file:
        file.write(b" and more")
    files.put_tags(path, {"kind": "draft"})
    files.chmod(path, "private")
    versions = [files.cat_file(path, version_id=it["VersionId"]) for it in files.object_version_info(path)]
    assert (versions, files.get_tags(path)) == ([b"second and more", b"second", b"first"], {"kind": "draft"}), versions
    files.rm(f"{bucket}/directory", recursive=True)
    assert not s3fs.S3FileSystem(skip_instance_cache=True).exists(path)


if __name__ == "__main__":
    print(json.dumps(globals()[sys.argv[1]](sys.argv[2])))
