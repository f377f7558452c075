//! Which versions of the calls a node offers, and what it does about a request of another one.

use crate::Streams;
use crate::connection::Port;
use std::net::IpAddr;
use synod_access::Feature;
use synod_frontend::accounting::Cause;
use synod_kafka_wire::api_versions::ApiVersionsResponse;
use synod_kafka_wire::{ApiKey, ErrorCode, Unsupported};
use tokio::time::Instant;
use tracing::warn;

/// The newest versions of the previous release, where they are lower. Several clients ask one broker for its versions, and use
/// them with all. The calls for reassignments are offered at once: without them, Terraform deletes a topic to change its factor.
const OF_PREVIOUS_RELEASE: [(ApiKey, i16); 3] =
    [(ApiKey::Fetch, 12), (ApiKey::JoinGroup, 7), (ApiKey::DescribeLogDirs, 2)];

/// The versions that every member serves.
pub(crate) fn offered(streams: &Streams) -> ApiVersionsResponse {
    let mut response = ApiVersionsResponse::offered();
    if streams.0.meta.status().supports(Feature::ReportedSettings) {
        return response;
    }
    for offer in &mut response.api_keys {
        if let Some((_, version)) =
            OF_PREVIOUS_RELEASE.iter().find(|(api, _)| api.code() == offer.api_key)
        {
            offer.max_version = *version;
        }
    }
    response
}

/// Logs and accounts the refusal of a request.
pub(crate) fn note_unsupported(
    port: &Port,
    client: Option<IpAddr>,
    client_id: Option<&str>,
    request: &Unsupported,
) {
    // Newer clients begin so, and then retry.
    if request.key == ApiKey::ApiVersions.code() {
        return;
    }
    let (code, call) = (ErrorCode::UNSUPPORTED_VERSION, request.name().unwrap_or_default());
    port.counters.refuse(call, client, Cause::Unsupported.named(code.name()));
    if port.streams.0.refusals.lock().admit(code, &format!("key={}", request.key), Instant::now()) {
        let client = client.map(|address| address.to_string()).unwrap_or_default();
        let client_id = format!("{:.128}", client_id.unwrap_or_default());
        warn!(%client, ?client_id, request = call, error = code.name(), "refusing a Kafka client: {request}");
    }
}
