//! Finds the binary under test.

use std::sync::LazyLock;

/// The path of `synod`, for the integration tests of its package.
///
/// It is read at run time: checkouts that share a target directory also share their test programs.
pub fn synod_binary() -> &'static str {
    static PATH: LazyLock<String> =
        LazyLock::new(|| std::env::var("CARGO_BIN_EXE_synod").expect("Cargo starts the tests"));
    &PATH
}
