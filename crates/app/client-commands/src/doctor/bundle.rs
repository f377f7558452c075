//! The file of `synod doctor --bundle`.

use super::{anonymous_object, document, within_timeout};
use serde_json::{Map, Value, json};
use std::fs::{File, remove_file};
use std::io::{self, Write};
use std::path::Path;
use synod_api::synod::cluster::v1::cluster_client::ClusterClient;
use synod_api::synod::cluster::v1::{Event, EventsRequest};
use synod_api::synod::monitoring::v1::monitoring_client::MonitoringClient;
use synod_api::synod::monitoring::v1::{DescribeRequest, DiagnoseResponse, MemberDescription};
use synod_cli::connection::Cluster;
use synod_cli::problem::Problem;
use synod_cli::text::time;

/// The largest description of a cluster, in bytes: 64 members with the longest metrics.
const DESCRIPTION_BYTES_MAX: usize = 256 << 20;

/// A file that can be created.
pub(super) struct Bundle<'a>(&'a Path);

impl<'a> Bundle<'a> {
    /// Refuses a wrong path before the cluster is observed, and leaves no empty file if that fails.
    pub(super) fn check(path: &'a Path) -> Result<Self, Problem> {
        let bundle = Self(path);
        File::create_new(path).and_then(|_| remove_file(path)).map_err(|it| bundle.problem(&it))?;
        Ok(bundle)
    }

    /// What the cluster fails to send is listed under `missing`: a report on a broken cluster matters most.
    pub(super) async fn save(
        self,
        cluster: &Cluster,
        endpoint: usize,
        diagnosis: &DiagnoseResponse,
    ) -> Result<(), Problem> {
        let described = async {
            let client = MonitoringClient::new(cluster.working_channel_at(endpoint).await?);
            let mut client = client.max_decoding_message_size(DESCRIPTION_BYTES_MAX);
            within_timeout(cluster.timeout, client.describe(DescribeRequest {})).await
        };
        let events = cluster.at(endpoint, |channel| async move {
            let client = ClusterClient::new(channel);
            client.max_decoding_message_size(DESCRIPTION_BYTES_MAX).events(EventsRequest {}).await
        });
        let (described, events) = tokio::join!(described, events);
        let failed = [("members", described.is_err()), ("events", events.is_err())];
        let (described, events) =
            (described.unwrap_or_default(), events.unwrap_or_default().events);
        let parts =
            failed.iter().filter(|(_, has_failed)| *has_failed).map(|(it, _)| (*it).to_owned());
        let members = described.silent.iter().map(|name| format!("member {name}"));
        let bundle = json!({
            "release": env!("CARGO_PKG_VERSION"),
            "diagnosis": document(diagnosis, anonymous_object),
            "members": described.members.iter().map(member).collect::<Value>(),
            "events": events.iter().map(event).collect::<Value>(),
            "missing": parts.chain(members).collect::<Value>(),
        });
        let text = format!("{bundle:#}\n");
        let written = File::create_new(self.0).and_then(|mut it| it.write_all(text.as_bytes()));
        written.map_err(|error| self.problem(&error))
    }

    fn problem(&self, error: &io::Error) -> Problem {
        let path = self.0.display();
        Problem::Usage(format!("--bundle: cannot create {path}: {error}; name a new file"))
    }
}

fn member(member: &MemberDescription) -> Value {
    let settings = member.settings.iter().map(|it| (it.name.clone(), json!(it.value)));
    let metrics = member.metrics.lines().filter(|line| !line.starts_with('#'));
    json!({
        "name": member.name,
        "settings": settings.collect::<Map<_, _>>(),
        "metrics": metrics.collect::<Value>(),
    })
}

fn event(event: &Event) -> Value {
    json!({
        "time": time(event.time_milliseconds), "node": event.node, "kind": event.kind,
        "subject": event.subject, "text": event.text,
    })
}
