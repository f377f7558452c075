//! Property: the crate's example works: a counter survives the loss of its leader, under both
//! protocols.

#[path = "../examples/counter.rs"]
mod example;

#[test]
fn a_replicated_counter_outlives_its_leader() {
    // It ends when the two that live have counted to the end, and asserts that one was killed.
    example::main();
}
