//! Differential testing: sends the same random requests to two servers, and compares the answers.
//!
//! A session has a seed, from which it draws steps ([`draw`]). It sends each step to both servers
//! ([`side`]), and compares every field of the answers ([`pair`]). Calls that wait for locks and
//! elections do so while other requests are sent ([`lock_calls`]). One table has the differences
//! that are known and intended ([`explained`]). Any other difference ends the session, which is
//! then shrunk ([`shrink`]).

pub mod answer;
pub mod caller;
pub mod draw;
pub mod explained;
pub mod lock_calls;
pub mod method;
pub mod observer;
pub mod pair;
pub mod queues;
pub mod random;
pub mod raw;
pub mod server;
pub mod session;
pub mod shrink;
pub mod side;
pub mod step;
pub mod tamper;
pub mod ties;
pub mod watching;
