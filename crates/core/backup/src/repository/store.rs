//! A blocking client of an S3-compatible store. Requests run side by side on a thread of its own.

use super::single_delete::SingleDeleter;
use super::upload::{self, UploadConnector};
use crate::BackupError;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{Certificate, ClientOptions, ObjectStore, ObjectStoreExt, RetryConfig};
use parking_lot::Mutex;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use synod_tls::fallback_authorities;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::error::Elapsed;
use tokio::time::timeout;

/// What S3 says of an object that does not exist.
pub(super) const NO_SUCH_KEY: &str = "<Code>NoSuchKey</Code>";

/// Retries after errors of the server or the network. With the library's backoff they take about five seconds.
const RETRIES_MAX: usize = 6;

/// How long the first attempt at an object may be silent. A lost request then delays a point by less than its usual interval.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// The attempts at an object whose requests time out. Each may take twice as long as the one before.
const ATTEMPTS_MAX: u32 = 3;

/// The limit of any request but an upload, such as for a page of a listing. The library resumes a download that reaches it.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);

/// How long a restore waits for one object while the store fails. It outlasts throttling, and the restart of a store.
const PATIENCE: Duration = Duration::from_secs(15 * 60);

/// The wait between two series of retries meanwhile.
const PATIENT_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The deletions of single objects that are open at a time.
const SINGLE_DELETES_MAX: usize = 16;

/// The length of a store's error in messages. It may be a whole web page.
const CAUSE_CHARACTERS_MAX: usize = 400;

/// Where a store is, and how to log in. Nothing is taken from the environment or from a metadata service.
#[derive(Clone, Copy)]
pub struct StoreAddress<'a> {
    /// The server's URL.
    pub endpoint: &'a str,
    /// The region that requests are signed for.
    pub region: &'a str,
    /// The bucket, which must exist.
    pub bucket: &'a str,
    /// The folder in it; may be empty.
    pub prefix: &'a str,
    /// The id of the access key.
    pub access_key_id: &'a str,
    /// Its secret.
    pub secret_access_key: &'a str,
    /// Empty unless the key is temporary.
    pub session_token: &'a str,
    /// CAs in PEM, which are trusted besides those of the machine. With none of either, the built-in ones are.
    pub ca_certificates: &'a str,
}

impl StoreAddress<'_> {
    /// `s3://BUCKET/PREFIX`.
    #[must_use]
    pub fn location(&self) -> String {
        format!("s3://{}/{}", self.bucket, self.prefix).trim_end_matches('/').to_owned()
    }

    /// The library panics at text that does not fit into a URL or a header.
    fn check(&self) -> Result<(), &'static str> {
        let consists_of = |text: &str, others: &str| {
            !text.is_empty()
                && text.chars().all(|it| it.is_ascii_alphanumeric() || others.contains(it))
        };
        let server =
            self.endpoint.strip_prefix("https://").or(self.endpoint.strip_prefix("http://"));
        if !server.is_some_and(|it| consists_of(it, ".-_:[]/") && !it.starts_with('/'))
            || url::Url::parse(self.endpoint).is_err()
        {
            return Err("write the endpoint as https://HOST or https://HOST:PORT");
        }
        if !consists_of(self.bucket, ".-_") || !consists_of(self.region, ".-_") {
            return Err("write the bucket and the region with letters, digits, dots and dashes");
        }
        let is_printable = [self.access_key_id, self.session_token]
            .concat()
            .chars()
            .all(|it| it.is_ascii_graphic());
        if !is_printable || self.access_key_id.is_empty() || self.secret_access_key.is_empty() {
            return Err("the access key is empty, or has spaces or control characters");
        }
        Ok(())
    }

    fn client(&self) -> object_store::Result<(Arc<dyn ObjectStore>, SingleDeleter)> {
        let allows_http = self.endpoint.starts_with("http://");
        let options =
            ClientOptions::new().with_allow_http(allows_http).with_timeout(REQUEST_TIMEOUT);
        let mut authorities = Certificate::from_pem_bundle(self.ca_certificates.as_bytes())?;
        let built_in = if authorities.is_empty() { fallback_authorities() } else { &[] };
        for authority in built_in {
            authorities.push(Certificate::from_der(authority)?);
        }
        let options = authorities.into_iter().fold(options, ClientOptions::with_root_certificate);
        let connector = UploadConnector::new(self.ca_certificates, built_in, allows_http)
            .map_err(|error| object_store::Error::Generic { store: "S3", source: error.into() })?;
        let mut builder = AmazonS3Builder::new()
            .with_http_connector(connector)
            .with_client_options(options.clone())
            .with_retry(RetryConfig { max_retries: RETRIES_MAX, ..RetryConfig::default() })
            .with_endpoint(self.endpoint)
            .with_region(self.region)
            .with_bucket_name(self.bucket)
            .with_access_key_id(self.access_key_id)
            .with_secret_access_key(self.secret_access_key)
            // Buckets with object lock take nothing without a checksum.
            .with_checksum_algorithm(Checksum::SHA256);
        if !self.session_token.is_empty() {
            builder = builder.with_token(self.session_token);
        }
        let store = builder.build()?;
        let prefix = Path::parse(self.prefix)?;
        let deleter = SingleDeleter::new(store.clone(), &options, self.region, prefix.clone())?;
        Ok((Arc::new(PrefixStore::new(store, prefix)), deleter))
    }
}

/// A folder in a store. Clones share the connections.
#[derive(Clone)]
pub struct Store {
    objects: Arc<dyn ObjectStore>,
    single_deleter: Option<Arc<SingleDeleter>>,
    patience: Arc<Patience>,
    location: Arc<str>,
    handle: Handle,
    thread: Arc<Thread>,
}

/// Whether reads wait for a store that fails.
#[derive(Default)]
struct Patience {
    is_on: AtomicBool,
    /// The error of the last read, if it has failed.
    last_cause: Mutex<Option<String>>,
}

/// Why a request has failed, after its retries.
struct Failure {
    cause: String,
    /// Whether the store has refused the access key.
    is_denied: bool,
}

impl Patience {
    async fn wait_for<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T, String> {
        let began = Instant::now();
        loop {
            let result = request().await;
            let cause = result.as_ref().err().map(|failure| failure.cause.clone());
            *self.last_cause.lock() = cause;
            let Err(Failure { cause, is_denied }) = result else {
                return result.map_err(|failure| failure.cause);
            };
            if is_denied || !self.is_on.load(Ordering::Relaxed) || began.elapsed() >= PATIENCE {
                return Err(cause);
            }
            tokio::time::sleep(PATIENT_RETRY_DELAY).await;
        }
    }
}

struct Thread(Mutex<Option<Runtime>>);

impl Thread {
    fn end(&self) {
        let runtime = self.0.lock().take();
        runtime.into_iter().for_each(Runtime::shutdown_background);
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        self.end();
    }
}

/// A request that has begun.
pub struct Pending<T>(Box<dyn FnOnce() -> Result<T, BackupError> + Send>);

impl<T> Pending<T> {
    /// `wait` blocks until the request has its result.
    pub fn new(wait: impl FnOnce() -> Result<T, BackupError> + Send + 'static) -> Self {
        Self(Box::new(wait))
    }

    /// Waits for the result.
    ///
    /// # Errors
    /// The request has failed.
    pub fn wait(self) -> Result<T, BackupError> {
        self.0()
    }
}

impl<T> std::fmt::Debug for Pending<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Pending")
    }
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.location)
    }
}

impl Store {
    /// Checks the address. Nothing is connected yet.
    ///
    /// # Errors
    /// The address is malformed.
    pub fn at(address: StoreAddress<'_>) -> Result<Self, BackupError> {
        let unusable =
            |cause| BackupError::Store { operation: "use", path: address.location().into(), cause };
        address.check().map_err(|why| unusable(why.to_owned()))?;
        let (objects, deleter) = address.client().map_err(|error| unusable(cause_of(&error)))?;
        let store = Self::over(objects, &address.location())?;
        Ok(Self { single_deleter: Some(Arc::new(deleter)), ..store })
    }

    /// Any implementation, which messages call `location`.
    ///
    /// # Errors
    /// No thread can be started.
    pub fn over(objects: Arc<dyn ObjectStore>, location: &str) -> Result<Self, BackupError> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("synod-backup-io")
            .enable_all()
            .build();
        let runtime = runtime.map_err(crate::files::io_error("start a thread for", location))?;
        let handle = runtime.handle().clone();
        Ok(Self {
            objects,
            single_deleter: None,
            patience: Arc::default(),
            location: location.into(),
            handle,
            thread: Arc::new(Thread(Mutex::new(Some(runtime)))),
        })
    }

    /// Makes all open and later requests fail.
    pub fn close(&self) {
        self.thread.end();
    }

    /// Lets reads wait for minutes while the store fails. For a store that has worked before.
    pub(super) fn be_patient(&self) {
        self.patience.is_on.store(true, Ordering::Relaxed);
    }

    /// The error of the last read, if it has failed.
    pub(super) fn last_cause(&self) -> Option<String> {
        self.patience.last_cause.lock().clone()
    }

    /// `s3://BUCKET/PREFIX`.
    #[must_use]
    pub fn location(&self) -> &str {
        &self.location
    }

    /// Writes an object with a new name, and reads it back. Returns what `look` makes of that name while the object exists.
    ///
    /// # Errors
    /// The store refuses to write, read or delete it.
    pub fn probe<T>(&self, look: impl FnOnce(&str) -> T) -> Result<T, BackupError> {
        let content = super::key::random();
        let name = format!("probe-{}", hex::encode(&content[..8]));
        self.put(&name, content.to_vec()).wait()?;
        let (read, seen) = (self.get(&name).wait(), look(&name));
        self.delete(vec![name.clone()])?;
        let cause = "the store does not return what was written to it".to_owned();
        read?.filter(|it| it[..] == content).map(|_| seen).ok_or(BackupError::Store {
            operation: "read",
            path: self.path(&name),
            cause,
        })
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        format!("{}/{name}", self.location).into()
    }

    pub(super) fn put(&self, name: &str, content: Vec<u8>) -> Pending<()> {
        let (objects, path, content) =
            (Arc::clone(&self.objects), Path::from(name), Bytes::from(content));
        self.begin("write", name, async move {
            with_attempts(|silence_max| {
                upload::write(&*objects, &path, content.clone(), silence_max)
            })
            .await
            .map_err(|failure| failure.cause)
        })
    }

    /// Reads an object; `None` if the store itself says that it does not exist.
    pub(super) fn get(&self, name: &str) -> Pending<Option<Bytes>> {
        let (objects, path) = (Arc::clone(&self.objects), Path::from(name));
        let patience = Arc::clone(&self.patience);
        self.begin("read", name, async move {
            patience
                .wait_for(|| with_attempts(|silence_max| read(&*objects, &path, silence_max)))
                .await
        })
    }

    /// What `read` makes of the name and size of each object in a folder, in any order. It may leave out those whose names in
    /// the folder are not above `after`.
    pub(super) fn list<T: Send + 'static>(
        &self,
        folder: &str,
        after: &str,
        read: fn(&str, u64) -> Option<T>,
    ) -> Result<Vec<T>, BackupError> {
        let (objects, path) = (Arc::clone(&self.objects), Path::from(folder));
        let offset = (!after.is_empty()).then(|| Path::from(format!("{folder}/{after}")));
        let listed = self.begin("list", folder, async move {
            let found = match &offset {
                Some(offset) => objects.list_with_offset(Some(&path), offset),
                None => objects.list(Some(&path)),
            };
            let found = found
                .try_filter_map(|it| std::future::ready(Ok(read(it.location.as_ref(), it.size))));
            found.try_collect().await.map_err(|error| cause_of(&error))
        });
        listed.wait()
    }

    /// The folders at the top.
    pub(super) fn folders(&self) -> Result<Vec<String>, BackupError> {
        let objects = Arc::clone(&self.objects);
        let listed = self.begin("list", "", async move {
            with_attempts(|limit| timeout(limit, objects.list_with_delimiter(None)))
                .await
                .map_err(|failure| failure.cause)
        });
        Ok(listed.wait()?.common_prefixes.into_iter().map(String::from).collect())
    }

    pub(super) fn delete(&self, names: Vec<String>) -> Result<(), BackupError> {
        let Some(deleter) = &self.single_deleter else { return self.delete_in_bulk(names) };
        if deleter.is_needed.load(Ordering::Relaxed) {
            return self.delete_each(deleter, names);
        }
        // Stores that lack the request have no common error for it.
        let Err(error) = self.delete_in_bulk(names.clone()) else { return Ok(()) };
        self.delete_each(deleter, names).map_err(|_| error)?;
        deleter.is_needed.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn delete_each(
        &self,
        deleter: &Arc<SingleDeleter>,
        names: Vec<String>,
    ) -> Result<(), BackupError> {
        let deleter = Arc::clone(deleter);
        let deleted = self.begin("delete objects in", "", async move {
            let paths = futures::stream::iter(names.into_iter().map(Path::from).map(Ok));
            paths.try_for_each_concurrent(SINGLE_DELETES_MAX, |path| deleter.delete(path)).await
        });
        deleted.wait()
    }

    fn delete_in_bulk(&self, names: Vec<String>) -> Result<(), BackupError> {
        let (objects, paths) =
            (Arc::clone(&self.objects), names.into_iter().map(|it| Ok(Path::from(it))));
        let deleted = self.begin("delete objects in", "", async move {
            let deleted = objects.delete_stream(futures::stream::iter(paths).boxed());
            deleted
                .try_for_each(|_| std::future::ready(Ok(())))
                .await
                .map_err(|error| cause_of(&error))
        });
        deleted.wait()
    }

    fn begin<T: Send + 'static>(
        &self,
        operation: &'static str,
        name: &str,
        request: impl Future<Output = Result<T, String>> + Send + 'static,
    ) -> Pending<T> {
        let (sender, result) = mpsc::channel();
        self.handle.spawn(async move { drop(sender.send(request.await)) });
        let path = self.path(name);
        Pending::new(move || {
            let cancelled = |_| Err("the request was cancelled".to_owned());
            let result = result.recv().unwrap_or_else(cancelled);
            result.map_err(|cause| BackupError::Store { operation, path, cause })
        })
    }
}

/// The result of an attempt, unless it has timed out.
type Attempt<T> = Result<object_store::Result<T>, Elapsed>;

/// Reads an object, for as long as it takes while no step is silent for `silence_max`.
async fn read(
    objects: &dyn ObjectStore,
    path: &Path,
    silence_max: Duration,
) -> Attempt<Option<Bytes>> {
    let mut pieces = match timeout(silence_max, objects.get(path)).await? {
        Ok(found) => found.into_stream(),
        Err(error @ object_store::Error::NotFound { .. }) => {
            let confirmed = timeout(silence_max, confirm_absence(objects, path, error)).await?;
            return Ok(confirmed.map(|()| None));
        }
        Err(error) => return Ok(Err(error)),
    };
    let mut content = Vec::new();
    while let Some(piece) = timeout(silence_max, pieces.next()).await? {
        match piece {
            Ok(piece) => content.push(piece),
            Err(error) => return Ok(Err(error)),
        }
    }
    Ok(Ok(Some(content.concat().into())))
}

/// A proxy responds with 404, too, while the store behind it restarts. So it takes S3's code, or a listing that lacks the object.
async fn confirm_absence(
    objects: &dyn ObjectStore,
    path: &Path,
    not_found: object_store::Error,
) -> object_store::Result<()> {
    if not_found.to_string().contains(NO_SUCH_KEY) {
        return Ok(());
    }
    let mut before = path.to_string();
    before.pop();
    let mut following = objects.list_with_offset(None, &Path::from(before));
    while let Some(listed) = following.try_next().await? {
        if listed.location == *path {
            return Err(not_found);
        }
        if listed.location > *path {
            break;
        }
    }
    Ok(())
}

/// Repeats a request that times out, each time with twice the time limit.
async fn with_attempts<T, F: Future<Output = Attempt<T>>>(
    attempt: impl Fn(Duration) -> F,
) -> Result<T, Failure> {
    use object_store::Error::{PermissionDenied, Unauthenticated};
    for number in 0..ATTEMPTS_MAX {
        if let Ok(result) = attempt(ATTEMPT_TIMEOUT * (1 << number)).await {
            return result.map_err(|error| Failure {
                cause: cause_of(&error),
                is_denied: matches!(error, PermissionDenied { .. } | Unauthenticated { .. }),
            });
        }
    }
    let cause = format!("the store did not respond in time, {ATTEMPTS_MAX} times");
    Err(Failure { cause, is_denied: false })
}

/// The innermost error has the store's response, or that of the operating system.
fn cause_of(error: &object_store::Error) -> String {
    let causes = std::iter::successors(Some(error as &dyn std::error::Error), |it| it.source());
    let text = causes.last().expect("the error itself is the first").to_string();
    let element = |name: &str| Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    let response = element("Code")
        .map(|code| format!("the store says {code}: {}", element("Message").unwrap_or_default()));
    let shown = response.as_ref().unwrap_or(&text).trim_end_matches(['.', ':', ' ']);
    shown
        .replace("&quot;", "\"")
        .replace("&apos;", "'")
        .replace(char::is_control, " ")
        .chars()
        .take(CAUSE_CHARACTERS_MAX)
        .collect()
}
