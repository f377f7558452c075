//! Counts what a command has done, shows it on a terminal, and derives the outcome of a command with many objects.

use super::limits::CONCURRENT_OBJECTS_MAX;
use super::location::Location;
use futures::{Stream, StreamExt};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use serde_json::json;
use std::cell::{Cell, RefCell};
use std::future::ready;
use synod_cli::output::Report;
use synod_cli::problem::Problem;

const WITH_TOTAL: &str = "{wide_bar} {bytes} of {total_bytes}, {bytes_per_sec}, {eta} left";
const WITHOUT_TOTAL: &str = "{spinner} {msg}{bytes}, {bytes_per_sec}";
const WITHOUT_BYTES: &str = "{spinner} {msg}{elapsed}";

pub(super) struct Progress {
    /// Its position is the number of bytes that were transferred. It is drawn on stderr, if that is a terminal.
    pub(super) bar: ProgressBar,
    objects: Cell<u64>,
    bytes: Cell<u64>,
    skipped: Cell<u64>,
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the templates are valid")
}

impl Progress {
    /// For a command that transfers bytes.
    pub(super) fn of_bytes() -> Self {
        Self::new(ProgressBar::no_length().with_style(style(WITHOUT_TOTAL)))
    }

    /// For a command that changes only names.
    pub(super) fn of_objects() -> Self {
        Self::new(ProgressBar::no_length().with_style(style(WITHOUT_BYTES)))
    }

    /// For a command whose data may go to the terminal.
    pub(super) fn hidden() -> Self {
        Self::new(ProgressBar::hidden())
    }

    fn new(bar: ProgressBar) -> Self {
        let bar = bar.with_finish(ProgressFinish::AndClear);
        Self { bar, objects: Cell::new(0), bytes: Cell::new(0), skipped: Cell::new(0) }
    }

    /// Sets the number of bytes that the command will transfer.
    pub(super) fn set_total(&self, bytes: u64) {
        self.bar.set_style(style(WITH_TOTAL));
        self.bar.set_length(bytes);
    }

    /// Counts objects that are done.
    pub(super) fn count(&self, objects: u64, bytes: u64) {
        self.objects.set(self.objects.get() + objects);
        self.bytes.set(self.bytes.get() + bytes);
        self.bar.set_message(format!("{} objects, ", self.objects.get()));
    }

    /// Reports an object that is left out.
    pub(super) fn skip(&self, problem: &Problem) {
        self.skipped.set(self.skipped.get() + 1);
        self.bar.suspend(|| eprintln!("synod: skipped {}", problem.reason()));
    }

    /// Works on several items at once, and skips those that are gone or that this machine cannot handle. After any other
    /// problem it begins no further item, but awaits the running ones, so that their outcome is known.
    pub(super) async fn each<T>(
        &self,
        items: impl Stream<Item = Result<T, Problem>>,
        work: impl AsyncFn(T) -> Result<(), Problem>,
    ) -> Result<(), Problem> {
        let failure = RefCell::new(None);
        let fail = |problem: Problem| {
            if failure.borrow().is_none() || matches!(problem, Problem::Unknown(_)) {
                failure.replace(Some(problem));
            }
        };
        let run = async |item: Result<T, Problem>| match item {
            Ok(item) => match work(item).await {
                Ok(()) => {}
                Err(problem @ (Problem::Usage(_) | Problem::Absent(_))) => self.skip(&problem),
                Err(problem) => fail(problem),
            },
            Err(problem) => fail(problem),
        };
        let items = items.take_while(|_| ready(failure.borrow().is_none()));
        items.for_each_concurrent(CONCURRENT_OBJECTS_MAX, run).await;
        failure.take().map_or(Ok(()), Err)
    }

    /// Refuses a directory in which nothing was found.
    pub(super) fn require_any(&self, directory: &Location) -> Result<(), Problem> {
        if self.objects.get() + self.skipped.get() > 0 {
            return Ok(());
        }
        Err(Problem::Absent("no object begins with this".into()).about(directory))
    }

    /// The outcome of the command. Once an object is done, a problem no longer means that nothing was written.
    pub(super) fn report(self, result: Result<(), Problem>) -> Result<Report, Problem> {
        let (objects, bytes, skipped) = (self.objects.get(), self.bytes.get(), self.skipped.get());
        match result {
            Err(problem) if objects == 0 => Err(problem),
            Err(problem) => {
                Err(Problem::Incomplete(format!("{}; objects done: {objects}", problem.reason())))
            }
            Ok(()) if skipped > 0 => {
                Err(Problem::Incomplete(format!("objects skipped: {skipped}, done: {objects}")))
            }
            Ok(()) => Ok(Report {
                json: json!({ "objects": objects, "bytes": bytes }),
                ..Report::default()
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::stream;

    /// The exit code of a command whose objects end in this way, the first one last.
    async fn exit_code(outcomes: &[Result<(), Problem>]) -> u8 {
        let progress = Progress::of_objects();
        let work = async |(index, outcome): (usize, &Result<(), Problem>)| {
            if index == 0 {
                tokio::task::yield_now().await;
            }
            outcome.clone().map(|()| progress.count(1, 0))
        };
        let result = progress.each(stream::iter(outcomes.iter().enumerate().map(Ok)), work).await;
        progress.report(result).map_or_else(|problem| problem.exit_code(), |_| 0)
    }

    #[tokio::test]
    async fn a_refusal_stands_only_if_no_other_object_can_have_been_written() {
        let refused = || Err(Problem::Refused(String::new()));
        assert_eq!(exit_code(&[Ok(()), Ok(())]).await, 0);
        assert_eq!(exit_code(&[refused(), refused()]).await, 5);
        assert_eq!(exit_code(&[Ok(()), refused()]).await, 4);
        assert_eq!(exit_code(&[Err(Problem::Unknown(String::new())), refused()]).await, 4);
        assert_eq!(exit_code(&[Ok(()), Err(Problem::Usage(String::new()))]).await, 4);
    }

    #[test]
    fn every_template_is_valid() {
        Progress::of_bytes().set_total(1);
    }
}
