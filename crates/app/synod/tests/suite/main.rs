//! Tests of the `synod` binary as users run it: one for each protocol and main promise. The others are in `slow/`.

mod common;

mod chaos;
mod kill;
mod protocols;
mod sagas;
mod streams;
mod without_compute;
