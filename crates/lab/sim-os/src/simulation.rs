//! Begins a simulation, and lets its threads look at it.

use crate::c_library::{bind_to_core, confine};
use crate::call::{CURRENT, Call, Caller, lock_kernel};
use crate::kernel::{Hardware, Kernel, Trace};
use std::process::{Command, Output};
use std::time::{Duration, Instant};
use std::{env, panic, thread};

/// Tells a test's own process its case.
const CASE_VARIABLE: &str = "SYNOD_SIM_CASE";

/// Runs `main` on a simulated machine called `main`. When it returns, all other simulated threads stop where they are.
///
/// # Panics
/// If `main` does, or if this process has had a simulation before: see [`in_own_process`].
pub fn simulate<T: Send>(seed: u64, main: impl FnOnce() -> T + Send) -> T {
    let mut kernel = Kernel::new(seed);
    let machine = kernel.add_machine("main", Hardware::default());
    let process = kernel.scheduler.add_process(machine);
    let thread = kernel.scheduler.add_thread(process);
    assert!(lock_kernel().replace(kernel).is_none(), "a process has one simulation");
    let simulated = move || {
        bind_to_core(None);
        confine();
        CURRENT.set(Some(Caller { thread, process, machine, is_visitor: false }));
        let _ = Instant::now();
        assert!(elapsed() > Duration::ZERO, "the linker has replaced the C library's functions");
        let result = panic::catch_unwind(panic::AssertUnwindSafe(main));
        CURRENT.set(None);
        result
    };
    // A new thread has drawn no keys for hash maps yet.
    let result = thread::scope(|scope| scope.spawn(simulated).join()).flatten();
    result.unwrap_or_else(|panic| panic::resume_unwind(panic))
}

/// Runs the calling test again in a new process, where this function calls `body` with `case` and ends the process. Returns what
/// that process has printed. The first call in a test decides its `body`.
///
/// # Panics
/// If that process fails.
pub fn in_own_process(case: u64, body: impl FnOnce(u64)) -> String {
    try_in_own_process(case, body).unwrap_or_else(|printed| panic!("{printed}"))
}

/// Like [`in_own_process`].
///
/// # Errors
/// What the process has printed, if it has failed.
pub fn try_in_own_process(case: u64, body: impl FnOnce(u64)) -> Result<String, String> {
    if let Ok(case) = env::var(CASE_VARIABLE) {
        body(case.parse().expect("a case is a number"));
        std::process::exit(0);
    }
    let test = thread::current().name().expect("a test's thread has its name").to_owned();
    let mut command = Command::new(env::current_exe().expect("a test has a path"));
    command.args([&test, "--exact", "--include-ignored", "--nocapture"]);
    command.env(CASE_VARIABLE, case.to_string());
    let Output { status, stdout, stderr } = command.output().expect("the test can start itself");
    let (stdout, stderr) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    if !status.success() {
        return Err(format!("{stderr}\ncase {case} has failed ({status}):\n{stdout}"));
    }
    assert!(stdout.contains("running 1 test"), "{test} is not the name of a test");
    Ok(stdout.into_owned())
}

/// Runs `work` on the real operating system, such as writing a log. It must not wait for simulated threads.
pub fn outside<T>(work: impl FnOnce() -> T) -> T {
    let caller = CURRENT.take();
    let result = work();
    CURRENT.set(caller);
    result
}

/// The true time since the start. Unlike a machine's clock, asking for it takes no time.
#[must_use]
pub fn elapsed() -> Duration {
    Call::begin().now
}

/// The true time and the name of the caller's machine; `None` for a thread that is not simulated.
#[must_use]
pub fn whereabouts() -> Option<(Duration, String)> {
    let mut call = Call::try_begin()?;
    Some((call.now, call.machine().name.clone()))
}

/// The fingerprint of the run so far.
#[must_use]
pub fn trace() -> Trace {
    Call::begin().trace
}
