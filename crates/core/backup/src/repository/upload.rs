//! Uploads that fail on silence, and never on a slow line. The library's own HTTP client does not show how far an upload has come.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService, ReqwestConnector,
};
use object_store::path::Path;
use object_store::{ClientOptions, ObjectStore, PutOptions};
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::error::Elapsed;
use tokio::time::timeout;

/// An upload has made progress when its connection takes a piece of this size, in bytes.
const PIECE_BYTES: usize = 8 << 10;

/// Travels with the request of an upload.
#[derive(Clone)]
struct Upload {
    content: Bytes,
    progress: Arc<Notify>,
}

/// Writes an object, for as long as it takes while no step is silent for `silence_max`. `objects` must use an [`UploadConnector`].
pub(super) async fn write(
    objects: &dyn ObjectStore,
    path: &Path,
    content: Bytes,
    silence_max: Duration,
) -> Result<object_store::Result<()>, Elapsed> {
    let progress = Arc::new(Notify::new());
    let mut options = PutOptions::default();
    options.extensions.insert(Upload { content: content.clone(), progress: Arc::clone(&progress) });
    let mut writing = pin!(objects.put_opts(path, content.into(), options));
    loop {
        tokio::select! {
            biased;
            written = &mut writing => return Ok(written.map(drop)),
            advanced = timeout(silence_max, progress.notified()) => advanced?,
        }
    }
}

/// Gives uploads an HTTP client of their own, and leaves all other requests to the library's.
#[derive(Debug)]
pub(super) struct UploadConnector(reqwest::Client);

impl UploadConnector {
    /// The client trusts the CAs in this PEM text, and the `built_in` ones in DER, besides those of the machine.
    pub(super) fn new(
        ca_certificates: &str,
        built_in: &[impl AsRef<[u8]>],
        allows_http: bool,
    ) -> reqwest::Result<Self> {
        let mut authorities = reqwest::Certificate::from_pem_bundle(ca_certificates.as_bytes())?;
        for authority in built_in {
            authorities.push(reqwest::Certificate::from_der(authority.as_ref())?);
        }
        let builder = reqwest::Client::builder().http1_only().https_only(!allows_http);
        let builder =
            authorities.into_iter().fold(builder, reqwest::ClientBuilder::add_root_certificate);
        builder.build().map(Self)
    }
}

impl HttpConnector for UploadConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let others = ReqwestConnector::default().connect(options)?;
        Ok(HttpClient::new(Clients { uploads: self.0.clone(), others }))
    }
}

#[derive(Debug)]
struct Clients {
    uploads: reqwest::Client,
    others: HttpClient,
}

#[async_trait]
impl HttpService for Clients {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let Some(upload) = request.extensions().get::<Upload>().cloned() else {
            return self.others.execute(request).await;
        };
        // The library retries this kind, because an upload can be repeated.
        let interrupted =
            |error: reqwest::Error| HttpError::new(HttpErrorKind::Interrupted, error.without_url());
        self.upload(request, upload).await.map_err(interrupted)
    }
}

impl Clients {
    async fn upload(&self, request: HttpRequest, upload: Upload) -> reqwest::Result<HttpResponse> {
        let Upload { content, progress } = upload;
        let pieces = (0..content.len()).step_by(PIECE_BYTES).map(move |start| {
            progress.notify_one();
            Ok::<_, Infallible>(content.slice(start..content.len().min(start + PIECE_BYTES)))
        });
        let request = request.map(|_| reqwest::Body::wrap_stream(stream::iter(pieces)));
        let received = self.uploads.execute(request.try_into()?).await?;
        let (status, headers) = (received.status(), received.headers().clone());
        let mut response = HttpResponse::new(HttpResponseBody::from(received.bytes().await?));
        *response.status_mut() = status;
        *response.headers_mut() = headers;
        Ok(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use object_store::aws::AmazonS3Builder;
    use tokio::time::sleep;

    const SILENCE_MAX: Duration = Duration::from_secs(10);

    /// A line that takes a hundred pieces, each after this pause.
    #[derive(Clone, Copy, Debug)]
    struct Line(Duration);

    impl HttpConnector for Line {
        fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
            Ok(HttpClient::new(*self))
        }
    }

    #[async_trait]
    impl HttpService for Line {
        async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
            let upload = request.extensions().get::<Upload>().expect("the library passes it on");
            for _ in 0..100 {
                sleep(self.0).await;
                upload.progress.notify_one();
            }
            Ok(http::Response::builder().header("etag", "1").body(Bytes::new().into()).unwrap())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_upload_times_out_only_on_silence() {
        for (pause, is_written) in [(SILENCE_MAX / 2, true), (2 * SILENCE_MAX, false)] {
            let builder =
                AmazonS3Builder::new().with_bucket_name("bucket").with_skip_signature(true);
            let builder = builder.with_access_key_id("id").with_secret_access_key("secret");
            let store = builder.with_http_connector(Line(pause)).build().unwrap();
            let written = write(&store, &Path::from("name"), "content".into(), SILENCE_MAX).await;
            assert_eq!(written.is_ok_and(|result| result.is_ok()), is_written);
        }
    }
}
