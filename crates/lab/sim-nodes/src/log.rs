//! One log for all machines, in true time, and the end of the process at a panic.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::fmt::{self, Write as _};
use std::io::{self, Write as _};
use synod_sim_os::{outside, whereabouts};
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

/// The start of the line that says why a run has failed.
pub(crate) const FAILED: &str = "FAILED";

/// Prints events up to a level to stderr, and lets any panic end the process.
pub(crate) fn set_up(level: LevelFilter) {
    tracing::subscriber::set_global_default(Log(level)).expect("a process has one run");
    std::panic::set_hook(Box::new(|panic| {
        let place = place();
        outside(|| {
            let text = panic.payload_as_str().unwrap_or_default();
            let location = panic.location().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(io::stdout(), "{FAILED} {place} {text} ({location})");
            let backtrace = Backtrace::capture();
            if backtrace.status() == BacktraceStatus::Captured {
                let _ = writeln!(io::stderr(), "{backtrace}");
            }
            std::process::exit(1);
        });
    }));
}

fn place() -> String {
    let (time, machine) = whereabouts().unwrap_or_default();
    format!("{:10.6} {machine:5}", time.as_secs_f64())
}

struct Log(LevelFilter);

impl Subscriber for Log {
    /// The same for every level that is printed, because the fields of an event may read a clock, which takes time.
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event()
            && *metadata.level() <= Level::DEBUG
            && metadata.target().starts_with("synod")
    }

    fn event(&self, event: &Event<'_>) {
        let level = event.metadata().level();
        if *level > self.0 {
            return;
        }
        let mut line = format!("{} {level:5}", place());
        outside(|| {
            event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
                let _ = match field.name() {
                    "message" => write!(line, " {value:?}"),
                    name => write!(line, " {name}={value:?}"),
                };
            });
            eprintln!("{line}");
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        unreachable!("no span is enabled")
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
