//! Formats the costs as the tables in `docs/internals/costs.md`.

use super::measure::{Cost, Idle, idle_cost, operation_cost};
use super::operation::{Operation, Receiver};
use crate::scenario::InjectedFault;
use crate::violation::Violation;
use std::fmt::Write;
use synod_consensus::Protocol;

/// Number of concurrent operations in the rows that have several. Two decimals distinguish any two
/// counts that are divided by this number.
const TOGETHER: u64 = 64;
const PROTOCOLS: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];
const COLUMNS: &str = "messages | bytes sent | syncs | bytes to logs | payload bytes copied";

/// Returns the cost of each operation, and that of an idle group.
///
/// # Errors
/// Returns the first violated property.
pub fn tables(injected_fault: InjectedFault) -> Result<String, Violation> {
    let mut text = format!("| asked | of | at once | {COLUMNS} | round trips |\n");
    text += &format!("|{}\n", "---|".repeat(9));
    for operation in Operation::ALL {
        for (receiver, count) in Receiver::ALL.iter().flat_map(|at| [(*at, 1), (*at, TOGETHER)]) {
            let costs = [
                operation_cost(PROTOCOLS[0], operation, receiver, count, injected_fault)?,
                operation_cost(PROTOCOLS[1], operation, receiver, count, injected_fault)?,
            ];
            let mut cells = shared(costs, count);
            cells.push(both(costs.map(|cost| decimal(cost.delays, 2))));
            let (what, whom) = (name(operation), whom(receiver));
            write_row(&mut text, &format!("{what} | {whom} | {count}"), &cells);
        }
    }
    text += &format!("\n| a second | {COLUMNS} |\n|{}\n", "---|".repeat(6));
    let idle = [idle_cost(PROTOCOLS[0], injected_fault)?, idle_cost(PROTOCOLS[1], injected_fault)?];
    let parts = idle[0].groups * Idle::SECONDS;
    write_row(&mut text, "an idle group", &shared(idle.map(|it| it.cost), parts));
    Ok(text)
}

fn write_row(text: &mut String, head: &str, cells: &[String]) {
    writeln!(text, "| {head} | {} |", cells.join(" | ")).expect("a string takes everything");
}

/// Formats the costs divided by `parts`.
fn shared(costs: [Cost; 2], parts: u64) -> Vec<String> {
    let counts: [fn(&Cost) -> u64; 5] = [
        |cost| cost.messages,
        |cost| cost.message_bytes,
        |cost| cost.syncs,
        |cost| cost.log_bytes,
        |cost| cost.copied_bytes,
    ];
    counts.iter().map(|count| both(costs.map(|cost| decimal(count(&cost), parts)))).collect()
}

/// Formats a single figure if the protocols agree, as they mostly do.
fn both([raft, paxos]: [String; 2]) -> String {
    if raft == paxos { raft } else { format!("{raft}; {paxos}") }
}

/// Formats a quotient with two decimals, or without any if it is an integer.
fn decimal(count: u64, parts: u64) -> String {
    if count.is_multiple_of(parts) {
        return (count / parts).to_string();
    }
    format!("{:.2}", count as f64 / parts as f64)
}

fn name(operation: Operation) -> &'static str {
    match operation {
        Operation::Put => "put",
        Operation::Read => "read",
        Operation::Transaction => "transaction",
        Operation::Renewal => "lease renewal",
    }
}

fn whom(receiver: Receiver) -> &'static str {
    match receiver {
        Receiver::Leader => "the leader",
        Receiver::Follower => "a follower",
    }
}
