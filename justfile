# Short names for the commands in CONTRIBUTING.md: https://just.systems

# Lists these recipes
default:
    @just --list

# Starts a cluster of three nodes on this machine
dev *arguments:
    cargo run -- dev {{ arguments }}

# Runs the quick tests of one crate, and its lints
check crate:
    cargo test --package {{ crate }}
    cargo clippy --package {{ crate }} --all-targets -- --deny warnings

# Runs the quick set of tests
test *arguments:
    cargo test {{ arguments }}

# Runs the slow set of tests
slow:
    .ci/run slow

# Runs the lints and tests that a change needs
quick *base:
    .ci/run quick {{ base }}

# Runs everything that must pass before a change lands
ci:
    .ci/run

# Runs the system tests that CI runs
smoke:
    tests/run --tier smoke -n 2

# Runs the system tests, or some of them: `just long -k lifecycle`
long *arguments:
    tests/run -n 2 {{ arguments }}

# Writes docs/reference/commands/ from the help of the commands
reference:
    cargo build
    tests/docs/command_reference.py "${CARGO_TARGET_DIR:-target}/debug/synod"
