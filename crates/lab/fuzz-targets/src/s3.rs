//! The heads and bodies of S3 requests.

use crate::Target;
use synod_s3_server::parsers;

/// A method and a target, then one header on each line.
pub(crate) const HEAD: Target = Target {
    name: "s3_head",
    run: |input| {
        let text = String::from_utf8_lossy(input);
        let mut lines = text.lines();
        let Some((method, uri)) = lines.next().and_then(|line| line.split_once(' ')) else {
            return false;
        };
        let request = http::Request::builder().method(method).uri(uri);
        let headers = lines.filter_map(|line| line.split_once(": "));
        let request = headers.fold(request, |request, (name, value)| request.header(name, value));
        request.body(()).is_ok_and(|request| parsers::head(&request.into_parts().0))
    },
    seeds: || {
        let (credential, signature) = ("KEY/19700101/synod/s3/aws4_request", "ab".repeat(32));
        let signed = format!(
            "PUT /bucket/a%20b?partNumber=1&uploadId=1f\nhost: a\nx-amz-date: 19700101T000000Z\n\
             x-amz-content-sha256: UNSIGNED-PAYLOAD\nauthorization: AWS4-HMAC-SHA256 Credential={credential}, \
             SignedHeaders=host;x-amz-date, Signature={signature}"
        );
        let presigned = format!(
            "GET /bucket/key?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential={credential}&X-Amz-Date=19700101T000000Z\
             &X-Amz-Expires=60&X-Amz-SignedHeaders=host&X-Amz-Signature={signature}&response-expires=0&x-amz-meta-a=1\n\
             host: a\nrange: bytes=1-20\nif-modified-since: Fri, 02 Jan 1970 00:00:00 GMT"
        );
        let copy = "PUT /bucket/key\nx-amz-copy-source: /bucket/a%2Fb?versionId=null\nif-match: \"a\", W/\"b\"\n\
                    x-amz-checksum-crc32: DUoRhQ==-2\nx-amz-checksum-algorithm: CRC32\ncontent-encoding: gzip, aws-chunked";
        vec![signed.into(), presigned.into(), copy.into()]
    },
    is_slow: false,
};

/// Every form of `aws-chunked`. The result must not depend on how the bytes arrive.
pub(crate) const CHUNKS: Target = Target {
    name: "s3_chunks",
    run: |input| {
        let (pieces, crc32): (Vec<_>, _) =
            (input.chunks(7).collect(), Some("x-amz-checksum-crc32"));
        let accepts = |(is_signed, trailer)| {
            let data = parsers::aws_chunked(&[input], is_signed, trailer);
            assert_eq!(data, parsers::aws_chunked(&pieces, is_signed, trailer));
            data.is_some()
        };
        [(false, crc32), (true, crc32), (true, None)].map(accepts).contains(&true)
    },
    seeds: || {
        let (signature, trailer) = ("ab".repeat(32), "x-amz-checksum-crc32:DUoRhQ==\r\n");
        let signed = format!(
            "b;chunk-signature={signature}\r\nhello world\r\n0;chunk-signature={signature}\r\n"
        );
        vec![
            format!("6\r\nhello \r\n5\r\nworld\r\n0\r\n{trailer}\r\n").into(),
            format!("{signed}\r\n").into(),
            format!("{signed}{trailer}x-amz-trailer-signature:{signature}\r\n\r\n").into(),
        ]
    },
    is_slow: false,
};

pub(crate) const XML: Target = Target {
    name: "s3_xml",
    run: parsers::xml,
    seeds: || {
        [
            "<?xml version=\"1.0\"?><Delete xmlns=\"urn:a\"><Quiet>true</Quiet><Object><Key>a&amp;<![CDATA[b]]></Key></Object></Delete>",
            "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>&#34;1f&#34;</ETag>\
             <ChecksumCRC32>DUoRhQ==</ChecksumCRC32></Part></CompleteMultipartUpload>",
            "<CORSConfiguration><CORSRule><ID>one rule</ID><AllowedOrigin>https://*.example.org</AllowedOrigin>\
             <AllowedMethod>PUT</AllowedMethod><MaxAgeSeconds>60</MaxAgeSeconds></CORSRule></CORSConfiguration>",
            "<LifecycleConfiguration><Rule><ID>one</ID><Status>Enabled</Status><Filter><And><Prefix>a/</Prefix>\
             <Tag><Key>a</Key><Value>b</Value></Tag></And></Filter><Expiration><Days>30</Days></Expiration>\
             <NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>",
            "<Tagging><TagSet><Tag><Key>a key</Key><Value>a value</Value></Tag></TagSet></Tagging>",
        ]
        .map(Vec::from)
        .into()
    },
    is_slow: false,
};

/// The policies of buckets and of forms.
pub(crate) const POLICY: Target = Target {
    name: "s3_policy",
    run: parsers::policy,
    seeds: || {
        [
            r#"{"Version": "2012-10-17", "Statement": [{"Sid": "all may read", "Effect": "Allow", "Principal": {"AWS": ["*"]},
                "Action": "s3:Get*", "Resource": "arn:aws:s3:::bucket/public/*"}]}"#,
            r#"{"expiration": "2030-01-01T00:00:00Z",
                "conditions": [{"bucket": "bucket"}, ["starts-with", "$key", "a/"], ["content-length-range", 1, 1048576]]}"#,
        ]
        .map(Vec::from)
        .into()
    },
    is_slow: false,
};
