//! The tasks against real key spaces in memory. With `SYNOD_SEARCH=whole`, the searches go further.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod world;

mod chaos;
mod commit;
mod exhaustive;
mod ids;
mod intents;
mod pause;
mod read;
mod scan;
mod sweeper;
mod three_phase;

fn searches_whole() -> bool {
    synod_testkit::budget(false, true)
}
