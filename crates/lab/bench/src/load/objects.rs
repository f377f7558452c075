//! The operations of a workload on a bucket of an S3 server. Each key is an object.

mod content;

use crate::wire::{Failure, Payload, S3Channel, S3Request, texts};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use content::Verifier;
use http::{HeaderMap, HeaderName, Method, StatusCode};
use md5::{Digest, Md5};
use quick_xml::escape::escape;
use std::borrow::Cow;
use std::sync::atomic::{AtomicU64, Ordering};
use synod_workload::{KEY_PREFIX, Kind, Operation, Sizes, Workload, key_name};

/// The most names that a page of a listing has.
const PAGE_NAMES_MAX: u64 = 1_000;

/// The digits of a name behind its last slash: a directory has 1,000 objects.
const FILE_DIGITS: usize = 3;

/// Creates, sends and verifies the requests of a workload.
pub(super) struct Objects {
    keys: u64,
    key_bytes: usize,
    sizes: Sizes,
    /// The number of the next write. It begins at the time, so that no run repeats the bytes of another.
    next_write: AtomicU64,
}

impl Objects {
    pub(super) fn new(workload: &Workload) -> Self {
        content::prepare();
        let now = synod_clock::machine_time();
        let Workload { keys, key_bytes, value_bytes: sizes, .. } = *workload;
        Self { keys, key_bytes, sizes, next_write: AtomicU64::new(now.as_nanos() as u64) }
    }

    /// Executes an operation, and returns after the last byte of its last response.
    pub(super) async fn execute(
        &self,
        channel: &S3Channel,
        asked: Operation,
    ) -> Result<(), Failure> {
        match asked.kind {
            Kind::Read | Kind::StaleRead => self.get(channel, asked.key).await,
            Kind::Update | Kind::Insert => self.put(channel, asked.key, asked.value_bytes).await,
            Kind::Scan => self.list(channel, asked.key, asked.keys.min(PAGE_NAMES_MAX)).await,
            Kind::InsertDelete => {
                self.put(channel, asked.key, asked.value_bytes).await?;
                let (method, key) = (Method::DELETE, &self.name(asked.key));
                channel.call(S3Request { method, key, ..S3Request::default() }).await.map(drop)
            }
            Kind::ReadModifyWrite | Kind::Transaction | Kind::Watch | Kind::Lease | Kind::Lock => {
                let kind = asked.kind.name();
                Err(Failure::Refused(format!(
                    "S3 has no operation `{kind}`: choose another workload"
                )))
            }
        }
    }

    fn name(&self, key: u64) -> String {
        let mut name = key_name(key, self.key_bytes - 1);
        name.insert(name.len() - FILE_DIGITS, '/');
        name
    }

    async fn put(&self, channel: &S3Channel, key: u64, size: usize) -> Result<(), Failure> {
        let payload = content::generate(key, size, self.next_write.fetch_add(1, Ordering::Relaxed));
        let (method, key) = (Method::PUT, &self.name(key));
        channel.call(S3Request { method, key, payload, ..S3Request::default() }).await.map(drop)
    }

    async fn get(&self, channel: &S3Channel, key: u64) -> Result<(), Failure> {
        let name = self.name(key);
        let response = channel.send(S3Request { key: &name, ..S3Request::default() }).await?;
        // The put of an inserted object may be in flight.
        if response.status == StatusCode::NOT_FOUND && key >= self.keys {
            return response.document().await.map(drop);
        }
        let response = response.success().await?;
        let size = response.length().and_then(|length| usize::try_from(length).ok());
        let size =
            size.filter(|size| self.sizes.contains(*size)).ok_or_else(content::wrong_bytes)?;
        let mut verifier = Verifier::new(key, size);
        response.stream(|bytes| verifier.verify(bytes)).await
    }

    /// Lists `count` names from that of a key on. Those that were written before the run must all be there.
    async fn list(&self, channel: &S3Channel, first: u64, count: u64) -> Result<(), Failure> {
        let after =
            first.checked_sub(1).map_or_else(|| KEY_PREFIX.to_owned(), |key| self.name(key));
        let page = list_page(channel, &after, count).await?;
        let names = texts(&page, "Key")?;
        let expected = first..self.keys.min(first + count);
        let is_listed = |(key, at)| names.get(at).is_some_and(|name| *name == self.name(key));
        if names.len() as u64 > count || !expected.zip(0..).all(is_listed) {
            let text = "WRONG NAMES: a listing differs from the objects that were written";
            return Err(Failure::InvalidResponse(text.into()));
        }
        Ok(())
    }
}

async fn list_page(channel: &S3Channel, after: &str, count: u64) -> Result<bytes::Bytes, Failure> {
    let count = count.to_string();
    let query =
        &[("list-type", "2"), ("max-keys", &count), ("prefix", KEY_PREFIX), ("start-after", after)];
    channel.call(S3Request { query, ..S3Request::default() }).await
}

/// Creates the bucket, unless it exists.
pub(crate) async fn create_bucket(channel: &S3Channel) -> Result<(), Failure> {
    let request = |method| S3Request { method, ..S3Request::default() };
    let response = channel.send(request(Method::HEAD)).await?;
    // Any other refusal has no reason here, and the first operation gets it with one.
    if response.status != StatusCode::NOT_FOUND {
        return response.document().await.map(drop);
    }
    channel.call(request(Method::PUT)).await.map(drop)
}

/// Deletes the objects of all workloads. The bucket stays.
pub(super) async fn clean(channel: &S3Channel) -> Result<(), Failure> {
    let mut after = KEY_PREFIX.to_owned();
    loop {
        let page = list_page(channel, &after, PAGE_NAMES_MAX).await?;
        let mut names = texts(&page, "Key")?;
        names.retain(|name| name.starts_with(KEY_PREFIX) && **name > *after);
        let Some(last) = names.last() else { return Ok(()) };
        after = last.to_string();
        delete_all(channel, &names).await?;
    }
}

async fn delete_all(channel: &S3Channel, names: &[Cow<'_, str>]) -> Result<(), Failure> {
    let object = |name: &Cow<str>| format!("<Object><Key>{}</Key></Object>", escape(&**name));
    let objects: String = names.iter().map(object).collect();
    let body = format!("<Delete><Quiet>true</Quiet>{objects}</Delete>");
    let md5 = STANDARD.encode(Md5::digest(&body)).parse().expect("base64 is a valid header");
    let request = S3Request {
        method: Method::POST,
        query: &[("delete", "")],
        headers: HeaderMap::from_iter([(HeaderName::from_static("content-md5"), md5)]),
        payload: Payload([body.into()].into()),
        ..S3Request::default()
    };
    let response = channel.call(request).await?;
    let code = texts(&response, "Code")?.pop();
    code.map_or(Ok(()), |code| Err(Failure::Refused(code.escape_debug().to_string())))
}
