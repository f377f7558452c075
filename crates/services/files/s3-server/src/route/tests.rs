use super::Operation::*;
use super::*;
use crate::head::tests::head;

fn route(line: &str, headers: &[(&str, &str)]) -> Result<Operation> {
    let head = head(line, headers);
    let operation = Operation::of(&head)?;
    check_support(operation, &head).map(|()| operation)
}

#[test]
fn requests_of_real_clients_select_their_operation() {
    for (line, operation) in [
        ("GET /?x-id=ListBuckets", ListBuckets),
        ("PUT /b/", CreateBucket),
        ("GET /b/?list-type=2&delimiter=&prefix=&fetch-owner=true", ListObjectsV2),
        ("GET /b?marker=&max-keys=1000", ListObjects),
        ("GET /b/?location=", GetBucketLocation),
        ("POST /b?delete", DeleteObjects),
        ("PUT /b/k?x-id=PutObject", PutObject),
        ("GET /b/k?versionId=null&cache=7", GetObject),
        ("PUT /b/k?partNumber=1&uploadId=a", UploadPart),
        ("OPTIONS /b/k?uploads&acl", Preflight),
        ("GET /b/?events=a&events=b&ping=10&prefix=&suffix=", ListenBucketNotification),
        ("GET /?events=a", ListenNotification),
        ("GET /b/k?events=1", GetObject),
        ("GET /minio/admin/notes", GetObject),
    ] {
        let defaults = [("x-amz-acl", "private"), ("x-amz-storage-class", "STANDARD")];
        assert_eq!(route(line, &defaults), Ok(operation), "{line}");
    }
    assert_eq!(
        route("PUT /b/k?partNumber=1&uploadId=a", &[(COPY_SOURCE, "b/a")]),
        Ok(UploadPartCopy)
    );
}

#[test]
fn unsupported_operations_and_parameters_are_refused_by_name() {
    for (line, name) in [
        ("PUT /b?replication", "PutBucketReplication"),
        ("DELETE /b?website", "DeleteBucketWebsite"),
        ("GET /b/k?torrent", "GetObjectTorrent"),
        ("PUT /b/k?future", "future"),
        ("DELETE /b?future=1", "future"),
        ("GET /b/k?future", "future"),
        ("GET /b?future=1", "future"),
        ("GET /?future=1", "future"),
        ("POST /b/k?future", "future"),
        ("GET /b?replication-metrics=2", "ReplicationMetrics"),
        ("GET /b/k?lambdaArn=a", "Lambda"),
        ("GET /minio/admin/v3/info?metrics=false", "mc admin"),
        ("PUT /minio/admin/v3/config", "mc admin"),
        ("GET /minio/v2/metrics/cluster", "metrics"),
        ("GET /?Action=GetCallerIdentity", "STS"),
        ("PUT /b/k?partNumber=1", "partNumber"),
        ("PUT /b/k?versionId=3", "versionId"),
        ("PUT /b/k?x-amz-grant-read=a", "x-amz-grant-read"),
    ] {
        let error = route(line, &[]).unwrap_err();
        assert!(
            error.code == Code::NotImplemented && error.message.contains(name),
            "{line}: {error:?}"
        );
    }
    for line in ["PATCH /b/k", "DELETE /", "POST /b/k", "DELETE /b/k?cors", "DELETE /b?uploads"] {
        assert_eq!(route(line, &[]).unwrap_err().code, Code::MethodNotAllowed, "{line}");
    }
    assert_eq!(route("GET /b?acl&cors", &[]).unwrap_err().code, Code::InvalidArgument);
}

#[test]
fn unsupported_headers_and_conditions_are_refused_by_name() {
    for (line, name, value) in [
        ("PUT /b/k", "x-amz-server-side-encryption-aws-kms-key-id", "a"),
        ("PUT /b/k", "x-amz-grant-read", "id=a"),
        ("PUT /b/k", "x-amz-storage-class", "GLACIER"),
        ("PUT /b", "x-amz-object-lock-mode", "COMPLIANCE"),
        ("PUT /b/k", "x-amz-write-offset-bytes", "5"),
        ("PUT /b/k", "content-range", "bytes 0-1/5"),
        ("PUT /b/k", "if-unmodified-since", "x"),
        ("DELETE /b/k", "if-none-match", "*"),
        ("DELETE /b/k", "x-amz-if-match-size", "1"),
        ("POST /b/k?uploads", "if-none-match", "*"),
        ("GET /b/k", "x-amz-expected-bucket-owner", "1"),
        ("PUT /b/k", "x-amz-future", "1"),
        ("DELETE /b/k", "x-minio-force-delete", "true"),
        ("GET /b?list-type=2&prefix=a.zip/", "x-minio-extract", "true"),
        ("PUT /b/k", "x-amz-meta-snowball-auto-extract", "true"),
        ("PUT /b/k?acl", "x-amz-grant-write", "id=a"),
    ] {
        let error = route(line, &[(name, value)]).unwrap_err();
        assert!(
            error.code == Code::NotImplemented && error.message.contains(name),
            "{name}: {error:?}"
        );
    }
}

#[test]
fn headers_that_s3_ignores_are_accepted() {
    const PART: &str = "PUT /b/k?partNumber=1&uploadId=a";
    for (line, name, value, operation) in [
        ("POST /b/k?uploads", "x-amz-metadata-directive", "REPLACE", CreateMultipartUpload),
        ("POST /b/k?uploads", COPY_SOURCE, "b/a", CreateMultipartUpload),
        ("PUT /b/k", "x-amz-metadata-directive", "REPLACE", PutObject),
        ("PUT /b/k", "x-amz-request-id", "1", PutObject),
        (PART, "x-amz-storage-class", "GLACIER", UploadPart),
        ("DELETE /b/k", "x-amz-acl", "public-read", DeleteObject),
        ("GET /b/k", "x-amz-future", "1", GetObject),
        ("GET /b", "if-none-match", "a", ListObjects),
    ] {
        assert_eq!(route(line, &[(name, value)]), Ok(operation), "{line}: {name}");
    }
    let of_s3fs = [(COPY_SOURCE, "b/a"), ("x-amz-metadata-directive", "REPLACE")];
    assert_eq!(route(PART, &of_s3fs), Ok(UploadPartCopy));
    let range = [(COPY_SOURCE, "b/a"), ("x-amz-copy-source-range", "bytes=0-1")];
    assert_eq!(route("PUT /b/k", &range).unwrap_err().code, Code::NotImplemented);
}
