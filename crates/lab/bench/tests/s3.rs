//! An S3 server that returns wrong bytes or names, over loopback. `bench/s3/compare.py` runs against real ones.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use synod_bench::{Bench, Endpoint, Pace, Protocol, Record, S3Bucket, Settings};
use synod_workload::{Spacing, Workload};
use tokio::net::TcpListener;

type Stored = Arc<Mutex<BTreeMap<String, Bytes>>>;

/// Changes the body of a response to a `GET`.
type Fault = fn(&mut Vec<u8>);

async fn respond(
    request: Request<Incoming>,
    stored: Stored,
    fault: Fault,
) -> hyper::Result<Response<Full<Bytes>>> {
    let (head, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    let mut stored = stored.lock();
    let mut response = match (head.method, head.uri.path().strip_prefix("/bucket/")) {
        (Method::GET, Some(key)) => stored[key].to_vec(),
        (Method::GET, None) => format!("<Key>{}</Key>", stored.keys().next().unwrap()).into(),
        (_, key) => {
            stored.extend(key.map(|key| (key.to_owned(), body)));
            return Ok(Response::default());
        }
    };
    fault(&mut response);
    Ok(Response::new(response.into()))
}

async fn serve(listener: TcpListener, fault: Fault) {
    let stored = Stored::default();
    loop {
        let (socket, stored) = (listener.accept().await.unwrap().0, stored.clone());
        let service = service_fn(move |request| respond(request, stored.clone(), fault));
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), service));
    }
}

/// Writes one object, and sends operations of one kind.
async fn measure(kind: &str, fault: Fault) -> Record {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(serve(listener, fault));
    let [name, region, key_id, secret] = ["bucket", "region", "id", "secret"].map(str::to_owned);
    let protocol = Protocol::S3(S3Bucket { name, region, key_id, secret, signs_payload: true });
    let endpoints = [Endpoint { address, tls: None, login: None, protocol }];
    let bench = Bench::connect(&endpoints, 1, &[]).await.unwrap();
    let text =
        format!("keys = 1\ntransaction_keys = 1\nvalue_bytes = 200_000\nmix = {{ {kind} = 1 }}");
    let workload = Workload::parse(&text).unwrap();
    bench.fill(&workload, &mut |_| ()).await.unwrap();
    let pace = Pace::Open { per_second: 100.0, spacing: Spacing::Constant };
    let (lasts, time_limit) = (Duration::from_millis(50), Duration::from_secs(60));
    let settings = Settings { workload, pace, lasts, seed: 1, time_limit };
    bench.run(&settings, &mut |_| ()).await.unwrap().record
}

#[tokio::test]
async fn wrong_bytes_and_names_are_failures() {
    let faults: [(&str, Fault, &str); 4] = [
        ("read", |bytes| *bytes.last_mut().unwrap() ^= 1, "WRONG BYTES"),
        ("read", Vec::clear, "WRONG BYTES"),
        ("scan", |bytes| bytes[20] ^= 1, "WRONG NAMES"),
        ("scan", Vec::clear, "WRONG NAMES"),
    ];
    for (kind, fault, text) in faults {
        let record = measure(kind, |_| ()).await;
        assert!(record.failed() == 0, "{:?}", record.failures);
        let record = measure(kind, fault).await;
        assert_eq!(record.answered, 0);
        assert!(record.failures.keys().any(|it| it.starts_with(text)), "{:?}", record.failures);
    }
}
