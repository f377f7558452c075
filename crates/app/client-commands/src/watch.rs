//! `synod watch`.

use crate::{get, range};
use clap::Args;
use serde_json::json;
use synod_cli::connection::Cluster;
use synod_cli::output::{Format, Report, deliver};
use synod_cli::problem::Problem;
use synod_cli::{Global, text};
use synod_client::{Error, Event, EventType, Keys, Refusal};

/// Examples for the help.
pub(crate) const HELP: &str = "\
Examples:
  synod watch colour                       changes from now on, until interrupted
  synod watch --prefix services/ --from 1  all history that is not compacted, then new changes
  synod watch colour --events 1            wait for one change

Prints one change per line: PUT or DELETE, the key and the value, separated by tabs; with -o json,
one object per line. If a member fails, the watch continues at the next endpoint and neither misses
nor repeats a change.

Exit code 5: the revision is compacted; read the keys, and watch from their revision.";

/// Flags of `synod watch`.
#[derive(Args, Clone, Debug)]
pub struct Watch {
    #[command(flatten)]
    keys: range::Keys,
    /// First revision to print [default: the next one]
    #[arg(long, default_value_t = 0, value_name = "REVISION", hide_default_value = true)]
    from: i64,
    /// Also print the value before each change
    #[arg(long)]
    previous: bool,
    /// End after this many changes
    #[arg(long, value_name = "COUNT")]
    events: Option<u64>,
}

impl Watch {
    pub(crate) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        let span = self.keys.span(global.hex)?;
        let keys = Keys::range(span.key, span.range_end);
        let mut watch = synod_client::Watch::new(keys).from(self.from);
        if self.previous {
            watch = watch.previous();
        }
        let mut watcher =
            cluster.client().watch(watch).await.map_err(|error| self.explain(error))?;
        let mut left = self.events.unwrap_or(u64::MAX);
        loop {
            let changes = watcher.next().await.map_err(|error| self.explain(error))?;
            for event in &changes.events {
                if !deliver(&line(event, global.output))? {
                    return Ok(Report::default());
                }
                left = left.saturating_sub(1);
                if left == 0 {
                    return Ok(Report::default());
                }
            }
        }
    }

    /// Converts an error. If the history is compacted, the message says how to continue.
    fn explain(&self, error: Error) -> Problem {
        match error {
            Error::Refused(Refusal { compacted_at: Some(oldest), .. }) => {
                Problem::Refused(format!(
                    "revision {} is compacted, like all before revision {oldest}; read the keys, \
                     then watch with --from {oldest} or later",
                    self.from
                ))
            }
            error => error.into(),
        }
    }
}

/// Formats one change as one line.
fn line(event: &Event, format: Format) -> Vec<u8> {
    let name = if event.r#type() == EventType::Delete { "DELETE" } else { "PUT" };
    let kv = event.kv.clone().unwrap_or_default();
    match format {
        Format::Json => {
            let previous = event.prev_kv.as_ref().map(get::object);
            let mut json = json!({ "event": name, "key_value": get::object(&kv) });
            if let Some(previous) = previous {
                json["previous"] = previous;
            }
            format!("{json}\n").into_bytes()
        }
        Format::Table => {
            let (key, value) = (text::readable(&kv.key), text::readable(&kv.value));
            let before = previous_text(event);
            format!("{:>10}  {name:<6}  {key}  {value}{before}\n", kv.mod_revision).into_bytes()
        }
        Format::Plain | Format::Csv => {
            let before = event.prev_kv.as_ref().map(|kv| [b"\t", &kv.value[..]].concat());
            let before = before.unwrap_or_default();
            [name.as_bytes(), b"\t", &kv.key, b"\t", &kv.value, &before, b"\n"].concat()
        }
    }
}

fn previous_text(event: &Event) -> String {
    let previous = event.prev_kv.as_ref();
    previous.map_or_else(String::new, |kv| format!("  (was {})", text::readable(&kv.value)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_api::mvccpb::KeyValue;

    #[test]
    fn a_change_is_one_line_in_each_format() {
        let event = Event {
            kv: Some(KeyValue { key: "k".into(), value: "v".into(), ..KeyValue::default() }),
            prev_kv: Some(KeyValue { value: "old".into(), ..KeyValue::default() }),
            ..Event::default()
        };
        assert_eq!(line(&event, Format::Plain), b"PUT\tk\tv\told\n");
        let json: serde_json::Value = serde_json::from_slice(&line(&event, Format::Json)).unwrap();
        assert_eq!((&json["event"], &json["previous"]["value"]), (&"PUT".into(), &"old".into()));
    }
}
