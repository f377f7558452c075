//! Writes the audit log: a file with one JSON object in each line.

use serde_json::json;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::thread;
use synod_access::{Audit, AuditEvent, AuditEvents, AuditResult};
use synod_storage::Space;
use tracing::error;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

/// The name of the file in the data directory. The one before it ends in `.1`.
const FILE: &str = "audit.log";

/// The length at which a new file begins, in bytes: about 300,000 lines. Refusals cost their sender nothing,
/// so the log must not fill the disk.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// On a small disk, a file takes at most this fraction, so that both fit into the reserve.
const DISK_PER_FILE: u64 = 64;

/// Starts the thread that writes the log. It ends with the last clone of what is returned.
pub(crate) fn open(data_directory: &Path) -> Audit {
    let (audit, events) = Audit::channel();
    let disk_bytes = Space::of(data_directory).ok().map(|it| it.total_bytes).filter(|it| *it > 0);
    let bytes_max = disk_bytes.map_or(FILE_BYTES_MAX, |it| FILE_BYTES_MAX.min(it / DISK_PER_FILE));
    let log = AuditFile { path: data_directory.join(FILE), file: None, bytes_max };
    let thread = thread::Builder::new().name("audit-log".to_owned());
    let started = thread.spawn(move || write_all(events, log));
    if let Err(error) = started {
        error!("there is no audit log: {error}");
        return Audit::default();
    }
    audit
}

fn write_all(mut events: AuditEvents, mut log: AuditFile) {
    while let Some((key_space, event)) = events.next_blocking() {
        let mut lines = line(key_space.as_deref(), &event);
        let lost = events.take_lost();
        if lost > 0 {
            lines += &json!({ "time": now(), "refusals_not_logged": lost }).to_string();
            lines.push('\n');
        }
        if let Err(error) = log.append(lines.as_bytes()) {
            error!("cannot write {}: {error}", log.path.display());
        }
    }
}

fn line(key_space: Option<&str>, event: &AuditEvent) -> String {
    let AuditEvent { user, address, request, resource, result } = event;
    let (result, reason) = match result {
        AuditResult::Done => ("done", None),
        AuditResult::Refused(reason) => ("refused", Some(reason)),
        AuditResult::Failed(reason) => ("failed", Some(reason)),
        AuditResult::Unknown => ("unknown", None),
    };
    let mut object = json!({
        "time": now(),
        "user": user,
        "address": address,
        "request": request,
        "resource": resource,
        "result": result,
    });
    if let Some(reason) = reason {
        object["reason"] = json!(reason);
    }
    if let Some(key_space) = key_space {
        object["key_space"] = json!(key_space);
    }
    object.to_string() + "\n"
}

/// The time in UTC, as in RFC 3339.
fn now() -> String {
    let mut text = String::new();
    SystemTime.format_time(&mut Writer::new(&mut text)).expect("a string takes everything");
    text
}

/// The file, which is opened for the first line.
struct AuditFile {
    path: PathBuf,
    file: Option<(File, u64)>,
    bytes_max: u64,
}

impl AuditFile {
    fn append(&mut self, lines: &[u8]) -> io::Result<()> {
        if self.file.as_ref().is_some_and(|(_, length)| *length >= self.bytes_max) {
            self.file = None;
            std::fs::rename(&self.path, self.path.with_extension("log.1"))?;
        }
        let (file, length) = match &mut self.file {
            Some(open) => open,
            None => {
                let file =
                    OpenOptions::new().create(true).append(true).mode(0o600).open(&self.path)?;
                let length = file.metadata()?.len();
                self.file.insert((file, length))
            }
        };
        file.write_all(lines)?;
        *length += lines.len() as u64;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    #[test]
    fn each_event_is_a_line_and_the_file_does_not_grow_forever() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE);
        let (audit, events) = Audit::channel();
        for number in 0..10 {
            audit.of_key_space("team").refusal(AuditEvent {
                user: Some("a\"b\n".to_owned()),
                address: Some([127, 0, 0, 1].into()),
                request: "Put".to_owned(),
                resource: format!("key={number}"),
                result: AuditResult::Refused("no".to_owned()),
            });
        }
        drop(audit);
        let log = AuditFile { path: path.clone(), file: None, bytes_max: 1200 };
        write_all(events, log);
        let read = |path: &Path| {
            let text = std::fs::read_to_string(path).unwrap();
            text.lines().map(|line| serde_json::from_str(line).unwrap()).collect::<Vec<Value>>()
        };
        let (old, new) = (read(&path.with_extension("log.1")), read(&path));
        assert_eq!(old.len() + new.len(), 10);
        assert_eq!(old[0]["user"], "a\"b\n");
        assert_eq!(old[0]["key_space"], "team");
        let last = new.last().unwrap();
        assert_eq!((&last["resource"], &last["reason"]), (&json!("key=9"), &json!("no")));
        assert!(last["time"].as_str().unwrap().ends_with('Z'));
    }
}
