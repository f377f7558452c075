//! MinIO's `ListenBucketNotification` and `ListenNotification`: a response without an end, with a line of JSON for each event.

use super::Call;
use crate::error::{Code, Error, Result};
use crate::events::Filter;
use crate::limits::LISTENER_KEEPALIVE_SECONDS_MAX;
use crate::response::{Content, Response};
use bytes::Bytes;
use futures::{StreamExt, stream};
use serde_json::json;
use std::time::Duration;
use synod_access::ClusterClock;
use synod_files_server::{Listener, Subscription};
use synod_frontend::ShutdownSignal;
use tokio::time::Instant;

struct Lines {
    listener: Listener,
    filter: Filter,
    clock: ClusterClock,
    closing: ShutdownSignal,
    keepalive_interval: Duration,
    /// Clients that send no `ping` expect only spaces.
    keepalive: &'static str,
}

pub(super) async fn events(call: &Call) -> Result<Response> {
    let head = &call.head;
    let filter = Filter::of(head)?;
    let ping = head.number_parameter::<u64>("ping")?;
    if ping == Some(0) {
        return Err(Error::invalid("ping", "0", "at least 1"));
    }
    let subscription = Subscription {
        bucket: Some(head.bucket.clone()).filter(|bucket| !bucket.is_empty()),
        prefix: head.parameter("prefix").unwrap_or_default().to_owned(),
        is_mirror: filter.is_mirror,
    };
    let seconds = ping.unwrap_or(1).min(LISTENER_KEEPALIVE_SECONDS_MAX);
    let lines = Lines {
        listener: call.files.listen(&call.access, subscription).await?,
        filter,
        clock: call.access.environment().clock.clone(),
        closing: call.closing.clone(),
        keepalive_interval: Duration::from_secs(seconds),
        keepalive: if ping.is_some() { "{\"Records\":null}\n" } else { " " },
    };
    // `mc mirror` would count the line as a second error, and can hang on one that follows the first.
    let (first, names_error) = (Bytes::from(lines.keepalive), !lines.filter.is_mirror);
    let rest = stream::unfold(Some(lines), |lines| async {
        let mut lines = lines?;
        let next = lines.next().await;
        let lines = next.is_ok().then_some(lines);
        Some((next, lines))
    });
    // Proxies hold the head back until the body begins.
    let lines = stream::iter([Ok(first)]).chain(rest).boxed();
    let headers = [
        ("content-type", "text/event-stream"),
        ("cache-control", "no-cache"),
        ("x-accel-buffering", "no"),
    ];
    Ok(Response::ok().with_headers(headers).with_content(Content::Events { lines, names_error }))
}

impl Lines {
    /// The next events, or a keepalive.
    async fn next(&mut self) -> Result<Bytes> {
        let deadline = Instant::now() + self.keepalive_interval;
        let mut text = String::new();
        while text.is_empty() && Instant::now() < deadline {
            let notices = tokio::select! {
                notices = self.listener.next() => notices?,
                () = self.closing.wait() => {
                    return Err(Code::ServiceUnavailable.because("This node is stopping."));
                }
            };
            for (revision, notice) in notices {
                let record = self.filter.record(&notice, revision.0, self.clock.now_ms());
                text.extend(record.map(|record| format!("{}\n", json!({ "Records": [record] }))));
            }
        }
        if text.is_empty() {
            text.push_str(self.keepalive);
        }
        Ok(text.into())
    }
}
