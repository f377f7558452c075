//! Counts gRPC calls: their begins, their outcomes, and their bytes.

use super::activity::RequestDetails;
use super::bodies::{CountedBody, Direction};
use super::calls::Call;
use super::request_id::RequestId;
use super::{AccountedCall, Metrics};
use crate::grpc::address_of;
use parking_lot::Mutex;
use std::convert::Infallible;
use std::future::Future;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;
use synod_metrics::stages::{Measured, Stages, measure};
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Request, Response};
use tonic::{Code, Status};
use tower::{Layer, Service};

/// The layer that counts.
#[derive(Clone)]
pub(crate) struct CountLayer(pub(crate) Metrics);

impl<S> Layer<S> for CountLayer {
    type Service = CountService<S>;

    fn layer(&self, inner: S) -> CountService<S> {
        CountService { inner, metrics: self.0.clone() }
    }
}

/// See [`CountLayer`].
#[derive(Clone)]
pub(crate) struct CountService<S> {
    inner: S,
    metrics: Metrics,
}

/// A call that has begun. Its end is counted exactly once; if this is dropped before, the call
/// counts as cancelled, or as an internal error if it panicked.
pub(crate) struct RunningCall {
    call: Arc<Call>,
    since: Instant,
    ended: bool,
    details: RequestDetails,
}

impl RunningCall {
    pub(super) fn begin(call: Arc<Call>, headers: &HeaderMap, client: Option<IpAddr>) -> Self {
        call.start();
        let details = RequestDetails { id: RequestId::of(headers), client, stages: Stages::ZERO };
        Self { call, since: Instant::now(), ended: false, details }
    }

    /// Runs the work of the call, and notes where its time goes.
    pub(crate) fn measure<F: Future + Unpin>(&mut self, work: F) -> Measured<'_, F> {
        measure(&mut self.details.stages, work)
    }

    pub(crate) fn end(&mut self, code: Code) {
        if !std::mem::replace(&mut self.ended, true) {
            self.call.handle(code, self.since, &self.details);
        }
    }
}

impl Drop for RunningCall {
    fn drop(&mut self) {
        self.end(if std::thread::panicking() { Code::Internal } else { Code::Cancelled });
    }
}

impl<S> Service<Request<Body>> for CountService<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + Unpin + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let client = address_of(request.extensions());
        let mut accounted = AccountedCall::begin(&self.metrics, request.uri().path(), client);
        request.extensions().get().into_iter().for_each(|it| accounted.entry.set_user(it));
        let mut running = self.metrics.begin(&request, client);
        let metrics = running.as_ref().map(|_| self.metrics.clone());
        let accounted = Arc::new(Mutex::new(accounted));
        let request = request.map(|body| {
            let (metrics, accounted) = (metrics.clone(), Arc::clone(&accounted));
            Body::new(CountedBody {
                body,
                direction: Direction::In,
                metrics,
                running: None,
                accounted,
            })
        });
        let response = self.inner.call(request);
        Box::pin(async move {
            let Ok(response) = match &mut running {
                Some(running) => running.measure(response).await,
                None => response.await,
            };
            let failed = Status::from_header_map(response.headers());
            accounted.lock().answered(failed.as_ref());
            // A unary call ends with the head of its response, a stream with its body.
            if let Some(mut ended) = running.take_if(|it| failed.is_some() || !it.call.is_stream())
            {
                ended.end(failed.map_or(Code::Ok, |status| status.code()));
            }
            Ok(response.map(|body| {
                Body::new(CountedBody {
                    body,
                    direction: Direction::Out,
                    metrics,
                    running,
                    accounted,
                })
            }))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WATCH: &str = "/etcdserverpb.Watch/Watch";
    const PUT: &str = "/etcdserverpb.KV/Put";

    async fn ask(
        metrics: &Metrics,
        path: &'static str,
        status: Option<&'static str>,
    ) -> Response<Body> {
        let answer = tower::service_fn(move |_: Request<Body>| {
            let mut response = Response::new(Body::empty());
            if let Some(status) = status {
                response.headers_mut().insert("grpc-status", status.parse().unwrap());
            }
            std::future::ready(Ok::<_, Infallible>(response))
        });
        let mut counting = CountLayer(metrics.clone()).layer(answer);
        let request = Request::builder().uri(path).body(Body::empty()).unwrap();
        counting.call(request).await.unwrap()
    }

    fn count(metrics: &Metrics, path: &str, code: Code) -> (u64, u64) {
        let call = metrics.shared.calls.at(path).unwrap();
        (call.started(), call.handled()[code as usize])
    }

    #[tokio::test]
    async fn every_call_is_counted_twice_and_one_that_is_given_up_as_cancelled() {
        let metrics = Metrics::default();
        ask(&metrics, PUT, None).await;
        ask(&metrics, PUT, Some("14")).await;
        assert_eq!(count(&metrics, PUT, Code::Ok), (2, 1));
        assert_eq!(count(&metrics, PUT, Code::Unavailable), (2, 1));
        ask(&metrics, "/no.such/Call", None).await;
        drop(ask(&metrics, WATCH, None));
        assert_eq!(count(&metrics, WATCH, Code::Cancelled), (0, 0), "it was never begun");
    }

    #[test]
    fn a_running_call_ends_once() {
        let metrics = Metrics::default();
        let call = || Arc::clone(metrics.shared.calls.at(WATCH).unwrap());
        let mut running = RunningCall::begin(call(), &HeaderMap::new(), None);
        running.end(Code::Ok);
        running.end(Code::Unknown);
        drop(running);
        drop(RunningCall::begin(call(), &HeaderMap::new(), None));
        assert_eq!(count(&metrics, WATCH, Code::Ok), (2, 1));
        assert_eq!(count(&metrics, WATCH, Code::Cancelled), (2, 1));
        assert_eq!(count(&metrics, WATCH, Code::Unknown), (2, 0));
    }
}
