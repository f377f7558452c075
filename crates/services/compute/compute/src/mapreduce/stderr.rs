//! A program's standard error: counters, its status, and the end of everything else.

use std::sync::Arc;

use tokio::io::AsyncReadExt;
use tokio::process::ChildStderr;
use tokio::time::sleep;

use super::activity::Activity;
use super::counters::{Counters, parse_counter};
use super::limits::{CHUNK_BYTES, ERROR_TAIL_BYTES, REPORT_BYTES_MAX, STRAY_OUTPUT_TIMEOUT};

/// What a program has written to its standard error.
#[derive(Debug, Default)]
pub(super) struct Stderr {
    /// The current line, while it is short enough to be a report.
    line: Vec<u8>,
    is_line_long: bool,
    /// The last [`ERROR_TAIL_BYTES`] of the lines that are no reports.
    tail: Vec<u8>,
    is_tail_cut: bool,
    status: Option<String>,
    pub(super) counters: Counters,
}

impl Stderr {
    fn push(&mut self, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(piece);
            self.is_line_long |= self.line.len() > REPORT_BYTES_MAX;
            if self.is_line_long || piece.ends_with(b"\n") {
                self.take_line();
                self.is_line_long &= !piece.ends_with(b"\n");
            }
        }
        let excess = self.tail.len().saturating_sub(ERROR_TAIL_BYTES);
        self.tail.drain(..excess);
        self.is_tail_cut |= excess > 0;
    }

    fn take_line(&mut self) {
        if self.is_line_long || self.take_report().is_none() {
            self.tail.extend_from_slice(&self.line);
        }
        self.line.clear();
    }

    fn take_report(&mut self) -> Option<()> {
        let report = String::from_utf8_lossy(self.line.strip_prefix(b"reporter:")?);
        match report.split_once(':')? {
            ("status", text) => self.status = Some(text.trim().to_owned()),
            ("counter", text) => self.counters.add(parse_counter(text.trim())?),
            _ => return None,
        }
        Some(())
    }

    /// Describes it for an error message. The tail begins at the start of a line if it has one.
    pub(super) fn text(&self) -> String {
        let status = self.status.as_ref().map(|it| format!("its last status was {it:?}; "));
        let tail = String::from_utf8_lossy(&self.tail);
        let tail = match (tail.trim_end(), tail.trim_end().split_once('\n')) {
            ("", _) => "it wrote no message to standard error".to_owned(),
            (_, Some((_broken, whole))) if self.is_tail_cut => {
                format!("the end of its standard error:\n...\n{whole}")
            }
            (tail, _) => format!("the end of its standard error:\n{tail}"),
        };
        status.unwrap_or_default() + &tail
    }
}

/// Reads until the end, so that the program never blocks. Does not wait for long for a process that
/// has left the program's process group.
pub(super) async fn read_stderr(mut from: ChildStderr, activity: Arc<Activity>) -> Stderr {
    let mut stderr = Stderr::default();
    let read = async {
        let mut buffer = vec![0; CHUNK_BYTES / 4];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            stderr.push(&buffer[..length]);
            activity.record();
        }
    };
    let give_up = async {
        activity.ended().await;
        sleep(STRAY_OUTPUT_TIMEOUT).await;
    };
    tokio::select! {
        biased;
        () = read => {}
        () = give_up => {}
    }
    stderr.take_line();
    stderr
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Counter;

    #[test]
    fn reports_are_taken_out_of_the_text_however_it_arrives() {
        let long = format!("{}reporter:counter:g,n,100\n", "x".repeat(REPORT_BYTES_MAX + 1));
        let others = format!("{long}reporter:counter:g,n\nreporter:counter:g,n,1.5");
        let text = format!(
            "reporter:counter:g,n,5\nreporter:status: half \n{others}\nreporter:counter:g,n,-2\r\n"
        );
        for chunk_bytes in [1, 7, text.len()] {
            let mut stderr = Stderr::default();
            text.as_bytes().chunks(chunk_bytes).for_each(|chunk| stderr.push(chunk));
            let expected = "its last status was \"half\"; the end of its standard error:\n";
            assert_eq!(stderr.text(), format!("{expected}{others}"));
            let counter = Counter { group: "g".into(), name: "n".into(), value: 3 };
            assert_eq!(stderr.counters.list(), [counter]);
        }
    }

    #[test]
    fn of_a_long_text_the_last_whole_lines_are_kept() {
        let mut stderr = Stderr::default();
        (0..10_000).for_each(|number| stderr.push(format!("line {number}\n").as_bytes()));
        let text = stderr.text();
        assert!(text.contains(":\n...\nline ") && text.ends_with("line 9999"), "{text}");
        assert!(text.len() <= ERROR_TAIL_BYTES + 40);
    }
}
