//! The file of `synod doctor --bundle`.

use super::{anonymous_object, document, within_timeout};
use serde_json::{Map, Value, json};
use std::cmp::Reverse;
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

/// The start of a sample that each disk for files has. Its path follows.
const DISK_SAMPLE_PREFIX: &str = "synod_files_path_failed{path=\"";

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
        let mut bundle = json!({
            "release": env!("CARGO_PKG_VERSION"),
            "diagnosis": document(diagnosis, anonymous_object),
            "members": described.members.iter().map(member).collect::<Value>(),
            "events": events.iter().map(event).collect::<Value>(),
            "missing": parts.chain(members).collect::<Value>(),
        });
        number_disks(&mut bundle, &disk_paths(&described.members));
        let text = format!("{bundle:#}\n");
        let written = File::create_new(self.0).and_then(|mut it| it.write_all(text.as_bytes()));
        written.map_err(|error| self.problem(&error))
    }

    fn problem(&self, error: &io::Error) -> Problem {
        let path = self.0.display();
        Problem::Usage(format!("--bundle: cannot create {path}: {error}; name a new file"))
    }
}

/// The paths of all disks for files, each before those that it begins with.
fn disk_paths(members: &[MemberDescription]) -> Vec<&str> {
    let lines = members.iter().flat_map(|member| member.metrics.lines());
    let samples = lines.filter_map(|line| line.strip_prefix(DISK_SAMPLE_PREFIX));
    let mut paths: Vec<_> = samples.filter_map(|it| Some(it.rsplit_once('"')?.0)).collect();
    paths.sort_unstable_by_key(|path| (Reverse(path.len()), *path));
    paths.dedup();
    paths
}

/// Replaces the paths in all texts, because a path may name a person or a customer.
fn number_disks(value: &mut Value, paths: &[&str]) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|it| number_disks(it, paths)),
        Value::Object(fields) => fields.values_mut().for_each(|it| number_disks(it, paths)),
        Value::String(text) => {
            for (number, path) in (1..).zip(paths) {
                if text.contains(path) {
                    *text = text.replace(path, &format!("disk-{number}"));
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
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
