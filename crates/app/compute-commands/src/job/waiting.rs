//! What a client shows on stderr while it waits: notices, and on a terminal a progress bar.

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;
use synod_compute::wire::Progress;

const TEMPLATE: &str = "{spinner} {wide_bar} {msg}, {elapsed}";

/// The interval at which the spinner turns. It shows that the client is alive while no task ends.
const TICK_INTERVAL: Duration = Duration::from_millis(200);

/// The state of stderr during one request. Dropping it removes the bar.
#[derive(Default)]
pub(crate) struct Waiting {
    bar: Option<ProgressBar>,
    noticed: BTreeSet<String>,
}

impl Waiting {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    /// Shows the bar, if stderr is a terminal.
    pub(crate) fn progress(&mut self, progress: &Progress) {
        let bar = self.bar();
        // A bar without a length would be full.
        bar.set_length(progress.partitions.max(1).into());
        bar.set_position(progress.partitions_done.into());
        bar.set_message(text(progress));
    }

    /// Replaces the bar's text until the next progress.
    pub(super) fn message(&mut self, text: &'static str) {
        self.bar().set_message(text);
    }

    /// Prints a line, unless an earlier attempt has sent the same one.
    pub(crate) fn notice(&mut self, text: &str) {
        if !self.noticed.insert(text.to_owned()) {
            return;
        }
        // The job goes on if the terminal is gone.
        let print = || drop(writeln!(std::io::stderr(), "synod: {}", printable(text)));
        match &self.bar {
            Some(bar) => bar.suspend(print),
            None => print(),
        }
    }

    /// Removes the bar, so that results can be printed.
    pub(crate) fn clear(&mut self) {
        if let Some(bar) = self.bar.take() {
            bar.finish_and_clear();
        }
    }

    fn bar(&mut self) -> &ProgressBar {
        self.bar.get_or_insert_with(|| {
            let style = ProgressStyle::with_template(TEMPLATE).expect("the template is valid");
            let bar = ProgressBar::new(1).with_style(style).with_finish(ProgressFinish::AndClear);
            if !bar.is_hidden() {
                bar.enable_steady_tick(TICK_INTERVAL);
            }
            bar
        })
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.clear();
    }
}

/// Returns the progress in words.
pub(super) fn text(progress: &Progress) -> String {
    let Progress { stages, stages_done, partitions, partitions_done, attempt, .. } = progress;
    let again = if *attempt > 1 { format!(", attempt {attempt}") } else { String::new() };
    if *stages == 0 {
        return format!("starting{again}");
    }
    format!("stage {stages_done} of {stages}, task {partitions_done} of {partitions}{again}")
}

/// Escapes the characters that a terminal would take for commands. Line breaks and tabs stay.
pub(super) fn printable(text: &str) -> String {
    let mut printable = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() && !['\n', '\t'].contains(&character) {
            printable.extend(character.escape_default());
        } else {
            printable.push(character);
        }
    }
    printable
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_says_when_a_job_was_begun_again() {
        let progress = Progress {
            stages: 2,
            stages_done: 1,
            partitions: 9,
            partitions_done: 4,
            attempt: 1,
            ..Progress::default()
        };
        assert_eq!(text(&progress), "stage 1 of 2, task 4 of 9");
        let again = Progress { attempt: 2, ..progress };
        assert_eq!(text(&again), "stage 1 of 2, task 4 of 9, attempt 2");
    }
}
