//! What both sets of tests use.

/// Runs the search with these arguments. Returns whether all seeds have passed, and what it has printed.
pub(crate) fn search(arguments: &str) -> (bool, String) {
    let program = std::env::var("CARGO_BIN_EXE_synod-sim-nodes").expect("Cargo starts the tests");
    let ended = std::process::Command::new(program).args(arguments.split(' ')).output();
    let ended = ended.expect("the program starts");
    (ended.status.success(), String::from_utf8_lossy(&ended.stdout).into_owned())
}
