//! Runs a client command to its end.

use crate::output::{Format, Report};
use crate::problem::Problem;
use std::pin::Pin;
use std::process::ExitCode;

/// A command that has not been awaited yet.
///
/// The compiler generates the code of an `async fn` in the crate that polls it. The box keeps that code, and the choice of its
/// optimization level, in the crate of the command.
pub type CommandFuture<'a> = Pin<Box<dyn Future<Output = Result<Report, Problem>> + 'a>>;

/// Runs a command on this thread, and prints its result or error.
#[must_use]
pub fn run(command: CommandFuture<'_>, format: Format) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let outcome = match runtime {
        Ok(runtime) => {
            let outcome = runtime.block_on(command);
            // After a signal, a thread may still wait for a pipe.
            runtime.shutdown_background();
            outcome
        }
        Err(error) => {
            Err(Problem::Usage(format!("cannot start: {error}; is this process limited?")))
        }
    };
    match outcome {
        Ok(report) => report.print(format),
        Err(problem) => problem.print(format),
    }
}
