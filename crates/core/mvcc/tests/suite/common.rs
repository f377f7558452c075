//! Shared by the tests of the whole key space: random commands, and a rig that runs a key space and
//! its reference model side by side.
#![allow(dead_code, unreachable_pub, reason = "each test binary uses its own part of it")]
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

pub mod generate;
pub mod recorder;
pub mod rig;
pub mod store;
pub mod transactions;
pub mod watcher;

use proptest::test_runner::Config;

/// Cases enough for an ordinary run (`PROPTEST_CASES` asks for more); failures are printed in full
/// and not kept in files.
pub fn config(ordinary: u32) -> Config {
    let more = Config::default().cases;
    let asks = std::env::var_os("PROPTEST_CASES").is_some();
    let cases = if asks { more } else { ordinary };
    Config { cases, failure_persistence: None, ..Config::default() }
}
