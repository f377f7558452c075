//! The web console: pages on the client port that show how the cluster is doing, and what it stores.
//!
//! `site.rs` has the routes. Each file in `pages/` describes a page as a `view::Page`, which one template turns into HTML. Pages get their
//! content from the gRPC services of the same port, within the process, and from the reader of its key space.
//!
//! # Invariants
//! - It changes nothing, and runs nothing between requests.
//! - A page shows what its user may read through the API, and no more.
//! - Text from clients never becomes markup, a link or a word of a command: the template escapes all text, `query.rs` encodes the
//!   parameters of links, and `shell.rs` quotes.
//! - What a page reads of the key space is bounded by [`limits`], and is read outside of the threads that serve clients.
//!
//! # Tests
//! Modules are tested beside their code. `synod/tests/slow/console.rs` requests the pages of real nodes, and `tests/console/`
//! uses them in a browser.

mod cpu;
mod hosts;
pub mod limits;
mod login;
mod pages;
mod plot;
mod problem;
mod query;
mod shell;
mod site;
mod text;
mod view;
mod visitor;

pub use site::SITE;
