//! Objects through S3's API.

use super::Client;
use crate::cluster::S3_PORT;
use crate::failure::{Attempt, Failure, tolerate};
use bytes::Bytes;
use http::{Method, Request, Response};
use quick_xml::Reader;
use quick_xml::events::Event;
use quick_xml::name::QName;

/// A bucket, by its name.
#[derive(Clone, Copy)]
pub(crate) struct Bucket(pub(crate) &'static str);

/// The data of an object, and its ETag.
pub(crate) type Object = (Bytes, String);

/// The texts of all elements with a name. Ours have no entities.
fn elements(xml: &[u8], name: &str) -> Vec<String> {
    let mut reader = Reader::from_str(str::from_utf8(xml).expect("a response is UTF-8"));
    let mut texts = Vec::new();
    loop {
        match reader.read_event().expect("a response is XML") {
            Event::Start(start) if start.name() == QName(name) => {
                let text = reader.read_text(start.name()).expect("a response is XML");
                texts.push(text.into_inner().into_owned());
            }
            Event::Eof => return texts,
            _ => {}
        }
    }
}

fn etag(response: &Response<Bytes>) -> String {
    String::from_utf8_lossy(response.headers()["etag"].as_bytes()).into_owned()
}

impl Bucket {
    async fn send(
        self,
        client: &Client,
        (method, path): (Method, &str),
        header: Option<(&str, &str)>,
        body: Bytes,
    ) -> Attempt<Response<Bytes>> {
        let mut request = Request::builder().method(method).uri(format!("/{}{path}", self.0));
        request = request.header("content-length", body.len());
        if let Some((name, value)) = header {
            request = request.header(name, value);
        }
        let response = client.http(S3_PORT, request.body(body).expect("it is valid")).await?;
        if response.status().is_success() {
            return Ok(response);
        }
        let text = format!("{} {}", response.status(), String::from_utf8_lossy(response.body()));
        let is_unknown = response.headers().get("synod-outcome").is_some_and(|it| it == "unknown");
        Err(if is_unknown { Failure::Unknown(text) } else { Failure::NotDone(text) })
    }

    pub(crate) async fn create(self, client: &Client) -> Attempt {
        tolerate("BucketAlready", self.send(client, (Method::PUT, ""), None, Bytes::new()).await)
    }

    /// `condition` is a header such as `if-match`.
    pub(crate) async fn put(
        self,
        client: &Client,
        key: &str,
        data: Bytes,
        condition: Option<(&str, &str)>,
    ) -> Attempt {
        self.send(client, (Method::PUT, &format!("/{key}")), condition, data).await.map(drop)
    }

    /// A multipart upload with one part, since all others would need 5 MiB.
    pub(crate) async fn put_as_part(self, client: &Client, key: &str, data: Bytes) -> Attempt {
        let path = format!("/{key}?uploads");
        let begun = self.send(client, (Method::POST, &path), None, Bytes::new()).await?;
        let upload = format!("/{key}?uploadId={}", elements(begun.body(), "UploadId").concat());
        let path = format!("{upload}&partNumber=1");
        let part = self.send(client, (Method::PUT, &path), None, data).await?;
        let parts = format!(
            "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{}</ETag></Part></CompleteMultipartUpload>",
            etag(&part)
        );
        self.send(client, (Method::POST, &upload), None, parts.into()).await.map(drop)
    }

    pub(crate) async fn get(self, client: &Client, key: &str) -> Attempt<Option<Object>> {
        match self.send(client, (Method::GET, &format!("/{key}")), None, Bytes::new()).await {
            Ok(response) => Ok(Some((response.body().clone(), etag(&response)))),
            Err(failure) if failure.says("NoSuchKey") => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    pub(crate) async fn delete(self, client: &Client, key: &str) -> Attempt {
        self.send(client, (Method::DELETE, &format!("/{key}")), None, Bytes::new()).await.map(drop)
    }

    pub(crate) async fn keys(self, client: &Client, prefix: &str) -> Attempt<Vec<String>> {
        let mut keys: Vec<String> = Vec::new();
        loop {
            let after = keys.last().map_or("", String::as_str);
            let path = format!("?list-type=2&prefix={prefix}&start-after={after}");
            let page = self.send(client, (Method::GET, &path), None, Bytes::new()).await?;
            keys.extend(elements(page.body(), "Key"));
            if elements(page.body(), "IsTruncated") != ["true"] {
                return Ok(keys);
            }
        }
    }
}
