"""What applications do with a bucket, with the settings of docs/guides/web-applications.md.

    python applications.py FUNCTION BUCKET

The `AWS_` variables configure it. It prints the function's result as JSON.
"""

import json
import os
import sys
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
